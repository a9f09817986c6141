//! `--write-back`: other clients see the new files at once, and an fsync makes them durable.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::Signal;
use testkit::wait_until;

use crate::harness::{FileSystem, Mount, Transaction, assert_errno, names, read};
use crate::tree;

fn mount(system: &FileSystem) -> Mount {
    system.mount_with(&["--write-back"])
}

#[test]
fn a_tree_is_stored_as_its_programs_have_seen_it() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let own = mount(&system);
    tree::create(&own.join("t"));
    let seen = tree::describe(&own.join("t"));
    assert_eq!(tree::describe(&system.mount().join("t")), seen);
    system.check();
}

#[test]
fn every_kind_of_reader_sees_a_file_that_was_just_closed() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (own, other) = (mount(&system), system.mount());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime.block_on(testkit::sql::connect(&system.cluster.url(1)));
    let home = &system.sql("SELECT home FROM fs_user")[0];
    let in_partition = format!("directory WHERE home = {home} AND");
    let readers = [
        ("", in_partition.as_str(), ""),
        ("", "fs.files WHERE", ""),
        (
            "BEGIN ISOLATION LEVEL READ COMMITTED;",
            &in_partition,
            "; COMMIT",
        ),
        (
            "BEGIN ISOLATION LEVEL SERIALIZABLE;",
            &in_partition,
            "; COMMIT",
        ),
    ];
    for round in 0..10 {
        for (kind, (begin, rows, end)) in readers.iter().enumerate() {
            let directory = format!("{round}-{kind}");
            fs::create_dir(own.join(&directory)).unwrap();
            fs::write(own.join(&directory).join("f"), "new").unwrap();
            // It divides by zero if the row is missing.
            let check = format!(
                "{begin} SELECT 1 / count(*) FROM {rows} parent = '/{directory}' AND size = 3 {end}"
            );
            runtime
                .block_on(client.batch_execute(&check))
                .expect(&check);
        }
    }
    for round in 0..10 {
        let directory = format!("0-0/{round}");
        fs::create_dir(own.join(&directory)).unwrap();
        fs::write(own.join(&directory).join("f"), &directory).unwrap();
        assert_eq!(read(other.join(&directory).join("f")), directory);
    }
    system.check();
}

#[test]
fn a_killed_mount_keeps_what_was_synced_and_a_prefix_of_the_rest() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let own = mount(&system);
    fs::create_dir(own.join("d")).unwrap();
    let path = |n: usize| own.join(format!("d/{n:04}"));
    (0..300).for_each(|n| fs::write(path(n), n.to_string()).unwrap());
    File::open(path(299)).unwrap().sync_all().unwrap();
    (300..330).for_each(|n| fs::write(path(n), n.to_string()).unwrap());
    own.signal(Signal::KILL);

    let other = system.mount();
    let kept = names(other.join("d"));
    assert!(kept.len() >= 300, "{}", kept.len());
    for (n, name) in kept.iter().enumerate() {
        assert_eq!(*name, format!("{n:04}"));
        let content = read(other.join("d").join(name));
        let may_be_empty = n >= 300 && n + 1 == kept.len();
        assert!(
            content == n.to_string() || may_be_empty && content.is_empty(),
            "{name}: {content}"
        );
    }
    system.check();
}

#[test]
fn a_paused_mount_loses_no_file_to_a_name_that_was_taken_meanwhile() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let own = mount(&system);
    let directory = File::open(own.root()).unwrap();
    assert!(names(own.root()).is_empty());
    // The batch waits for this lock until the mount's leases have ended.
    let holder = "SELECT 1 FROM fs.root FOR SHARE";
    let locking = Transaction::begin(&system, holder);
    fs::write(own.join("f"), "first").unwrap();
    own.signal(Signal::STOP);
    sleep(Duration::from_millis(1500));
    system.sql(
        "INSERT INTO directory (home, user_name, parent, name, kind, file_id) \
         SELECT home, user_name, '/', 'f', 1, 77 FROM fs_user",
    );
    locking.commit();
    own.signal(Signal::CONT);

    assert_errno(directory.sync_all(), Errno::IO);
    directory.sync_all().unwrap();
    let found = names(own.root());
    assert!(
        found.len() == 2 && found[1].starts_with("f.conflict-"),
        "{found:?}"
    );
    assert_eq!(
        [&found[0], &found[1]].map(|name| read(own.join(name))),
        ["", "first"]
    );
    system.check();
}

#[test]
fn a_transaction_that_has_locked_the_tree_holds_up_no_batch() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let own = mount(&system);
    fs::create_dir(own.join("d")).unwrap();
    File::open(own.root()).unwrap().sync_all().unwrap();
    let locking = Transaction::begin(&system, "SELECT fs.lock_tree(home, user_name) FROM fs_user");
    fs::write(own.join("d/f"), "precious").unwrap();
    assert_eq!(
        system.sql("SELECT size FROM directory WHERE name = 'f'"),
        ["8"]
    );
    locking.commit();
    system.check();
}

