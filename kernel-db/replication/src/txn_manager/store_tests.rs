//! The buffer over fetched rows, against a map that holds both.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;

use super::buffer::{Buffer, BufferLimits};
use super::store::{Intent, Row, Rows, TxnStore};
use kernel_base::error::Result;
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{RowLock, RowWrite, Scan, Slot, Store};

/// Rows of three partitions: key `n` belongs to slot `n`.
#[derive(Default)]
struct Base {
    rows: BTreeMap<Bytes, Bytes>,
    scans: usize,
}

fn group_of(slot: Slot) -> u32 {
    u32::from(slot) % 3 + 1
}

fn key(n: u8) -> Bytes {
    Bytes::copy_from_slice(&[b'k', n])
}

fn slot(key: &[u8]) -> Slot {
    Slot::from(key[1])
}

fn buffer(memory_bytes: usize) -> Buffer {
    Buffer::new(BufferLimits {
        memory_bytes,
        memory_writes: 100,
        entry_writes: 100,
        scratch_bytes: u64::MAX,
        scratch: kernel_base::scratch::in_memory(),
    })
}

impl Rows for Base {
    fn base(
        &mut self,
        _: kernel_base::branch::Branch,
        group: u32,
        scan: Scan<'_>,
    ) -> Result<Vec<Row>> {
        Ok(self.scan(&[group], scan, Intent::Look)?.concat())
    }

