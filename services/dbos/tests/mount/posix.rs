//! System calls on one mount. Where the temporary directory is on ext4, each scenario runs there
//! first, so that a wrong expectation fails on ext4.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt, chown, symlink};
use std::path::Path;
use std::process::Command;

use rustix::fs::{
    CWD, FallocateFlags, FileType, Mode, RenameFlags, SeekFrom, XattrFlags, fallocate, getxattr,
    listxattr, mknodat, removexattr, renameat_with, seek, setxattr, statfs, statvfs,
};
use rustix::io::Errno;

use crate::harness::{
    FileSystem, LARGE, MIB, assert_errno, assert_same, is_root, names, open_existing, pattern,
    public_dir, read, set_mode, succeed,
};
use crate::tree;

const EXT4_MAGIC: rustix::fs::FsWord = 0xef53;

/// Runs each scenario in an empty directory. A second mount, which has cached nothing, must then
/// show the same tree.
fn as_on_ext4(scenarios: &[fn(&Path)]) {
    for scenario in scenarios {
        let local = public_dir();
        if statfs(local.path()).unwrap().f_type == EXT4_MAGIC {
            println!("on ext4");
            scenario(local.path());
        }
    }
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    // A later change of the root would wait for the leases of the mounts that were killed.
    for number in 0..scenarios.len() {
        fs::create_dir(mount.join(number.to_string())).unwrap();
    }
    for (number, scenario) in scenarios.iter().enumerate() {
        println!("scenario {number} on the mount");
        let dir = number.to_string();
        scenario(&mount.join(&dir));
        let other = system.mount();
        assert_eq!(
            tree::describe(&other.join(&dir)),
            tree::describe(&mount.join(&dir))
        );
        system.check();
    }
}

#[test]
fn names_and_modes_behave_as_on_ext4() {
    as_on_ext4(&[
        modes_owners_and_times_are_stored,
        links_share_or_name_a_file,
        rename_replaces_exchanges_or_refuses,
        a_name_is_any_bytes_up_to_255,
        a_listing_returns_each_entry_once_while_they_are_removed,
    ]);
}

#[test]
fn contents_and_extended_attributes_behave_as_on_ext4() {
    as_on_ext4(&[
        holes_read_as_zeros_and_take_no_space,
        fallocate_extends_punches_and_zeroes,
        a_shared_mapping_writes_to_the_file,
        extended_attributes_follow_their_flags,
    ]);
}

fn modes_owners_and_times_are_stored(dir: &Path) {
    let file = dir.join("file");
    let stat = || fs::metadata(&file).unwrap();
    fs::write(&file, "#!/bin/sh\necho ran\n").unwrap();
    assert_eq!(stat().uid(), rustix::process::geteuid().as_raw());
    set_mode(&file, 0o4751);
    assert_eq!(stat().mode(), 0o104_751);
    if is_root() {
        chown(&file, Some(12), Some(34)).unwrap();
        assert_eq!((stat().uid(), stat().gid()), (12, 34));
        assert_eq!(stat().mode(), 0o100_751, "chown clears the setuid bit");
    }
    for seconds in [-86_400, 0, 5_000_000_000, 1_000_000_000] {
        tree::set_times(&file, seconds, 123_456_789);
        assert_eq!((stat().mtime(), stat().atime()), (seconds, seconds));
        assert_eq!(stat().mtime_nsec(), 123_456_789);
    }
    fs::write(&file, "changed").unwrap();
    assert!(stat().mtime() > 1_000_000_000);
    tree::set_times(dir, 1, 0);
    fs::write(dir.join("new"), "").unwrap();
    assert!(fs::metadata(dir).unwrap().mtime() > 1);

    // cp -p and tar set the time before they close the file.
    let copy = File::create(dir.join("copy")).unwrap();
    copy.write_all_at(b"buffered", 0).unwrap();
    copy.set_modified(std::time::UNIX_EPOCH).unwrap();
    drop(copy);
    assert_eq!(fs::metadata(dir.join("copy")).unwrap().mtime(), 0);
    assert!(statvfs(dir).unwrap().f_bavail > 0);
    assert_eq!(statvfs(dir).unwrap().f_namemax, 255);
}

