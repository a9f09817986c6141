//! Appends continue while a sync of the log is held, and survive the death of the process.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use raft_engine::env::{DefaultFileSystem, FileSystem, Handle, Permission};

use super::engine::{EngineLog, EngineLogOptions};
use super::fake_tests::{IDENTITY, copy_dir, log_write};
use super::overflow::OverflowLog;
use super::{Appended, LogStore};

const OPTIONS: EngineLogOptions = EngineLogOptions {
    file_bytes: 4096,
    purge_bytes: 8192,
    prefill_bytes: 0,
    fill_ahead: false,
};

/// Syncs wait while a test holds the write lock.
#[derive(Default)]
struct Gate {
    lock: RwLock<()>,
    syncs: AtomicUsize,
}

struct GatedFiles(Arc<Gate>);

struct GatedHandle(Arc<<DefaultFileSystem as FileSystem>::Handle>, Arc<Gate>);

impl Handle for GatedHandle {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        self.0.truncate(offset)
    }

    fn file_size(&self) -> io::Result<usize> {
        self.0.file_size()
    }

    fn sync(&self) -> io::Result<()> {
        self.1.syncs.fetch_add(1, Ordering::SeqCst);
        drop(self.1.lock.read());
        self.0.sync()
    }
}

impl FileSystem for GatedFiles {
    type Handle = GatedHandle;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = <DefaultFileSystem as FileSystem>::Writer;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<GatedHandle> {
        let real = DefaultFileSystem.create(path)?;
        Ok(GatedHandle(Arc::new(real), Arc::clone(&self.0)))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<GatedHandle> {
        let real = DefaultFileSystem.open(path, permission)?;
        Ok(GatedHandle(Arc::new(real), Arc::clone(&self.0)))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }

    fn new_reader(&self, handle: Arc<GatedHandle>) -> io::Result<Self::Reader> {
        DefaultFileSystem.new_reader(Arc::clone(&handle.0))
    }

    fn new_writer(&self, handle: Arc<GatedHandle>) -> io::Result<Self::Writer> {
        DefaultFileSystem.new_writer(Arc::clone(&handle.0))
    }
}

struct Opened {
    gate: Arc<Gate>,
    engine: Arc<EngineLog<GatedFiles>>,
    log: OverflowLog,
}

fn open(dir: &Path, boot: &str, may_defer: bool) -> Opened {
    let gate = Arc::<Gate>::default();
    let files = Arc::new(GatedFiles(Arc::clone(&gate)));
    let engine = Arc::new(EngineLog::open_on(dir, &OPTIONS, IDENTITY, files).unwrap());
    let (inner, path) = (Arc::clone(&engine), dir.join("overflow"));
    let mut log = OverflowLog::open(inner, &path, boot).unwrap();
    if !may_defer {
        log = log.with_bound(0);
    }
    Opened { gate, engine, log }
}

impl Opened {
    /// Appends an entry of group 1 that replaces the last `back` ones.
    fn add(&self, back: u64, size: u16) -> Appended {
        let write = log_write(&self.log, 1, back, &[size], None);
        self.log.try_append(&mut vec![write]).unwrap()
    }

    /// The sizes of the entries of group 1.
    fn sizes(&self) -> Vec<usize> {
        let (first, last, _) = self.log.load(1).unwrap();
        let entries = self.log.entries(1, first, last + 1, u64::MAX).unwrap();
        entries.iter().map(|entry| entry.data.len()).collect()
    }

    /// Runs `test` while another thread's `slow` call is stuck in a sync.
    fn during(&self, slow: impl FnOnce(&OverflowLog) + Send, test: impl FnOnce()) {
        std::thread::scope(|scope| {
            let _held = self.gate.lock.write().unwrap();
            let before = self.gate.syncs.load(Ordering::SeqCst);
            let thread = scope.spawn(|| slow(&self.log));
            while self.gate.syncs.load(Ordering::SeqCst) == before {
                assert!(!thread.is_finished(), "the call has not synced");
                std::thread::sleep(Duration::from_millis(1));
            }
            test();
        });
    }
}

fn vote(log: &OverflowLog) {
    let write = log_write(log, 2, 0, &[], Some(1));
    log.append(vec![write], true).unwrap();
}

#[test]
fn appends_pass_a_background_sync_and_do_not_count_as_synced() {
    let dir = tempfile::tempdir().unwrap();
    let opened = open(dir.path(), "boot", false);
    assert_eq!(opened.add(0, 100), Appended::Done);
    let append = || assert_eq!(opened.add(0, 1000), Appended::Done);
    opened.during(|log| log.sync().unwrap(), append);
    assert!((100..1000).contains(&opened.engine.synced_bytes()));
    opened.log.sync().unwrap();
    assert!(opened.engine.synced_bytes() > 1100);
}

#[test]
fn appends_pass_the_switch_to_a_new_file_and_survive_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let opened = open(&path("live"), "boot", true);
    assert_eq!(opened.add(0, 5000), Appended::Done);
    assert_eq!(opened.add(0, 1), Appended::Deferred);
    let append = || {
        for (back, size) in [(0, 2), (0, 3), (2, 4)] {
            assert_eq!(opened.add(back, size), Appended::Deferred);
        }
        assert_eq!(opened.sizes(), [5000, 1, 4]);
        assert_eq!(opened.log.entries(1, 2, 4, 0).unwrap().len(), 1);
        copy_dir(&path("live"), &path("killed"));
        copy_dir(&path("live"), &path("rebooted"));
    };
    opened.during(|log| log.catch_up().unwrap(), append);
    opened.log.catch_up().unwrap();
    assert_eq!(opened.add(1, 5), Appended::Done);
    copy_dir(&path("live"), &path("later"));
    for (name, boot, sizes) in [
        ("killed", "boot", &[5000, 1, 4][..]),
        ("killed", "boot", &[5000, 1, 4]),
        ("rebooted", "next boot", &[5000]),
        // The file still has its records, which must not be appended again.
        ("later", "boot", &[5000, 1, 5]),
    ] {
        assert_eq!(open(&path(name), boot, true).sizes(), sizes, "{name}");
    }
}

#[test]
fn appends_pass_a_vote_a_truncation_and_a_purge() {
    let dir = tempfile::tempdir().unwrap();
    let opened = open(dir.path(), "boot", true);
    let append = || assert_eq!(opened.add(0, 7), Appended::Deferred);
    opened.during(vote, append);
    for _ in 0..5 {
        opened.add(0, 5000);
        opened.log.catch_up().unwrap();
    }
    opened.during(|log| log.truncate(1, 6).unwrap(), append);
    opened.during(|log| log.purge(0).unwrap(), append);
    assert_eq!(opened.sizes(), [5000, 7, 7]);
    assert_eq!(dir.path().join("overflow").metadata().unwrap().len(), 0);
}

#[test]
fn an_append_that_may_not_be_deferred_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let opened = open(dir.path(), "boot", false);
    opened.during(vote, || assert_eq!(opened.add(0, 7), Appended::Refused));
    assert_eq!(opened.add(0, 8), Appended::Done);
    assert_eq!(opened.sizes(), [8]);
}
