//! A mount keeps the locks of a file in memory until another mount or a merge wants them.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{panic, thread};

use rustix::io::Errno;
use rustix::process::Signal;
use testkit::wait_until;

use crate::attributes::entries;
use crate::costs::captured;
use crate::harness::{FileSystem, assert_errno, open_existing, python, read};
use crate::locks::{Locker, conflicts};

const ROWS: &str = "SELECT first_byte, is_exclusive, pid < 0 FROM fs.file_lock ORDER BY 1";

#[test]
fn a_sqlite_commit_logs_five_entries() {
    const COMMITS: usize = 200;
    const SCRIPT: &str = "
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.execute('CREATE TABLE IF NOT EXISTS t (n)')
for n in range(int(sys.argv[2])):
    db.execute('INSERT INTO t VALUES (?)', [n])
print(db.execute('SELECT count(*) FROM t').fetchone()[0])";
    let Some(system) = captured() else {
        return;
    };
    let mount = system.mount();
    python(SCRIPT, &[mount.join("db"), "0".into()]);
    let each = entries(&system, COMMITS, || {
        python(SCRIPT, &[mount.join("db"), COMMITS.to_string().into()]);
    });
    assert!(each < 5.1, "{each}");
    let other = system.mount();
    let count = python(SCRIPT, &[other.join("db"), "1".into()]);
    assert_eq!(count.trim(), (COMMITS + 1).to_string());
    system.check();
}

#[test]
fn an_unused_delegation_returns_with_the_locks_that_are_held() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    fs::write(mount.join("f"), "").unwrap();
    let mut first = Locker::start(&mount.join("f"));
    let mut second = Locker::start(&mount.join("f"));
    assert!(first.granted("write 0 30"));
    assert!(first.granted("unlock 10 10"));
    assert!(second.granted("read 15 1"));
    assert!(!second.granted("read 9 1"));
    wait_until("the locks are stored", || {
        system.sql(ROWS) == ["0,t,f", "15,f,f", "20,t,f"]
    });

    // The next delegation takes these locks over.
    assert!(!second.granted("read 9 1"));
    second.send("wait 0 0");
    drop(first);
    assert!(second.receive());
    wait_until("the lock is stored", || system.sql(ROWS) == ["0,t,f"]);
    drop(second);
    wait_until("no lock is left", || system.sql(ROWS).is_empty());
    system.check();
}

/// Runs `work` while a program keeps locking and unlocking the byte 0, so that its mount keeps a
/// delegation or asks for one.
fn while_locking<T>(path: &Path, work: impl FnOnce() -> T) -> T {
    let mut busy = Locker::start(path);
    let is_over = AtomicBool::new(false);
    assert!(busy.granted("write 100 1"));
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::SeqCst) {
                assert!(busy.granted("write 0 1") && busy.granted("unlock 0 1"));
                thread::sleep(Duration::from_millis(20));
            }
        });
        let result = panic::catch_unwind(panic::AssertUnwindSafe(work));
        is_over.store(true, Ordering::SeqCst);
        result.unwrap_or_else(|cause| panic::resume_unwind(cause))
    })
}

fn wait_for_delegation(system: &FileSystem) {
    wait_until("the locks are delegated", || system.sql(ROWS) == ["0,t,t"]);
}

#[test]
fn another_mount_recalls_a_delegation_also_after_a_failover() {
    const TEST: &str = "
import fcntl, struct, sys
file = open(sys.argv[1], 'r+b')
wanted = struct.pack('hhqqi', fcntl.F_WRLCK, 0, 50, 100, 0)
print(struct.unpack('hhqqi', fcntl.fcntl(file, fcntl.F_GETLK, wanted))[2:4])";
    let Some(system) = FileSystem::mountable(3) else {
        return;
    };
    let (a, b) = (system.mount(), system.mount());
    for name in ["tested", "locked", "failover"] {
        fs::write(a.join(name), "").unwrap();
    }
    while_locking(&a.join("tested"), || {
        wait_for_delegation(&system);
        assert_eq!(python(TEST, &[b.join("tested")]), "(100, 1)\n");
    });
    for name in ["locked", "failover"] {
        let mut other = Locker::start(&b.join(name));
        while_locking(&a.join(name), || {
            wait_for_delegation(&system);
            if name == "failover" {
                let leader = "SELECT p.leader FROM fs_user u \
                              JOIN dbos.partitions p ON p.partition_id = u.home % 4";
                let leader = system.sql(leader).remove(0);
                system.cluster.dbos(&["cluster", "kill", &leader]).unwrap();
            }
            assert!(other.granted("write 50 1"));
            assert!(!other.granted("write 100 1"));
        });
    }
}

#[test]
fn a_merge_recalls_a_delegation_and_sees_only_the_programs_locks() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let dbos = |args: &[&str]| system.cluster.command(args).output().unwrap();
    let mount = system.mount();
    for (name, keeps_lock) in [("free", false), ("held", true)] {
        fs::write(mount.join(name), "old").unwrap();
        assert!(dbos(&["branch", "create", name]).status.success());
        let write = format!("SELECT fs.write_file('dbos', '/{name}', 'new')");
        assert!(
            dbos(&["sql", "--branch", name, "-c", &write])
                .status
                .success()
        );
        let mut locker = Locker::start(&mount.join(name));
        assert!(locker.granted("write 0 1"));
        assert!(keeps_lock || locker.granted("unlock 0 1"));
        let merge = thread::scope(|scope| {
            let merge = scope.spawn(|| dbos(&["branch", "merge", name]));
            // A request that leaves no lock keeps the delegation in use.
            let mut tester = Locker::start(&mount.join(name));
            while keeps_lock && !merge.is_finished() {
                assert!(!tester.granted("write 0 1"));
            }
            merge.join().unwrap()
        });
        let message = String::from_utf8_lossy(&merge.stderr);
        assert_eq!(merge.status.success(), !keeps_lock, "{message}");
        assert_eq!(
            read(mount.join(name)),
            if keeps_lock { "old" } else { "new" }
        );
        let names_process = message.contains(&format!("(process {}, ", locker.id()));
        assert_eq!(names_process, keeps_lock, "{message}");
    }
}

#[test]
fn a_paused_mount_loses_a_delegated_lock_and_only_writes_under_it_fail() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (paused, other) = (system.mount(), system.mount());
    let mut held = File::create(paused.join("held")).unwrap();
    let mut released = File::create(paused.join("released")).unwrap();
    let [of_held, of_released] =
        ["held", "released"].map(|name| open_existing(other.join(name)).unwrap());
    held.lock().unwrap();
    released.lock().unwrap();
    released.unlock().unwrap();
    paused.signal(Signal::STOP);
    // A new process would inherit the descriptors of the paused mount, and wait to close them.
    assert!(conflicts(of_held.try_lock()));
    of_held.lock().unwrap();
    assert!(!conflicts(of_released.try_lock()));
    paused.signal(Signal::CONT);

    released.write_all(b"kept").unwrap();
    released.sync_all().unwrap();
    assert_errno(
        held.write_all(b"lost").and_then(|()| held.sync_all()),
        Errno::IO,
    );
    assert_eq!(
        [read(other.join("held")), read(other.join("released"))],
        ["", "kept"]
    );
}
