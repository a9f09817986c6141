//! What large commits cost a state store, and the scans after them.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel};

use super::{RocksShared, RocksState};
use crate::fake_tests::{IDENTITY, ended, sorted_run};
use crate::memory::MemState;
use crate::recent_rows::CurrentRow;
use crate::{AppliedEntry, Op, StateSnapshot, StateStore};

const ROWS: u64 = 20_000;
const CHUNK_ROWS: usize = 1000;

fn key(row: u64) -> Bytes {
    format!("0000row {row:08}").into()
}

fn put(row: u64, value: &'static str, fresh: bool) -> Op {
    let (key, value) = (key(row), value.into());
    Op::Put { key, value, fresh }
}

fn delete(row: u64) -> Op {
    Op::Delete { key: key(row) }
}

fn rows_at(store: &dyn StateSnapshot, reverse: bool, ts: u64) -> Vec<(Bytes, crate::Versioned)> {
    let mut rows = Vec::new();
    store
        .scan_at(b"0000", b"0001", reverse, usize::MAX, ts, &mut rows)
        .unwrap();
    rows
}

/// A store and its fake.
struct Stores {
    shared: RocksShared,
    real: RocksState,
    fake: MemState,
}

impl Stores {
    /// With `ROWS` rows, in one file.
    fn loaded(dir: &Path) -> Self {
        let shared = RocksShared::new(8 << 20, 64 << 20).with_files_only();
        let real = RocksState::open(dir, &shared, IDENTITY).unwrap();
        let fake = MemState::new();
        let stores = Self { shared, real, fake };
        stores.commit((0..ROWS).map(|row| put(row, "loaded", true)));
        stores.real.flush().unwrap();
        stores
    }

    /// Gives the entry the next index and the timestamp after the last.
    fn apply(&self, mut entry: AppliedEntry) {
        let meta = self.fake.meta();
        entry.index = meta.applied_index + 1;
        entry.ts = meta.last_ts + 1;
        let entries = [entry];
        self.real.apply(&entries).unwrap();
        self.fake.apply(&entries).unwrap();
    }

    /// Applies each chunk in an entry of its own, all at one timestamp. Returns the lookups.
    fn commit(&self, ops: impl Iterator<Item = Op>) -> u64 {
        let lookups = self.shared.lookups();
        let ts = self.fake.meta().last_ts + 1;
        for chunk in Vec::from_iter(ops).chunks(CHUNK_ROWS) {
            self.apply(AppliedEntry {
                runs: vec![sorted_run(ts, chunk).unwrap()],
                ..AppliedEntry::default()
            });
        }
        self.shared.lookups() - lookups
    }

    fn single_changes(&self) -> usize {
        let recent = self.real.read_recent();
        let singles = recent
            .rows()
            .filter(|row| matches!(row, CurrentRow::Single(..)));
        singles.count()
    }

    #[track_caller]
    fn assert_equal_at(&self, ts: u64) {
        let expected = rows_at(&self.fake, false, ts);
        assert!(rows_at(&self.real, false, ts) == expected, "at {ts}");
        assert!(
            rows_at(&self.real, true, ts).iter().rev().eq(&expected),
            "at {ts}"
        );
    }
}

#[test]
fn overwrites_and_deletions_cost_one_pass_for_each_chunk_and_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::loaded(dir.path());
    let mut stamps = vec![stores.fake.meta().last_ts];
    let lookups = stores.commit((0..ROWS).map(|row| put(row, "first", false)));
    assert_eq!(lookups, ROWS / CHUNK_ROWS as u64);
    stamps.push(stores.fake.meta().last_ts);
    // These replace recent runs, and their chunks begin at other rows.
    assert_eq!(
        stores.commit((150..ROWS).map(|row| put(row, "second", false))),
        0
    );
    stamps.push(stores.fake.meta().last_ts);
    assert_eq!(
        stores.commit((70..9000).filter(|row| *row != 500).map(delete)),
        0
    );
    stamps.push(stores.fake.meta().last_ts);
    assert_eq!(stores.single_changes(), 1);
    assert_eq!(stores.real.db.live_files().unwrap().len(), 1);
    for _ in 0..2 {
        stamps.iter().for_each(|ts| stores.assert_equal_at(*ts));
        stores.real.flush().unwrap();
    }
}

#[test]
fn a_run_of_distant_keys_does_not_pass_the_rows_between_them() {
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::loaded(dir.path());
    let before = stores.fake.meta().last_ts;
    let lookups = stores.commit((0..ROWS).step_by(500).map(delete));
    assert_eq!(lookups, ROWS / 500);
    stores.assert_equal_at(before);
    stores.assert_equal_at(before + 1);
}

#[test]
fn a_run_that_replaces_rows_without_history_refuses_older_reads() {
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::loaded(dir.path());
    let before = stores.fake.meta().last_ts;
    stores.real.keep_history(false);
    stores.commit((ROWS..ROWS + 9).map(|row| put(row, "new", true)));
    stores.assert_equal_at(before);
    stores.commit((0..9).map(delete));
    let error = stores.real.get_at(&key(0), before).unwrap_err();
    assert_eq!(error.sqlstate(), "72000");
}

