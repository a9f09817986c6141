//! The log opens, and keeps opening, after a full disk, a torn write and a failed fdatasync.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use raft::eraftpb::Entry;
use raft_engine::env::{DefaultFileSystem, FileSystem, Handle, Permission, WriteExt};
use raft_engine::internals::{FileId, FileNameExt, LogQueue};

use super::engine::{EngineLog, EngineLogOptions};
use super::fake_tests::{IDENTITY, copy_dir, files};
use super::log_file::{self, Header, QUEUES};
use super::{LogStore, LogWrite};

const OPTIONS: EngineLogOptions = EngineLogOptions {
    file_bytes: 256 << 10,
    purge_bytes: 512 << 10,
    prefill_bytes: 0,
    fill_ahead: false,
};
const PAGE_BYTES: usize = 4096;
const ENTRY_BYTES: usize = 5 * PAGE_BYTES;

fn open(dir: &Path) -> EngineLog {
    EngineLog::open(dir, &OPTIONS, IDENTITY).unwrap()
}

/// Appends `count` entries to `group`, one record each. An entry is filled with its index.
fn append(log: &dyn LogStore, group: u32, count: u64, sync: bool) {
    for _ in 0..count {
        let index = log.load(group).unwrap().1 + 1;
        let write = LogWrite {
            group,
            entries: vec![Entry {
                index,
                term: 1,
                data: vec![index as u8; ENTRY_BYTES].into(),
                ..Entry::default()
            }],
            ..LogWrite::default()
        };
        log.append(vec![write], sync).unwrap();
    }
}

/// Group 1 holds exactly the entries `1..=last`, and all can be read.
fn assert_entries(log: &dyn LogStore, last: u64) {
    assert_eq!(log.load(1).unwrap().1, last);
    let entries = log.entries(1, 1, last + 1, u64::MAX).unwrap();
    assert_eq!(entries.len() as u64, last);
    for (index, entry) in (1..).zip(entries) {
        assert!(entry.data == vec![index as u8; ENTRY_BYTES], "{index}");
    }
}

/// Writes and truncates group 2 until a purge has rewritten the entries of group 1.
fn rewrite_group_1(log: &dyn LogStore) {
    for _ in 0..40 {
        append_and_purge(log);
    }
}

fn append_and_purge(log: &dyn LogStore) {
    append(log, 2, 1, false);
    log.truncate(2, log.load(2).unwrap().1).unwrap();
}

/// The path of the newest file of `queue`, or of the file `ahead` numbers after it.
fn newest(dir: &Path, queue: LogQueue, ahead: u64) -> PathBuf {
    let dir = dir.join("raft-engine");
    let seq = log_file::list(&dir, queue).unwrap().last().unwrap().seq;
    FileId::new(queue, seq + ahead).build_file_path(dir)
}

/// Zeroes one page in the middle of entry `index`, and leaves its record's header and footer.
fn tear(path: &Path, index: u8) {
    let mut bytes = fs::read(path).unwrap();
    let mut pages = bytes.chunks_mut(PAGE_BYTES);
    pages
        .find(|page| **page == [index; PAGE_BYTES])
        .unwrap()
        .fill(0);
    fs::write(path, bytes).unwrap();
}

/// Opens the log three times, appends and rewrites each time, and loses nothing.
fn assert_keeps_opening(dir: &Path, last: u64) {
    for round in 0..3 {
        let log = open(dir);
        assert_entries(&log, last + round);
        append(&log, 1, 1, true);
        if round == 1 {
            rewrite_group_1(&log);
        }
    }
}

#[test]
fn a_newest_file_without_a_header_never_blocks_a_start() {
    for queue in QUEUES {
        for left in [&b""[..], &[0; PAGE_BYTES], b"RAFT-LOG-FILE-HEA"] {
            let dir = tempfile::tempdir().unwrap();
            append(&open(dir.path()), 1, 3, true);
            fs::write(newest(dir.path(), queue, 1), left).unwrap();
            assert_keeps_opening(dir.path(), 3);
        }
    }
}

#[test]
fn a_first_file_without_a_header_never_blocks_a_start() {
    for queue in QUEUES {
        let dir = tempfile::tempdir().unwrap();
        drop(open(dir.path()));
        fs::write(newest(dir.path(), queue, 0), "").unwrap();
        assert_keeps_opening(dir.path(), 0);
    }
}

