//! The end of a mount, whether orderly or by SIGKILL, and a full quota.

use std::fs::{self, File};
use std::io::Write;
use std::thread;

use rustix::io::Errno;
use testkit::{Signal, wait_until};

use crate::harness::{
    FileSystem, LARGE, MIB, MountPoint, Transaction, assert_errno, assert_same, names, pattern,
    read, text,
};
use crate::locks::conflicts;

/// The last scenario leaves a quota.
#[test]
fn quotas_and_unmounts_damage_no_file() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    a_full_quota_is_edquot_and_leaves_a_prefix(&system);
    system.clear();
    a_mount_ends_on_unmount_and_on_ctrl_c(&system);
    a_file_that_lost_a_write_replaces_no_other(&system);
}

fn a_mount_ends_on_unmount_and_on_ctrl_c(system: &FileSystem) {
    system.put("/f", b"stored");
    let point = MountPoint::new();
    let path = point.path();
    let refusal = system.refuse(&["unmount", text(&path)]);
    assert!(refusal.contains(text(&path)), "{refusal}");
    let refusal = system.refuse(&["mount", text(&path.join("missing")), "--background"]);
    assert!(refusal.contains("missing"), "{refusal}");
    let refusal = system.refuse(&["mount", text(&path), "--background", "--as-of", "1h"]);
    assert!(refusal.contains("(72000)\nhint: "), "{refusal}");

    // A command opens the file. A child of another test could inherit a descriptor of this process
    // until its exec, and keep the mount busy.
    system.run(&["mount", text(&path), "--background"]);
    system.run(&["put", text(&path.join("f")), "/copy"]);
    assert_eq!(system.run(&["cat", "/copy"]), "stored");
    system.run(&["unmount", text(&path)]);
    assert!(!point.is_mounted());

    let mut mount = system.mount();
    system.run(&["unmount", text(&mount.root())]);
    assert_eq!(mount.ended(), Some(0));
    let mut mount = system.mount();
    mount.signal(Signal::INT);
    assert!(matches!(mount.ended(), Some(0 | 130)));
    assert!(!mount.point.is_mounted());
    system.check();
}

#[test]
fn a_killed_mount_loses_only_unsynced_writes_and_its_locks() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (mut killed, other) = (system.mount(), system.mount());
    let content = pattern(LARGE);
    fs::write(killed.join("closed"), "closed").unwrap();
    let mut open = File::create(killed.join("open")).unwrap();
    open.write_all(&content).unwrap();
    open.sync_all().unwrap();
    open.lock().unwrap();
    open.write_all(b"unsynced").unwrap();
    let mut unlinked = File::create(killed.join("unlinked")).unwrap();
    unlinked.write_all(&content).unwrap();
    unlinked.sync_all().unwrap();
    fs::remove_file(killed.join("unlinked")).unwrap();
    let waiter = File::open(other.join("open")).unwrap();
    assert!(conflicts(waiter.try_lock()));

    // The signal arrives among other operations.
    let busy = killed.join("busy");
    fs::create_dir(&busy).unwrap();
    let writer = thread::spawn(move || {
        let publish = |number: &usize| {
            let mut file = File::create(busy.join("partial"))?;
            file.write_all(number.to_string().as_bytes())?;
            file.sync_all()?;
            fs::rename(busy.join("partial"), busy.join(number.to_string()))
        };
        (0..).take_while(|number| publish(number).is_ok()).count()
    });
    wait_until("files are published", || other.join("busy/10").exists());
    killed.signal(Signal::KILL);
    assert_eq!(killed.ended(), None);
    let published = writer.join().unwrap();
    system.check();

    for number in (0..published).map(|number| number.to_string()) {
        assert_eq!(read(other.join("busy").join(&number)), number);
    }
    assert_eq!(read(other.join("closed")), "closed");
    let found = fs::read(other.join("open")).unwrap();
    assert_same(&found[..LARGE], &content);
    assert!(b"unsynced".starts_with(&found[LARGE..]));
    assert_eq!(names(other.root()), ["busy", "closed", "open"]);
    wait_until("the lock is released", || !conflicts(waiter.try_lock()));
    system.check();

    drop((open, unlinked));
    let unmount = || system.command(&["unmount", text(&killed.root())]).output();
    wait_until("the dead mount is removed", || {
        unmount().unwrap();
        !killed.point.is_mounted()
    });
}

fn a_full_quota_is_edquot_and_leaves_a_prefix(system: &FileSystem) {
    system.run(&["quota", "2MiB"]);
    let mount = system.mount();
    let content = pattern(LARGE);
    let mut file = File::create(mount.join("f")).unwrap();
    file.write_all(&content[..MIB]).unwrap();
    file.sync_all().unwrap();
    let rest = file.write_all(&content[MIB..]);
    assert_errno(rest.and_then(|()| file.sync_all()), Errno::DQUOT);
    drop(file);

    let stored = system.command(&["cat", "/f"]).output().unwrap().stdout;
    assert!((MIB..=2 * MIB).contains(&stored.len()), "{}", stored.len());
    assert_same(&stored, &content[..stored.len()]);
    assert_same(&fs::read(mount.join("f")).unwrap(), &stored);
    system.check();

    let store = |name: &str, length: usize| {
        let mut file = File::create(mount.join(name))?;
        file.write_all(&content[..length])?;
        file.sync_all()
    };
    fs::remove_file(mount.join("f")).unwrap();
    wait_until("the space is free", || store("g", MIB + MIB / 2).is_ok());
    system.run(&["quota", "none"]);
    store("h", LARGE).unwrap();
    system.check();
}

fn a_file_that_lost_a_write_replaces_no_other(system: &FileSystem) {
    system.put("/config", b"good");
    let mount = system.mount();
    let mut file = File::create(mount.join("new")).unwrap();
    // The quota appears after the write has been buffered, and before it can be stored.
    let quota = "SELECT 1 FROM directory WHERE name = 'new' FOR UPDATE; \
                 SELECT fs.set_quota(home, user_name, 1024) FROM fs_user";
    let quota = Transaction::begin(system, quota);
    file.write_all(&pattern(2000)).unwrap();
    quota.commit();
    assert_errno(
        fs::rename(mount.join("new"), mount.join("config")),
        Errno::DQUOT,
    );
    assert_eq!(fs::read(mount.join("config")).unwrap(), b"good");
}