#[test]
fn runs_and_single_changes_agree_with_the_fake_in_any_mix() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(8 << 20, 64 << 20);
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    let fake = MemState::new();
    let stores = Stores { shared, real, fake };
    let mut random = StdRng::seed_from_u64(7);
    for _ in 0..600 {
        let first: u64 = random.random_range(0..90);
        let end: u64 = random.random_range(first + 1..first + 30);
        let rows = (first..end).step_by(random.random_range(1..3));
        let deleted_share = [0.0, 0.5, 1.0][random.random_range(0..3_usize)];
        let ops = Vec::from_iter(rows.map(|row| {
            if random.random_bool(deleted_share) {
                return delete(row);
            }
            put(row, "value", stores.fake.get(&key(row)).unwrap().is_none())
        }));
        if random.random_bool(0.7) {
            stores.commit(ops.into_iter());
        } else {
            let ops = ops.into_iter().take(3).collect();
            stores.apply(AppliedEntry {
                ops,
                ..AppliedEntry::default()
            });
        }
        if random.random_bool(0.1) {
            stores.real.flush().unwrap();
        }
        let last = stores.fake.meta().last_ts;
        stores.assert_equal_at(last);
        stores.assert_equal_at(last.saturating_sub(4));
    }
    assert_eq!(ended(&stores.real, 300), ended(&stores.fake, 300));
}

#[test]
fn a_reader_that_finds_a_staged_row_gone_finds_its_run() {
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::loaded(dir.path());
    let staged = |chunk: u64| Bytes::from(format!("\0\0\0\x02chunk {chunk}"));
    let stage = |chunk| Op::Put {
        key: staged(chunk),
        value: Bytes::new(),
        fresh: true,
    };
    let ops = (0..20).map(stage).collect();
    stores.apply(AppliedEntry {
        ops,
        ..AppliedEntry::default()
    });
    let awaited = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            for chunk in 0..20 {
                awaited.store(chunk, Ordering::SeqCst);
                while stores.real.get(&staged(chunk)).unwrap().is_some() {
                    std::thread::yield_now();
                }
                assert_eq!(stores.real.get(&key(chunk * 1000 + 999)).unwrap(), None);
            }
        });
        for chunk in 0..20 {
            while awaited.load(Ordering::SeqCst) < chunk && !reader.is_finished() {
                std::thread::yield_now();
            }
            let rows = Vec::from_iter((chunk * 1000..(chunk + 1) * 1000).map(delete));
            stores.apply(AppliedEntry {
                ops: vec![Op::Delete { key: staged(chunk) }],
                runs: vec![sorted_run(ROWS, &rows).unwrap()],
                ..AppliedEntry::default()
            });
        }
    });
}

/// Scans the table in each way, and returns the steps of RocksDB's iterators.
fn steps_of_scans(store: &RocksState, expected_rows: usize) -> u64 {
    rocksdb::perf::set_perf_stats(PerfStatsLevel::EnableCount);
    let mut perf = PerfContext::default();
    perf.reset();
    let ts = store.meta().last_ts;
    for reverse in [false, true] {
        let mut rows = Vec::new();
        store
            .scan(b"0000", b"0001", reverse, usize::MAX, &mut rows)
            .unwrap();
        assert_eq!(rows.len(), expected_rows);
        assert!(rows == rows_at(store, reverse, ts));
    }
    let whole = store.scan_whole(b"0000", b"0001", usize::MAX, usize::MAX);
    assert_eq!(whole.unwrap().unwrap().len(), expected_rows);
    let (mut batch, mut resume, mut rows) = (Default::default(), Some(b"0000".to_vec()), 0);
    while let Some(from) = resume {
        resume = store
            .scan_batch(&from, b"0001", 1000, ts, &mut batch)
            .unwrap();
        rows += batch.rows().count();
    }
    assert_eq!(rows, expected_rows);
    perf.metric(PerfMetric::InternalKeySkippedCount)
        + perf.metric(PerfMetric::InternalDeleteSkippedCount)
}

/// The six scans of [`steps_of_scans`] take at most this many steps for each row together.
const STEPS_PER_ROW: u64 = 20;

#[test]
fn only_the_first_scan_after_a_mass_delete_passes_the_deleted_rows() {
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::loaded(dir.path());
    stores.commit((0..ROWS).filter(|row| row % 5000 >= 50).map(delete));
    let check = |store: &RocksState| {
        let first = steps_of_scans(store, 200);
        assert!((ROWS / 2..3 * ROWS).contains(&first), "{first} steps");
        let later = steps_of_scans(store, 200);
        assert!(later < 200 * STEPS_PER_ROW, "{later} steps");
    };
    check(&stores.real);
    drop(stores.real);
    check(&RocksState::open(dir.path(), &stores.shared, IDENTITY).unwrap());
}

#[test]
fn scans_that_pass_scattered_deletions_get_them_compacted() {
    for restarts in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let stores = Stores::loaded(dir.path());
        let loaded = stores.fake.meta().last_ts;
        stores.commit((0..ROWS).filter(|row| row % 50 > 0).map(delete));
        let mut real = stores.real;
        if restarts {
            drop(real);
            real = RocksState::open(dir.path(), &stores.shared, IDENTITY).unwrap();
        }
        assert!(steps_of_scans(&real, 400) > ROWS);
        assert!(real.compact_for_scans().unwrap());
        let steps = steps_of_scans(&real, 400);
        assert!(steps < 400 * STEPS_PER_ROW, "{steps} steps");
        assert!(!real.compact_for_scans().unwrap());
        assert_eq!(rows_at(&real, false, loaded).len(), ROWS as usize);
    }
}
