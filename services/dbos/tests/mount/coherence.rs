//! What one client has closed or synced, every other mount, command and query sees at once.
//!
//! Each test reads before a change, so that the reader has something stale to cache. None waits.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::path::Path;
use std::thread;

use rustix::fs::{XattrFlags, getxattr, setxattr};
use rustix::io::Errno;

use crate::harness::{
    FileSystem, LARGE, assert_errno, assert_same, names, open_existing, pattern, read, set_mode,
};
use crate::tree;

#[test]
fn mounts_see_the_changes_of_each_other() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    a_mount_sees_the_names_and_attributes_that_another_changes(&system);
    system.clear();
    both_mounts_see_the_count_and_the_change_time_of_many_hard_links(&system);
    system.clear();
    an_open_file_shows_what_another_mount_has_synced(&system);
    appends_from_two_mounts_all_arrive_in_their_order(&system);
}

fn a_mount_sees_the_names_and_attributes_that_another_changes(system: &FileSystem) {
    let (a, b) = (system.mount(), system.mount());
    assert!(names(b.root()).is_empty());
    assert_errno(fs::metadata(b.join("f")), Errno::NOENT);
    fs::write(a.join("f"), "one").unwrap();
    assert_eq!(read(b.join("f")), "one");
    assert_eq!(names(b.root()), ["f"]);

    let stat = || fs::metadata(b.join("f")).unwrap();
    set_mode(a.join("f"), 0o600);
    assert_eq!(stat().mode(), 0o100_600);
    tree::set_times(&a.join("f"), 77, 0);
    assert_eq!(stat().mtime(), 77);
    fs::hard_link(a.join("f"), a.join("g")).unwrap();
    assert_eq!(stat().nlink(), 2);
    for value in [b"1", b"2"] {
        setxattr(a.join("f"), "user.k", value, XattrFlags::empty()).unwrap();
        let mut found = [0_u8];
        getxattr(b.join("f"), "user.k", &mut found[..]).unwrap();
        assert_eq!(&found, value);
    }

    fs::write(a.join("new"), "two").unwrap();
    fs::rename(a.join("new"), a.join("f")).unwrap();
    assert_eq!([read(b.join("f")), read(b.join("g"))], ["two", "one"]);
    fs::remove_file(a.join("g")).unwrap();
    assert_errno(fs::metadata(b.join("g")), Errno::NOENT);
    fs::create_dir(a.join("g")).unwrap();
    symlink("../f", a.join("g/link")).unwrap();
    assert_eq!(read(b.join("g/link")), "two");
    fs::rename(a.join("g"), a.join("h")).unwrap();
    assert_errno(fs::metadata(b.join("g/link")), Errno::NOENT);
    assert_eq!(names(b.root()), ["f", "h"]);
    assert_errno(File::create_new(b.join("f")), Errno::EXIST);
    system.check();
}

/// Above 8 names, a change leaves the rows in the directory `kept` as they are.
fn both_mounts_see_the_count_and_the_change_time_of_many_hard_links(system: &FileSystem) {
    let (a, b) = (system.mount(), system.mount());
    for directory in ["first", "kept", "others"] {
        fs::create_dir(a.join(directory)).unwrap();
    }
    fs::write(a.join("first/f"), "data").unwrap();
    fs::hard_link(a.join("first/f"), a.join("kept/f")).unwrap();
    let open = File::open(b.join("kept/f")).unwrap();
    let mut last = (0, 0);
    let mut expect = |links: u64| {
        assert_eq!(names(b.join("kept")), ["f"]);
        let by_name = [&a, &b].map(|mount| fs::metadata(mount.join("kept/f")).unwrap());
        let changed = (by_name[0].ctime(), by_name[0].ctime_nsec());
        assert!(changed > last, "with {links} names");
        last = changed;
        for status in by_name.iter().chain([&open.metadata().unwrap()]) {
            let found = (status.nlink(), (status.ctime(), status.ctime_nsec()));
            assert_eq!(found, (links, changed));
        }
    };
    expect(2);
    for links in 3..=12 {
        fs::hard_link(a.join("first/f"), a.join(format!("others/{links}"))).unwrap();
        expect(links);
    }
    fs::rename(a.join("others/12"), a.join("first/g")).unwrap();
    expect(12);
    fs::remove_file(b.join("first/f")).unwrap();
    expect(11);
    for links in (3..=11).rev() {
        fs::remove_file(a.join(format!("others/{links}"))).unwrap();
        expect(links - 1);
    }
    assert_eq!(read(b.join("first/g")), "data");
    system.check();
}

