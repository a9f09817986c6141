//! Entries whose segments are not synced, in a real log: what a crash keeps of them.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::eraftpb::Entry;

use super::files::DiskSegments;
use super::log::{SegmentLog, SegmentLogOptions};
use crate::engine::{EngineLog, EngineLogOptions};
use crate::fake_tests::{IDENTITY, copy_dir, files};
use crate::{Appended, LogStore, LogWrite};
use kernel_base::error::Result;

const LARGE: usize = 20_000;

type Log = SegmentLog<EngineLog, DiskSegments>;

fn open(dir: &Path) -> Result<Log> {
    let inner = Arc::new(EngineLog::open(
        dir,
        &EngineLogOptions::default(),
        IDENTITY,
    )?);
    let options = SegmentLogOptions {
        find_cuts: |_| vec![50, 10_000],
        ..SegmentLogOptions::default()
    };
    Log::open(Arc::clone(&inner), inner.segments().unwrap(), options)
}

fn append(log: &Log, group: u32, index: u64, bytes: usize) {
    let entry = Entry {
        index,
        term: 1,
        data: vec![index as u8; bytes].into(),
        ..Entry::default()
    };
    let mut writes = vec![LogWrite {
        group,
        entries: vec![entry],
        ..LogWrite::default()
    }];
    assert_eq!(log.try_append(&mut writes).unwrap(), Appended::Done);
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let paths = files(dir).into_iter().map(|(path, _)| path);
    paths
        .filter(|path| path.extension().is_some_and(|e| e == "seg"))
        .collect()
}

/// Group 1 has three large entries, and group 2 a small one after each. The first pair is synced.
fn running_log(dir: &Path) -> Log {
    let log = open(dir).unwrap();
    for index in 1..=3 {
        append(&log, 1, index, LARGE);
        append(&log, 2, index, 10);
        if index == 1 {
            log.sync().unwrap();
        }
    }
    log
}

#[test]
fn a_log_ends_before_the_first_entry_whose_segment_is_torn() {
    let dir = tempfile::tempdir().unwrap();
    let running = dir.path().join("running");
    let log = running_log(&running);
    assert!(log.inner().appended_bytes() < LARGE as u64);
    type Damage = fn(&mut Vec<u8>);
    let crashes: [(Damage, u64); 4] = [
        (|_| {}, 3),
        (|bytes| bytes.truncate(bytes.len() - 1), 2),
        (|bytes| bytes[LARGE + 100] = 0, 1),
        (|bytes| bytes.truncate(LARGE + 100), 1),
    ];
    for (number, (damage, last)) in crashes.into_iter().enumerate() {
        let crashed = dir.path().join(number.to_string());
        copy_dir(&running, &crashed);
        let segment = &segments(&crashed)[0];
        let mut bytes = fs::read(segment).unwrap();
        damage(&mut bytes);
        fs::write(segment, bytes).unwrap();
        let log = open(&crashed).unwrap();
        // Both groups end at the same place, as a decision must not outlive its prepare (I12).
        assert_eq!([1, 2].map(|group| log.load(group).unwrap().1), [last; 2]);
        for entry in log.entries(1, 1, last + 1, u64::MAX).unwrap() {
            assert_eq!(entry.data, vec![entry.index as u8; LARGE]);
        }
        append(&log, 1, last + 1, LARGE);
    }
}

#[test]
fn damage_of_a_synced_segment_is_reported_and_cuts_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let running = dir.path().join("running");
    let log = running_log(&running);
    log.sync().unwrap();
    append(&log, 2, 4, 10);
    let crashed = dir.path().join("crashed");
    copy_dir(&running, &crashed);
    // Only the log's own records still say what was synced.
    fs::remove_file(crashed.join("synced")).unwrap();
    fs::remove_file(&segments(&crashed)[0]).unwrap();
    let log = open(&crashed).unwrap();
    assert_eq!(log.load(2).unwrap().1, 4);
    assert_eq!(log.entries(1, 3, 4, 1).unwrap_err().sqlstate(), "XX001");
}

#[test]
fn the_removal_of_a_segment_does_not_make_its_entries_look_torn() {
    let dir = tempfile::tempdir().unwrap();
    let running = dir.path().join("running");
    let log = running_log(&running);
    append(&log, 1, 4, 10);
    log.truncate(1, 4).unwrap();
    log.remove_unused().unwrap();
    assert_eq!(segments(&running).len(), 0);
    let crashed = dir.path().join("crashed");
    copy_dir(&running, &crashed);
    let log = open(&crashed).unwrap();
    assert_eq!([1, 2].map(|group| log.load(group).unwrap().1), [4, 3]);
}