/// After a failed switch to the next file, raft-engine continues in the previous one.
#[test]
fn the_file_before_a_headerless_one_may_have_an_unfinished_end() {
    for queue in QUEUES {
        let dir = tempfile::tempdir().unwrap();
        let (live, killed) = (dir.path().join("live"), dir.path().join("killed"));
        let log = open(&live);
        append(&log, 1, 3, true);
        rewrite_group_1(&log);
        copy_dir(&live, &killed);
        let previous = fs::read(newest(&killed, queue, 0)).unwrap();
        let unfinished = [previous, vec![0; PAGE_BYTES]].concat();
        fs::write(newest(&killed, queue, 0), unfinished).unwrap();
        fs::write(newest(&killed, queue, 1), "").unwrap();
        assert_keeps_opening(&killed, 3);
    }
}

/// What raft-engine's own recovery makes of a headerless file.
#[test]
fn files_of_version_1_that_hold_records_open() {
    for queue in QUEUES {
        let dir = tempfile::tempdir().unwrap();
        let (live, killed) = (dir.path().join("live"), dir.path().join("killed"));
        append(&open(&live), 1, 2, true);
        let path = newest(&live, queue, 1);
        fs::write(&path, "").unwrap();
        let config = raft_engine::Config {
            dir: live.join("raft-engine").to_string_lossy().into_owned(),
            ..raft_engine::Config::default()
        };
        drop(raft_engine::Engine::open(config).unwrap());
        assert_eq!(Header::read(&path).unwrap(), Some(Header::V1));

        let log = open(&live);
        append(&log, 1, 1, true);
        append(&log, 1, 2, false);
        while path.metadata().unwrap().len() < ENTRY_BYTES as u64 {
            append_and_purge(&log);
        }
        copy_dir(&live, &killed);
        drop(log);
        assert_keeps_opening(&live, 5);
        assert_keeps_opening(&killed, 5);
    }
}

#[test]
fn a_file_with_synced_records_and_a_damaged_header_is_refused_and_kept() {
    let dir = tempfile::tempdir().unwrap();
    append(&open(dir.path()), 1, 15, true);
    let path = newest(dir.path(), LogQueue::Append, 0);
    let mut bytes = fs::read(&path).unwrap();
    bytes[..PAGE_BYTES].fill(0);
    fs::write(&path, &bytes).unwrap();
    let error = EngineLog::open(dir.path(), &OPTIONS, IDENTITY).err();
    assert_eq!(error.unwrap().sqlstate(), "XX001");
    assert!(fs::read(&path).unwrap() == bytes);
}

#[test]
fn the_log_is_cut_at_the_first_unsynced_record_that_lacks_a_page() {
    for torn in 3..=5 {
        let dir = tempfile::tempdir().unwrap();
        let (live, crashed) = (dir.path().join("live"), dir.path().join("crashed"));
        let log = open(&live);
        append(&log, 1, 2, true);
        append(&log, 1, 3, false);
        copy_dir(&live, &crashed);
        tear(&newest(&crashed, LogQueue::Append, 0), torn);
        assert_keeps_opening(&crashed, u64::from(torn) - 1);
    }
}

#[test]
fn a_second_process_does_not_touch_a_running_log() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    append(&log, 1, 2, false);
    fs::write(newest(dir.path(), LogQueue::Append, 1), "").unwrap();
    let before = files(dir.path());
    let error = EngineLog::open(dir.path(), &OPTIONS, IDENTITY).err();
    assert_eq!(error.unwrap().sqlstate(), "55006");
    assert_eq!(files(dir.path()), before);
}

#[test]
fn a_preallocated_file_left_by_a_crash_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()));
    let next = dir.path().join("next-log-file");
    fs::write(&next, [0; PAGE_BYTES]).unwrap();
    let _log = open(dir.path());
    assert!(!next.exists());
}

