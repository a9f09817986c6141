//! Runs the examples of the manual that use a mount.

use std::fs;
use std::path::Path;

use testkit::Home;
use testkit::manual::{Example, cluster};

use crate::harness::can_mount;

/// Removes the mount of an example, and the tutorial's cluster, if the example has failed.
struct Cleanup<'a>(&'a Home, &'a Path);

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        let Self(home, directory) = self;
        let mut unmount = home.command(&["fs", "unmount"]);
        let _ = unmount.arg(directory.join("mnt")).output();
        // The tutorial sets XDG_DATA_HOME to this folder.
        let data = directory.join("dbos-tutorial");
        let mut destroy = home.command(&["cluster", "destroy", "--all", "--yes"]);
        let _ = destroy.env("XDG_DATA_HOME", data).output();
    }
}

#[test]
fn the_tutorial_prints_what_it_shows_and_leaves_nothing_behind() {
    if !can_mount() {
        return;
    }
    let tutorial = Example::whole("docs/start.md");
    assert!(tutorial.outputs() >= 10, "it shows too few outputs");

    let home = Home::new();
    let directory = tempfile::tempdir().unwrap();
    let _cleanup = Cleanup(&home, directory.path());
    tutorial.run(&home, directory.path());

    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    assert_eq!(home.dbos(&["cluster", "list", "--json"]), "");
}

#[test]
fn the_example_of_the_guide_to_files_prints_what_it_shows() {
    if !can_mount() {
        return;
    }
    let home = cluster();
    let directory = tempfile::tempdir().unwrap();
    let _cleanup = Cleanup(&home, directory.path());
    Example::opening("docs/guides/files.md").run(&home, directory.path());
}
