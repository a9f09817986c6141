//! flock and fcntl locks exclude holders on other mounts.

use std::fs::{self, File, TryLockError};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;

use testkit::wait_until;

use crate::harness::{FileSystem, open_existing, read};

/// Whether a lock was refused because of another holder.
pub fn conflicts(attempt: Result<(), TryLockError>) -> bool {
    match attempt {
        Ok(()) => false,
        Err(TryLockError::WouldBlock) => true,
        Err(TryLockError::Error(error)) => panic!("flock: {error}"),
    }
}

#[test]
fn locks_exclude_holders_on_other_mounts() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    flock_is_shared_or_exclusive_across_mounts(&system);
    a_counter_under_flock_loses_no_increment(&system);
    fcntl_locks_cover_byte_ranges_across_mounts(&system);
}

fn flock_is_shared_or_exclusive_across_mounts(system: &FileSystem) {
    let (a, b) = (system.mount(), system.mount());
    let first = File::create(a.join("f")).unwrap();
    let second = File::open(b.join("f")).unwrap();
    first.lock().unwrap();
    assert!(conflicts(second.try_lock_shared()));
    assert!(conflicts(File::open(a.join("f")).unwrap().try_lock()));
    first.unlock().unwrap();
    assert!(!conflicts(second.try_lock_shared()));
    assert!(!conflicts(first.try_lock_shared()));
    assert!(conflicts(first.try_lock()));
    // The kernel tells the mount of the last close asynchronously.
    drop(second);
    wait_until("close releases the lock", || !conflicts(first.try_lock()));
    system.check();
}

fn a_counter_under_flock_loses_no_increment(system: &FileSystem) {
    const INCREMENTS: u64 = 40;
    let (a, b) = (system.mount(), system.mount());
    fs::write(a.join("counter"), "0000").unwrap();
    let count = |path: &Path| {
        let file = open_existing(path).unwrap();
        for _ in 0..INCREMENTS {
            file.lock().unwrap();
            let mut digits = [0; 4];
            file.read_exact_at(&mut digits, 0).unwrap();
            let value: u64 = std::str::from_utf8(&digits).unwrap().parse().unwrap();
            let next = format!("{:04}", value + 1);
            file.write_all_at(next.as_bytes(), 0).unwrap();
            file.sync_data().unwrap();
            file.unlock().unwrap();
        }
    };
    let paths = [a.join("counter"), a.join("counter"), b.join("counter")];
    thread::scope(|scope| {
        for path in &paths {
            scope.spawn(move || count(path));
        }
    });
    assert_eq!(read(b.join("counter")), format!("{:04}", 3 * INCREMENTS));
}

/// A process that holds fcntl locks on one file, because such locks belong to a process.
pub struct Locker {
    process: Child,
    responses: BufReader<ChildStdout>,
}

impl Locker {
    const SCRIPT: &str = "
import fcntl, sys
file = open(sys.argv[1], 'r+b')
kinds = {'read': fcntl.LOCK_SH | fcntl.LOCK_NB, 'write': fcntl.LOCK_EX | fcntl.LOCK_NB,
         'wait': fcntl.LOCK_EX, 'unlock': fcntl.LOCK_UN}
for line in sys.stdin:
    kind, start, length = line.split()
    try:
        fcntl.lockf(file, kinds[kind], int(length), int(start))
        print('granted', flush=True)
    except BlockingIOError:
        print('refused', flush=True)";

    pub fn start(path: &Path) -> Self {
        let mut python = Command::new("python3");
        python.args(["-c", Self::SCRIPT]).arg(path);
        python.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = python.spawn().unwrap();
        let responses = BufReader::new(process.stdout.take().unwrap());
        Self { process, responses }
    }

    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Sends `KIND START LENGTH`. The length 0 extends to any end of the file.
    pub fn send(&mut self, request: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{request}").unwrap();
    }

    #[track_caller]
    pub fn receive(&mut self) -> bool {
        let mut line = String::new();
        self.responses.read_line(&mut line).unwrap();
        assert!(!line.is_empty(), "the locking process failed");
        line == "granted\n"
    }

    #[track_caller]
    pub fn granted(&mut self, request: &str) -> bool {
        self.send(request);
        self.receive()
    }
}

impl Drop for Locker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn fcntl_locks_cover_byte_ranges_across_mounts(system: &FileSystem) {
    let (a, b) = (system.mount(), system.mount());
    fs::write(a.join("ranges"), "").unwrap();
    let (mut first, mut second) = (
        Locker::start(&a.join("ranges")),
        Locker::start(&b.join("ranges")),
    );
    assert!(first.granted("write 0 100"));
    assert!(!second.granted("read 99 1"));
    assert!(second.granted("write 100 0"));
    assert!(!first.granted("read 5000000000 1"));

    assert!(first.granted("unlock 40 20"));
    assert!(!second.granted("write 39 2"));
    assert!(!second.granted("write 59 2"));
    assert!(second.granted("write 40 20"));
    assert!(first.granted("read 0 10"));
    assert!(second.granted("read 0 10"));
    assert!(!second.granted("write 0 10"));
    let independent = File::open(b.join("ranges")).unwrap().try_lock();
    assert!(!conflicts(independent), "flock ignores fcntl locks");

    // A process that is killed while it waits must end, and must leave no lock behind.
    let mut killed = Locker::start(&b.join("ranges"));
    assert!(killed.granted("read 0 1"));
    killed.send("wait 20 1");
    assert!(!second.granted("write 20 1"));
    drop(killed);
    second.send("wait 0 0");
    drop(first);
    assert!(second.receive());
    system.check();
}
