//! The RocksDB state store against its in-memory fake.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use bytes::Bytes;
use proptest::prelude::*;

use super::{IDENTITY, copy_dir};
use crate::memory::MemState;
use crate::rocks::write::is_rare;
use crate::rocks::{RocksShared, RocksState};
use crate::{
    AppliedEntry, Ended, Op, RowOffsets, SessionRecord, SortedRun, StateSnapshot, StateStore,
};

#[derive(Clone, Debug)]
enum StateStep {
    /// Entries of (key, value or delete); `repeat` gives the first entry of the last call once more.
    Apply {
        entries: Vec<Vec<(u8, Option<u8>)>>,
        session: u8,
        repeat: bool,
    },
    DropRange(u8, u8),
    EvictSession(u8),
    Flush,
    Restart,
    Crash,
    DropHistory(u8),
    /// What is stored so far takes the oldest formats, and is converted.
    RewriteAsReleased,
    Reclaim,
}

fn state_step() -> impl Strategy<Value = StateStep> {
    let change = (0..12u8, proptest::option::weighted(0.7, any::<u8>()));
    let entry = proptest::collection::vec(change, 0..5);
    prop_oneof![
        12 => (proptest::collection::vec(entry, 1..4), 0..4u8, any::<bool>())
            .prop_map(|(entries, session, repeat)| StateStep::Apply { entries, session, repeat }),
        1 => (0..12u8, 0..12u8).prop_map(|(from, to)| StateStep::DropRange(from, to)),
        1 => (0..4u8).prop_map(StateStep::EvictSession),
        2 => Just(StateStep::Flush),
        2 => Just(StateStep::RewriteAsReleased),
        1 => Just(StateStep::Reclaim),
        1 => Just(StateStep::Restart),
        1 => Just(StateStep::Crash),
        1 => (0..30u8).prop_map(StateStep::DropHistory),
    ]
}

fn key(number: u8) -> Bytes {
    Bytes::copy_from_slice(&[0, 0, 0, 100, 0, 0, number / 4, number % 4])
}

struct StateStores {
    shared: RocksShared,
    files: bool,
    dir: tempfile::TempDir,
    runs: u32,
    real: Option<RocksState>,
    fake: MemState,
    last: Vec<AppliedEntry>,
}

impl StateStores {
    /// `files`: each spill of the real store is a file.
    fn new(files: bool) -> Self {
        let shared = RocksShared::new(8 << 20, 4 << 20);
        let mut stores = Self {
            shared: if files {
                shared.with_files_only()
            } else {
                shared
            },
            files,
            dir: tempfile::tempdir().unwrap(),
            runs: 0,
            real: None,
            fake: MemState::new(),
            last: Vec::new(),
        };
        stores.open();
        stores
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join(self.runs.to_string())
    }

    fn open(&mut self) {
        self.real = Some(RocksState::open(&self.path(), &self.shared, IDENTITY).unwrap());
    }

    fn apply(
        &mut self,
        ops_of_entries: Vec<Vec<Op>>,
        sessions: Vec<SessionRecord>,
        evicted: Vec<u128>,
        repeat: bool,
    ) {
        let mut index = self.fake.meta().applied_index;
        let mut entries: Vec<AppliedEntry> = if repeat {
            self.last.clone()
        } else {
            Vec::new()
        };
        entries.retain(|entry| entry.index <= index);
        entries.truncate(1);
        for ops in ops_of_entries {
            index += 1;
            let mut entry = AppliedEntry {
                index,
                term: 1 + index / 7,
                ts: index * 10,
                ceiling: index * 10 + 5,
                ops,
                ..AppliedEntry::default()
            };
            if !index.is_multiple_of(3) {
                gather_run(&mut entry);
            }
            entry.settle_last(index * 10 - 3);
            entries.push(entry);
        }
        if let Some(last) = entries.last_mut() {
            last.sessions = sessions;
            last.evicted = evicted;
        }
        let applied = self.fake.meta().applied_index;
        let rare = |entry: &AppliedEntry| entry.index > applied && is_rare(entry);
        if self.files && entries.iter().any(rare) {
            // The real store spills first, and a file is durable.
            self.fake.flush().unwrap();
        }
        self.real.as_ref().unwrap().apply(&entries).unwrap();
        self.fake.apply(&entries).unwrap();
        self.last = entries;
    }

