//! Runs the README's first example, and the example that opens each guide.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use testkit::Home;
use testkit::manual::{Example, cluster, root};

/// The guides that belong to the tests of the cookbook, the mount, the history service and Spark.
const ELSEWHERE: [&str; 5] = [
    "cookbook.md",
    "files.md",
    "file-tables.md",
    "history.md",
    "spark.md",
];

#[test]
fn the_first_example_of_the_readme_prints_what_it_shows() {
    let home = Home::new();
    let directory = tempfile::tempdir().unwrap();
    Example::section("README.md", "First example").run(&home, directory.path());

    let status = home.dbos(&["cluster", "status"]);
    assert!(status.contains("stopped"), "{status}");
    assert!(!status.contains("pid "), "{status}");
}

/// All examples share one cluster and one directory, as they do for a reader who tries each guide.
#[test]
fn each_guide_starts_with_an_example_that_prints_what_it_shows() {
    let names = fs::read_dir(root().join("docs/guides")).unwrap();
    let mut pages: Vec<String> = names
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.ends_with(".md") && !ELSEWHERE.contains(&name.as_str()))
        .map(|name| format!("docs/guides/{name}"))
        .collect();
    assert!(pages.len() >= 10, "{pages:?}");
    let can_mount = rustix::process::geteuid().is_root() && fs::File::open("/dev/fuse").is_ok();
    pages.retain(|page| {
        can_mount || !page.ends_with("atomic-jobs.md") && !page.ends_with("projects.md")
    });
    pages.sort();
    pages.push("docs/reference/tasks-and-mailboxes.md".to_owned());

    let directory = tempfile::tempdir().unwrap();
    // The guide to replay reads files of the manual. That to workflows uses a Python environment.
    symlink(root().join("docs"), directory.path().join("docs")).unwrap();
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients/python");
    assert!(python.exists(), "run make setup-test");
    symlink(python, directory.path().join("venv")).unwrap();

    let home = cluster();
    for page in pages {
        Example::opening(&page).run(&home, directory.path());
    }
}

#[test]
fn a_plain_driver_uses_standing_calls_as_the_reference_shows() {
    let directory = tempfile::tempdir().unwrap();
    Example::opening("docs/reference/standing-calls.md").run(&cluster(), directory.path());
}
