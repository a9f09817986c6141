//! The overlay against a plain map: random transactions, batches, applies, evictions and lost
//! leaderships, over both stores.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use crate::partition::{Overlay, OverlayLimits, Scan, Store};
use kernel_base::transaction::{Dropped, RowWrite, SplitRow};
use kernel_storage::format::Identity;
use kernel_storage::memory::MemState;
use kernel_storage::rocks::{RocksShared, RocksState};
use kernel_storage::{AppliedEntry, Op, StateStore};

type Rows = BTreeMap<Bytes, Bytes>;

#[derive(Clone, Debug)]
enum TxnStep {
    Put(u8, u8),
    Delete(u8),
    Get(u8),
    Scan {
        from: u8,
        to: u8,
        reverse: bool,
        limit: usize,
    },
    DropTable(u8),
    DropPart(u8, u8),
    Savepoint,
    RollbackTo(usize),
}

#[derive(Clone, Debug)]
enum Step {
    Txn {
        steps: Vec<TxnStep>,
        commit: bool,
    },
    Close,
    /// Entries applied to the store, which the overlay hears of later.
    Apply(usize),
    Applied,
    LoseLeadership,
}

fn txn_step() -> impl Strategy<Value = TxnStep> {
    prop_oneof![
        8 => (0..KEYS, any::<u8>()).prop_map(|(key, value)| TxnStep::Put(key, value)),
        6 => (0..KEYS).prop_map(TxnStep::Delete),
        4 => (0..KEYS).prop_map(TxnStep::Get),
        6 => (0..KEYS, 0..KEYS, any::<bool>(), 0..9usize)
            .prop_map(|(from, to, reverse, limit)| TxnStep::Scan { from, to, reverse, limit }),
        1 => (0..3u8).prop_map(TxnStep::DropTable),
        1 => (0..KEYS, 0..KEYS).prop_map(|(from, to)| TxnStep::DropPart(from, to)),
        2 => Just(TxnStep::Savepoint),
        2 => (0..4usize).prop_map(TxnStep::RollbackTo),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => (proptest::collection::vec(txn_step(), 0..10), proptest::bool::weighted(0.75))
            .prop_map(|(steps, commit)| Step::Txn { steps, commit }),
        4 => Just(Step::Close),
        4 => (1..4usize).prop_map(Step::Apply),
        4 => Just(Step::Applied),
        1 => Just(Step::LoseLeadership),
    ]
}

fn limits() -> impl Strategy<Value = OverlayLimits> {
    (
        prop_oneof![Just(0), Just(1500), Just(1 << 30)],
        prop_oneof![Just(0usize), Just(3), Just(1000)],
        prop_oneof![Just(40usize), Just(1 << 20)],
    )
        .prop_map(
            |(overlay_bytes_max, load_rows_max, write_set_bytes_max)| OverlayLimits {
                overlay_bytes_max,
                write_set_bytes_max,
                load_rows_max,
            },
        )
}

/// Three tables of eight keys.
const KEYS: u8 = 24;

/// One of the keys. Every read of its table reads it too.
static COMMON: &[u8] = &[0, 0, 1, 2, 0, 0, 1];

/// Eight keys per table, four in each of two indexes.
fn key(number: u8) -> Bytes {
    Bytes::copy_from_slice(&[0, 0, 1, number / 8, 0, number % 8 / 4, number % 4])
}

/// A scan of the view from one key to another, within the table of the first, is the model's.
fn check_scan(
    view: &mut dyn Store,
    rows: &BTreeMap<Bytes, Bytes>,
    (from, to): (Bytes, Bytes),
    reverse: bool,
    limit: usize,
) {
    let (_, end) = table_range(from[3]);
    let to = to.min(Bytes::copy_from_slice(&end));
    let mut out = vec![(Bytes::new(), Bytes::new())];
    let scan = Scan {
        from: &from,
        to: &to,
        reverse,
        limit,
        slot: None,
    };
    view.scan(scan, &mut out).unwrap();
    assert_eq!(out[1..], range(rows, &from, &to, reverse, limit));
}

fn table_range(table: u8) -> ([u8; 4], [u8; 4]) {
    ([0, 0, 1, table], [0, 0, 1, table + 1])
}