#[test]
fn records_of_a_failed_fdatasync_reach_the_disk_before_the_log_continues() {
    let dir = tempfile::tempdir().unwrap();
    let cache = Arc::new(Mutex::new(PageCache::default()));
    let open_cached = || {
        let files = Arc::new(CachedFiles(Arc::clone(&cache)));
        EngineLog::open_on(dir.path(), &OPTIONS, IDENTITY, files).unwrap()
    };
    let log = open_cached();
    append(&log, 1, 2, true);
    cache.lock().unwrap().fail_next_sync = true;
    catch_unwind(AssertUnwindSafe(|| append(&log, 1, 1, true))).unwrap_err();
    // Closing syncs again. That must fail too, or the record would count as synced.
    catch_unwind(AssertUnwindSafe(|| drop(log))).unwrap_err();
    assert!(cache.lock().unwrap().lost.len() > ENTRY_BYTES);

    // The node restarts without a reboot, and acknowledges another entry.
    let log = open_cached();
    assert_entries(&log, 3);
    append(&log, 1, 1, true);
    drop(log);

    // Then the power fails.
    let path = newest(dir.path(), LogQueue::Append, 0);
    let file = OpenOptions::new().write(true).open(path).unwrap();
    for offset in &cache.lock().unwrap().lost {
        file.write_all_at(&[0], *offset).unwrap();
    }
    assert_entries(&open(dir.path()), 4);
}

/// A model of Linux's page cache for one file: a failed fdatasync marks dirty data clean.
#[derive(Default)]
struct PageCache {
    fail_next_sync: bool,
    /// Offsets written since the last fdatasync.
    dirty: BTreeSet<u64>,
    /// Offsets that can be read but are not on the disk.
    lost: BTreeSet<u64>,
}

/// The real file system, with a [`PageCache`] for the only file of the append queue.
struct CachedFiles(Arc<Mutex<PageCache>>);

struct Cached<T> {
    real: T,
    cache: Arc<Mutex<PageCache>>,
}

type CachedHandle = Cached<Arc<<DefaultFileSystem as FileSystem>::Handle>>;

impl CachedFiles {
    fn handle(&self, path: &Path, real: <DefaultFileSystem as FileSystem>::Handle) -> CachedHandle {
        let cache = match path.extension().is_some_and(|e| e == "raftlog") {
            true => Arc::clone(&self.0),
            false => Arc::default(),
        };
        let real = Arc::new(real);
        Cached { real, cache }
    }
}

impl FileSystem for CachedFiles {
    type Handle = CachedHandle;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = Cached<<DefaultFileSystem as FileSystem>::Writer>;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<Self::Handle> {
        Ok(self.handle(path.as_ref(), DefaultFileSystem.create(&path)?))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<Self::Handle> {
        Ok(self.handle(path.as_ref(), DefaultFileSystem.open(&path, permission)?))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }

    fn new_reader(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Reader> {
        DefaultFileSystem.new_reader(Arc::clone(&handle.real))
    }

    fn new_writer(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Writer> {
        Ok(Cached {
            real: DefaultFileSystem.new_writer(Arc::clone(&handle.real))?,
            cache: Arc::clone(&handle.cache),
        })
    }
}

impl Handle for CachedHandle {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        self.real.truncate(offset)
    }

    fn file_size(&self) -> io::Result<usize> {
        self.real.file_size()
    }

    fn sync(&self) -> io::Result<()> {
        let mut cache = self.cache.lock().unwrap();
        let dirty = std::mem::take(&mut cache.dirty);
        if std::mem::take(&mut cache.fail_next_sync) {
            cache.lost.extend(dirty);
            return Err(io::Error::other("injected: fdatasync failed"));
        }
        cache.lost.retain(|offset| !dirty.contains(offset));
        Ok(())
    }
}

impl<W: Write + Seek> Write for Cached<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let start = self.real.stream_position()?;
        let written = self.real.write(bytes)?;
        let mut cache = self.cache.lock().unwrap();
        cache.dirty.extend(start..start + written as u64);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.real.flush()
    }
}

impl<W: Seek> Seek for Cached<W> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.real.seek(to)
    }
}

impl<W: WriteExt> WriteExt for Cached<W> {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.real.truncate(offset)
    }

    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.real.allocate(offset, size)
    }
}

#[test]
fn a_headerless_file_after_a_gap_is_refused_and_nothing_is_removed() {
    for queue in QUEUES {
        let dir = tempfile::tempdir().unwrap();
        append(&open(dir.path()), 1, 3, true);
        let stray = newest(dir.path(), queue, 2);
        fs::write(&stray, b"").unwrap();
        let refused = EngineLog::open(dir.path(), &OPTIONS, IDENTITY);
        assert_eq!(refused.err().unwrap().sqlstate(), "XX001");
        fs::remove_file(stray).unwrap();
        assert_entries(&open(dir.path()), 3);
    }
}
