//! Files that go back while a program or a command writes them.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::process::Stdio;

use rustix::io::Errno;
use testkit::wait_until;

use crate::harness::{
    FileSystem, MIB, Mount, assert_errno, assert_same, names, pattern, read, set_mode, succeed,
    text,
};

fn stamp(system: &FileSystem) -> String {
    system.sql("SELECT stamp FROM dbos.clock").remove(0)
}

fn roll_back(system: &FileSystem, stamp: &str, tables: &[&str]) {
    let mut command = system
        .cluster
        .command(&["cluster", "rollback", "--yes", "--to", stamp]);
    command.args(tables.iter().flat_map(|table| ["--table", table]));
    succeed(command);
}

fn store(mut file: &File, data: &[u8]) {
    file.write_all(data).unwrap();
    file.sync_all().unwrap();
}

#[test]
fn a_writer_whose_file_went_back_fails() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let ways: [&dyn Fn(&str); 4] = [
        &|to| roll_back(&system, to, &[]),
        &|to| roll_back(&system, to, &["directory", "localized_file"]),
        &|to| drop(system.run(&["restore", "/d/log", "--to", to, "--yes"])),
        &|to| drop(system.run(&["restore", "/d", "--to", to, "--yes"])),
    ];
    for flags in [&[][..], &["--write-back"]] {
        let mount = system.mount_with(flags);
        for go_back in ways {
            descriptors_are_stale_and_new_ones_work(&system, &mount, &|| stamp(&system), go_back);
        }
    }
    let mount = system.mount();
    a_released_lock_does_not_return(&system, &mount);
    only_files_that_went_back_are_stale(&system, &mount);
    a_large_file_gets_no_zeros(&system, &mount);
    put_stores_no_part_of_its_input(&system);
    replaced_content_keeps_its_attributes(&system, &mount);
    for go_back in [ways[0], ways[1], ways[3]] {
        let files = PrivateLater::create(&mount);
        let before = stamp(&system);
        files.close_and_delete();
        go_back(&before);
        files.check_and_remove(&system);
    }
    system.check();
}

#[test]
fn an_undo_and_a_partial_restore_stop_a_writer() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let dbos = |args: &[&str]| drop(succeed(system.cluster.command(args)));
    dbos(&["up", "--no-dashboard"]);
    let mount = system.mount();
    let undo = |since: &str| {
        dbos(&[
            "provenance",
            "undo",
            "--yes",
            "--user",
            "dbos",
            "--since",
            since,
        ]);
    };
    let now = || system.sql("SELECT now()").remove(0);
    descriptors_are_stale_and_new_ones_work(&system, &mount, &now, &undo);

    let folder = tempfile::tempdir().unwrap();
    let back_up = |name: &str| {
        let backup = text(&folder.path().join(name)).to_owned();
        dbos(&["backup", "create", &backup]);
        backup
    };
    let restore = |backup: &str| dbos(&["backup", "restore", backup, "--path", "/d", "--replace"]);
    descriptors_are_stale_and_new_ones_work(&system, &mount, &|| back_up("log"), &restore);

    let files = PrivateLater::create(&mount);
    let backup = back_up("private");
    files.close_and_delete();
    restore(&backup);
    files.check_and_remove(&system);
    system.check();
}

/// The directory `/d`, some of whose entries are made private and then deleted.
struct PrivateLater(PathBuf);

impl PrivateLater {
    const FILES: [&str; 5] = ["open", "reopened", "closed", "renamed", "replaced"];

    fn create(mount: &Mount) -> Self {
        let top = mount.join("d");
        fs::create_dir_all(top.join("folder")).unwrap();
        set_mode(top.join("folder"), 0o755);
        for name in Self::FILES {
            fs::write(top.join(name), name).unwrap();
            set_mode(top.join(name), 0o644);
        }
        Self(top)
    }

    fn close_and_delete(&self) {
        let path = |name: &str| self.0.join(name);
        fs::rename(path("renamed"), path("other")).unwrap();
        fs::write(path("new"), "new").unwrap();
        set_mode(path("new"), 0o644);
        fs::rename(path("new"), path("replaced")).unwrap();
        for name in ["reopened", "closed", "other", "replaced"] {
            set_mode(path(name), 0o600);
        }
        set_mode(path("reopened"), 0o644);
        set_mode(path("folder"), 0o700);
        fs::remove_dir_all(&self.0).unwrap();
    }

    fn check_and_remove(self, system: &FileSystem) {
        let mode = |name: &str| fs::metadata(self.0.join(name)).unwrap().mode() & 0o7777;
        assert_eq!(Self::FILES.map(mode), [0o644, 0o644, 0o600, 0o600, 0o600]);
        assert_eq!(mode("folder"), 0o700);
        system.run(&["rm", "-r", "/d"]);
    }
}

fn descriptors_are_stale_and_new_ones_work(
    system: &FileSystem,
    mount: &Mount,
    save: &dyn Fn() -> String,
    go_back: &dyn Fn(&str),
) {
    let path = mount.join("d/log");
    fs::create_dir(mount.join("d")).unwrap();
    let mut old = File::create(&path).unwrap();
    store(&old, b"one\n");
    let before = save();
    store(&old, b"two\n");
    go_back(&before);
    assert_errno(old.write_all(b"three\n"), Errno::STALE);
    assert_eq!(read(&path), "one\n");

    let new = File::options().append(true).open(&path).unwrap();
    (0..3).for_each(|_| store(&new, b"new\n"));
    for _ in 0..2 {
        assert_errno(old.write_all(b"three\n"), Errno::STALE);
        assert_errno(old.sync_all(), Errno::STALE);
    }
    assert_errno(old.set_len(100), Errno::STALE);
    drop(old);
    store(&new, b"end\n");
    assert_eq!(read(&path), "one\nnew\nnew\nnew\nend\n");
    drop(new);
    system.run(&["rm", "-r", "/d"]);
}

