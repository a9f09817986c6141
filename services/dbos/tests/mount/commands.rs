//! The commands that follow cp, mv, rm and mkdir. These tests need no mount.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;

use serde_json::Value;

use crate::harness::{FileSystem, MIB, pattern, public_dir, read, succeed, text};
use crate::tree;

const PATHS: &str = "SELECT path FROM fs.files WHERE path <> '/' ORDER BY path";

/// The last scenario damages the tables.
#[test]
fn files_are_copied_moved_and_measured() {
    let system = FileSystem::start(1);
    a_tree_comes_back_with_its_modes_times_and_links(&system);
    a_put_beyond_the_quota_leaves_nothing(&system);
    system.clear();
    a_directory_as_destination_receives_the_file(&system);
    system.clear();
    names_that_are_not_utf8_are_copied(&system);
    system.clear();
    cat_reports_a_full_disk(&system);
    system.clear();
    du_df_and_check_report_on_the_tables(&system);
}

fn a_tree_comes_back_with_its_modes_times_and_links(system: &FileSystem) {
    let local = public_dir();
    let [source, copy] = ["source", "copy"].map(|name| local.path().join(name));
    tree::create(&source);
    let refusal = system.refuse(&["put", text(&source), "/t"]);
    assert!(refusal.contains("-r"), "{refusal}");
    system.run(&["put", "-r", text(&source), "/t"]);
    let refusal = system.refuse(&["get", "/t", text(&copy)]);
    assert!(refusal.contains("-r"), "{refusal}");
    system.run(&["get", "-r", "/t", text(&copy)]);
    assert_eq!(tree::describe(&copy), tree::describe(&source));
    system.check();

    system.refuse(&["rm", "/t"]);
    system.run(&["rm", "-r", "/t"]);
    assert!(system.sql(PATHS).is_empty());
    system.check();
}

fn a_directory_as_destination_receives_the_file(system: &FileSystem) {
    let local = public_dir();
    let file = local.path().join("f");
    fs::write(&file, "stored").unwrap();
    system.refuse(&["mkdir", "/x/y"]);
    system.run(&["mkdir", "-p", "/x/y"]);
    system.run(&["mkdir", "-p", "/x/y"]);
    system.run(&["put", text(&file), "/x"]);
    system.refuse(&["put", text(&file), "/x/"]);
    system.refuse(&["mkdir", "-p", "/x/f/z"]);
    system.run(&["mv", "/x/f", "/x/y"]);
    system.run(&["put", text(&file), "/x/"]);
    assert_eq!(system.sql(PATHS), ["/x", "/x/f", "/x/y", "/x/y/f"]);

    fs::write(&file, "local").unwrap();
    let refusal = system.refuse(&["get", "/x/f", text(local.path())]);
    assert!(refusal.contains("--force"), "{refusal}");
    assert_eq!(read(&file), "local");
    system.run(&["get", "--force", "/x/f", text(local.path())]);
    assert_eq!(read(&file), "stored");
}

fn cat_reports_a_full_disk(system: &FileSystem) {
    system.put("/abc", b"abc");
    let full = File::options().write(true).open("/dev/full").unwrap();
    let output = system.command(&["cat", "/abc"]).stdout(full).output();
    let output = output.unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("No space left on device"), "{stderr}");
}

fn names_that_are_not_utf8_are_copied(system: &FileSystem) {
    let local = public_dir();
    let [source, copy] = ["source", "copy"].map(|name| local.path().join(name));
    let file = source.join(OsStr::from_bytes(b"R\xe9sa"));
    fs::create_dir(&source).unwrap();
    fs::write(&file, "x").unwrap();
    let mut put = system.command(&["put"]);
    put.arg(&file).arg("/plain");
    succeed(put);
    assert_eq!(system.run(&["cat", "/plain"]), "x");

    system.run(&["put", "-r", text(&source), "/t"]);
    system.run(&["get", "-r", "/t", text(&copy)]);
    assert_eq!(tree::describe(&copy), tree::describe(&source));
    assert_eq!(system.run(&["ls", "/t", "--json"]).lines().count(), 1);
    assert_eq!(system.sql(PATHS).len(), 3);
}

fn a_put_beyond_the_quota_leaves_nothing(system: &FileSystem) {
    let local = public_dir();
    let file = local.path().join("f");
    fs::write(&file, pattern(2 * MIB)).unwrap();
    system.run(&["quota", "1MiB"]);
    let refusal = system.refuse(&["put", text(&file), "/f"]);
    assert!(refusal.contains("quota"), "{refusal}");
    assert!(system.sql(PATHS).is_empty());
    system.check();
    system.refuse(&["quota", "plenty"]);
    system.run(&["quota", "none"]);
    system.run(&["put", text(&file), "/f"]);
}

fn du_df_and_check_report_on_the_tables(system: &FileSystem) {
    let json = |args: &[&str]| serde_json::from_str::<Value>(&system.run(args)).unwrap();
    system.run(&["mkdir", "-p", "/d/e"]);
    for (path, length) in [("/a", 1), ("/d/b", 20), ("/d/e/c", 300)] {
        system.put(path, &pattern(length));
    }
    assert_eq!(json(&["du", "/d", "--json"])["bytes"], 320);
    assert_eq!(json(&["du", "--json"])["bytes"], 321);
    system.run(&["quota", "1MiB"]);
    let space = json(&["df", "--json"]);
    assert_eq!(space["used_bytes"], 321);
    assert_eq!(space["quota_bytes"], MIB);

    system.check();
    system.sql("DELETE FROM directory WHERE name = 'e'");
    let output = system.command(&["check", "--json"]).output().unwrap();
    let problems = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1));
    assert!(problems.contains("/d/e"), "{problems}");
}
