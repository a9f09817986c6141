//! Linux caches the content of files at rest, and the mount fetches small files together.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::FileExt;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::fs::{FlockOperation, fcntl_lock};

use crate::harness::{FileSystem, Mount, names, open_existing, pattern, read};
use crate::locks::Locker;
use crate::races::with_direct_io;
use crate::requests::{assert_budgets, cost};

const FILES: usize = 600;

fn read_all(mount: &Mount) {
    for (n, name) in names(mount.join("d")).iter().enumerate() {
        assert_eq!(
            fs::read(mount.join("d").join(name)).unwrap(),
            pattern(n + 1)
        );
    }
}

fn create_files(system: &FileSystem) {
    let mount = system.mount_with(&["--write-back"]);
    fs::create_dir(mount.join("d")).unwrap();
    for n in 0..FILES {
        fs::write(mount.join(format!("d/{n:04}")), pattern(n + 1)).unwrap();
    }
    File::open(mount.root()).unwrap().sync_all().unwrap();
    system.put_to_rest();
}

#[test]
fn a_scan_fetches_small_files_together_and_a_cached_file_is_read_without_a_request() {
    let Some(system) = with_direct_io() else {
        return;
    };
    create_files(&system);
    assert_budgets([("first", [4.5, 0.1]), ("again", [3.3, 0.1])], || {
        let mount = system.mount();
        let again = || (0..5).for_each(|_| read_all(&mount));
        [
            cost(&system, &mount, FILES, || read_all(&mount)),
            cost(&system, &mount, 5 * FILES, again),
        ]
    });
}

#[test]
fn an_open_descriptor_and_a_fetched_neighbour_follow_every_change() {
    let Some(system) = with_direct_io() else {
        return;
    };
    for is_local in [true, false] {
        let (mount, other) = (system.mount(), system.mount());
        let writer = if is_local { &mount } else { &other };
        for name in ["a", "b", "c", "log"] {
            fs::write(writer.join(name), "one\n").unwrap();
        }
        system.put_to_rest();
        assert_eq!([read(mount.join("a")), read(mount.join("b"))], ["one\n"; 2]);
        let mut reader = File::open(mount.join("log")).unwrap();
        let mut rest = || {
            let mut text = String::new();
            reader.read_to_string(&mut text).unwrap();
            text
        };
        assert_eq!(rest(), "one\n");
        let mut log = File::options()
            .append(true)
            .open(writer.join("log"))
            .unwrap();
        for line in ["two\n", "three\n", "four\n"] {
            log.write_all(line.as_bytes()).unwrap();
            log.sync_all().unwrap();
            assert_eq!(rest(), line);
        }
        let changed = open_existing(writer.join("log")).unwrap();
        changed.write_all_at(b"ONE", 0).unwrap();
        changed.set_len(6).unwrap();
        let mut found = [0; 100];
        let count = reader.read_at(&mut found, 0).unwrap();
        assert_eq!(&found[..count], b"ONE\ntw");
        fs::write(writer.join("c"), "new\n").unwrap();
        assert_eq!(read(mount.join("c")), "new\n");
    }
}

#[test]
fn closing_a_cached_file_releases_its_lock() {
    let Some(system) = with_direct_io() else {
        return;
    };
    system.put("/f", b"text");
    system.put_to_rest();
    let (mount, other) = (system.mount(), system.mount());
    let mut writer = Locker::start(&other.join("f"));
    let reader = File::open(mount.join("f")).unwrap();
    fcntl_lock(&reader, FlockOperation::LockShared).unwrap();
    assert!(!writer.granted("write 0 1"));
    drop(reader);
    assert!(writer.granted("write 0 1"));
}

#[test]
fn a_steady_writer_does_not_keep_a_new_size_from_linux() {
    let Some(system) = with_direct_io() else {
        return;
    };
    system.put("/log", &pattern(10_000));
    system.put_to_rest();
    let (mount, other) = (system.mount(), system.mount());
    let mut follower = File::open(mount.join("log")).unwrap();
    follower.read_to_end(&mut Vec::new()).unwrap();
    let writer = open_existing(mount.join("log")).unwrap();
    let (sender, has_looked) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(|| {
            open_existing(other.join("log"))
                .unwrap()
                .set_len(100)
                .unwrap();
            sender.send(follower.metadata().unwrap().len()).unwrap();
        });
        // The pause stays below the time for which the new size needs quiet.
        let write_and_wait = |_| {
            writer.write_all_at(b"x", 0).unwrap();
            has_looked.recv_timeout(Duration::from_millis(2)).ok()
        };
        assert_eq!((0..20_000).find_map(write_and_wait), Some(100));
    });
}
