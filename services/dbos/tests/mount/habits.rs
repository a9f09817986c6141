//! Subdirectories, read-only mounts, fstab, access control lists, the log, and `dbos fs watch`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags, XattrFlags, getxattr, removexattr, setxattr};
use rustix::io::Errno;
use serde_json::Value;

use crate::harness::{
    FileSystem, MountPoint, assert_errno, is_root, names, read, set_mode, skip, succeed, text,
};

const ACCESS: &str = "system.posix_acl_access";
const DEFAULT: &str = "system.posix_acl_default";
const GUEST: u32 = 4321;

#[test]
fn the_habits_of_a_local_file_system_work() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    a_subdirectory_is_mounted_and_followed(&system);
    system.clear();
    the_call_for_a_line_of_fstab_mounts_in_the_background_with_a_log(&system);
    access_control_lists_are_enforced_inherited_and_coherent(&system);
    a_revoked_list_does_not_apply_under_a_new_name(&system);
    watch_reports_the_changes_below_a_directory(&system);
}

fn a_subdirectory_is_mounted_and_followed(system: &FileSystem) {
    system.run(&["mkdir", "-p", "/a/b/c"]);
    system.put("/outside", b"outside");
    let part = system.mount_with(&["--subdirectory", "/a/b"]);
    fs::write(part.join("c/f"), "inside").unwrap();
    assert_eq!(system.run(&["cat", "/a/b/c/f"]), "inside");
    system.run(&["mv", "/a/b", "/moved"]);
    assert_eq!(names(part.root()), ["c"]);
    fs::rename(part.join("c/f"), part.join("g")).unwrap();

    let reading = system.mount_with(&["--subdirectory", "/moved", "--read-only"]);
    assert_eq!(read(reading.join("g")), "inside");
    assert_errno(fs::write(reading.join("g"), ""), Errno::ROFS);
    let reader = fs::File::open(reading.join("g")).unwrap();
    reader.lock_shared().unwrap();
    assert!(fs::File::open(part.join("g")).unwrap().try_lock().is_err());
    fs::remove_file(part.join("g")).unwrap();
    assert_eq!(std::io::read_to_string(reader).unwrap(), "inside");
    let point = MountPoint::new();
    for (top, cause) in [("/outside", "not a directory"), ("/none", "no such file")] {
        let refusal = system.refuse(&["mount", text(&point.path()), "--subdirectory", top]);
        assert!(refusal.contains(cause), "{refusal}");
    }
}

fn the_call_for_a_line_of_fstab_mounts_in_the_background_with_a_log(system: &FileSystem) {
    system.run(&["mkdir", "-p", "/a/b"]);
    let (point, url) = (MountPoint::new(), system.cluster.url(1));
    let call = |options: &str| {
        let mut command = Command::new(system.command(&["ls"]).get_program());
        command.env("XDG_DATA_HOME", point.path().with_file_name("data"));
        command.args(["dbfs", text(&point.path()), "-o", options]);
        command
    };
    let unknown = call("rw,fast").output().unwrap();
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("unknown mount option \"fast\""));
    succeed(call(&format!(
        "ro,target={url},subdirectory=/a,_netdev,dev,suid"
    )));
    assert_eq!(names(point.path()), ["b"]);
    assert_errno(fs::create_dir(point.path().join("c")), Errno::ROFS);
    system.run(&["unmount", text(&point.path())]);
    let log = point.path().with_file_name("data/dbos/mounts.log");
    testkit::wait_until("the end is logged", || read(&log).contains("unmounted"));
}

/// A list with the permissions of the owner, of `GUEST`, and of the mask.
fn list(owner: u16, guest: u16, mask: u16) -> Vec<u8> {
    let entries = [(1_u16, owner), (2, guest), (4, 0), (0x10, mask), (0x20, 0)];
    let mut bytes = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions) in entries {
        let id = if tag == 2 { GUEST } else { u32::MAX };
        bytes.extend([tag.to_le_bytes(), permissions.to_le_bytes()].concat());
        bytes.extend(id.to_le_bytes());
    }
    bytes
}

fn stored_list(path: &Path, name: &str) -> Vec<u8> {
    let mut bytes = [0; 256];
    let length = getxattr(path, name, &mut bytes[..]).unwrap();
    bytes[..length].to_vec()
}

