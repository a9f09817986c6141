//! Reads of the past by key, and the versions that pins keep beyond the history window.

use bytes::Bytes;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

use super::{RocksShared, RocksState};
use crate::fake_tests::{IDENTITY, copy_dir, ended, files};
use crate::memory::MemState;
use crate::{Amendment, AppliedEntry, Op, PINS_KEY, PURGE_KEY, Pins, StateSnapshot, StateStore};

struct Stores {
    dir: tempfile::TempDir,
    shared: RocksShared,
    real: RocksState,
    /// It keeps all history.
    fake: MemState,
}

fn key(number: u64) -> Bytes {
    format!("0000row {number:08}").into()
}

fn put(key: Bytes, value: impl Into<Bytes>) -> Op {
    let (value, fresh) = (value.into(), false);
    Op::Put { key, value, fresh }
}

/// The rows at `ts`, which every way of reading must agree on.
fn rows_at(store: &dyn StateSnapshot, ts: u64) -> Result<Vec<(Bytes, Bytes)>, String> {
    let (from, to) = (&b"0000"[..], &b"0001"[..]);
    let scan = |reverse, limit| {
        let mut rows = Vec::new();
        let read = store.scan_at(from, to, reverse, limit, ts, &mut rows);
        read.map_err(|error| error.sqlstate().to_owned())?;
        Ok::<Vec<_>, String>(rows.into_iter().map(|(k, row)| (k, row.value)).collect())
    };
    let all = scan(false, usize::MAX)?;
    for limit in [1, 3, 500] {
        assert!(scan(false, limit)?.iter().eq(all.iter().take(limit)));
        assert!(scan(true, limit)?.iter().eq(all.iter().rev().take(limit)));
    }
    let (mut batched, mut batch, mut resume) =
        (Vec::new(), Default::default(), Some(from.to_vec()));
    while let Some(from) = resume {
        resume = store.scan_batch(&from, to, 4, ts, &mut batch).unwrap();
        let copy = Bytes::copy_from_slice;
        batched.extend(batch.rows().map(|(key, row)| (copy(key), copy(row))));
    }
    assert_eq!(batched, all);
    for key in (0..=40).chain([20_000]).map(key) {
        let expected = all.iter().find(|row| row.0 == key).map(|row| &row.1);
        let exact = store.get_at(&key, ts).unwrap().map(|row| row.value);
        assert_eq!(exact.as_ref(), expected);
        let near = store.get_near(&key, ts).unwrap().map(|row| row.value);
        assert!(near.is_none() || near == exact);
    }
    Ok(all)
}

impl Stores {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(8 << 20, 4 << 20);
        Self {
            real: RocksState::open(&dir.path().join("a"), &shared, IDENTITY).unwrap(),
            fake: MemState::new(),
            dir,
            shared,
        }
    }

    /// Returns the entry's timestamp.
    fn apply(&self, ops: Vec<Op>) -> u64 {
        let index = self.fake.meta().applied_index + 1;
        let entries = [AppliedEntry {
            index,
            ts: index,
            ops,
            ..AppliedEntry::default()
        }];
        self.real.apply(&entries).unwrap();
        self.fake.apply(&entries).unwrap();
        index
    }

    /// Rewrites one row all the time, and others now and then.
    fn churn(&self, entries: u64) -> u64 {
        let start = self.fake.meta().applied_index;
        for n in start..start + entries {
            let value = |bytes: u64| vec![n as u8 % 100; bytes as usize];
            let gone = key(1 + (n * 7 + 3) % 40);
            let other = key(1 + n * 7 % 40);
            let ops = [put(key(20_000), value(90)), put(other, value(n % 5 * 300))];
            self.apply(ops.into_iter().chain([Op::Delete { key: gone }]).collect());
            if n % 450 == 0 {
                self.real.flush().unwrap();
            }
        }
        start + entries
    }

    fn pin(&self, stamps: &[u64], is_open: bool) {
        let (version, stamps) = (0, stamps.to_vec());
        let pins = Pins {
            version,
            stamps,
            is_open,
        };
        self.apply(vec![put(PINS_KEY.into(), pins.to_bytes())]);
    }

    fn purge(&self) {
        let now = self.fake.meta().last_ts;
        self.apply(vec![put(PURGE_KEY.into(), now.to_be_bytes().to_vec())]);
        self.real.purge().unwrap();
    }

    fn check(&self, real: &RocksState, ts: u64) {
        assert_eq!(rows_at(real, ts), rows_at(&self.fake, ts), "at {ts}");
        assert_eq!(ended(real, ts), ended(&self.fake, ts), "after {ts}");
    }

    fn holds(&self, text: &[u8]) -> bool {
        let has = |bytes: Vec<u8>| bytes.windows(text.len()).any(|window| window == text);
        (files(self.dir.path()).iter()).any(|file| std::fs::read(&file.0).is_ok_and(has))
    }
}

