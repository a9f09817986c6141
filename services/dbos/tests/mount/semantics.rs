//! What Linux leaves to the file system: privileges, times, directory positions and quotas.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::fs::{Mode, OFlags, RawDir, SeekFrom, XattrFlags, fgetxattr, fsetxattr, seek};
use rustix::io::Errno;
use testkit::wait_until;

use crate::harness::{
    FileSystem, Mount, assert_errno, is_root, open_existing, pattern, python, read, set_mode, skip,
    succeed,
};
use crate::tree;

const NOBODY: u32 = 65_534;
const CAPABILITY: &str = "security.capability";

#[test]
fn writes_change_privileges_and_times() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    writes_drop_privileges_and_a_temporary_file_inherits_its_group(&system);
    system.clear();
    modification_times_follow_the_changes(&system);
}

fn writes_drop_privileges_and_a_temporary_file_inherits_its_group(system: &FileSystem) {
    if !is_root() {
        return skip("it needs root");
    }
    let (a, b) = (system.mount_with(&["--allow-other"]), system.mount());
    let mode = |mount: &Mount| fs::metadata(mount.join("s")).unwrap().mode() & 0o7777;
    fs::write(a.join("s"), "x").unwrap();
    for (redirection, user, after) in [
        (">>", NOBODY, 0o777),
        ("1<>", NOBODY, 0o777),
        (">", NOBODY, 0o777),
        (">>", 0, 0o6777),
    ] {
        set_mode(a.join("s"), 0o6777);
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("echo y {redirection} $0")]);
        shell.arg(a.join("s")).uid(user).gid(user).current_dir("/");
        succeed(shell);
        assert_eq!([mode(&a), mode(&b)], [after; 2], "{redirection} by {user}");
    }

    let value = [
        1_u8, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    ];
    let mut file = File::options().append(true).open(a.join("s")).unwrap();
    let other = File::open(b.join("s")).unwrap();
    let get = |file: &File| fgetxattr(file, CAPABILITY, &mut [0_u8; 64][..]);
    for is_local in [true, false] {
        let setter = if is_local { &file } else { &other };
        fsetxattr(setter, CAPABILITY, &value, XattrFlags::empty()).unwrap();
        assert_eq!([get(&file), get(&other)], [Ok(value.len()); 2]);
        file.write_all(b"z").unwrap();
        assert_errno(get(&file), Errno::NODATA);
        file.sync_all().unwrap();
        assert_errno(get(&other), Errno::NODATA);
    }

    fs::create_dir(a.join("d")).unwrap();
    chown(a.join("d"), None, Some(34)).unwrap();
    set_mode(a.join("d"), 0o2755);
    let temporary = rustix::fs::open(a.join("d"), OFlags::TMPFILE | OFlags::RDWR, Mode::RUSR);
    assert_eq!(File::from(temporary.unwrap()).metadata().unwrap().gid(), 34);
    system.check();
}

fn modification_times_follow_the_changes(system: &FileSystem) {
    const MAPPED: &str = "
import mmap, os, sys
for path, order in zip(sys.argv[1:], [1, -1]):
    file = os.open(path, os.O_CREAT | os.O_RDWR)
    os.ftruncate(file, 9)
    memory = mmap.mmap(file, 9)
    for step in [lambda: memory.write(b'x'), lambda: os.utime(file, (1000, 1000))][::order]:
        step()
    memory.close()
    os.close(file)";
    let (a, b) = (system.mount(), system.mount());
    let time = |name: &str| fs::metadata(a.join(name)).unwrap().mtime();
    python(MAPPED, &[a.join("set last"), a.join("set first")]);
    assert_eq!(read(a.join("set last")), "x\0\0\0\0\0\0\0\0");
    assert_eq!(time("set last"), 1000);
    assert!(time("set first") > 1000);

    let early = File::create(a.join("f")).unwrap();
    let late = open_existing(b.join("f")).unwrap();
    early.write_all_at(b"a", 0).unwrap();
    late.write_all_at(b"b", 1).unwrap();
    late.sync_all().unwrap();
    let before = late.metadata().unwrap().modified().unwrap();
    early.sync_all().unwrap();
    assert!(late.metadata().unwrap().modified().unwrap() >= before);

    fs::create_dir(a.join("d")).unwrap();
    let changes: [(&dyn Fn(), [bool; 2]); 5] = [
        (&|| system.put("/d/new", b"1"), [false, true]),
        (&|| system.put("/new", b"1"), [true, false]),
        (&|| drop(system.run(&["mkdir", "/d/e"])), [false, true]),
        (&|| drop(system.run(&["mv", "/d/e", "/e"])), [true, true]),
        (&|| drop(system.run(&["rm", "/d/new"])), [false, true]),
    ];
    for (number, (change, expected)) in changes.into_iter().enumerate() {
        tree::set_times(&a.root(), 1, 0);
        tree::set_times(&a.join("d"), 1, 0);
        change();
        assert_eq!([time("") > 1, time("d") > 1], expected, "change {number}");
    }
    system.check();
}

