//! Spills and compactions pause, unless time matters. These tests use a node's state store directly.

use bytes::Bytes;
use kernel_db::storage::format::Identity;
use kernel_db::storage::rocks::{RocksShared, RocksState};
use kernel_db::storage::{AppliedEntry, Op, StateSnapshot, StateStore};
use tempfile::TempDir;

/// Their spill takes many slices on any machine.
const ROWS: u64 = 20_000;

struct Store {
    state: RocksState,
    shared: RocksShared,
    dir: TempDir,
}

fn key(row: u64) -> Bytes {
    [&[0, 0, 0, 100, 0, 0][..], &row.to_be_bytes()]
        .concat()
        .into()
}

impl Store {
    fn open(is_memory_short: fn() -> bool) -> Self {
        Self::open_in(tempfile::tempdir().unwrap(), is_memory_short)
    }

    fn open_in(dir: TempDir, is_memory_short: fn() -> bool) -> Self {
        let shared = RocksShared::new(64 << 20, 64 << 20).with_pauses(is_memory_short);
        let identity = Identity {
            cluster: 1,
            number: 1,
        };
        let state = RocksState::open(dir.path(), &shared, identity).unwrap();
        state.keep_history(false);
        Self { state, shared, dir }
    }

    /// Writes all rows, in entries of `entry_rows`. They are too few for a spill.
    fn write(&self, entry_rows: usize) {
        for rows in Vec::from_iter(0..ROWS).chunks(entry_rows) {
            let index = self.state.meta().applied_index + 1;
            let put = |row: &u64| Op::Put {
                key: key(*row),
                value: Bytes::from_static(&[7; 50]),
                fresh: false,
            };
            let entry = AppliedEntry {
                index,
                term: 1,
                ts: index,
                ops: rows.iter().map(put).collect(),
                ..AppliedEntry::default()
            };
            self.state.apply(&[entry]).unwrap();
        }
    }

    /// The pauses during `flush`, which must make all rows durable.
    fn pauses_of(&self, flush: fn(&RocksState) -> kernel_db::Result<()>) -> u64 {
        let before = self.shared.pauses();
        flush(&self.state).unwrap();
        assert_eq!(self.state.durable_index(), self.state.meta().applied_index);
        assert!(self.state.get(&key(ROWS - 1)).unwrap().is_some());
        self.shared.pauses() - before
    }
}

#[test]
fn a_spill_pauses_unless_a_flush_or_a_stop_waits() {
    let store = Store::open(|| false);
    store.write(100);
    assert!(store.pauses_of(RocksState::flush_with_pauses) > 0);
    store.write(100);
    assert_eq!(store.pauses_of(RocksState::flush), 0);
    store.write(100);
    let _stop = store.state.suspend_pauses();
    assert_eq!(store.pauses_of(RocksState::flush_with_pauses), 0);
}

#[test]
fn a_spill_does_not_pause_while_memory_is_short() {
    let store = Store::open(|| true);
    store.write(100);
    assert_eq!(store.pauses_of(RocksState::flush_with_pauses), 0);
}

/// The pauses return after a second, so a slow attempt proves nothing.
#[test]
fn a_spill_does_not_pause_during_a_large_load() {
    testkit::wait_until("a spill without pauses", || {
        let store = Store::open(|| false);
        store.write(ROWS as usize / 4);
        store.pauses_of(RocksState::flush_with_pauses) == 0
    });
}

#[test]
fn the_search_for_garbage_pauses() {
    let dir = {
        let store = Store::open(|| true);
        store.write(100);
        store.state.flush().unwrap();
        store.dir
    };
    // A store that was just opened is scanned.
    let store = Store::open_in(dir, || true);
    assert!(!store.state.reclaim().unwrap());
    assert!(store.shared.pauses() > 0);
}

#[test]
fn a_new_store_spills_nothing_to_look_for_old_values() {
    let store = Store::open(|| false);
    store.write(100);
    assert!(!store.state.reclaim().unwrap());
    assert_eq!(store.shared.pauses(), 0);
    assert!(store.shared.recent_bytes() > 0);
}

#[test]
fn a_compaction_pauses_also_while_memory_is_short() {
    // No spill pauses here. RocksDB merges at eight files.
    let store = Store::open(|| true);
    for _ in 0..9 {
        store.write(100);
        store.state.flush_with_pauses().unwrap();
    }
    testkit::wait_until("a pause", || store.shared.pauses() > 0);
}