fn range(rows: &Rows, from: &[u8], to: &[u8], reverse: bool, limit: usize) -> Vec<(Bytes, Bytes)> {
    let within = rows
        .iter()
        .filter(|(key, _)| key[..] >= *from && key[..] < *to);
    let owned = within.map(|(key, value)| (key.clone(), value.clone()));
    let mut all: Vec<_> = owned.collect();
    if reverse {
        all.reverse();
    }
    all.truncate(limit);
    all
}

fn split_write(row: &Bytes) -> RowWrite {
    let mut value = row.clone();
    let front = value.split_to(row.len() / 2);
    RowWrite::PutSplit(Arc::new(SplitRow { front, value }))
}

struct Bench<S> {
    overlay: Overlay<S>,
    store: Arc<S>,
    /// What transactions should see, what the last closed batch left, what the store should hold.
    now: Rows,
    closed: Rows,
    applied: Rows,
    pending: VecDeque<(AppliedEntry, Rows)>,
    index: u64,
    exact: bool,
    /// Half of the rows are written in two parts.
    splits: bool,
}

impl<S: StateStore> Bench<S> {
    fn new(store: S, limits: OverlayLimits) -> Self {
        let store = Arc::new(store);
        let exact = limits.load_rows_max == 1000 && limits.overlay_bytes_max == 1 << 30;
        Self {
            overlay: Overlay::new(store.clone(), limits),
            store,
            now: Rows::new(),
            closed: Rows::new(),
            applied: Rows::new(),
            pending: VecDeque::new(),
            index: 0,
            exact,
            splits: false,
        }
    }

    fn run(&mut self, steps: &[Step]) {
        for step in steps {
            match step {
                Step::Txn { steps, commit } => self.transaction(steps, *commit),
                Step::Close => self.close(),
                Step::Apply(count) => self.apply(*count),
                Step::Applied => self.overlay.applied(self.store.meta().applied_index),
                Step::LoseLeadership => {
                    // The open batch is lost; what was closed is committed and applied before the
                    // overlay is used again.
                    self.apply(usize::MAX);
                    self.overlay.clear();
                    self.now = self.closed.clone();
                }
            }
        }
        self.close();
        self.apply(usize::MAX);
        self.overlay.applied(self.index);
        assert_eq!(self.overlay.stats().batches_in_flight, 0);
        let everything = (0..KEYS).map(TxnStep::Get).collect::<Vec<_>>();
        self.transaction(&everything, true);
    }

    fn transaction(&mut self, steps: &[TxnStep], commit: bool) {
        let mut rows = self.now.clone();
        let mut savepoints = Vec::new();
        let mut view = self.overlay.begin();
        for step in steps {
            match step {
                TxnStep::Put(number, value) => {
                    let is_split = self.splits && *value >= 128;
                    let value = Bytes::from(vec![*value % 3; usize::from(*value % 4)]);
                    let write = if is_split {
                        self.exact = false;
                        split_write(&value)
                    } else {
                        RowWrite::Put(value.clone())
                    };
                    if let Err(error) = view.write(&key(*number), None, write) {
                        assert_eq!(error.sqlstate(), "54000");
                        assert!(error.message().contains("write_set_bytes_max"));
                        return;
                    }
                    rows.insert(key(*number), value);
                }
                TxnStep::Delete(number) => {
                    if view.write(&key(*number), None, RowWrite::Delete).is_err() {
                        return;
                    }
                    rows.remove(&key(*number));
                }
                TxnStep::Get(number) => {
                    if key(*number)[..4] == COMMON[..4] {
                        assert_eq!(view.get_common(COMMON).unwrap().as_ref(), rows.get(COMMON));
                    }
                    assert_eq!(
                        view.get(&key(*number), None).unwrap(),
                        rows.get(&key(*number)).cloned()
                    );
                }
                TxnStep::Scan {
                    from,
                    to,
                    reverse,
                    limit,
                } => check_scan(&mut view, &rows, (key(*from), key(*to)), *reverse, *limit),
                TxnStep::DropTable(table) => {
                    let (from, to) = table_range(*table);
                    view.drop_range(&from, &to, Dropped::Rows).unwrap();
                    rows.retain(|key, _| key[..] < from[..] || key[..] >= to[..]);
                }
                TxnStep::DropPart(from, to) if from / 8 == to / 8 => {
                    view.drop_range(&key(*from), &key(*to), Dropped::Rows)
                        .unwrap();
                    if from < to {
                        rows.retain(|of, _| *of < key(*from) || *of >= key(*to));
                    }
                }
                TxnStep::DropPart(..) => {}
                TxnStep::Savepoint => savepoints.push((view.savepoint(), rows.clone())),
                TxnStep::RollbackTo(number) => {
                    if let Some((savepoint, then)) = savepoints.get(*number).cloned() {
                        view.rollback_to(savepoint);
                        rows = then;
                        savepoints.truncate(number + 1);
                    }
                }
            }
        }
        if commit {
            view.commit();
            self.now = rows;
        } else {
            view.rollback();
        }
    }