/// Opens a directory, and reads up to 100 names from a position, which it advances.
fn read_from(directory: &Path, position: &mut u64) -> Vec<String> {
    let handle = File::open(directory).unwrap();
    seek(&handle, SeekFrom::Start(*position)).unwrap();
    let mut buffer = Vec::with_capacity(8192);
    let mut entries = RawDir::new(&handle, buffer.spare_capacity_mut());
    let mut names = Vec::new();
    while names.len() < 100
        && let Some(entry) = entries.next()
    {
        let entry = entry.unwrap();
        *position = entry.next_entry_cookie();
        names.push(entry.file_name().to_str().unwrap().to_owned());
    }
    names.retain(|name| !name.starts_with('.'));
    names
}

#[test]
fn a_directory_position_survives_its_handle_and_changes_of_other_entries() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (a, b) = (system.mount(), system.mount());
    let create = "SELECT count(dbfs_create(home, user_name, '', '', '/', 'f' || n, 1, n + 100, 16)) \
                  FROM fs_user, generate_series(1, 1300) n";
    system.sql(create);
    assert_eq!(fs::read_dir(a.root()).unwrap().count(), 1300);
    let (mut position, mut seen) = (0, BTreeSet::new());
    for round in 0.. {
        // The second mount has never seen its position, whose entry the first round leaves in place.
        let mount = if round == 1 { &b } else { &a };
        let names = read_from(&mount.root(), &mut position);
        let Some(last) = names.last() else {
            break;
        };
        if round > 1 {
            fs::remove_file(a.join(last)).unwrap();
            fs::remove_file(a.join(&names[0])).ok();
        }
        File::create(a.join(format!("a{round}"))).unwrap();
        for name in names {
            assert!(seen.insert(name.clone()), "{name} is listed twice");
        }
    }
    assert_eq!(seen.len(), 1300);
    system.check();
}

#[test]
fn a_write_beyond_the_quota_fails_at_once_and_a_path_descriptor_outlives_its_file() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    fs::write(mount.join("big"), pattern(600_000)).unwrap();
    system.sql("SELECT fs.set_quota(home, user_name, 1000000) FROM fs_user");
    let mut file = File::create(mount.join("f")).unwrap();
    let (content, mut written) = (pattern(100_000), 0);
    let refusal = loop {
        match file.write_all(&content) {
            Ok(()) => written += content.len() as u64,
            refusal => break refusal,
        }
    };
    assert_errno(refusal, Errno::DQUOT);
    assert_eq!(written, 400_000);

    let mut options = File::options();
    let options = options.read(true).custom_flags(OFlags::PATH.bits() as i32);
    let by_path = options.open(mount.join("big")).unwrap();
    fs::remove_file(mount.join("big")).unwrap();
    file.write_all(&content).unwrap();
    file.sync_all().unwrap();
    assert_eq!(file.metadata().unwrap().len(), 500_000);

    let rows = "SELECT count(*) FROM directory";
    wait_until("the file is deleted", || system.sql(rows) == ["1"]);
    assert_eq!(by_path.metadata().unwrap().nlink(), 0);
    system.check();
}
