//! A purge of old log files disturbs no reader and leaks no file.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use raft_engine::env::{DefaultFileSystem, FileSystem, Permission};
use raft_engine::internals::LogQueue;

use super::LogStore;
use super::engine::{EngineLog, EngineLogOptions};
use super::fake_tests::{IDENTITY, copy_dir, log_write};
use super::log_file;

const OPTIONS: EngineLogOptions = EngineLogOptions {
    file_bytes: 4096,
    purge_bytes: 8192,
    prefill_bytes: 0,
    fill_ahead: false,
};

fn append(log: &dyn LogStore, group: u32, entries: usize, bytes: u16) {
    for _ in 0..entries {
        let write = log_write(log, group, 0, &[bytes], None);
        log.append(vec![write], true).unwrap();
    }
}

fn sequence_numbers(dir: &Path) -> Vec<u64> {
    let ids = log_file::list(&dir.join("raft-engine"), LogQueue::Append).unwrap();
    ids.iter().map(|id| id.seq).collect()
}

#[test]
fn files_that_a_kill_leaves_before_a_gap_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (live, killed) = (dir.path().join("live"), dir.path().join("killed"));
    let log = EngineLog::open(&live, &OPTIONS, IDENTITY).unwrap();
    append(&log, 1, 10, 5000);
    log.truncate(1, 10).unwrap();
    copy_dir(&live, &killed);
    // File 1 waits to be recycled, and files 2 to 9 are deleted.
    assert_eq!(sequence_numbers(&killed), [1, 10, 11]);

    let log = EngineLog::open(&killed, &OPTIONS, IDENTITY).unwrap();
    assert_eq!(sequence_numbers(&killed), [1, 10, 11], "kept for a repair");
    log.remove_orphans().unwrap();
    assert_eq!(sequence_numbers(&killed), [10, 11]);
    drop(log);
    let log = EngineLog::open(&killed, &OPTIONS, IDENTITY).unwrap();
    assert_eq!(log.entries(1, 10, 11, 0).unwrap()[0].data.len(), 5000);
}

#[test]
fn a_read_succeeds_while_a_purge_moves_its_entries() {
    let dir = tempfile::tempdir().unwrap();
    let files = Arc::new(InterruptedFiles::default());
    let log = EngineLog::open_on(dir.path(), &OPTIONS, IDENTITY, Arc::clone(&files));
    let log = Arc::new(log.unwrap());
    append(&*log, 1, 3, 100);
    append(&*log, 2, 10, 5000);
    let size_before = log.size_bytes();
    let purging = Arc::clone(&log);
    *files.before_read.lock().unwrap() = Some(Box::new(move || purging.truncate(2, 10).unwrap()));

    let entries = log.entries(1, 1, 4, u64::MAX).unwrap();
    let indexes: Vec<u64> = entries.iter().map(|entry| entry.index).collect();
    assert_eq!(indexes, [1, 2, 3]);
    assert!(log.size_bytes() < size_before, "nothing was purged");
}

/// The real file system, which runs a task on another thread just before the next read.
#[derive(Default)]
struct InterruptedFiles {
    before_read: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl FileSystem for InterruptedFiles {
    type Handle = <DefaultFileSystem as FileSystem>::Handle;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = <DefaultFileSystem as FileSystem>::Writer;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<Self::Handle> {
        DefaultFileSystem.create(path)
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<Self::Handle> {
        DefaultFileSystem.open(path, permission)
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }

    fn new_reader(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Reader> {
        let task = self.before_read.lock().unwrap().take();
        if let Some(task) = task {
            std::thread::spawn(task).join().unwrap();
        }
        DefaultFileSystem.new_reader(handle)
    }

    fn new_writer(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Writer> {
        DefaultFileSystem.new_writer(handle)
    }
}