    fn close(&mut self) {
        self.index += 1;
        let (ts, mut replaced) = (self.index * 10, Vec::new());
        // Some rows are of a resolved transaction, which has a timestamp of its own.
        let first = self
            .overlay
            .records
            .first()
            .map(|record| record.key.clone());
        let resolved = first.filter(|_| self.index.is_multiple_of(3));
        self.overlay
            .stamped
            .extend(resolved.map(|key| (key, ts - 5)));
        let patches = &mut Default::default();
        let mut ops = self
            .overlay
            .close_at(self.index, (ts, u64::MAX), &mut replaced, patches);
        self.overlay.join_split_values(&mut ops);
        assert!(self.overlay.batch_is_empty());
        let mut base = self.closed.clone();
        let mut seen = std::collections::BTreeSet::new();
        for op in &ops {
            match op {
                Op::DeleteRange { from, to } => base.retain(|key, _| key < from || key >= to),
                Op::Put { key, value, fresh } => {
                    assert!(seen.insert(key.clone()), "two changes of one key");
                    assert!(!fresh || !base.contains_key(key), "fresh over a row");
                    assert!(
                        !self.exact || *fresh != base.contains_key(key),
                        "not fresh over nothing"
                    );
                    assert!(
                        !self.exact || base.get(key) != Some(value),
                        "a change without effect"
                    );
                }
                Op::Delete { key } => {
                    assert!(seen.insert(key.clone()), "two changes of one key");
                    assert!(
                        !self.exact || base.contains_key(key),
                        "a delete without effect"
                    );
                }
            }
        }
        let old_rows = seen.iter().filter(|key| base.contains_key(*key)).count();
        assert!(
            !self.exact || replaced.len() == old_rows,
            "apply must look up a cached row"
        );
        let sections = self.overlay.take_sections(&mut ops);
        let entry = AppliedEntry {
            index: self.index,
            term: 1,
            ts,
            ops,
            sections,
            replaced,
            ..AppliedEntry::default()
        };
        self.closed = self.now.clone();
        self.pending.push_back((entry, self.closed.clone()));
    }