fn links_share_or_name_a_file(dir: &Path) {
    let [a, b, sub, link] = ["a", "sub/b", "sub", "link"].map(|name| dir.join(name));
    let stat = |path: &Path| fs::symlink_metadata(path).unwrap();
    fs::create_dir(&sub).unwrap();
    assert_eq!((stat(dir).nlink(), stat(&sub).nlink()), (3, 2));
    fs::write(&a, "one").unwrap();
    fs::hard_link(&a, &b).unwrap();
    assert_eq!((stat(&b).ino(), stat(&b).nlink()), (stat(&a).ino(), 2));
    fs::write(&b, "two").unwrap();
    assert_eq!(read(&a), "two");
    assert_errno(fs::hard_link(&a, &b), Errno::EXIST);
    assert_errno(fs::hard_link(&sub, dir.join("x")), Errno::PERM);
    fs::remove_file(&a).unwrap();
    assert_eq!((read(&b).as_str(), stat(&b).nlink()), ("two", 1));

    symlink("sub/b", &link).unwrap();
    assert_eq!(fs::read_link(&link).unwrap(), Path::new("sub/b"));
    assert_eq!((read(&link).as_str(), stat(&link).len()), ("two", 5));
    symlink("loop", dir.join("loop")).unwrap();
    assert_errno(File::open(dir.join("loop")), Errno::LOOP);

    let fifo = dir.join("fifo");
    mknodat(CWD, &fifo, FileType::Fifo, Mode::RUSR, 0).unwrap();
    assert!(stat(&fifo).file_type().is_fifo());
    fs::remove_file(fifo).unwrap();
}

fn rename_replaces_exchanges_or_refuses(dir: &Path) {
    let rename =
        |from: &str, to: &str, flags| renameat_with(CWD, dir.join(from), CWD, dir.join(to), flags);
    let plain = RenameFlags::empty();
    fs::create_dir_all(dir.join("full/inner")).unwrap();
    fs::create_dir(dir.join("empty")).unwrap();
    fs::write(dir.join("a"), "a").unwrap();
    fs::write(dir.join("full/b"), "b").unwrap();

    assert_errno(rename("a", "full/b", RenameFlags::NOREPLACE), Errno::EXIST);
    assert_errno(rename("a", "none", RenameFlags::EXCHANGE), Errno::NOENT);
    assert_errno(rename("a", "empty", plain), Errno::ISDIR);
    assert_errno(rename("empty", "a", plain), Errno::NOTDIR);
    assert_errno(rename("empty", "full", plain), Errno::NOTEMPTY);
    assert_errno(rename("full", "full/inner/x", plain), Errno::INVAL);
    assert_errno(fs::remove_dir(dir.join("full")), Errno::NOTEMPTY);

    rename("a", "full/b", RenameFlags::EXCHANGE).unwrap();
    assert_eq!([read(dir.join("a")), read(dir.join("full/b"))], ["b", "a"]);
    let replaced = File::open(dir.join("full/b")).unwrap();
    rename("a", "full/b", plain).unwrap();
    assert_eq!(read(dir.join("full/b")), "b");
    assert_eq!(std::io::read_to_string(replaced).unwrap(), "a");

    rename("full/b", "empty", RenameFlags::EXCHANGE).unwrap();
    assert_eq!(fs::metadata(dir.join("full")).unwrap().nlink(), 4);
    rename("full/inner", "full/b", plain).unwrap();
    rename("full", "moved", RenameFlags::NOREPLACE).unwrap();
    assert_eq!(names(dir), ["empty", "moved"]);
    assert_eq!(names(dir.join("moved")), ["b"]);
}

fn holes_read_as_zeros_and_take_no_space(dir: &Path) {
    const FAR: u64 = 1 << 40;
    let file = File::create_new(dir.join("sparse")).unwrap();
    file.write_all_at(b"start", 0).unwrap();
    file.write_all_at(b"end", FAR).unwrap();
    file.sync_all().unwrap();
    let stat = file.metadata().unwrap();
    assert_eq!(stat.len(), FAR + 3);
    assert!(stat.blocks() * 512 <= MIB as u64, "{}", stat.blocks());
    let mut end = [1; 5];
    file.read_exact_at(&mut end, FAR - 2).unwrap();
    assert_eq!(&end, b"\0\0end");
    // A mount reports only the hole at the end of a file, which POSIX allows.
    assert_eq!(seek(&file, SeekFrom::Hole(FAR)).unwrap(), FAR + 3);
    assert_errno(seek(&file, SeekFrom::Data(FAR + 3)), Errno::NXIO);

    file.set_len(2).unwrap();
    file.set_len(6).unwrap();
    assert_eq!(read(dir.join("sparse")), "st\0\0\0\0");
}