    fn get(&mut self, group: u32, key: &[u8], _: Intent) -> Result<Option<Bytes>> {
        let here = group_of(slot(key)) == group;
        Ok(self.rows.get(key).filter(|_| here).cloned())
    }

    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, _: Intent) -> Result<Vec<Vec<Row>>> {
        self.scans += 1;
        let of = |group: &u32| {
            let rows = self.rows.iter().filter(|(k, _)| {
                group_of(slot(k)) == *group && scan.from <= &k[..] && &k[..] < scan.to
            });
            let mut rows: Vec<Row> = rows.map(|(k, v)| (k.clone(), v.clone())).collect();
            if scan.reverse {
                rows.reverse();
            }
            rows.truncate(scan.limit);
            rows
        };
        Ok(groups.iter().map(of).collect())
    }

    fn expect(&mut self, _: &[(u32, Bytes)]) -> Result<()> {
        Ok(())
    }

    fn expect_ranges(&mut self, _: &[(u32, Scan<'_>)]) -> Result<()> {
        Ok(())
    }

    fn lock(&mut self, keys: &[(u32, Bytes)], _: RowLock) -> Result<Vec<bool>> {
        Ok(vec![true; keys.len()])
    }

    fn strengthen(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>> {
        self.lock(keys, lock)
    }

    fn next_value(&mut self, _: u32, _: &[u8], _: Series) -> Result<Option<i64>> {
        unreachable!("nothing is counted here")
    }

    fn set_position(&mut self, _: u32, _: &[u8], _: Position) -> Result<()> {
        unreachable!("nothing is counted here")
    }

    fn counter_row(&mut self, _: u32, _: &[u8]) -> Result<Option<Bytes>> {
        unreachable!("nothing is counted here")
    }

    fn draw(&mut self, _: u32, _: &[u8]) -> Result<u64> {
        unreachable!("nothing is counted here")
    }
}

#[derive(Clone, Debug)]
enum Step {
    Put(u8, u8),
    Delete(u8),
    Mark,
    Release,
    Back,
    Get(u8),
    Scan {
        from: u8,
        to: u8,
        reverse: bool,
        limit: usize,
        slot: Option<u8>,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (0..24_u8, any::<u8>()).prop_map(|(k, v)| Step::Put(k, v)),
        (0..24_u8).prop_map(Step::Delete),
        Just(Step::Mark),
        Just(Step::Release),
        Just(Step::Back),
        (0..24_u8).prop_map(Step::Get),
        (
            0..24_u8,
            0..26_u8,
            any::<bool>(),
            0..8_usize,
            proptest::option::of(0..3_u8)
        )
            .prop_map(|(from, to, reverse, limit, slot)| Step::Scan {
                from,
                to,
                reverse,
                limit,
                slot
            }),
    ]
}

#[test]
fn a_scan_passes_own_deletions_in_growing_pieces() {
    let rows = (0..=255).map(|n| (key(n), Bytes::new())).collect();
    let mut base = Base { rows, scans: 0 };
    let mut buffer = buffer(1 << 20);
    let mut store = TxnStore::new(&mut buffer, &mut base, 3, &[1, 2, 3], false);
    for n in 0..250 {
        store
            .write(&key(n), Some(n.into()), RowWrite::Delete)
            .unwrap();
    }
    let first = Scan {
        from: b"k",
        to: b"l",
        reverse: false,
        limit: 1,
        slot: None,
    };
    let mut found = Vec::new();
    store.scan(first, &mut found).unwrap();
    assert_eq!(found, [(key(250), Bytes::new())]);
    assert!(base.scans <= 8, "{}", base.scans);
}

proptest! {
    #[test]
    fn a_transaction_reads_what_it_wrote_over_what_is_there(
        base in proptest::collection::btree_map(0..24_u8, any::<u8>(), 0..20),
        steps in proptest::collection::vec(step(), 1..60),
    ) {
        let base: BTreeMap<Bytes, Bytes> =
            base.into_iter().map(|(k, v)| (key(k), Bytes::from(vec![v]))).collect();
        let mut model = base.clone();
        let mut rows = Base { rows: base, scans: 0 };
        let mut buffer = buffer(20);
        let mut store = TxnStore::new(&mut buffer, &mut rows, 3, &[1, 2, 3], false);
        let mut marks = Vec::new();
        for step in steps {
            match step {
                Step::Put(k, v) => {
                    let value = Bytes::from(vec![v]);
                    store.write(&key(k), Some(k.into()), RowWrite::Put(value.clone())).unwrap();
                    model.insert(key(k), value);
                }
                Step::Delete(k) => {
                    store.write(&key(k), Some(k.into()), RowWrite::Delete).unwrap();
                    model.remove(&key(k));
                }
                Step::Mark => marks.push((store.savepoint(), model.clone())),
                Step::Release => {
                    if let Some((mark, _)) = marks.pop() {
                        let older = marks.last().map_or(0, |(mark, _)| *mark);
                        store.buffer.release(mark, older);
                    }
                }
                Step::Back => {
                    if let Some((mark, before)) = marks.pop() {
                        store.rollback_to(mark);
                        model = before;
                    }
                }
                Step::Get(k) => {
                    let found = store.get(&key(k), Some(k.into())).unwrap();
                    prop_assert_eq!(found.as_ref(), model.get(&key(k)));
                    let anywhere = store.get(&key(k), None).unwrap();
                    prop_assert_eq!(anywhere.as_ref(), model.get(&key(k)));
                }
                Step::Scan { from, to, reverse, limit, slot: only } => {
                    let (from, to) = (key(from), key(to));
                    let only = only.map(Slot::from);
                    let scan = Scan { from: &from, to: &to, reverse, limit, slot: only };
                    let mut found = Vec::new();
                    store.scan(scan, &mut found).unwrap();
                    let group = only.map(group_of);
                    let mut expected: Vec<Row> = model
                        .iter()
                        .filter(|(k, _)| from <= **k && **k < to)
                        // Another partition's own writes are merged too: a range has rows of its slot only.
                        .filter(|(k, _)| group.is_none_or(|g| group_of(slot(k)) == g))
                        .map(|(k, v)| (k.clone(), v.clone()))
                        .collect();
                    if reverse {
                        expected.reverse();
                    }
                    expected.truncate(limit);
                    prop_assert_eq!(found, expected);
                }
            }
        }
    }
}

#[test]
fn a_row_that_is_written_again_and_again_takes_its_room_once() {
    let mut rows = Base::default();
    let mut buffer = buffer(1_000);
    let mut store = TxnStore::new(&mut buffer, &mut rows, 3, &[1, 2, 3], false);
    let value = || Bytes::from(vec![0; 900]);
    for _ in 0..100 {
        let mark = store.savepoint();
        store
            .write(&key(1), Some(1), RowWrite::Put(value()))
            .unwrap();
        store
            .write(&key(1), Some(1), RowWrite::Put(value()))
            .unwrap();
        store.buffer.release(mark, 0);
    }
    assert!(store.buffer.memory() < 1_500);
    // Each savepoint needs a value to return to, and those go to scratch files.
    for _ in 0..100 {
        store.savepoint();
        store
            .write(&key(1), Some(1), RowWrite::Put(value()))
            .unwrap();
    }
    assert!(store.buffer.memory() < 10_000);
}

#[test]
fn a_read_only_transaction_writes_and_locks_nothing() {
    let mut rows = Base::default();
    let mut buffer = buffer(20);
    let mut store = TxnStore::new(&mut buffer, &mut rows, 3, &[1, 2, 3], true);
    let error = store
        .write(&key(1), Some(1), RowWrite::Put(Bytes::new()))
        .unwrap_err();
    assert_eq!(error.sqlstate(), "25006");
    assert!(buffer.is_empty());
}
