//! Single rules of the real log store, and of the fake where both have them.

use std::io::Write;
use std::path::{Path, PathBuf};

use raft::eraftpb::{Entry, HardState};
use raft_engine::env::{FileSystem, Permission};

use super::engine::{EngineLog, EngineLogOptions};
use super::fake_tests::{IDENTITY, compare_logs, files, log_write};
use super::filled::FilledFiles;
use super::memory::MemLog;
use super::{LogStore, LogWrite};

#[test]
fn a_log_begins_anew_behind_a_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions::default();
    let real = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    let fake = MemLog::new();
    let reset = |first: u64, count: u64| LogWrite {
        group: 1,
        entries: (first..first + count)
            .map(|index| Entry {
                index,
                term: 4,
                ..Entry::default()
            })
            .collect(),
        hard_state: Some(HardState {
            term: 4,
            vote: 2,
            commit: 20,
            ..HardState::default()
        }),
        reset: true,
        member: None,
    };
    let check = |log: &dyn LogStore, expected: (u64, u64)| {
        let (first, last, hard_state) = log.load(1).unwrap();
        assert_eq!((first, last), expected);
        assert_eq!((hard_state.term, hard_state.vote), (4, 2));
        assert_eq!(log.member(1).unwrap(), Some(8), "no reset forgets it");
        assert_eq!(log.load(2).unwrap().1, 3, "another group is untouched");
    };
    for log in [&real as &dyn LogStore, &fake] {
        let mut other = log_write(log, 2, 0, &[5, 5, 5], Some(1));
        other.group = 2;
        log.append(vec![log_write(log, 1, 0, &[9; 7], Some(1)), other], true)
            .unwrap();
        log.append(vec![reset(21, 0)], true).unwrap();
        check(log, (1, 0));
        log.append(vec![reset(21, 2)], true).unwrap();
        check(log, (21, 22));
        log.append(vec![log_write(log, 1, 0, &[1; 3], None)], true)
            .unwrap();
        check(log, (21, 25));
    }
    drop(real);
    let real = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    check(&real, (21, 25));
    compare_logs(&real, &fake);
}

#[test]
fn a_refused_append_leaves_nothing_to_the_next_one() {
    let dir = tempfile::tempdir().unwrap();
    let log = EngineLog::open(dir.path(), &EngineLogOptions::default(), IDENTITY).unwrap();
    let write = |group, index| LogWrite {
        group,
        entries: vec![Entry {
            index,
            term: 1,
            ..Entry::default()
        }],
        ..LogWrite::default()
    };
    log.append(vec![write(1, 1), write(2, 1)], true).unwrap();
    assert!(log.append(vec![write(1, 2), write(2, 3)], true).is_err());
    log.append(vec![write(2, 2)], true).unwrap();
    assert_eq!([1, 2].map(|group| log.load(group).unwrap().1), [1, 2]);
}

#[test]
fn a_damaged_log_record_is_refused_and_never_served() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions::default();
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    for index in 1..=3u64 {
        let entry = Entry {
            index,
            term: 1,
            data: vec![b'a' + index as u8; 1000].into(),
            ..Entry::default()
        };
        let write = LogWrite {
            group: 1,
            entries: vec![entry],
            ..LogWrite::default()
        };
        log.append(vec![write], true).unwrap();
    }
    drop(log);
    let damaged = files(dir.path()).into_iter().any(|(path, _)| {
        let mut bytes = std::fs::read(&path).unwrap();
        let place = bytes.windows(500).position(|w| w == [b'c'; 500]);
        if let Some(place) = place {
            bytes[place] ^= 1;
            std::fs::write(&path, bytes).unwrap();
        }
        place.is_some()
    });
    assert!(damaged);
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    assert_eq!(log.entries(1, 1, 2, 0).unwrap()[0].data[0], b'b');
    let error = log.entries(1, 2, 3, 0).unwrap_err();
    assert_eq!(error.sqlstate(), "XX001", "{error}");
}

/// Killed or closed, a log goes on in a file that its first append fills.
#[test]
fn the_newest_file_is_filled_at_once_only_if_it_is_unused() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions {
        file_bytes: 256 << 10,
        prefill_bytes: 512 << 10,
        fill_ahead: true,
        ..EngineLogOptions::default()
    };
    let length = |dir: &Path, number: u32| {
        let path = dir.join(format!("raft-engine/{number:016}.raftlog"));
        std::fs::metadata(path).map_or(0, |data| data.len())
    };
    let mut next = 1;
    for (newest, closed) in [(1, true), (1, false), (2, true), (2, false)] {
        let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
        assert_eq!(log.load(1).unwrap().1, next - 1);
        assert_eq!(length(dir.path(), newest) == options.file_bytes, next == 1);
        for index in next..next + 15 {
            log.append(vec![entry_of(index, 10_000)], true).unwrap();
            if index == next {
                assert_eq!(length(dir.path(), newest), options.file_bytes);
            }
        }
        next += 15;
        if !closed {
            // A crash leaves the zeroes at the end.
            let copy = tempfile::tempdir().unwrap();
            copy_log(dir.path(), copy.path());
            let after = EngineLog::open(copy.path(), &options, IDENTITY).unwrap();
            assert_eq!(
                after.entries(1, 1, next, u64::MAX).unwrap().len() as u64,
                next - 1
            );
        }
    }
}