#[test]
fn a_quota_still_refuses_the_write_itself() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let own = mount(&system);
    fs::write(own.join("small"), "fits").unwrap();
    system.sql("SELECT fs.set_quota(home, user_name, 10000) FROM fs_user");
    let mut file = File::create(own.join("large")).unwrap();
    assert_errno(file.write_all(&[1; 20_000]), Errno::DQUOT);
    assert_eq!(read(own.join("small")), "fits");
    system.check();
}

#[test]
fn renames_and_unlinks_of_stored_files_keep_their_order() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = mount(&system);
    let other = system.mount();
    fs::create_dir(mount.join("d")).unwrap();
    for name in ["a", "b", "c", "e", "open", "d/x"] {
        fs::write(mount.join(name), name).unwrap();
    }
    let mut open = File::open(mount.join("open")).unwrap();
    open.sync_all().unwrap();
    let rename = |from, to| fs::rename(mount.join(from), mount.join(to)).unwrap();
    rename("a", "swap");
    rename("b", "a");
    rename("swap", "b");
    rename("c", "d/x");
    fs::write(mount.join("c"), "new c").unwrap();
    fs::write(mount.join("temporary"), "new e").unwrap();
    rename("temporary", "e");
    fs::remove_file(mount.join("open")).unwrap();
    fs::create_dir(mount.join("new")).unwrap();
    rename("a", "new/a");

    for view in [&other, &mount] {
        assert_eq!(names(view.root()), ["b", "c", "d", "e", "new"]);
        let contents = ["b", "c", "d/x", "e", "new/a"].map(|name| read(view.join(name)));
        assert_eq!(contents, ["a", "new c", "c", "new e", "b"]);
    }
    let mut content = String::new();
    open.read_to_string(&mut content).unwrap();
    assert_eq!(content, "open");
    File::open(mount.root()).unwrap().sync_all().unwrap();
    system.check();
}

#[test]
fn a_paused_mount_unlinks_no_file_that_has_taken_the_name_meanwhile() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    system.put("/f", b"old");
    let mount = mount(&system);
    let directory = File::open(mount.root()).unwrap();
    assert_eq!(names(mount.root()), ["f"]);
    // The batch waits for this lock until the mount's leases have ended.
    let locking = Transaction::begin(&system, "SELECT 1 FROM fs.root FOR SHARE");
    fs::remove_file(mount.join("f")).unwrap();
    mount.signal(Signal::STOP);
    sleep(Duration::from_millis(1500));
    system.sql("SELECT dbfs_empty(home, user_name, '/', 'f', 'old', 77) FROM fs_user");
    locking.commit();
    mount.signal(Signal::CONT);

    assert_errno(directory.sync_all(), Errno::IO);
    assert_eq!(names(mount.root()), ["f", "old"]);
    system.check();
}

#[test]
fn removed_directories_and_their_names_keep_their_order_in_a_batch() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (own, other) = (mount(&system), system.mount());
    for path in ["t/stored/inner", "t/reused", "t/replaced", "t/full"] {
        fs::create_dir_all(own.join(path)).unwrap();
        fs::write(own.join(path).join("f"), path).unwrap();
    }
    File::open(own.root()).unwrap().sync_all().unwrap();
    fs::create_dir_all(own.join("t/new/inner")).unwrap();
    for path in ["t/new", "t/stored", "t/reused", "t/replaced"] {
        fs::remove_dir_all(own.join(path)).unwrap();
    }
    assert_errno(fs::remove_dir(own.join("t/full")), Errno::NOTEMPTY);
    fs::write(own.join("t/replaced"), "a file").unwrap();
    fs::create_dir(own.join("t/reused")).unwrap();
    for view in [&own, &other] {
        assert_eq!(names(view.join("t")), ["full", "replaced", "reused"]);
        assert_eq!(fs::metadata(view.join("t")).unwrap().nlink(), 4);
        assert!(names(view.join("t/reused")).is_empty());
        assert_eq!(read(view.join("t/replaced")), "a file");
    }
    File::open(own.join("t")).unwrap().sync_all().unwrap();
    system.check();
}

#[test]
fn the_next_batch_is_filled_while_one_waits() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let own = mount(&system);
    // A slow machine may let the claim run out, after which a change waits for the database.
    let overlaps = |round: usize| {
        let directory = own.join(round.to_string());
        fs::create_dir(&directory).unwrap();
        File::open(&directory).unwrap().sync_all().unwrap();
        let lock = format!("SELECT 1 FROM directory WHERE name = '{round}' FOR SHARE");
        let locking = Transaction::begin(&system, &lock);
        let (sender, written) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(|| {
                fs::write(directory.join("first"), "first").unwrap();
                sleep(Duration::from_millis(100));
                fs::write(directory.join("second"), "second").unwrap();
                sender.send(read(directory.join("first"))).unwrap();
            });
            let first = written.recv_timeout(Duration::from_secs(2));
            locking.commit();
            first.is_ok_and(|first| first == "first")
        })
    };
    let round = (0..5).find(|round| overlaps(*round)).unwrap();
    let sizes = format!("SELECT size FROM directory WHERE parent = '/{round}' ORDER BY name");
    wait_until("both files are stored", || system.sql(&sizes) == ["5", "6"]);
    system.check();
}
