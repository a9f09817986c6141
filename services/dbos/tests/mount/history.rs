//! Earlier moments: `mount --as-of`, `restore` and provenance.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::process::Command;

use rustix::io::Errno;
use testkit::wait_until;

use crate::harness::{
    FileSystem, MIB, Mount, assert_errno, assert_same, can_mount, names, open_existing, pattern,
    read, set_mode, succeed,
};
use crate::tree;

/// Creates the sample tree at /t, and returns a stamp at which it is complete.
fn create_tree(system: &FileSystem, mount: &Mount) -> String {
    tree::create(&mount.join("t"));
    system.sql("SELECT stamp FROM dbos.clock").remove(0)
}

fn damage_tree(mount: &Mount) {
    let large = open_existing(mount.join("t/bin/deep/large")).unwrap();
    large.write_all_at(b"overwritten", 100_000).unwrap();
    large.set_len(200_000).unwrap();
    fs::remove_file(mount.join("t/bin/run")).unwrap();
    fs::remove_file(mount.join("t/link")).unwrap();
    fs::rename(mount.join("t/empty dir"), mount.join("t/renamed")).unwrap();
    fs::write(mount.join("t/new"), "new").unwrap();
    set_mode(mount.join("t/empty"), 0o600);
}

/// The first scenario leaves an empty tree.
#[test]
fn an_earlier_tree_is_mounted_and_restored() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    an_earlier_moment_is_mounted_read_only(&system);
    restore_brings_back_a_file_or_a_tree(&system);
}

fn an_earlier_moment_is_mounted_read_only(system: &FileSystem) {
    let mount = system.mount();
    let stamp = create_tree(system, &mount);
    let before = tree::describe(&mount.join("t"));
    damage_tree(&mount);
    let past = system.mount_with(&["--as-of", &stamp]);
    fs::remove_dir_all(mount.join("t")).unwrap();
    assert_eq!(tree::describe(&past.join("t")), before);
    assert_errno(File::create(past.join("x")), Errno::ROFS);
    assert_errno(open_existing(past.join("t/empty")), Errno::ROFS);
    assert_errno(fs::remove_file(past.join("t/empty")), Errno::ROFS);
    assert!(names(mount.root()).is_empty());
}

fn restore_brings_back_a_file_or_a_tree(system: &FileSystem) {
    let mount = system.mount();
    let stamp = create_tree(system, &mount);
    let before = tree::describe(&mount.join("t"));
    damage_tree(&mount);
    fs::write(mount.join("outside"), "later").unwrap();
    assert_ne!(tree::describe(&mount.join("t")), before);

    system.run(&["restore", "/t/bin/run", "--to", &stamp]);
    let restored = fs::metadata(mount.join("t/bin/run")).unwrap();
    assert_eq!((restored.len(), restored.mode()), (100, 0o100_755));
    assert_eq!(read(mount.join("t/new")), "new");

    let refusal = system.refuse(&["restore", "/t", "--to", &stamp]);
    for loss in ["remove: /t/new", "replace: /t/bin/deep/large", "--yes"] {
        assert!(refusal.contains(loss), "{refusal}");
    }
    assert_eq!(read(mount.join("t/new")), "new");
    system.run(&["restore", "/t", "--to", &stamp, "--yes"]);
    // A file that has become private since stays so.
    let is_restored = || {
        let private = mount.join("t/empty");
        assert_eq!(fs::metadata(&private).unwrap().mode(), 0o100_600);
        set_mode(private, 0o640);
        assert_eq!(tree::describe(&mount.join("t")), before);
    };
    is_restored();
    system.check();
    system.run(&["rm", "-r", "/t"]);
    system.run(&["restore", "/t", "--to", &stamp]);
    is_restored();

    let refusal = system.refuse(&["restore", "/outside", "--to", &stamp]);
    assert!(refusal.contains("/outside"), "{refusal}");
    let refusal = system.refuse(&["restore", "/t", "--to", "sometime"]);
    assert!(refusal.contains("sometime"), "{refusal}");
    assert_eq!(read(mount.join("outside")), "later");
    system.check();
}

#[test]
fn provenance_names_the_mount_that_wrote() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    system.sql("ALTER TABLE localized_file SET (dbos.provenance = 'writes')");
    let mount = system.mount();
    fs::write(mount.join("file"), "text").unwrap();
    let writers = system.sql("SELECT DISTINCT mount FROM dbos.provenance_events");
    assert_eq!(writers.len(), 1);
    assert_eq!(writers, system.sql("SELECT mount_id FROM fs.mount"));
}

/// Restarts the only node with a wall clock that is so many hours ahead.
fn move_clock(system: &FileSystem, hours: u32) {
    let folder = tempfile::tempdir().unwrap();
    let (library, mut compile) = (folder.path().join("clock.so"), Command::new("cc"));
    compile
        .args(["-std=gnu23", "-shared", "-fPIC"])
        .args([&format!("-DHOURS={hours}"), "-o"])
        .arg(&library);
    compile.arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/mount/moved_clock.c"
    ));
    succeed(compile);
    system.cluster.dbos(&["cluster", "kill", "1"]).unwrap();
    // With this file, the node would ignore the jump.
    fs::remove_file(system.cluster.data().join("node-1/data/CLOCK")).unwrap();
    let mut restart = system.cluster.command(&["cluster", "restart", "1"]);
    restart.env("LD_PRELOAD", library);
    succeed(restart);
}

#[test]
#[ignore = "long: make test-long"]
fn long_two_gigabytes_are_restored_from_a_snapshot_of_the_day_before() {
    if !can_mount() {
        return;
    }
    let system = FileSystem::with_flags(&["--nodes", "1", "--durability", "fsync"]);
    let (mount, content) = (system.mount(), pattern(65 * MIB));
    let sizes = (0..2030).map(|n| (n, if n < 30 { 64 * MIB } else { 64 << 10 }));
    let files = sizes.map(|(n, size)| {
        (
            mount.join(format!("t/{}/{n}", n % 50)),
            &content[n..n + size],
        )
    });
    for (path, content) in files.clone() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    system
        .cluster
        .dbos(&["snapshot", "create", "monday"])
        .unwrap();

    move_clock(&system, 12);
    fs::remove_dir_all(mount.join("t")).unwrap();
    let rows = "SELECT count(*) FROM directory";
    wait_until("the files are collected", || system.sql(rows) == ["0"]);
    move_clock(&system, 24);
    // The home partition stores the deleted rows together with new heartbeats, and expires them later.
    let is_retained = "SELECT bytes > 1.4e9 FROM dbos.snapshots";
    wait_until("the other partitions have expired their history", || {
        system.sql(is_retained) == ["t"]
    });

    system.run(&["restore", "/t", "--to", "monday"]);
    for (path, content) in files {
        assert_same(&fs::read(path).unwrap(), content);
    }
    system.check();
}