    fn step(&mut self, step: &StateStep) {
        match step {
            StateStep::Apply {
                entries,
                session,
                repeat,
            } => {
                let mut present = self.present();
                let ops = entries
                    .iter()
                    .map(|changes| to_ops(changes, &mut present))
                    .collect();
                let number = self.fake.meta().applied_index * 300;
                let record = SessionRecord {
                    session: u128::from(*session),
                    number,
                    reply: Bytes::from(format!("reply {number}")),
                };
                self.apply(ops, vec![record], Vec::new(), *repeat);
            }
            StateStep::DropRange(from, to) if from < to => self.drop_range(*from, *to),
            StateStep::DropRange(..) => {}
            StateStep::EvictSession(session) => {
                let session = u128::from(*session);
                let record = SessionRecord {
                    session,
                    number: self.fake.meta().applied_index * 300,
                    reply: Bytes::from_static(b"right before the eviction"),
                };
                self.apply(vec![Vec::new()], vec![record], vec![session], false);
            }
            StateStep::Flush => {
                self.real.as_ref().unwrap().flush().unwrap();
                self.fake.flush().unwrap();
            }
            StateStep::RewriteAsReleased => {
                let real = self.real.as_ref().unwrap();
                real.rewrite_as_released();
                real.convert_released();
                self.fake.flush().unwrap();
            }
            StateStep::Reclaim => {
                self.real.as_ref().unwrap().reclaim().unwrap();
                self.step(&StateStep::Flush);
            }
            StateStep::Restart => {
                drop(self.real.take());
                self.fake.flush().unwrap();
                self.open();
            }
            StateStep::Crash => {
                let before = self.path();
                self.runs += 1;
                copy_dir(&before, &self.path());
                self.open();
                self.fake.crash();
            }
            StateStep::DropHistory(ago) => {
                let ts = self.fake.meta().last_ts.saturating_sub(u64::from(*ago));
                self.real.as_ref().unwrap().drop_history(ts).unwrap();
                self.fake.drop_history(ts).unwrap();
            }
        }
    }

    /// A row of the range is written before it goes, and one after, all in one call.
    fn drop_range(&mut self, from: u8, to: u8) {
        let put = |key: Bytes, value| Op::Put {
            key,
            value: Bytes::from_static(value),
            fresh: false,
        };
        let before = put(key(from + (to - from) / 2), b"before the drop");
        let after = put(key(from), b"after the drop");
        let (from, to) = (key(from), key(to));
        let drop = Op::DeleteRange { from, to };
        let entries = vec![vec![before], vec![drop], vec![after]];
        self.apply(entries, Vec::new(), Vec::new(), false);
    }

    fn present(&self) -> BTreeSet<Bytes> {
        let mut rows = Vec::new();
        self.fake
            .scan(&key(0), &key(200), false, 1000, &mut rows)
            .unwrap();
        rows.into_iter().map(|(key, _)| key).collect()
    }

    fn compare(&self) {
        let (real, fake) = (self.real.as_ref().unwrap(), &self.fake);
        assert_eq!(real.meta(), fake.meta());
        assert_eq!(real.durable_index(), fake.durable_index());
        let sorted = |mut records: Vec<SessionRecord>| {
            records.sort_by_key(|record| (record.session, record.number));
            records
        };
        assert_eq!(
            sorted(real.replies().unwrap()),
            sorted(fake.replies().unwrap())
        );
        assert_eq!(
            real.newest_requests().unwrap(),
            fake.newest_requests().unwrap()
        );
        for session in 0..4 {
            let evicted = |store: &dyn StateStore| store.is_evicted(session).unwrap();
            assert_eq!(evicted(real), evicted(fake));
        }
        let last = fake.meta().last_ts;
        for (rows, bytes) in [(100, 1 << 20), (3, 1 << 20), (100, 40)] {
            let whole =
                |store: &dyn StateSnapshot| store.scan_whole(&key(0), &key(12), rows, bytes);
            assert_eq!(whole(real).unwrap(), whole(fake).unwrap());
        }
        for (from, to, limit) in [(0, 12, 100), (3, 9, 2), (5, 6, 1), (9, 3, 5)] {
            for reverse in [false, true] {
                let (mut left, mut right) = (Vec::new(), Vec::new());
                real.scan(&key(from), &key(to), reverse, limit, &mut left)
                    .unwrap();
                fake.scan(&key(from), &key(to), reverse, limit, &mut right)
                    .unwrap();
                assert_eq!(left, right);
                for ts in [last, last.saturating_sub(10), last.saturating_sub(35), 0] {
                    let (mut left, mut right) = (Vec::new(), Vec::new());
                    let left_result =
                        real.scan_at(&key(from), &key(to), reverse, limit, ts, &mut left);
                    let right_result =
                        fake.scan_at(&key(from), &key(to), reverse, limit, ts, &mut right);
                    if from < to {
                        assert_eq!(left_result, right_result);
                    }
                    assert_eq!(left, right, "at {ts}");
                    if from < to && !reverse {
                        let range = (&key(from)[..], &key(to)[..]);
                        let expected = batched(fake, range, usize::MAX, ts);
                        assert_eq!(batched(real, range, limit.max(1), ts), expected, "at {ts}");
                    }
                }
            }
        }
        for ts in [last, last.saturating_sub(10), last.saturating_sub(35), 0] {
            assert_eq!(ended(real, ts), ended(fake, ts), "ended after {ts}");
        }
        for number in 0..12 {
            assert_eq!(
                real.get(&key(number)).unwrap(),
                fake.get(&key(number)).unwrap()
            );
            let ts = last.saturating_sub(20);
            assert_eq!(real.get_at(&key(number), ts), fake.get_at(&key(number), ts));
        }
    }
}

