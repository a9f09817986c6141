//! Damage of the log at every byte: what was acknowledged is served or refused, never missing; what was torn goes.

use std::path::{Path, PathBuf};

use raft::eraftpb::{Entry, HardState};
use raft_engine::internals::{FileId, FileNameExt, LogQueue};

use super::LogStore;
use super::engine::{EngineLog, EngineLogOptions};
use super::fake_tests::{IDENTITY, copy_dir, log_write};
use super::synced::RECORDED;
use kernel_base::error::Result;

const SMALL_FILES: EngineLogOptions = EngineLogOptions {
    file_bytes: 4096,
    purge_bytes: 8192,
    prefill_bytes: 0,
    fill_ahead: false,
};

/// A log, and what a killed process has left of it.
struct Killed {
    dir: tempfile::TempDir,
    /// Of groups 1 and 2, when it was killed.
    held: Vec<Held>,
    /// Bytes of the newest file that were synced.
    synced: usize,
}

#[derive(Debug, PartialEq)]
struct Held {
    bounds: (u64, u64, HardState),
    member: Option<u64>,
    entries: Vec<Entry>,
}

/// One entry, and of group 1 the vote and the member's number.
fn append(log: &dyn LogStore, group: u32, size: u16, sync: bool) {
    let vote = (group == 1).then_some(u64::from(size));
    log.append(vec![log_write(log, group, 0, &[size], vote)], sync)
        .unwrap();
}

impl Killed {
    fn new(fill: impl FnOnce(&EngineLog)) -> Self {
        // These tests open a log thousands of times, and gain nothing from real fsyncs.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let dir = dir.unwrap();
        let log = EngineLog::open(&dir.path().join("live"), &SMALL_FILES, IDENTITY).unwrap();
        fill(&log);
        let held = [1, 2].map(|group| held(&log, group).unwrap()).into();
        let synced = log.synced_bytes();
        copy_dir(&dir.path().join("live"), &dir.path().join("left"));
        Self { dir, held, synced }
    }

    fn newest(&self, queue: LogQueue) -> PathBuf {
        let files = std::fs::read_dir(self.dir.path().join("left/raft-engine")).unwrap();
        let id = |path: &PathBuf| FileId::parse_file_name(path.file_name().unwrap().to_str()?);
        let files = files.map(|file| file.unwrap().path());
        let files = files.filter(|path| id(path).is_some_and(|id| id.queue == queue));
        files.max().unwrap()
    }

    /// Opens a copy in which `file` has other bytes. `synced`: with the file that says how far the log was synced.
    fn open_with(&self, file: &Path, bytes: &[u8], synced: bool) -> Result<EngineLog> {
        let (left, copy) = (self.dir.path().join("left"), self.dir.path().join("copy"));
        std::fs::remove_dir_all(&copy).ok();
        copy_dir(&left, &copy);
        std::fs::write(copy.join(file.strip_prefix(&left).unwrap()), bytes).unwrap();
        if !synced {
            std::fs::remove_file(copy.join("synced")).unwrap();
        }
        EngineLog::open(&copy, &SMALL_FILES, IDENTITY)
    }

    /// Whether it opened.
    fn check_served_or_refused(&self, log: Result<EngineLog>, what: &str) -> bool {
        let log = match log {
            Ok(log) => log,
            Err(error) => {
                assert_eq!(error.sqlstate(), "XX001", "{what}: {error}");
                return false;
            }
        };
        for (group, expected) in [1, 2].into_iter().zip(&self.held) {
            assert_eq!(log.load(group).unwrap(), expected.bounds, "{what}");
            assert_eq!(log.member(group).unwrap(), expected.member, "{what}");
            for entry in &expected.entries {
                match log.entries(group, entry.index, entry.index + 1, 0) {
                    Ok(served) => assert_eq!(&served[0], entry, "{what}"),
                    Err(error) => assert_eq!(error.sqlstate(), "XX001", "{what}: {error}"),
                }
            }
        }
        true
    }
}

fn held(log: &EngineLog, group: u32) -> Result<Held> {
    let bounds = log.load(group)?;
    Ok(Held {
        member: log.member(group)?,
        entries: log.entries(group, bounds.0, bounds.1 + 1, u64::MAX)?,
        bounds,
    })
}

/// Where what was written ends.
fn end(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1
}

#[test]
fn a_damaged_byte_hides_nothing_that_was_synced() {
    let killed = Killed::new(|log| (1..=4).for_each(|size| append(log, 1, size, true)));
    let file = killed.newest(LogQueue::Append);
    let bytes = std::fs::read(&file).unwrap();
    let mut refused = 0;
    for at in 0..killed.synced {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1 << (at % 8);
        let log = killed.open_with(&file, &damaged, true);
        refused += usize::from(!killed.check_served_or_refused(log, &format!("byte {at}")));
    }
    assert!(refused > killed.synced / 2, "{refused} refused");
}

