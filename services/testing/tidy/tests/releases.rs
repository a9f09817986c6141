//! Product code names no release, outside the modules that read the data of one.
//!
//! Such a name is the mark of code that only keeps an old program running.

use tidy::rust_sources;

const COMMITS: [&str; 4] = ["46ffae7", "ee1f47e2", "26a52e5f", "e5c75c87"];
/// A digit after one of these makes the name of a release.
const NUMBERED: [&str; 3] = ["release 0.", "releases 0.", "protocol 1"];
/// The modules for stored data, and the list of the formats that wait for an upgrade.
const EXEMPT: [&str; 4] = [
    "kernel-db/sql/engine/src/catalog/upgrade/",
    "kernel-db/sql/functions/src/regex/released.rs",
    "kernel-db/storage/src/rocks/released.rs",
    "kernel-db/base/src/format.rs",
];

fn names_a_release(text: &str) -> bool {
    let text = text.to_lowercase();
    let is_numbered = |prefix: &&str| {
        let mut rests = text.split(*prefix).skip(1);
        rests.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    COMMITS.iter().any(|commit| text.contains(commit)) || NUMBERED.iter().any(is_numbered)
}

fn is_product(path: &str) -> bool {
    let is_test = path.ends_with("tests.rs") || path.contains("tests/");
    path.contains("/src/") && !is_test
}

#[test]
fn only_the_readers_of_stored_data_name_a_release() {
    let sources = rust_sources();
    for exempt in EXEMPT {
        let exists = sources.iter().any(|source| source.path.starts_with(exempt));
        assert!(exists, "{exempt} is gone: remove it from this test");
    }
    let mut found = Vec::new();
    for source in &sources {
        let path = &source.path;
        if !is_product(path) || EXEMPT.iter().any(|exempt| path.starts_with(exempt)) {
            continue;
        }
        let code = source.text.split("#[cfg(test)]\nmod tests {").next();
        for (number, line) in (1..).zip(code.unwrap_or_default().lines()) {
            if names_a_release(line) {
                found.push(format!("{path}:{number}: {}", line.trim()));
            }
        }
    }
    assert!(
        found.is_empty(),
        "delete code for old programs, and move code for old data to its module:\n{}",
        found.join("\n")
    );
}

#[test]
fn the_names_of_releases_are_recognised() {
    for text in [
        "// Release 0.2 lacks it.",
        "since protocol 15",
        "of ee1f47e2",
    ] {
        assert!(names_a_release(text), "{text}");
    }
    for text in ["release 0 locks", "protocol 3.0", "the protocol 1st"] {
        assert!(!names_a_release(text), "{text}");
    }
}