    fn apply(&mut self, count: usize) {
        for _ in 0..count.min(self.pending.len()) {
            let (entry, rows) = self.pending.pop_front().unwrap();
            for (key, row) in &entry.replaced {
                assert_eq!(self.store.get(key).unwrap().as_ref(), Some(row));
            }
            self.store.apply(&[entry]).unwrap();
            self.applied = rows;
        }
        let mut stored = Vec::new();
        self.store
            .scan(&[0], &[1], false, 1000, &mut stored)
            .unwrap();
        let stored: Rows = stored
            .into_iter()
            .map(|(key, row)| (key, row.value))
            .collect();
        assert_eq!(stored, self.applied);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, max_shrink_iters: 4000, ..ProptestConfig::default() })]

    #[test]
    fn the_overlay_is_a_map_of_split_rows(limits in limits(), steps in proptest::collection::vec(step(), 1..50)) {
        let mut bench = Bench::new(MemState::new(), limits);
        bench.splits = true;
        bench.run(&steps);
    }

    #[test]
    fn the_overlay_is_a_map(limits in limits(), steps in proptest::collection::vec(step(), 1..50)) {
        Bench::new(MemState::new(), limits).run(&steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    fn the_overlay_is_a_map_over_rocksdb(limits in limits(), steps in proptest::collection::vec(step(), 1..50)) {
        let dir = tempfile::tempdir().unwrap();
        let identity = Identity { cluster: 1, number: 1 };
        let store = RocksState::open(dir.path(), &RocksShared::new(1 << 20, 1 << 20), identity).unwrap();
        Bench::new(store, limits).run(&steps);
    }
}

#[test]
fn a_queue_filled_and_emptied_leaves_nothing_behind() {
    let mut overlay = Overlay::new(Arc::new(MemState::new()), OverlayLimits::default());
    let message = |number: u64| Bytes::from([&[0, 0, 1, 0][..], &number.to_be_bytes()].concat());
    let hot = Bytes::from_static(&[0, 0, 1, 1, 7]);
    for number in 0..50_000u64 {
        let mut view = overlay.begin();
        view.write(
            &message(number),
            None,
            RowWrite::Put(Bytes::from_static(b"hello")),
        )
        .unwrap();
        view.write(
            &hot,
            None,
            RowWrite::Put(Bytes::copy_from_slice(&number.to_be_bytes())),
        )
        .unwrap();
        view.commit();
        let mut view = overlay.begin();
        view.write(&message(number), None, RowWrite::Delete)
            .unwrap();
        view.commit();
        if number % 10 == 9 {
            let ops = overlay.close_batch(number);
            assert_eq!(ops.len(), 1, "only the hot row changed: {ops:?}");
            overlay.applied(number - 9);
        }
    }
    let stats = overlay.stats();
    assert_eq!((stats.rows, stats.tables_whole), (1, 2));
    assert!(
        stats.bytes < 1000 && stats.batches_in_flight < 3,
        "{stats:?}"
    );
}

#[test]
fn a_delete_of_the_open_batch_outlives_the_eviction_of_its_table() {
    let limits = OverlayLimits {
        overlay_bytes_max: 1500,
        ..OverlayLimits::default()
    };
    let mut bench = Bench::new(MemState::new(), limits);
    bench.transaction(&[TxnStep::Put(0, 1)], true);
    bench.close();
    bench.apply(1);
    bench.overlay.applied(1);
    let delete_and_grow: Vec<_> = [TxnStep::Delete(0)]
        .into_iter()
        .chain((1..8).map(|number| TxnStep::Put(number, 3)))
        .chain((8..11).map(|number| TxnStep::Put(number, 3)))
        .collect();
    bench.transaction(&delete_and_grow, true);
    assert_ne!(bench.overlay.stats().tables_whole, 2, "nothing was evicted");
    bench.run(&[Step::Txn {
        steps: vec![TxnStep::Get(0)],
        commit: true,
    }]);
}

#[test]
fn dropped_rows_are_given_back_in_steps_and_come_back_with_an_undo() {
    const ROWS: u32 = 10_000;
    let mut overlay = Overlay::new(Arc::new(MemState::new()), OverlayLimits::default());
    let row = |number: u32| Bytes::from([&[0, 0, 1, 0, 0, 0][..], &number.to_be_bytes()].concat());
    let mut view = overlay.begin();
    for number in 0..ROWS {
        view.write(
            &row(number),
            None,
            RowWrite::Put(Bytes::from_static(b"value")),
        )
        .unwrap();
    }
    view.commit();
    overlay.close_batch(1);
    let before = overlay.stats();
    assert_eq!(before.rows, ROWS as usize);
    let (from, to) = table_range(0);
    for commit in [false, true] {
        let mut view = overlay.begin();
        view.drop_range(&from, &to, Dropped::Rows).unwrap();
        assert_eq!(view.get(&row(7), None).unwrap(), None);
        view.write(&row(7), None, RowWrite::Put(Bytes::from_static(b"after")))
            .unwrap();
        if !commit {
            view.rollback();
            assert_eq!(overlay.stats(), before);
            continue;
        }
        view.commit();
    }
    assert_eq!(overlay.stats().rows, 1);
    let left = overlay.dropped_rows();
    assert!(
        left > ROWS as usize / 2,
        "all {ROWS} rows were freed at once"
    );
    overlay.free(left - 1);
    assert_eq!(overlay.dropped_rows(), 1);
    overlay.free(1);
    assert_eq!(overlay.dropped_rows(), 0);
}

#[test]
fn a_dropped_table_leaves_nothing_unless_it_is_used_again() {
    let mut bench = Bench::new(MemState::new(), OverlayLimits::default());
    let batch = |bench: &mut Bench<MemState>, steps: &[TxnStep]| {
        bench.transaction(steps, true);
        bench.close();
    };
    batch(&mut bench, &[TxnStep::Put(0, 1), TxnStep::Put(8, 1)]);
    batch(&mut bench, &[TxnStep::DropTable(0)]);
    bench.apply(1);
    bench.overlay.applied(1);
    assert_eq!(bench.overlay.stats().tables, 2);
    bench.apply(1);
    bench.overlay.applied(2);
    assert_eq!(bench.overlay.stats().tables, 1);
    // The state store still has the row when the drop before it is applied.
    batch(&mut bench, &[TxnStep::DropTable(1), TxnStep::Put(8, 2)]);
    batch(&mut bench, &[TxnStep::Delete(8)]);
    bench.apply(1);
    bench.overlay.applied(3);
    bench.transaction(&[TxnStep::Get(8)], true);
}

#[test]
fn inserting_into_a_table_that_outgrew_its_memory_asks_the_state_store_for_nothing() {
    let limits = OverlayLimits {
        overlay_bytes_max: 50_000,
        ..OverlayLimits::default()
    };
    let mut bench = Bench::new(MemState::new(), limits);
    let row = |number: u32| Bytes::from([&[0, 0, 1, 0, 0, 0][..], &number.to_be_bytes()].concat());
    let mut doubts = 0;
    for number in 0..2000 {
        let mut view = bench.overlay.begin();
        assert_eq!(view.get(&row(number), None).unwrap(), None);
        view.write(
            &row(number),
            None,
            RowWrite::Put(Bytes::from_static(b"value")),
        )
        .unwrap();
        view.commit();
        let ops = bench.overlay.close_batch(u64::from(number) + 1);
        let [Op::Put { fresh, .. }] = &ops[..] else {
            panic!("one row is one change: {ops:?}");
        };
        doubts += usize::from(!fresh);
        let entry = AppliedEntry {
            index: u64::from(number) + 1,
            term: 1,
            ts: u64::from(number) + 1,
            ops,
            ..AppliedEntry::default()
        };
        bench.store.apply(&[entry]).unwrap();
        bench.overlay.applied(u64::from(number) + 1);
    }
    assert!(bench.overlay.stats().rows < 500, "nothing was evicted");
    // The few false positives of the filter.
    let reads = bench.overlay.store_reads(256);
    assert!(reads < 20, "{reads} reads of the state store");
    assert!(doubts < 20, "{doubts} rows were not known to be new");
    let mut view = bench.overlay.begin();
    assert!((0..2000).all(|number| view.get(&row(number), None).unwrap().is_some()));
    drop(view);
    assert!(bench.overlay.store_reads(256) > 1000);
}

#[test]
fn appends_to_a_partial_table_find_stored_keys_and_need_few_lookups() {
    let limits = OverlayLimits {
        load_rows_max: 0,
        ..OverlayLimits::default()
    };
    let mut overlay = Overlay::new(Arc::new(MemState::new()), limits);
    let row = |number: u32| Bytes::from([&[0, 0, 1, 0, 0, 0][..], &number.to_be_bytes()].concat());
    let put = |number| Op::Put {
        key: row(number),
        value: Bytes::new(),
        fresh: true,
    };
    let entry = AppliedEntry {
        index: 1,
        ops: vec![put(500), put(501)],
        ..AppliedEntry::default()
    };
    overlay.store.apply(&[entry]).unwrap();
    let mut view = overlay.begin();
    let mut is_taken = |number: &u32| !view.insert(&row(*number), Bytes::new(), None).unwrap();
    let taken: Vec<u32> = (0..2000).filter(&mut is_taken).collect();
    view.commit();
    assert_eq!(taken, [500, 501]);
    let reads = overlay.store_reads(256);
    assert!(reads < 10, "{reads} reads of the state store");
}

#[test]
fn a_split_row_reaches_its_entry_without_a_copy_and_leaves_when_applied() {
    let mut overlay = Overlay::new(Arc::new(MemState::new()), OverlayLimits::default());
    let row = Bytes::from(vec![7; 8192]);
    let mut view = overlay.begin();
    view.write(&key(0), None, split_write(&row)).unwrap();
    view.commit();
    overlay.close_at(1, (10, 0), &mut Vec::new(), &mut Default::default());
    let values = std::mem::take(&mut overlay.split_values);
    assert_eq!(values[&key(0)].as_ptr(), row[4096..].as_ptr());
    drop(values);
    assert!(!row.is_unique());
    overlay.applied(1);
    assert!(row.is_unique());
    assert_eq!(overlay.stats().bytes, 0);
}
