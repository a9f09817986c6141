//! A state store returns the space of its garbage, and rewrites nothing else.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::{RocksShared, RocksState, torn_blobs};
use crate::fake_tests::{IDENTITY, copy_dir};
use crate::spare_files::allocated_bytes;
use crate::{AppliedEntry, Op, StateSnapshot, StateStore, UNVERSIONED_TABLE_ID};

/// The size of each table.
const TABLE_BYTES: usize = 4 << 20;
/// Rows that go to blob files, and rows that stay in sorted files. The large ones have keys without
/// history, because others go to segments, which have tests of their own.
const LARGE: usize = 64 << 10;
const SMALL: usize = 512;

struct Store {
    state: RocksState,
    row_bytes: usize,
}

impl Store {
    fn open(dir: &Path, row_bytes: usize) -> Self {
        let shared = RocksShared::new(8 << 20, 64 << 20);
        let state = RocksState::open(dir, &shared, IDENTITY).unwrap();
        Self { state, row_bytes }
    }

    fn key(&self, table: u8, row: usize) -> Bytes {
        let mut key = Vec::new();
        if self.row_bytes == LARGE {
            key.extend(UNVERSIONED_TABLE_ID.to_be_bytes());
        }
        key.extend(format!("tbl{table} {row:08}").bytes());
        key.into()
    }

    fn rows(&self) -> Range<usize> {
        0..TABLE_BYTES / self.row_bytes
    }

    /// Applies one entry, whose timestamp is its index.
    fn apply(&self, ops: impl IntoIterator<Item = Op>) {
        let index = self.state.meta().applied_index + 1;
        let entry = AppliedEntry {
            index,
            term: 1,
            ts: index,
            ops: ops.into_iter().collect(),
            ..AppliedEntry::default()
        };
        self.state.apply(&[entry]).unwrap();
        self.state.flush().unwrap();
    }

    /// Writes `tables` into the same files. The pass at the end finds no garbage.
    fn fill(&self, tables: &[u8]) {
        let put = |table: u8, row| Op::Put {
            key: self.key(table, row),
            value: vec![table; self.row_bytes].into(),
            fresh: true,
        };
        let rows = |&table| self.rows().map(move |row| put(table, row));
        self.apply(tables.iter().flat_map(rows));
        assert!(!self.reclaim());
    }

    fn delete(&self, table: u8, rows: Range<usize>) {
        self.apply(rows.map(|row| Op::Delete {
            key: self.key(table, row),
        }));
    }

    fn drop_tables(&self, tables: Range<u8>) {
        let from = self.key(tables.start, 0);
        let to = self.key(tables.end, 0);
        self.apply([Op::DeleteRange { from, to }]);
    }

    fn expire_history(&self) {
        self.state.drop_history(self.state.meta().last_ts).unwrap();
    }

    /// Two passes: the first may still see the write rate of the test.
    fn reclaim(&self) -> bool {
        self.state.reclaim().unwrap() | self.state.reclaim().unwrap()
    }

    fn blob_files(&self) -> BTreeSet<PathBuf> {
        let entries = std::fs::read_dir(self.state.path()).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        paths
            .filter(|path| path.extension().is_some_and(|e| e == "blob"))
            .collect()
    }

    /// Table 1 is intact, and the files are at most a fifth larger than it.
    #[track_caller]
    fn assert_only_first_table_remains(&self) {
        let mut rows = Vec::new();
        let from = self.key(0, 0);
        let to = self.key(9, 0);
        self.state
            .scan(&from, &to, false, usize::MAX, &mut rows)
            .unwrap();
        assert_eq!(rows.len(), self.rows().len());
        let value = vec![1; self.row_bytes];
        assert!(rows.iter().all(|(_, row)| row.value == value));
        let entries = std::fs::read_dir(self.state.path()).unwrap();
        let bytes: u64 = entries.map(|e| e.unwrap().metadata().unwrap().len()).sum();
        assert!(bytes < TABLE_BYTES as u64 * 6 / 5, "{bytes} bytes on disk");
    }
}

#[test]
fn deleted_rows_return_their_space_when_their_history_expires() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), SMALL);
    store.fill(&[1, 2]);
    store.delete(2, store.rows());
    store.reclaim();
    assert!(store.state.get_at(&store.key(2, 7), 1).unwrap().is_some());
    assert!(allocated_bytes(store.state.path()).unwrap() > 2 * TABLE_BYTES as u64);
    store.expire_history();
    assert!(store.reclaim());
    store.assert_only_first_table_remains();
    assert!(!store.reclaim());
}

#[test]
fn a_dropped_table_returns_its_space() {
    for row_bytes in [LARGE, SMALL] {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), row_bytes);
        store.fill(&[1, 2]);
        store.drop_tables(2..3);
        assert!(store.reclaim());
        store.assert_only_first_table_remains();
    }
}

#[test]
fn rows_that_are_deleted_without_history_return_their_space() {
    for row_bytes in [LARGE, SMALL] {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), row_bytes);
        store.state.keep_history(false);
        store.fill(&[1, 2]);
        store.delete(2, store.rows());
        assert!(store.reclaim());
        store.assert_only_first_table_remains();
    }
}

#[test]
fn garbage_from_before_a_crash_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let (live, crashed) = (dir.path().join("live"), dir.path().join("crashed"));
    let store = Store::open(&live, SMALL);
    store.fill(&[1, 2, 3]);
    store.delete(2, store.rows());
    store.drop_tables(3..4);
    copy_dir(&live, &crashed);
    let store = Store::open(&crashed, SMALL);
    assert!(store.reclaim());
    store.expire_history();
    assert!(store.reclaim());
    store.assert_only_first_table_remains();
}

#[test]
fn a_small_delete_causes_no_compaction() {
    for row_bytes in [LARGE, SMALL] {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), row_bytes);
        store.fill(&[1, 2, 3, 4]);
        store.delete(2, 0..store.rows().len() / 8);
        store.expire_history();
        assert!(!store.reclaim());
        drop(store);
        assert!(!Store::open(dir.path(), row_bytes).reclaim());
    }
}

#[test]
fn blob_files_without_garbage_are_not_copied() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), LARGE);
    store.fill(&[1]);
    let files = store.blob_files();
    assert!(!files.is_empty());
    for table in 2..5 {
        store.fill(&[table]);
    }
    store.drop_tables(2..5);
    assert!(store.reclaim());
    assert_eq!(store.blob_files(), files);
}

#[test]
fn a_cancelled_store_is_not_compacted() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), LARGE);
    store.fill(&[1, 2]);
    store.drop_tables(2..3);
    store.state.cancel_reclaim();
    assert!(!store.reclaim());
}

#[test]
fn an_unfinished_blob_file_is_removed_unless_rows_are_in_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), LARGE);
    store.fill(&[1]);
    let files = store.blob_files();
    assert!(!files.is_empty());
    let unfinished = store.state.path().join("000900.blob");
    drop(store);
    std::fs::write(&unfinished, [7; 100]).unwrap();
    assert_eq!(torn_blobs::find(unfinished.parent().unwrap()), [unfinished]);

    let store = Store::open(dir.path(), LARGE);
    assert_eq!(store.blob_files(), files);
    torn_blobs::remove(&store.state.db, &Vec::from_iter(files)).unwrap();
    store.assert_only_first_table_remains();
}