#[test]
fn a_crash_in_a_file_that_is_used_again_leaves_the_log_and_nothing_of_its_earlier_life() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions {
        file_bytes: 64 << 10,
        purge_bytes: 128 << 10,
        ..EngineLogOptions::default()
    };
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    let mut padded = 0;
    for index in 1..=150u64 {
        log.append(vec![entry_of(index, 3000)], true).unwrap();
        let first = index.saturating_sub(5).max(1);
        log.truncate(1, first).unwrap();
        if index % 7 != 0 {
            continue;
        }
        let copy = tempfile::tempdir().unwrap();
        copy_log(dir.path(), copy.path());
        let is_log = |path: &PathBuf| path.extension().is_some_and(|e| e == "raftlog");
        let paths = files(copy.path()).into_iter().map(|(path, _)| path);
        let newest = std::fs::read(paths.filter(is_log).max().unwrap()).unwrap();
        // Old entries are behind the last block.
        let end = log.synced_bytes() + 100;
        let (block, behind) = newest.split_at(end.next_multiple_of(4096).min(newest.len()));
        padded += u32::from(behind.contains(&7) && block.ends_with(&[0; 50]));
        let after = EngineLog::open(copy.path(), &options, IDENTITY).unwrap();
        assert_eq!(after.load(1).unwrap().1, index);
        let entries = after.entries(1, first, index + 1, u64::MAX).unwrap();
        assert_eq!(entries.len(), 6);
    }
    assert!(padded > 3, "{padded} crashes were in such a file");
}

/// raft-engine renames an old file, syncs a new header in it, and only then the directory.
#[test]
fn an_old_file_is_whole_if_its_new_header_outlives_its_new_name() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions {
        file_bytes: 64 << 10,
        ..EngineLogOptions::default()
    };
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    for index in 1..=30 {
        log.append(vec![entry_of(index, 3000)], true).unwrap();
    }
    drop(log);
    let old = dir.path().join(format!("raft-engine/{:016}.raftlog", 1));
    let header = std::fs::read(&old).unwrap()[..69].to_vec();
    let files = FilledFiles(None);
    let handle = files.open(&old, Permission::ReadWrite).unwrap();
    let mut writer = files.new_writer(handle.into()).unwrap();
    writer.write_all(&header).unwrap();
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    assert_eq!(log.entries(1, 1, 31, u64::MAX).unwrap().len(), 30);
}

fn entry_of(index: u64, bytes: usize) -> LogWrite {
    let entry = Entry {
        index,
        term: 1,
        data: vec![7; bytes].into(),
        ..Entry::default()
    };
    LogWrite {
        group: 1,
        entries: vec![entry],
        ..LogWrite::default()
    }
}

/// As a crash leaves it.
fn copy_log(from: &Path, to: &Path) {
    std::fs::create_dir(to.join("raft-engine")).unwrap();
    for (path, _) in files(from) {
        std::fs::copy(&path, to.join(path.strip_prefix(from).unwrap())).unwrap();
    }
}

#[test]
fn the_next_file_is_filled_while_the_present_one_is_in_use() {
    let dir = tempfile::tempdir().unwrap();
    let next = dir.path().join("next-log-file");
    let options = EngineLogOptions {
        file_bytes: 256 << 10,
        fill_ahead: true,
        ..EngineLogOptions::default()
    };
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    let append = |index| log.append(vec![entry_of(index, 10_000)], true).unwrap();
    let begun = |number: u32| dir.path().join(format!("raft-engine/{number:016}.raftlog"));
    (1..=12).for_each(append);
    assert!(!next.exists(), "the first half");
    append(13);
    append(14);
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while !log.is_next_ready() {
        assert!(std::time::Instant::now() < deadline, "it is not filled");
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    assert_eq!(std::fs::metadata(&next).unwrap().len(), options.file_bytes);
    (15..=28).for_each(append);
    assert!(!next.exists(), "it is not used");
    assert_eq!(
        std::fs::metadata(begun(2)).unwrap().len(),
        options.file_bytes
    );

    // A crash leaves its zeroes at the end.
    let copy = tempfile::tempdir().unwrap();
    copy_log(dir.path(), copy.path());
    let after = EngineLog::open(copy.path(), &options, IDENTITY).unwrap();
    assert_eq!(after.load(1).unwrap().1, 28);
    assert_eq!(after.entries(1, 1, 29, u64::MAX).unwrap().len(), 28);
    drop(log);
    assert!(!next.exists(), "it is left behind");
}