#[test]
fn every_moment_of_many_runs_reads_as_it_was() {
    let stores = Stores::new();
    let last = stores.churn(3000);
    for ts in (1..last).step_by(97) {
        stores.check(&stores.real, ts);
    }
}

#[test]
fn a_read_of_the_past_costs_the_same_however_much_was_written_since() {
    let stores = Stores::new();
    let then = stores.apply((0..100).map(|n| put(key(n * 1000), "then")).collect());
    for round in 0..40 {
        stores.apply(
            (0..5000)
                .map(|n| put(key(n * 20), vec![round; 50]))
                .collect(),
        );
        if round % 10 == 9 {
            stores.real.flush().unwrap();
        }
    }
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    context.reset();
    let read = |number| stores.real.get_at(&key(number), then).unwrap();
    assert_eq!(read(50_000).unwrap().value, "then");
    assert_eq!(read(50_020), None);
    let bytes = context.metric(PerfMetric::IterReadBytes);
    assert!(bytes < 100_000, "{bytes} of 13 MB of history were read");
    let near = stores.real.get_near(&key(50_000), then).unwrap();
    assert_eq!(near.unwrap().value, "then");
}

#[test]
fn a_pin_keeps_exactly_what_it_sees_through_expiry_a_crash_and_a_purge() {
    let stores = Stores::new();
    stores.pin(&[], true);
    let first = stores.churn(500);
    let second = stores.churn(500);
    stores.real.drop_history(second).unwrap();
    stores.check(&stores.real, first - 1);
    stores.pin(&[first, second], false);
    let last = stores.churn(2000);
    stores.real.drop_history(last).unwrap();
    stores.real.flush().unwrap();
    copy_dir(&stores.dir.path().join("a"), &stores.dir.path().join("b"));
    let again = RocksState::open(&stores.dir.path().join("b"), &stores.shared, IDENTITY).unwrap();
    stores.purge();
    for real in [&stores.real, &again] {
        stores.check(real, first);
        stores.check(real, second);
        assert_eq!(rows_at(real, first + 1), Err("72000".into()));
    }
    let seen = rows_at(&stores.fake, first).unwrap().into_iter();
    let seen: usize = seen.map(|(key, value)| key.len() + value.len()).sum();
    assert_eq!(stores.real.pinned_bytes().unwrap()[&first], seen as u64);

    // A pin that comes after its history has expired is none.
    stores.pin(&[first + 1, second], false);
    for ts in [first, first + 1] {
        assert_eq!(rows_at(&stores.real, ts), Err("72000".into()));
    }
    stores.real.reclaim().unwrap();
    stores.check(&stores.real, second);
    assert!(
        stores
            .real
            .pinned_bytes()
            .unwrap()
            .keys()
            .eq([&crate::ALL_PINS, &second])
    );
}

#[test]
fn a_pin_needs_history_even_in_a_store_that_keeps_none() {
    let stores = Stores::new();
    let ts = stores.churn(10);
    stores.pin(&[ts], false);
    stores.real.keep_history(false);
    let last = stores.churn(100);
    stores.real.drop_history(last).unwrap();
    stores.check(&stores.real, ts);
}

#[test]
fn amendments_replace_hide_and_add_rows_and_a_purge_removes_the_originals() {
    let stores = Stores::new();
    let rows = ["public", "secret one", "secret two", "current"];
    let ts = stores.apply((0..).zip(rows).map(|(n, v)| put(key(n), v)).collect());
    stores.pin(&[ts], false);
    stores.apply((0..3).map(|n| Op::Delete { key: key(n) }).collect());
    let amend = |(number, value): (u64, Option<&'static str>)| {
        let (key, value) = (key(number), value.map(Bytes::from));
        let (key, value) = Amendment { ts, key, value }.to_row(1);
        put(key, value)
    };
    let changes = [
        (1, Some("erased")),
        (2, None),
        (3, None),
        (9, Some("added")),
    ];
    stores.apply(changes.map(amend).into());
    assert!(stores.real.flush().is_ok() && stores.holds(b"secret"));
    // The purge removes key 2 together with the amendment that hid it.
    for marks in [
        &[false, false, true, true, false][..],
        &[false, false, true, false],
    ] {
        let expected = [(0, "public"), (1, "erased"), (9, "added")];
        let expected = expected.map(|(n, value)| (key(n), Bytes::from(value)));
        assert_eq!(rows_at(&stores.real, ts).unwrap(), expected);
        let walked = ended(&stores.real, ts).unwrap();
        let hidden = walked.iter().map(|version| version.is_hidden);
        assert!(hidden.eq(marks.iter().copied()));
        assert_eq!(stores.real.get(&key(3)).unwrap().unwrap().value, "current");
        stores.purge();
    }
    assert!(!stores.holds(b"secret"));
}