fn an_open_file_shows_what_another_mount_has_synced(system: &FileSystem) {
    let (a, b) = (system.mount(), system.mount());
    for length in [10_000, LARGE] {
        let mut expected = pattern(length);
        fs::write(a.join("f"), &expected).unwrap();
        assert_same(&fs::read(b.join("f")).unwrap(), &expected);
        let files = [&a, &b].map(|mount| open_existing(mount.join("f")).unwrap());
        for round in 0..20 {
            let (writer, reader) = (&files[round % 2], &files[1 - round % 2]);
            let byte = round as u8;
            // The size and the modification time do not reveal this write.
            writer.write_all_at(&[byte], 5000).unwrap();
            writer.set_modified(std::time::UNIX_EPOCH).unwrap();
            writer.sync_all().unwrap();
            let mut found = [0xff];
            reader.read_exact_at(&mut found, 5000).unwrap();
            assert_eq!(found, [byte], "an overwrite in round {round}");
            expected[5000] = byte;

            writer.write_all_at(&[byte], expected.len() as u64).unwrap();
            writer.sync_data().unwrap();
            expected.push(byte);
            assert_eq!(reader.metadata().unwrap().len(), expected.len() as u64);
        }
        assert_same(&fs::read(a.join("f")).unwrap(), &expected);
        files[0].set_len(7).unwrap();
        assert_same(&fs::read(b.join("f")).unwrap(), &expected[..7]);
    }
    system.check();
}

fn appends_from_two_mounts_all_arrive_in_their_order(system: &FileSystem) {
    const LINES: usize = 100;
    let (a, b) = (system.mount(), system.mount());
    let append = |path: &Path, writer: char| {
        let file = OpenOptions::new().append(true).create(true).open(path);
        let mut file = file.unwrap();
        for number in 0..LINES {
            let line = format!("{writer} {number}\n");
            file.write_all(line.as_bytes()).unwrap();
            if number % 3 == 0 {
                file.sync_data().unwrap();
            }
        }
    };
    let paths = [a.join("log"), b.join("log")];
    thread::scope(|scope| {
        scope.spawn(|| append(&paths[0], 'a'));
        scope.spawn(|| append(&paths[1], 'b'));
    });
    let log = read(&paths[0]);
    assert_eq!(read(&paths[1]), log);
    assert_eq!(log.lines().count(), 2 * LINES, "{log}");
    for writer in ["a ", "b "] {
        let numbers = log.lines().filter_map(|line| line.strip_prefix(writer));
        let numbers = numbers.map(|number| number.parse::<usize>().unwrap());
        assert!(numbers.eq(0..LINES), "{log}");
    }
}

#[test]
fn mounts_see_the_changes_of_commands() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    commands_and_queries_share_the_mounted_tree(&system);
    system.clear();
    an_open_file_survives_its_unlink_by_another_client(&system);
}

fn an_open_file_survives_its_unlink_by_another_client(system: &FileSystem) {
    let (a, b) = (system.mount(), system.mount());
    let removals: [&dyn Fn(); 3] = [
        &|| fs::remove_file(a.join("f")).unwrap(),
        &|| drop(system.run(&["rm", "/f"])),
        &|| system.put("/f", b"replaced"),
    ];
    for (remove, length) in removals.into_iter().zip([LARGE, 100_000, 100_000]) {
        let mut expected = pattern(length);
        fs::write(a.join("f"), &expected).unwrap();
        let file = open_existing(b.join("f")).unwrap();
        remove();
        assert_eq!(file.metadata().unwrap().nlink(), 0);
        file.write_all_at(b"more", length as u64).unwrap();
        file.sync_all().unwrap();
        system.check();
        expected.extend(b"more");
        let mut found = vec![0; expected.len()];
        file.read_exact_at(&mut found, 0).unwrap();
        assert_same(&found, &expected);
    }
    assert_eq!(names(b.root()), ["f"]);
    assert_eq!(read(b.join("f")), "replaced");
    system.check();
}

fn commands_and_queries_share_the_mounted_tree(system: &FileSystem) {
    let mount = system.mount();
    assert!(!mount.join("d").exists());
    system.run(&["mkdir", "/d"]);
    for content in ["one", "two"] {
        system.put("/d/f", content.as_bytes());
        assert_eq!(read(mount.join("d/f")), content);
    }
    system.run(&["truncate", "/d/f", "1"]);
    assert_eq!(read(mount.join("d/f")), "t");
    system.run(&["mv", "/d/f", "/d/g"]);
    assert_eq!(names(mount.join("d")), ["g"]);

    fs::write(mount.join("d/g"), "mounted").unwrap();
    assert_eq!(system.run(&["cat", "/d/g"]), "mounted");
    fs::write(mount.join("d/large"), pattern(LARGE)).unwrap();
    let stat = system.run(&["stat", "/d/large", "--json"]);
    assert!(stat.contains(r#""kind":"parallel""#), "{stat}");
    let expected = ["/d/g,7".to_owned(), format!("/d/large,{LARGE}")];
    let view = "SELECT path, size FROM fs.files WHERE path LIKE '/d/%' ORDER BY path";
    assert_eq!(system.sql(view), expected);
    let released =
        "SELECT parent || '/' || name, size FROM directory WHERE parent = '/d' ORDER BY 1";
    assert_eq!(system.sql(released), expected);

    system.sql("SELECT dbfs_rename(home, user_name, '/d', 'g', '', '', '/', 'h') FROM fs_user");
    assert_eq!(names(mount.join("d")), ["large"]);
    assert_eq!(read(mount.join("h")), "mounted");
    system.run(&["rm", "-r", "/d"]);
    assert_eq!(names(mount.root()), ["h"]);
    system.check();
}