/// Moves the entry's changes into a sorted run, if they can be one.
fn gather_run(entry: &mut AppliedEntry) {
    if let Some(run) = sorted_run(entry.ts - 5, &entry.ops) {
        entry.ops.clear();
        entry.runs.push(run);
    }
}

/// Puts and deletions of different keys, in any order, as a run.
pub(crate) fn sorted_run(ts: u64, ops: &[Op]) -> Option<SortedRun> {
    let mut data = Vec::new();
    let mut append = |bytes: &Bytes| {
        data.extend_from_slice(bytes);
        (data.len() - bytes.len()) as u32..data.len() as u32
    };
    let mut rows = BTreeMap::new();
    for op in ops {
        let (key, value, fresh) = match op {
            Op::Put { key, value, fresh } => (key, Some(value), *fresh),
            Op::Delete { key } => (key, None, false),
            Op::DeleteRange { .. } => return None,
        };
        let offsets = RowOffsets {
            key: append(key),
            value: value.map(&mut append),
            fresh,
        };
        rows.insert(key, offsets);
    }
    SortedRun::new(ts, data.into(), rows.into_values().collect())
}

/// All rows of a range at `ts`, read in batches.
fn batched(
    store: &dyn StateSnapshot,
    (from, to): (&[u8], &[u8]),
    limit: usize,
    ts: u64,
) -> kernel_base::error::Result<Vec<[Vec<u8>; 2]>> {
    let (mut all, mut batch, mut resume) = (Vec::new(), Default::default(), Some(from.to_vec()));
    while let Some(from) = resume {
        resume = store.scan_batch(&from, to, limit, ts, &mut batch)?;
        all.extend(batch.rows().map(|(key, row)| [key.to_vec(), row.to_vec()]));
    }
    Ok(all)
}

/// The versions of `ts` that have ended since, asked for in small pieces.
pub(crate) fn ended(store: &dyn StateSnapshot, ts: u64) -> kernel_base::error::Result<Vec<Ended>> {
    let mut all = Vec::new();
    let mut cursor = Bytes::new();
    loop {
        let before = all.len();
        store.ended_after(ts, &cursor, 3, &mut all)?;
        if all.len() < before + 3 {
            all.retain(|version| version.row.ts <= ts);
            return Ok(all);
        }
        cursor = all[all.len() - 1].cursor(ts);
    }
}

/// `fresh` is right by the rows present, which follow.
fn to_ops(changes: &[(u8, Option<u8>)], present: &mut BTreeSet<Bytes>) -> Vec<Op> {
    let mut seen = BTreeSet::new();
    let first_of_key = changes.iter().filter(|(number, _)| seen.insert(*number));
    let op = |&(number, value): &(u8, Option<u8>)| match value {
        Some(value) => Op::Put {
            key: key(number),
            value: Bytes::from(vec![
                value % 200;
                [0, 1, 2, 3, 700, 1500][usize::from(value % 6)]
            ]),
            fresh: present.insert(key(number)),
        },
        None => {
            present.remove(&key(number));
            Op::Delete { key: key(number) }
        }
    };
    first_of_key.map(op).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn state_store_and_fake_agree(
        files in any::<bool>(),
        steps in proptest::collection::vec(state_step(), 1..40),
    ) {
        let mut stores = StateStores::new(files);
        for step in &steps {
            stores.step(step);
            stores.compare();
        }
    }
}
