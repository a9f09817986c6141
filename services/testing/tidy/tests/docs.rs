//! The manual agrees with the repository: its links resolve, and it names every table and
//! procedure of the services. Only its pages about upgrades mention earlier releases.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use tidy::{root, rust_sources};

/// The folders that hold the services' SQL files.
const SERVICE_SQL: [&str; 4] = [
    "scheduler/sql",
    "ipc/sql",
    "dbfs/sql",
    "services/client/sql",
];

/// The only pages that may mention earlier releases.
const UPGRADE_PAGES: [&str; 2] = ["docs/operating/upgrades.md", "docs/internals/upgrades.md"];

/// Phrases that refer to an earlier release, in lower case. The last three are released commits.
const RELEASE_PHRASES: [&str; 11] = [
    "earlier release",
    "older release",
    "previous release",
    "first release",
    "release 0.",
    "protocol 1",
    "protocol version 1",
    "older nodes",
    "46ffae7",
    "ee1f47e",
    "26a52e5",
];

/// All files below `folder` with this extension, outside build output and hidden folders.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).expect("a readable folder") {
        let path = entry.expect("a folder entry").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with('.') || name == "target" {
            continue;
        }
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
    found
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn parse(markdown: &str) -> Parser<'_> {
    Parser::new_ext(markdown, Options::ENABLE_TABLES)
}

/// The targets of all links and images, except those to other sites.
fn relative_links(markdown: &str) -> Vec<String> {
    let target = |event| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
            Some(dest_url.to_string())
        }
        _ => None,
    };
    let targets = parse(markdown).filter_map(target);
    targets.filter(|target| !target.contains(':')).collect()
}

/// The anchors that GitHub gives to the headings. A repeated heading gets `-1`, `-2` and so on.
fn anchors(markdown: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut heading = String::new();
    for event in parse(markdown) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading.push_str(&text),
            Event::End(TagEnd::Heading(_)) => {
                let mut slug = heading.to_lowercase().replace(' ', "-");
                slug.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
                let mut anchor = slug.clone();
                let mut repeats = 0;
                while !anchors.insert(anchor) {
                    repeats += 1;
                    anchor = format!("{slug}-{repeats}");
                }
            }
            _ => {}
        }
    }
    anchors
}

/// Whether `link` on `page` leads to an existing file, and to an existing heading if it names one.
fn resolves(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => page.to_path_buf(),
        file => page.parent().expect("a page is in a folder").join(file),
    };
    let is_markdown = target.extension().is_some_and(|own| own == "md");
    target.exists()
        && (anchor.is_empty() || !is_markdown || anchors(&read(&target)).contains(anchor))
}

/// The names of the tables, views, functions and procedures that a SQL file creates.
fn created_objects(sql: &str) -> Vec<&str> {
    const KINDS: [&str; 4] = ["TABLE", "VIEW", "FUNCTION", "PROCEDURE"];
    const FILLERS: [&str; 5] = ["OR", "REPLACE", "IF", "NOT", "EXISTS"];
    let statements = sql.lines().filter_map(|line| line.strip_prefix("CREATE "));
    statements
        .filter_map(|statement| {
            let words = statement.split([' ', '(']);
            let mut words = words.filter(|word| !FILLERS.contains(word));
            KINDS.contains(&words.next()?).then(|| words.next())?
        })
        .collect()
}

/// The release phrases in a page, also those that span a line break.
fn release_mentions(markdown: &str) -> Vec<&'static str> {
    let words: Vec<&str> = markdown.split_whitespace().collect();
    let text = words.join(" ").to_lowercase();
    let phrases = RELEASE_PHRASES.into_iter();
    phrases.filter(|phrase| text.contains(phrase)).collect()
}

#[test]
fn only_the_upgrade_pages_mention_earlier_releases() {
    let mut pages = files(&root().join("docs"), "md");
    pages.push(root().join("README.md"));
    pages.retain(|page| !UPGRADE_PAGES.iter().any(|allowed| page.ends_with(allowed)));
    // The report names the commits that it has measured.
    pages.retain(|page| !page.starts_with(root().join("docs/report")));
    let mut mentions = Vec::new();
    for page in pages {
        for phrase in release_mentions(&read(&page)) {
            mentions.push(format!("{}: {phrase}", page.display()));
        }
    }
    assert!(
        mentions.is_empty(),
        "move these to CHANGELOG.md:\n{}",
        mentions.join("\n")
    );
}

#[test]
fn a_release_is_found_across_lines_and_a_released_lock_is_not() {
    let markdown = "An Earlier\n  release has protocol 13. A commit releases 10 locks.";
    assert_eq!(
        release_mentions(markdown),
        ["earlier release", "protocol 1"]
    );
}

