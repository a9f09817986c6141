//! Earlier moments: `mount --as-of`, `restore` and provenance.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};

use rustix::io::Errno;

use crate::harness::{FileSystem, Mount, assert_errno, names, open_existing, read, set_mode};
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

#[test]
fn an_earlier_moment_is_mounted_read_only() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    let stamp = create_tree(&system, &mount);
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

#[test]
fn restore_brings_back_a_file_or_a_tree() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    let stamp = create_tree(&system, &mount);
    let before = tree::describe(&mount.join("t"));
    damage_tree(&mount);
    fs::write(mount.join("outside"), "later").unwrap();
    assert_ne!(tree::describe(&mount.join("t")), before);

    system.run(&["restore", "/t/bin/run", "--to", &stamp]);
    let restored = fs::metadata(mount.join("t/bin/run")).unwrap();
    assert_eq!((restored.len(), restored.mode()), (100, 0o100_755));
    assert_eq!(read(mount.join("t/new")), "new");

    system.run(&["restore", "/t", "--to", &stamp]);
    assert_eq!(tree::describe(&mount.join("t")), before);
    system.check();
    system.run(&["rm", "-r", "/t"]);
    system.run(&["restore", "/t", "--to", &stamp]);
    assert_eq!(tree::describe(&mount.join("t")), before);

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
