//! A log shrinks to its preallocated size, and loses nothing.

use std::path::Path;

use super::engine::{EngineLog, EngineLogOptions};
use super::fake_tests::{IDENTITY, copy_dir, log_write};
use super::spare_files::allocated_bytes;
use super::{LogStore, LogWrite};

const FILE_BYTES: u64 = 256 << 10;
const ENTRY_BYTES: u16 = 30_000;
/// About twelve files.
const BURST_ENTRIES: u64 = 100;

fn open(dir: &Path, prefill_bytes: u64) -> EngineLog {
    let options = EngineLogOptions {
        file_bytes: FILE_BYTES,
        purge_bytes: 16 * FILE_BYTES,
        prefill_bytes,
        fill_ahead: false,
    };
    EngineLog::open(dir, &options, IDENTITY).unwrap()
}

fn append(log: &EngineLog, group: u32, bytes: u16) {
    let write = log_write(log, group, 0, &[bytes], None);
    log.append(vec![write], true).unwrap();
}

/// Fills many files with entries of group 1, and truncates all but the last entry.
fn burst(log: &EngineLog) {
    (0..BURST_ENTRIES).for_each(|_| append(log, 1, ENTRY_BYTES));
    log.truncate(1, u64::MAX).unwrap();
}

fn disk_bytes(dir: &Path) -> u64 {
    allocated_bytes(&dir.join("raft-engine")).unwrap()
}

#[test]
fn a_log_shrinks_after_each_burst_and_survives_a_stop_or_a_kill() {
    // The rewritten entries take one more file, which raft-engine allocates whole.
    for (prefill_bytes, files_max) in [(0, 2), (2 * FILE_BYTES, 5)] {
        let dir = tempfile::tempdir().unwrap();
        let (live, killed) = (dir.path().join("live"), dir.path().join("killed"));
        let log = open(&live, prefill_bytes);
        let member = LogWrite {
            group: 2,
            member: Some(7),
            ..LogWrite::default()
        };
        log.append(vec![member], true).unwrap();
        append(&log, 2, 100);
        for _ in 0..3 {
            burst(&log);
            assert!(disk_bytes(&live) > 10 * FILE_BYTES);
            log.shrink(ENTRY_BYTES.into()).unwrap();
            let bytes = disk_bytes(&live);
            assert!(bytes < files_max * FILE_BYTES * 6 / 5, "{bytes} bytes");
        }
        copy_dir(&live, &killed);
        drop(log);
        for dir in [live, killed] {
            let log = open(&dir, prefill_bytes);
            let last = 3 * BURST_ENTRIES;
            assert_eq!(log.load(1).unwrap().1, last);
            let entries = log.entries(1, last, last + 1, 0).unwrap();
            assert_eq!(entries[0].data.len(), usize::from(ENTRY_BYTES));
            assert_eq!(log.entries(2, 1, 2, 0).unwrap()[0].data.len(), 100);
            assert_eq!(log.member(2).unwrap(), Some(7));
            burst(&log);
        }
    }
}

#[test]
fn appends_that_race_with_shrinking_are_kept() {
    const ENTRIES: u64 = 300;
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), 0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for _ in 0..ENTRIES {
                append(&log, 1, ENTRY_BYTES);
                append(&log, 2, 10);
            }
        });
        while !writer.is_finished() {
            log.truncate(1, u64::MAX).unwrap();
            log.shrink(0).unwrap();
        }
    });
    drop(log);
    let log = open(dir.path(), 0);
    assert_eq!(log.load(1).unwrap().1, ENTRIES);
    let entries = log.entries(2, 1, ENTRIES + 1, u64::MAX).unwrap();
    assert_eq!(entries.len() as u64, ENTRIES);
}