#[test]
fn relative_links_and_anchors_resolve() {
    let pages = files(&root(), "md");
    assert!(pages.contains(&root().join("docs/start.md")));
    let mut broken = Vec::new();
    for page in pages {
        for link in relative_links(&read(&page)) {
            if !resolves(&page, &link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn the_service_reference_names_every_table_and_procedure() {
    let pages = [
        "docs/reference/access-rules.md",
        "docs/reference/files-sql.md",
        "docs/reference/jobs-sql.md",
        "docs/reference/queues.md",
        "docs/reference/services.md",
        "docs/reference/tasks-and-mailboxes.md",
    ];
    let reference = pages.map(|page| read(&root().join(page))).concat();
    let documented = |name: &str| {
        reference.contains(&format!("`{name}`")) || reference.contains(&format!("`{name}("))
    };
    let mut missing = Vec::new();
    for folder in SERVICE_SQL {
        let scripts = files(&root().join(folder), "sql");
        let sql: String = scripts.iter().map(|path| read(path)).collect();
        // The manual names the public functions of these schemas, and calls all others internal.
        let sql = sql.replace("CREATE OR REPLACE FUNCTION fs.", "");
        let sql = sql.replace("CREATE OR REPLACE FUNCTION sched.", "");
        let sql = sql.replace("CREATE OR REPLACE FUNCTION mq.", "");
        let mut objects = created_objects(&sql);
        // It calls these two schemas internal as a whole.
        objects.retain(|name| !name.starts_with("mq_gate.") && !name.starts_with("mq_core."));
        assert!(!objects.is_empty(), "found no object in {folder}");
        let undocumented = objects.into_iter().filter(|name| !documented(name));
        missing.extend(undocumented.map(|name| format!("{folder}: {name}")));
    }
    assert!(
        missing.is_empty(),
        "describe these in one of {pages:?}:\n{}",
        missing.join("\n")
    );
}

#[test]
fn the_reference_of_settings_names_every_variable() {
    let list = "services/cli/tests/reference/variables.md";
    let page = read(&root().join(list));
    let is_product = |path: &str| {
        let folders = ["services/", "scheduler/", "dbfs/", "ipc/"];
        path.contains("/src/") && folders.iter().any(|folder| path.starts_with(folder))
    };
    let mut names = BTreeSet::new();
    for source in rust_sources().iter().filter(|own| is_product(&own.path)) {
        for rest in source.text.split("\"DBOS_").skip(1) {
            let name = rest.split('"').next().unwrap_or_default();
            // A literal that ends in an underscore is a prefix.
            if name.chars().all(|c| c.is_ascii_uppercase() || c == '_') && !name.ends_with('_') {
                names.insert(format!("`DBOS_{name}`"));
            }
        }
    }
    assert!(names.contains("`DBOS_JOB_ID`"), "{names:?}");
    names.retain(|name| !page.contains(name));
    assert!(names.is_empty(), "describe these in {list}: {names:?}");
}

#[test]
fn a_missing_file_or_heading_is_a_broken_link() {
    let page = root().join("docs/reference/sql.md");
    assert!(resolves(&page, "#plpgsql"));
    assert!(resolves(&page, "../../README.md#install"));
    assert!(!resolves(&page, "#no-such-heading"));
    assert!(!resolves(&page, "../../README.md#plpgsql"));
    assert!(!resolves(&page, "README.md"));
}

#[test]
fn links_and_headings_inside_code_do_not_count() {
    let markdown =
        "# A `b`, c\n# A `b`, c\n```\n# d [e](f)\n```\n[g](h#i) `[j](k)` [l](https://m)\n";
    assert_eq!(relative_links(markdown), ["h#i"]);
    assert_eq!(Vec::from_iter(anchors(markdown)), ["a-b-c", "a-b-c-1"]);
}

#[test]
fn tables_and_functions_are_found_and_indexes_are_not() {
    let sql = "CREATE TABLE IF NOT EXISTS a (\nCREATE INDEX b ON a (k);\n\
               CREATE OR REPLACE FUNCTION c(k int4)\n-- CREATE TABLE d";
    assert_eq!(created_objects(sql), ["a", "c"]);
}

#[test]
fn the_table_of_formats_has_each_variant_with_its_protocol_version() {
    let source = read(&root().join("kernel-db/base/src/format.rs"));
    let arms = source.lines().filter_map(|line| {
        let arm = line.trim().strip_prefix("Self::")?;
        arm.trim_end_matches(',').split_once(" => ")
    });
    let variants = BTreeSet::from_iter(arms);
    let page = read(&root().join("docs/internals/upgrades.md"));
    let rows = page.lines().filter_map(|line| {
        let mut cells = line.strip_prefix('|')?.split('|').map(str::trim);
        let version = cells.next().filter(|cell| cell.parse::<u32>().is_ok())?;
        let name = cells.next()?.strip_prefix('`')?.strip_suffix('`')?;
        Some((name, version))
    });
    assert!(source.contains("pub const fn since(") && page.contains("## Formats"));
    assert_eq!(BTreeSet::from_iter(rows), variants);
}