#[test]
fn a_file_that_lost_its_end_is_refused() {
    let killed = Killed::new(|log| (1..=4).for_each(|size| append(log, 1, size, true)));
    let file = killed.newest(LogQueue::Append);
    let bytes = std::fs::read(&file).unwrap();
    let end = killed.synced;
    assert!(end < bytes.len(), "space is allocated ahead");
    for length in 0..=end + 1 {
        let log = killed.open_with(&file, &bytes[..length], true);
        let served = killed.check_served_or_refused(log, &format!("{length} bytes left"));
        assert_eq!(served, length >= end, "{length} bytes left");
    }
    std::fs::remove_file(&file).unwrap();
    let log = EngineLog::open(&killed.dir.path().join("left"), &SMALL_FILES, IDENTITY);
    assert_eq!(log.err().unwrap().sqlstate(), "XX001", "the file is gone");
}

/// The operating system went down before it wrote the file `synced`.
#[test]
fn a_later_record_tells_damage_from_a_torn_write() {
    let mut last = 0;
    let killed = Killed::new(|log| {
        (1..=3).for_each(|size| append(log, 1, size, true));
        last = log.synced_bytes();
        append(log, 1, 4, true);
    });
    let file = killed.newest(LogQueue::Append);
    let bytes = std::fs::read(&file).unwrap();
    for at in 0..last {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1 << (at % 8);
        let log = killed.open_with(&file, &damaged, false);
        killed.check_served_or_refused(log, &format!("byte {at}"));
    }
}

#[test]
fn writes_that_were_not_synced_may_be_torn_in_any_order() {
    let killed = Killed::new(|log| {
        // The unsynced entries are longer than a tear, which can then spare header and footer.
        for size in [1, 2, 43, 44, 45] {
            append(log, 1, size, size <= 2);
        }
    });
    let file = killed.newest(LogQueue::Append);
    let bytes = std::fs::read(&file).unwrap();
    for (from, synced) in (killed.synced..end(&bytes)).flat_map(|at| [(at, true), (at, false)]) {
        let mut torn = bytes.clone();
        // One piece has not reached the disk, and what was written behind it has.
        let to = (from + 30).min(end(&bytes));
        torn[from..to].fill(0);
        let log = killed.open_with(&file, &torn, synced).unwrap();
        let (first, last, _) = log.load(1).unwrap();
        assert!(first == 1 && last >= 2, "{first}..={last}, torn at {from}");
        let kept = log.entries(1, 1, last + 1, u64::MAX).unwrap();
        assert_eq!(kept, killed.held[0].entries[..last as usize]);
        append(&log, 1, 9, true);
    }
}

#[test]
fn an_earlier_life_of_a_file_is_no_later_record() {
    let killed = Killed::new(|log| {
        // Until a file is begun again that is full of old records.
        for written in 0.. {
            append(log, 1, 100, true);
            let last = log.load(1).unwrap().1;
            log.truncate(1, last).unwrap();
            if written > 200 && log.synced_bytes() < 1000 {
                break;
            }
        }
        append(log, 1, 7, false);
    });
    let file = killed.newest(LogQueue::Append);
    let mut bytes = std::fs::read(&file).unwrap();
    let earlier = &bytes[killed.synced + 200..];
    let noted = earlier.windows(8).any(|bytes| bytes == RECORDED);
    assert!(noted, "the file has no earlier life");
    let last = killed.held[0].bounds.1;
    for synced in [true, false] {
        let log = killed.open_with(&file, &bytes, synced);
        assert!(killed.check_served_or_refused(log, "as it was left"));
    }
    // The last write is torn.
    bytes[killed.synced..killed.synced + 20].fill(0);
    for synced in [true, false] {
        let log = killed.open_with(&file, &bytes, synced).unwrap();
        assert_eq!(log.load(1).unwrap().1, last - 1);
    }
}

#[test]
fn what_was_written_anew_is_not_cut_off_either() {
    let killed = Killed::new(|log| {
        append(log, 2, 50, true);
        for size in 0..100 {
            append(log, 1, 100 + size, true);
            let last = log.load(1).unwrap().1;
            log.truncate(1, last).unwrap();
        }
    });
    let file = killed.newest(LogQueue::Rewrite);
    let bytes = std::fs::read(&file).unwrap();
    let mut refused = 0;
    for at in 0..end(&bytes) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1 << (at % 8);
        let log = killed.open_with(&file, &damaged, true);
        refused += usize::from(!killed.check_served_or_refused(log, &format!("byte {at}")));
    }
    assert!(refused > 100, "{refused} refused");
}