fn fallocate_extends_punches_and_zeroes(dir: &Path) {
    for length in [300_000, LARGE] {
        let path = dir.join(length.to_string());
        let mut expected = pattern(length);
        fs::write(&path, &expected).unwrap();
        let file = open_existing(&path).unwrap();
        let end = length as u64;
        fallocate(&file, FallocateFlags::KEEP_SIZE, end, 5000).unwrap();
        assert_eq!(file.metadata().unwrap().len(), end);
        fallocate(&file, FallocateFlags::empty(), 10, end + 990).unwrap();
        expected.resize(length + 1000, 0);
        let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        fallocate(&file, punch, 1000, 200_000).unwrap();
        expected[1000..201_000].fill(0);
        fallocate(&file, FallocateFlags::ZERO_RANGE, 250_000, 10).unwrap();
        expected[250_000..250_010].fill(0);
        drop(file);
        assert_same(&fs::read(&path).unwrap(), &expected);
    }
}

fn a_shared_mapping_writes_to_the_file(dir: &Path) {
    const SCRIPT: &str = "
import mmap, sys
with open(sys.argv[1], 'r+b') as file, mmap.mmap(file.fileno(), 0) as memory:
    memory[65530:65540] = memory[0:10]
    memory.flush()";
    let mut expected = pattern(100_000);
    fs::write(dir.join("mapped"), &expected).unwrap();
    let mut python = Command::new("python3");
    python.args(["-c", SCRIPT]).arg(dir.join("mapped"));
    succeed(python);
    expected.copy_within(0..10, 65_530);
    assert_same(&fs::read(dir.join("mapped")).unwrap(), &expected);
}

fn extended_attributes_follow_their_flags(dir: &Path) {
    let file = dir.join("file");
    fs::write(&file, "").unwrap();
    let get = |name: &str| {
        let mut value = [0_u8; 16];
        getxattr(&file, name, &mut value[..]).map(|length| value[..length].to_vec())
    };
    let set = |name: &str, value: &[u8], flags| setxattr(&file, name, value, flags);
    assert_errno(get("user.a"), Errno::NODATA);
    assert_errno(set("user.a", b"x", XattrFlags::REPLACE), Errno::NODATA);
    set("user.a", b"first", XattrFlags::CREATE).unwrap();
    assert_errno(set("user.a", b"x", XattrFlags::CREATE), Errno::EXIST);
    set("user.a", b"\0\xff", XattrFlags::REPLACE).unwrap();
    assert_eq!(get("user.a").unwrap(), b"\0\xff");
    set("user.empty", b"", XattrFlags::empty()).unwrap();
    assert_eq!(get("user.empty").unwrap(), b"");
    set("user.long", &[7; 17], XattrFlags::empty()).unwrap();
    assert_errno(get("user.long"), Errno::RANGE);
    assert_errno(set("other.a", b"", XattrFlags::empty()), Errno::OPNOTSUPP);

    removexattr(&file, "user.long").unwrap();
    assert_errno(removexattr(&file, "user.long"), Errno::NODATA);
    let mut list = [0_u8; 256];
    let length = listxattr(&file, &mut list[..]).unwrap();
    let list = std::str::from_utf8(&list[..length]).unwrap().split('\0');
    let mut list: Vec<&str> = list.filter(|name| name.starts_with("user.")).collect();
    list.sort_unstable();
    assert_eq!(list, ["user.a", "user.empty"]);
}

fn a_name_is_any_bytes_up_to_255(dir: &Path) {
    let mut wanted: Vec<&[u8]> = vec![
        b"R\xe9sa",
        b"R\xe8sa",
        b"R\\xe9sa",
        "Résa".as_bytes(),
        b"line\nbreak",
        b"'; --%_",
        &[0xff; 255],
    ];
    for name in &wanted {
        fs::write(dir.join(OsStr::from_bytes(name)), name).unwrap();
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let content = fs::read(entry.path()).unwrap();
        assert_eq!(entry.file_name().as_bytes(), content);
        found.push(content);
    }
    found.sort();
    wanted.sort_unstable();
    assert_eq!(found, wanted);
    assert_errno(File::create(dir.join("x".repeat(256))), Errno::NAMETOOLONG);
    let target = Path::new(OsStr::from_bytes(b"R\xe9sa"));
    symlink(target, dir.join("link")).unwrap();
    assert_eq!(fs::read_link(dir.join("link")).unwrap(), target);
}

fn a_listing_returns_each_entry_once_while_they_are_removed(dir: &Path) {
    // Long names, so that the listing takes many system calls.
    const FILES: usize = 300;
    for number in 0..FILES {
        File::create(dir.join(format!("{number:0>250}"))).unwrap();
    }
    let entries = fs::read_dir(dir).unwrap();
    let removed = entries.map(|entry| fs::remove_file(entry.unwrap().path()).unwrap());
    assert_eq!(removed.count(), FILES);
    assert!(names(dir).is_empty());
}
