//! Each documented table, view, column and function has a comment, and the manual shows the comments.
//!
//! The tests read the SQL files as text, so they cannot know the columns of a view. The test
//! `install::every_documented_object_has_a_comment` checks those on a cluster.

mod blocks;
mod catalogue;

use std::path::{Path, PathBuf};

use catalogue::Catalogue;
use tidy::root;

/// The prefixes of the tables and views that need no comment.
const INTERNAL: [&str; 11] = [
    "dbos_branch.effect",
    "dbos_branch.locked_file",
    "dbos_branch.uncollected",
    "dbos_os.",
    "dbos_problem.",
    "fs.proof_key",
    "fs.read_proofs",
    "mq.proofs",
    "mq_core.",
    "provenance.alert_",
    "provenance.default_capture",
];

/// The guide that names the functions of `provenance` without their schema.
const PROVENANCE_GUIDE: &str = "docs/guides/provenance-queries.md";

/// A file's path from the root, and its text.
struct File {
    path: String,
    text: String,
}

impl File {
    fn read(path: &Path) -> Self {
        let relative = path.strip_prefix(root()).expect("a path below the root");
        Self {
            path: relative.to_string_lossy().into_owned(),
            text: std::fs::read_to_string(path).expect("a readable text file"),
        }
    }
}

/// The files below a folder with this extension, in the order of their paths.
fn files(folder: &Path, extension: &str) -> Vec<File> {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    let mut found = Vec::new();
    for path in paths {
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|end| end == extension) {
            found.push(File::read(&path));
        }
    }
    found
}

/// The reference and the guides, without the paragraphs that call something internal.
fn public_manual() -> String {
    let mut text = String::new();
    for folder in ["docs/reference", "docs/guides"] {
        for page in files(&root().join(folder), "md") {
            let paragraphs = page.text.split("\n\n");
            text.extend(paragraphs.filter(|paragraph| !paragraph.contains(" internal")));
        }
    }
    text
}

#[test]
fn every_documented_object_has_a_comment() {
    let catalogue = Catalogue::read();
    let mut missing = Vec::new();
    for relation in &catalogue.relations {
        let name = &relation.name;
        if INTERNAL.iter().any(|prefix| name.starts_with(prefix)) {
            continue;
        }
        if relation.comment.is_empty() {
            missing.push(name.clone());
        }
        let columns = relation.columns.iter();
        let bare = columns.filter(|column| column.comment.is_empty());
        missing.extend(bare.map(|column| format!("{name}.{}", column.name)));
    }
    let manual = public_manual();
    let guide = File::read(&root().join(PROVENANCE_GUIDE)).text;
    let is_documented = |name: &str| match name.strip_prefix("provenance.") {
        Some(unqualified) if guide.contains(&format!("`{unqualified}(")) => true,
        _ => manual.contains(&format!("`{name}(")) || manual.contains(&format!("`{name}`")),
    };
    assert!(is_documented("sched.submit") && !is_documented("fs.claim_home"));
    let bare = catalogue
        .functions
        .difference(&catalogue.described_functions);
    // The kernel has these two built in, so a service cannot comment on them.
    let bare = bare.filter(|name| !["wait_for_change", "wait_in_line"].contains(&name.as_str()));
    missing.extend(bare.filter(|name| is_documented(name)).cloned());
    assert!(
        missing.is_empty(),
        "describe these in their service's comments.sql, or in {}:\n{}",
        catalogue::KERNEL_COMMENTS,
        missing.join("\n")
    );
}

#[test]
fn the_manual_shows_the_comments() {
    let catalogue = Catalogue::read();
    let pages = files(&root().join("docs/reference"), "md");
    let layout = blocks::Layout::new(&catalogue, &pages);
    let mut outdated = Vec::new();
    for page in &pages {
        let renewed = layout.renew(page);
        if renewed == page.text {
            continue;
        }
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(root().join(&page.path), renewed).expect("a writable page");
        } else {
            outdated.push(&page.path);
        }
    }
    assert!(
        outdated.is_empty(),
        "run `UPDATE_GOLDEN=1 make quick` to renew {outdated:?}"
    );
    let relations = catalogue.relations.iter();
    let described = relations.filter(|relation| !relation.comment.is_empty());
    let names = described.map(|relation| &relation.name);
    let absent: Vec<_> = names.filter(|name| !layout.shows(name)).collect();
    assert!(absent.is_empty(), "no block of columns shows {absent:?}");
}
