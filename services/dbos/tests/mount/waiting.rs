//! A mount stays alive and usable while one of its writes waits.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use testkit::wait_until;

use crate::harness::{FileSystem, Transaction, assert_errno, read};
use crate::locks::conflicts;

/// Returns when every mount has sent a heartbeat `seconds` from now.
fn wait_for_heartbeats(system: &FileSystem, seconds: u32) {
    let start = system.sql("SELECT now()").remove(0);
    let late = format!(
        "SELECT count(*) FROM fs.mount WHERE last_seen < '{start}'::timestamptz + interval '{seconds} seconds'"
    );
    thread::sleep(Duration::from_secs(seconds.into()));
    wait_until("the heartbeats go on", || {
        thread::sleep(Duration::from_millis(500));
        system.sql(&late) == ["0"]
    });
}

/// Starts a process that appends under a lock, and waits until that is stored. A thread would not do:
/// each child of this process closes the descriptors that it inherits, and so would wait too.
fn append(path: PathBuf) -> Child {
    const SCRIPT: &str = "
import fcntl, os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
fcntl.flock(file, fcntl.LOCK_EX)
os.write(file, b' more')
os.fsync(file)";
    let mut python = Command::new("python3");
    python.args(["-c", SCRIPT]).arg(path).spawn().unwrap()
}

fn wait_for_locks(system: &FileSystem, count: &str) {
    let locks = "SELECT count(*) FROM fs.file_lock";
    wait_until("the file is locked", || system.sql(locks) == [count]);
}

#[test]
fn an_open_transaction_stops_only_the_write_that_needs_its_row() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (a, b) = (system.mount(), system.mount());
    for name in ["f", "deleted", "other", "unused"] {
        fs::write(a.join(name), name).unwrap();
    }
    let deleted = File::open(a.join("deleted")).unwrap();
    fs::remove_file(a.join("deleted")).unwrap();
    let holder = File::create(a.join("lock")).unwrap();
    holder.lock().unwrap();
    let ids = system.sql("SELECT mount_id FROM fs.mount ORDER BY 1");

    let row = Transaction::begin(&system, "SELECT fs.write_file('dbos', '/f', 'new')");
    let mut appender = append(a.join("f"));
    wait_for_locks(&system, "2");
    wait_for_heartbeats(&system, 2);
    fs::create_dir(a.join("unrelated")).unwrap();
    let mut unsynced = File::create(a.join("unrelated/log")).unwrap();
    unsynced.write_all(b"line").unwrap();
    wait_until("another file is written back", || {
        read(b.join("unrelated/log")) == "line"
    });

    // This transaction holds the tree's lock.
    let delete = "SELECT dbfs_delete(home, user_name, '/', 'unused') FROM fs_user";
    let tree = Transaction::begin(&system, delete);
    assert!(append(a.join("other")).wait().unwrap().success());
    // The write's first statement times out after 30 seconds.
    wait_for_heartbeats(&system, 31);
    assert!(conflicts(File::open(b.join("lock")).unwrap().try_lock()));
    assert_eq!(appender.try_wait().unwrap(), None);
    tree.commit();
    row.commit();

    assert!(appender.wait().unwrap().success());
    assert_eq!(read(b.join("f")), "new more");
    assert_eq!(system.sql("SELECT mount_id FROM fs.mount ORDER BY 1"), ids);
    let mut found = [0; 7];
    deleted.read_exact_at(&mut found, 0).unwrap();
    assert_eq!(&found, b"deleted");
    system.check();
}

#[test]
fn a_full_journal_refuses_changes_and_loses_no_write_or_lock() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let path = system.cluster.data().join("node-1/config.toml");
    let mut config: toml::Table = read(&path).parse().unwrap();
    config.insert("provenance_bytes_max".into(), 1_000_000.into());
    fs::write(path, config.to_string()).unwrap();
    system.cluster.dbos(&["cluster", "down"]).unwrap();
    system.cluster.dbos(&["cluster", "up"]).unwrap();
    let (a, b) = (system.mount(), system.mount());
    fs::write(a.join("f"), "old").unwrap();
    system.sql("ALTER TABLE directory SET (dbos.provenance = 'write_data')");
    system
        .sql("SELECT dbos_provenance_ack('slow', partition_id, 0) FROM dbos.provenance_partitions");
    system.sql("CREATE TABLE pad (k int8, id int, v text, PRIMARY KEY (k, id)) WITH (dbos.provenance = 'write_data')");
    system.sql("INSERT INTO pad SELECT home, g, repeat('x', 1000) FROM fs_user, generate_series(1, 2000) g");
    wait_until("the journal is full", || {
        system.sql("SELECT count(*) FROM dbos.provenance_partitions WHERE is_full") == ["1"]
    });

    assert_errno(fs::create_dir(a.join("d")), Errno::NOSPC);
    let mut appender = append(a.join("f"));
    wait_for_locks(&system, "1");
    wait_for_heartbeats(&system, 2);
    assert!(conflicts(File::open(b.join("f")).unwrap().try_lock()));
    system.sql("SELECT dbos_provenance_drop_consumer('slow')");
    assert!(appender.wait().unwrap().success());
    assert_eq!(read(b.join("f")), "old more");
}