fn access_control_lists_are_enforced_inherited_and_coherent(system: &FileSystem) {
    if !is_root() {
        return skip("acting as another user needs root");
    }
    let (a, b) = (system.mount(), system.mount_with(&["--allow-other"]));
    let guest_reads = |name: &str| {
        let mut cat = Command::new("cat");
        cat.arg(b.join(name)).uid(GUEST).gid(GUEST);
        cat.output().unwrap().status.success()
    };
    let mode = |name: &str| fs::metadata(b.join(name)).unwrap().mode() & 0o777;
    fs::write(a.join("f"), "secret").unwrap();
    set_mode(a.join("f"), 0o600);
    assert!(!guest_reads("f"));
    setxattr(a.join("f"), ACCESS, &list(6, 4, 4), XattrFlags::empty()).unwrap();
    assert!(guest_reads("f") && mode("f") == 0o640);
    set_mode(a.join("f"), 0o600);
    assert!(!guest_reads("f"));
    assert_eq!(stored_list(&b.join("f"), ACCESS), list(6, 4, 0));
    set_mode(a.join("f"), 0o640);
    assert!(guest_reads("f"));
    removexattr(a.join("f"), ACCESS).unwrap();
    assert!(!guest_reads("f"));

    fs::create_dir(a.join("d")).unwrap();
    setxattr(b.join("d"), DEFAULT, &list(7, 5, 7), XattrFlags::empty()).unwrap();
    fs::create_dir(a.join("d/e")).unwrap();
    fs::write(a.join("d/e/g"), "shared").unwrap();
    assert_eq!((mode("d/e"), mode("d/e/g")), (0o770, 0o660));
    assert_eq!(stored_list(&b.join("d/e"), DEFAULT), list(7, 5, 7));
    assert!(guest_reads("d/e/g"));

    // The set-group-ID bit stays only for a member of the directory's group.
    std::os::unix::fs::chown(b.join("d"), Some(GUEST), Some(77)).unwrap();
    for (groups, bit) in [("[77]", 0o2000), ("[]", 0)] {
        set_mode(b.join("d"), 0o2775);
        let script = format!(
            "import os, sys; os.setgroups({groups}); os.setgid({GUEST}); os.setuid({GUEST}); \
             os.setxattr(sys.argv[1], '{ACCESS}', bytes({:?}))",
            list(7, 5, 7)
        );
        crate::harness::python(&script, &[b.join("d")]);
        assert_eq!(fs::metadata(b.join("d")).unwrap().mode() & 0o2000, bit);
    }
    system.check();
}

fn a_revoked_list_does_not_apply_under_a_new_name(system: &FileSystem) {
    if !is_root() {
        return skip("acting as another user needs root");
    }
    let writer = system.mount();
    let reader = system.mount_with(&["--allow-other"]);
    let guest_may_read = |name: &str| {
        let mut test = Command::new("test");
        test.arg("-r").arg(reader.join(name)).uid(GUEST).gid(GUEST);
        test.status().unwrap().success()
    };
    system.run(&["mkdir", "/before"]);
    system.run(&["mkdir", "/after"]);
    let file = writer.join("before/f");
    fs::write(&file, "secret").unwrap();
    setxattr(&file, ACCESS, &list(6, 4, 4), XattrFlags::empty()).unwrap();
    // A file with two names gets no promise, so no recall makes Linux drop its list.
    fs::hard_link(&file, writer.join("before/link")).unwrap();
    let _known = rustix::fs::open(reader.join("before/f"), OFlags::PATH, Mode::empty()).unwrap();
    assert!(guest_may_read("before/f"));

    removexattr(&file, ACCESS).unwrap();
    fs::remove_file(writer.join("before/link")).unwrap();
    fs::rename(&file, writer.join("after/f")).unwrap();
    let renamed = Instant::now();
    testkit::wait_until("the directory is at rest, and can be leased", || {
        renamed.elapsed() > Duration::from_secs(2)
    });
    assert!(!guest_may_read("after/f"));
}

fn watch_reports_the_changes_below_a_directory(system: &FileSystem) {
    system.run(&["mkdir", "/w"]);
    assert!(system.refuse(&["watch", "/w"]).contains("dbos.provenance"));
    system.sql("ALTER TABLE directory SET (dbos.provenance = 'write_data')");
    let mount = system.mount();
    let mut watch = system.command(&["watch", "/w", "--json"]);
    let watch = watch.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut watch = watch.spawn().unwrap();
    let ready = BufReader::new(watch.stderr.as_mut().unwrap())
        .lines()
        .next();
    assert!(ready.unwrap().unwrap().contains("watching /w"));
    fs::write(mount.join("w/f"), "one").unwrap();
    fs::write(mount.join("wrong"), "elsewhere").unwrap();
    fs::rename(mount.join("w/f"), mount.join("w/g")).unwrap();
    fs::remove_file(mount.join("w/g")).unwrap();
    system.run(&["mkdir", "/w/end"]);
    let mut seen = Vec::new();
    for line in BufReader::new(watch.stdout.take().unwrap()).lines() {
        let change: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let fields = ["event", "from", "path"].map(|name| change[name].as_str().unwrap_or("-"));
        seen.push(fields.join(" "));
        if change["path"] == "/w/end" {
            break;
        }
    }
    watch.kill().unwrap();
    watch.wait().unwrap();
    let expected = [
        "created - /w/f",
        "changed - /w/f",
        "renamed /w/f /w/g",
        "removed - /w/g",
        "created - /w/end",
    ];
    assert_eq!(seen, expected);
}
