//! The log store alone, with files so small that it recycles and rewrites them.

use kernel_db::storage::engine::{EngineLog, EngineLogOptions};
use kernel_db::storage::format::Identity;
use kernel_db::storage::{LogStore, LogWrite};
use raft::eraftpb::Entry;

use super::{MARKER, files_with};

const FILE_BYTES: u64 = 64 << 10;
const ENTRIES: u64 = 300;

fn append(log: &EngineLog, group: u32, index: u64, text: &str) {
    let entry = Entry {
        index,
        term: 1,
        data: text.repeat(1000).into(),
        ..Entry::default()
    };
    let write = LogWrite {
        group,
        entries: vec![entry],
        ..LogWrite::default()
    };
    log.append(vec![write], true).unwrap();
}

#[test]
fn a_purge_covers_recycled_and_rewritten_files_and_loses_no_concurrent_append() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions {
        file_bytes: FILE_BYTES,
        purge_bytes: 8 * FILE_BYTES,
        prefill_bytes: 2 * FILE_BYTES,
        fill_ahead: true,
    };
    let open = || {
        EngineLog::open(
            dir.path(),
            &options,
            Identity {
                cluster: 1,
                number: 1,
            },
        )
        .unwrap()
    };
    let log = open();
    append(&log, 1, 1, MARKER);
    for index in 1..=ENTRIES {
        append(&log, 2, index, MARKER);
        log.truncate(2, index).unwrap();
    }
    drop(log);
    let found = files_with(dir.path(), MARKER);
    assert!(
        found.contains(".rewrite") && found.contains(".reserved"),
        "{found}"
    );

    let log = open();
    for (group, index) in [(1, 2), (2, ENTRIES + 1)] {
        append(&log, group, index, "kept");
        log.truncate(group, index).unwrap();
    }
    log.purge(0).unwrap();
    assert_eq!(files_with(dir.path(), MARKER), "");
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (1..=ENTRIES).for_each(|index| append(&log, 3, index, "kept")));
        while !writer.is_finished() {
            log.purge(0).unwrap();
        }
    });
    drop(log);

    let log = open();
    for (group, first, last) in [(1, 2, 2), (2, ENTRIES + 1, ENTRIES + 1), (3, 1, ENTRIES)] {
        assert_eq!(log.load(group).unwrap().0, first);
        let entries = log.entries(group, first, last + 1, u64::MAX).unwrap();
        assert!(entries.iter().map(|entry| entry.index).eq(first..=last));
    }
}