fn only_files_that_went_back_are_stale(system: &FileSystem, mount: &Mount) {
    let [quiet, busy] = ["quiet", "busy"].map(|name| File::create(mount.join(name)).unwrap());
    store(&quiet, b"one");
    let before = stamp(system);
    store(&busy, b"one");
    let reader = File::open(mount.join("busy")).unwrap();
    roll_back(system, &before, &[]);
    assert_errno(reader.read_at(&mut [0; 3], 0), Errno::STALE);
    assert_errno(busy.sync_all(), Errno::STALE);
    store(&quiet, b"two");
    assert_eq!(read(mount.join("quiet")), "onetwo");

    // A truncation by another client is no way back.
    system.run(&["truncate", "/quiet", "0"]);
    store(&quiet, b"!");
    assert_eq!(read(mount.join("quiet")), "\0\0\0\0\0\0!");
}

/// The rollback meets buffered writes, and a claim on the file's end.
fn a_large_file_gets_no_zeros(system: &FileSystem, mount: &Mount) {
    let content = pattern(30 * MIB);
    let mut file = File::create(mount.join("large")).unwrap();
    store(&file, &content[..9 * MIB]);
    let before = stamp(system);
    store(&file, &content[9 * MIB..15 * MIB]);
    file.write_all(&content[15 * MIB..21 * MIB]).unwrap();
    roll_back(system, &before, &[]);
    let written = file.write_all(&content[21 * MIB..]);
    assert_errno(written.and_then(|()| file.sync_all()), Errno::STALE);
    drop(file);
    assert_same(&fs::read(mount.join("large")).unwrap(), &content[..9 * MIB]);
}

fn a_released_lock_does_not_return(system: &FileSystem, mount: &Mount) {
    let file = File::create(mount.join("locked")).unwrap();
    file.lock().unwrap();
    let before = stamp(system);
    file.unlock().unwrap();
    let epoch = || system.sql("SELECT epoch FROM fs.tree");
    let first = epoch();
    wait_until("a heartbeat", || epoch() != first);
    roll_back(system, &before, &[]);
    let other = File::open(mount.join("locked")).unwrap();
    wait_until("the lock is free", || other.try_lock().is_ok());
}

fn put_stores_no_part_of_its_input(system: &FileSystem) {
    system.run(&["mkdir", "/put"]);
    let mut put = system.command(&["put", "-", "/put/file"]);
    let mut put = put
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = put.stdin.take().unwrap();
    let mut send = |total: usize| {
        input.write_all(&pattern(4 * MIB)).unwrap();
        let size = "SELECT size FROM directory WHERE parent = '/put'";
        wait_until("the piece is stored", || {
            system.sql(size) == [total.to_string()]
        });
    };
    send(4 * MIB);
    let before = stamp(system);
    send(8 * MIB);
    roll_back(system, &before, &[]);
    drop(input);
    let ended = put.wait_with_output().unwrap();
    assert!(
        String::from_utf8_lossy(&ended.stderr).contains("rolled back"),
        "{ended:?}"
    );
    assert!(!ended.status.success());
    assert_eq!(system.run(&["ls", "--all", "--json", "/put"]), "");
}

fn replaced_content_keeps_its_attributes(system: &FileSystem, mount: &Mount) {
    let folder = tempfile::tempdir().unwrap();
    let local = folder.path().join("keys");
    for directory in [&local, &mount.join("keys")] {
        fs::create_dir(directory).unwrap();
        fs::write(directory.join("id"), "key").unwrap();
    }
    let mode = |path: &std::path::Path| fs::metadata(path).unwrap().mode() & 0o7777;
    let (id, local_id) = (mount.join("keys/id"), local.join("id"));
    set_mode(mount.join("keys"), 0o700);
    set_mode(&id, 0o600);
    let flags = rustix::fs::XattrFlags::empty();
    rustix::fs::setxattr(&id, "user.note", b"x", flags).unwrap();
    let [tree, file] = [&local, &local_id].map(|path| path.to_str().unwrap());
    for command in [
        &["put", "--force", "-", "/keys/id"][..],
        &["put", "--force", file, "/keys/id"],
        &["put", "--force", "-r", tree, "/"],
    ] {
        system.run(command);
        assert_eq!([mode(&mount.join("keys")), mode(&id)], [0o700, 0o600]);
        assert_eq!(
            rustix::fs::getxattr(&id, "user.note", &mut [0; 9][..]),
            Ok(1)
        );
        assert_eq!(names(mount.join("keys")), ["id"]);
    }

    set_mode(&id, 0o644);
    set_mode(&local_id, 0o600);
    system.run(&["get", "--force", "/keys/id", file]);
    assert_eq!(mode(&local_id), 0o600);
    system.run(&["put", "--force", file, "/keys/id"]);
    assert_eq!(mode(&id), 0o600);
}
