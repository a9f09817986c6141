//! What the state store on RocksDB promises beside what its fake does: bounded memory, and what a
//! crash leaves.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use bytes::Bytes;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel};

use super::keys::{META, NEWEST, RUN, current_key, decode_meta, decode_row, newest_key};
use super::released::{PAGE, SINGLE};
use super::rows::each;
use super::{RocksShared, RocksState};
use crate::fake_tests::{IDENTITY, copy_dir, ended};
use crate::memory::MemState;
use crate::{AppliedEntry, Op, Section, SessionRecord, StateSnapshot, StateStore, Versioned};

/// Entry `index` writes one key of its own and one that all entries write, and deletes the key of three entries ago.
fn busy_entry(index: u64) -> AppliedEntry {
    let key = |number: u64| Bytes::from(format!("0000row {number:08}"));
    let put = |key: Bytes, fresh| Op::Put {
        key,
        value: Bytes::from(vec![index as u8; 200]),
        fresh,
    };
    let mut ops = vec![put(key(index), true), put(key(0), index == 1)];
    if index > 3 {
        ops.push(Op::Delete {
            key: key(index - 3),
        });
    }
    AppliedEntry {
        index,
        term: 1,
        ts: index,
        ceiling: index,
        ops,
        ..AppliedEntry::default()
    }
}

#[test]
fn i8_recent_changes_are_bounded_and_a_crash_between_spills_replays_to_the_same_state() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(1 << 20, 100 << 10).with_files_only();
    let real = RocksState::open(&dir.path().join("a"), &shared, IDENTITY).unwrap();
    let fake = MemState::new();
    let entries: Vec<AppliedEntry> = (1..=2000).map(busy_entry).collect();
    for some in entries.chunks(7) {
        real.apply(some).unwrap();
        fake.apply(some).unwrap();
        assert!(shared.recent_bytes() < 110 << 10);
    }
    let durable = real.durable_index();
    assert!((1900..2000).contains(&durable), "durable up to {durable}");
    copy_dir(&dir.path().join("a"), &dir.path().join("b"));
    let again = RocksState::open(&dir.path().join("b"), &shared, IDENTITY).unwrap();
    assert_eq!(again.meta().applied_index, durable);
    again.apply(&entries).unwrap();
    for store in [&real, &again] {
        assert_eq!(store.meta(), fake.meta());
        for ts in [1995, 1500, 3, 2000] {
            let (mut left, mut right) = (Vec::new(), Vec::new());
            store
                .scan_at(b"0000", b"0001", false, usize::MAX, ts, &mut left)
                .unwrap();
            fake.scan_at(b"0000", b"0001", false, usize::MAX, ts, &mut right)
                .unwrap();
            assert_eq!(left, right, "at {ts}");
            assert_eq!(left.len(), 4, "at {ts}");
        }
    }
}

#[test]
fn i8_no_moment_has_rows_of_one_entry_and_the_index_of_another() {
    for files in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(1 << 20, 10 << 10);
        let shared = if files {
            shared.with_files_only()
        } else {
            shared
        };
        let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
        // How many states were looked at.
        let seen = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            // What a crash would leave, looked at again and again: every entry writes row 0.
            scope.spawn(|| {
                let mut indexes = BTreeSet::new();
                while indexes.len() < 50 {
                    let now = real.db.snapshot();
                    let Some(meta) = now.get(META).unwrap() else {
                        continue;
                    };
                    let index = decode_meta(&meta).unwrap().applied_index;
                    let row = now.get(current_key(b"0000row 00000000")).unwrap();
                    let ts = row.map_or(0, |row| decode_row(&row).unwrap().ts);
                    assert_eq!(ts, index);
                    indexes.insert(index);
                    seen.store(indexes.len(), Ordering::SeqCst);
                }
            });
            let mut index = 0;
            while seen.load(Ordering::SeqCst) < 50 {
                index += 1;
                assert!(index < 1_000_000, "nobody looks");
                real.apply(&[busy_entry(index)]).unwrap();
            }
        });
    }
}

#[test]
fn i8_nothing_of_an_entry_that_failed_half_way_reaches_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(1 << 20, 1 << 20);
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    real.apply(&[busy_entry(1)]).unwrap();
    real.flush().unwrap();
    // A section may drop no range. Apply meets it after it has written the rows of the first one.
    let mut entry = busy_entry(2);
    let ops = std::mem::take(&mut entry.ops);
    entry.sections.push(Section { ts: 2, ops });
    let (from, to) = (Bytes::from("0001"), Bytes::from("0002"));
    let ops = vec![Op::DeleteRange { from, to }];
    entry.sections.push(Section { ts: 2, ops });
    assert!(real.apply(&[entry]).is_err());
    assert!(real.flush().is_err());
    drop(real);
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    assert_eq!(real.meta().applied_index, 1);
    assert_eq!(real.get(b"0000row 00000002").unwrap(), None);
}

/// Rows at `ts`, or the code of the error.
fn rows_at(store: &dyn StateSnapshot, ts: u64) -> Result<Vec<(Bytes, Versioned)>, String> {
    let mut rows = Vec::new();
    let read = store.scan_at(b"0000", b"0001", false, usize::MAX, ts, &mut rows);
    read.map(|()| rows)
        .map_err(|error| error.sqlstate().to_owned())
}

#[test]
fn history_that_is_not_kept_is_never_read_as_if_it_were() {
    for files in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(1 << 20, 100 << 10);
        let shared = if files {
            shared.with_files_only()
        } else {
            shared
        };
        let real = RocksState::open(&dir.path().join("a"), &shared, IDENTITY).unwrap();
        let fake = MemState::new();
        let entries: Vec<AppliedEntry> = (1..=900).map(busy_entry).collect();
        let apply = |entries: &[AppliedEntry]| {
            real.apply(entries).unwrap();
            fake.apply(entries).unwrap();
        };
        let check = |store: &RocksState, gone_below: u64, last: u64| {
            for ts in (1..=last).step_by(7).chain([gone_below, last]) {
                let expected = match ts < gone_below {
                    true => Err("72000".to_owned()),
                    false => rows_at(&fake, ts),
                };
                assert_eq!(rows_at(store, ts), expected, "at {ts}");
            }
        };
        apply(&entries[..300]);
        check(&real, 0, 300);
        real.keep_history(false);
        apply(&entries[300..600]);
        check(&real, 600, 600);
        // Somebody reads at 600 from now on.
        real.keep_history(true);
        apply(&entries[600..750]);
        real.flush().unwrap();
        apply(&entries[750..]);
        check(&real, 600, 900);

        // What a crash leaves does not promise more.
        copy_dir(&dir.path().join("a"), &dir.path().join("b"));
        let again = RocksState::open(&dir.path().join("b"), &shared, IDENTITY).unwrap();
        let durable = again.meta().applied_index;
        assert!(durable >= 750, "durable up to {durable}");
        again.apply(&entries).unwrap();
        check(&again, durable, 900);
    }
}

/// Entry `index` rewrites three rows, one of them large now and then. Each seventh settles a transaction of long ago, and the last of
/// each 75 settles one that the next goes on with, at lower keys.
fn rewriting_entry(index: u64) -> AppliedEntry {
    let put = |row: u64, bytes: u64| Op::Put {
        key: Bytes::from(format!("0000row {row:08}")),
        value: Bytes::from(vec![index as u8; bytes as usize]),
        fresh: false,
    };
    let third = if index.is_multiple_of(19) {
        index * 131
    } else {
        0
    };
    let mut entry = AppliedEntry {
        index,
        term: 1,
        ts: 1000 + index * 10,
        ops: vec![
            put(20 + index % 10, 30),
            put(index % 20, 90),
            put(30, third),
        ],
        ..AppliedEntry::default()
    };
    let settled = match (index % 75, index % 7) {
        (0, _) => Some((entry.ts, 41)),
        (1, _) => Some((entry.ts - 10, 40)),
        (_, 0) => Some((entry.ts - 195, 31 + index % 9)),
        _ => None,
    };
    entry.sections.extend(settled.map(|(ts, row)| Section {
        ts,
        ops: vec![put(row, 50)],
    }));
    entry
}

fn records(state: &RocksState, space: u8) -> usize {
    let mut records = 0;
    let count = |_: &[u8], _: &[u8]| {
        records += 1;
        Ok(())
    };
    each(&state.db, space, count).unwrap();
    records
}

#[test]
fn a_conversion_of_released_history_continues_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(8 << 20, 4 << 20);
    let open = || RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    let entries: Vec<AppliedEntry> = (1..=300).map(rewriting_entry).collect();
    let fake = MemState::new();
    fake.apply(&entries).unwrap();
    let real = open();
    real.apply(&entries).unwrap();
    real.rewrite_as_released();
    // The single versions are converted, and the pages are not yet.
    let mut pages = Vec::new();
    let collect = |record: &[u8], page: &[u8]| {
        pages.push((record.to_vec(), page.to_vec()));
        Ok(())
    };
    each(&real.db, PAGE, collect).unwrap();
    for (record, _) in &pages {
        real.db.delete(record).unwrap();
    }
    real.convert_released();
    assert!(records(&real, RUN) > 0 && !pages.is_empty());
    for (record, page) in &pages {
        real.db.put(record, page).unwrap();
    }
    real.db.flush().unwrap();
    drop(real);

    let real = open();
    assert_eq!(records(&real, PAGE), 0);
    for ts in (900..4100).step_by(59) {
        assert_eq!(rows_at(&real, ts), rows_at(&fake, ts), "at {ts}");
    }
    assert!(ended(&real, 0) == ended(&fake, 0));
}

#[test]
fn released_history_is_converted_and_read_beside_later_runs_until_it_has_expired() {
    for files in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(8 << 20, 4 << 20);
        let shared = if files {
            shared.with_files_only()
        } else {
            shared
        };
        let fake = MemState::new();
        let entries: Vec<AppliedEntry> = (1..=600).map(rewriting_entry).collect();
        let open = || RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
        for (number, some) in entries.chunks(75).enumerate() {
            let real = open();
            real.apply(some).unwrap();
            real.flush().unwrap();
            fake.apply(some).unwrap();
            if number == 4 {
                real.rewrite_as_released();
                assert!(records(&real, SINGLE) > 0 && records(&real, PAGE) > 1);
            }
        }
        let real = open();
        assert_eq!((records(&real, SINGLE), records(&real, PAGE)), (0, 0));
        assert!(fake.history().len() > 1800);
        for dropped in [0, 3333, 7000] {
            real.drop_history(dropped).unwrap();
            fake.drop_history(dropped).unwrap();
            for ts in (900..7100).step_by(59).chain([dropped, 2499]) {
                assert_eq!(rows_at(&real, ts), rows_at(&fake, ts), "at {ts}");
            }
            let first = ended(&fake, dropped);
            assert!(ended(&real, dropped) == first, "after {dropped}");
        }
        assert_eq!(records(&real, RUN), 0);
    }
}

#[test]
fn a_walk_continues_behind_its_cursor() {
    let dir = tempfile::tempdir().unwrap();
    let real = RocksState::open(dir.path(), &RocksShared::new(1 << 20, 1 << 20), IDENTITY).unwrap();
    real.apply(&Vec::from_iter((1..=9).map(busy_entry)))
        .unwrap();
    let walk = |cursor: &[u8]| {
        let mut versions = Vec::new();
        real.ended_after(5, cursor, 100, &mut versions).unwrap();
        versions
    };
    let all = walk(&[]);
    assert_eq!(walk(&all[1].cursor(5)), all[2..]);
}

#[test]
fn newest_requests_are_known_behind_a_program_that_did_not_note_them() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(1 << 20, 100 << 10);
    let entry = |index, requests: &[(u128, u64)]| AppliedEntry {
        index,
        term: 1,
        sessions: requests
            .iter()
            .map(|&(session, number)| SessionRecord {
                session,
                number,
                reply: Bytes::from_static(b"reply"),
            })
            .collect(),
        ..AppliedEntry::default()
    };
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    real.apply(&[entry(1, &[(7, 2000), (9, 1)])]).unwrap();
    real.flush().unwrap();
    real.apply(&[entry(2, &[(7, 1999), (9, 3)])]).unwrap();
    real.flush().unwrap();
    let known = [(7, 2000), (9, 3)];
    assert_eq!(real.newest_requests().unwrap(), known);
    // It knew of the first entry only, and of a session that is no more.
    real.db.put(NEWEST, 1_u64.to_be_bytes()).unwrap();
    real.db.delete(newest_key(7)).unwrap();
    real.db.put(newest_key(8), 5_u64.to_be_bytes()).unwrap();
    real.db.flush().unwrap();
    drop(real);
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    assert_eq!(real.newest_requests().unwrap(), known);
}

#[test]
fn changes_pass_a_long_read_of_the_past_and_do_not_show_in_it() {
    const BEFORE: u64 = 20_000;
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(8 << 20, 1 << 20);
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    let entries: Vec<AppliedEntry> = (1..=BEFORE).map(busy_entry).collect();
    real.apply(&entries[..10]).unwrap();
    let then = rows_at(&real, 10);
    real.apply(&entries[10..]).unwrap();
    let applied = AtomicU64::new(BEFORE);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let is_passed = |_| {
                let before = applied.load(Ordering::SeqCst);
                assert_eq!(rows_at(&real, 10), then);
                applied.load(Ordering::SeqCst) - before >= 200
            };
            assert!((0..50).any(is_passed), "changes wait for reads");
        });
        while !reader.is_finished() {
            let index = applied.load(Ordering::SeqCst) + 1;
            real.apply(&[busy_entry(index)]).unwrap();
            applied.store(index, Ordering::SeqCst);
        }
    });
}

#[test]
fn rows_of_the_past_are_found_among_many_that_were_rewritten() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(8 << 20, 4 << 20);
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    let fake = MemState::new();
    let write = |index: u64, rows: &mut dyn Iterator<Item = u64>| {
        let put = |row| Op::Put {
            key: Bytes::from(format!("0000row {row:08}")),
            value: Bytes::from(format!("written by {index}")),
            fresh: false,
        };
        let entry = AppliedEntry {
            index,
            term: 1,
            ts: index,
            ops: rows.map(put).collect(),
            ..AppliedEntry::default()
        };
        real.apply(std::slice::from_ref(&entry)).unwrap();
        fake.apply(&[entry]).unwrap();
    };
    write(1, &mut (0..2000));
    // One row in a thousand stays as it was.
    write(2, &mut (0..2000).filter(|row| row % 1000 != 700));
    real.flush().unwrap();
    write(3, &mut (0..2000).step_by(3));
    for (reverse, limit) in [(false, 3), (true, 3), (false, 900), (true, usize::MAX)] {
        for ts in 1..=3 {
            let read = |store: &dyn StateSnapshot| {
                let mut rows = Vec::new();
                let (from, to) = (b"0000row 00000100", b"0000row 00001900");
                let read = store.scan_at(from, to, reverse, limit, ts, &mut rows);
                read.map(|()| rows).unwrap()
            };
            assert_eq!(read(&real), read(&fake), "{limit} rows at {ts}");
        }
    }
}

#[test]
fn pages_of_recent_rows_do_not_walk_all_that_was_deleted_under_them() {
    let dir = tempfile::tempdir().unwrap();
    let real = RocksState::open(dir.path(), &RocksShared::new(1 << 20, 1 << 20), IDENTITY).unwrap();
    let key = |number: u64| Bytes::from(format!("0000row {number:08}"));
    let rows = 2000;
    let write = |index: u64, op: &dyn Fn(u64) -> Op| {
        let entry = AppliedEntry {
            index,
            term: 1,
            ts: index,
            ceiling: index,
            ops: (0..rows).map(op).collect(),
            ..AppliedEntry::default()
        };
        real.apply(&[entry]).unwrap();
    };
    let put = |number| Op::Put {
        key: key(number),
        value: Bytes::from_static(b"row"),
        fresh: true,
    };
    write(1, &put);
    real.flush().unwrap();
    write(2, &|number| Op::Delete { key: key(number) });
    real.flush().unwrap();
    write(3, &put);
    rocksdb::perf::set_perf_stats(PerfStatsLevel::EnableCount);
    for reverse in [false, true] {
        for at in [None, Some(3)] {
            let mut counted = PerfContext::default();
            counted.reset();
            let (mut from, mut to) = (key(0).to_vec(), key(rows).to_vec());
            let mut found = 0;
            while from < to {
                let mut page = Vec::new();
                match at {
                    Some(ts) => real.scan_at(&from, &to, reverse, 100, ts, &mut page),
                    None => real.scan(&from, &to, reverse, 100, &mut page),
                }
                .unwrap();
                found += page.len();
                match page.last() {
                    None => break,
                    Some((last, _)) if reverse => to = last.to_vec(),
                    Some((last, _)) => from = [&last[..], &[0]].concat(),
                }
            }
            assert_eq!(found, rows as usize);
            let skipped = counted.metric(PerfMetric::InternalDeleteSkippedCount);
            // Each page walks a few twice, to find out whether it should record a gap.
            assert!(
                skipped <= rows + rows / 10,
                "{skipped} deleted rows were walked"
            );
        }
    }
    rocksdb::perf::set_perf_stats(PerfStatsLevel::Disable);
}

#[test]
fn the_head_of_a_queue_passes_each_deleted_row_a_bounded_number_of_times() {
    const ROWS: u64 = 2000;
    let key = |number: u64| Bytes::from(format!("0000row {number:08}"));
    let entry = |index: u64, ops: Vec<Op>| AppliedEntry {
        ops,
        ..busy_entry(index)
    };
    for reverse in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(1 << 20, 32 << 20);
        let store = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
        let put = |number| Op::Put {
            key: key(number),
            value: Bytes::new(),
            fresh: true,
        };
        store
            .apply(&[entry(1, (0..ROWS).map(put).collect())])
            .unwrap();
        rocksdb::perf::set_perf_stats(PerfStatsLevel::EnableCount);
        let mut perf = PerfContext::default();
        perf.reset();
        for taken in 0..ROWS {
            // The deletions are first recent ones over RocksDB's rows, and then RocksDB's own.
            if taken % (ROWS / 2) == 0 {
                store.flush().unwrap();
            }
            let mut head = Vec::new();
            store.scan(b"0000", b"0001", reverse, 1, &mut head).unwrap();
            let key = key(if reverse { ROWS - 1 - taken } else { taken });
            assert_eq!(head[0].0, key);
            store
                .apply(&[entry(taken + 2, vec![Op::Delete { key }])])
                .unwrap();
        }
        let steps = perf.metric(PerfMetric::UserKeyComparisonCount);
        assert!((ROWS..200 * ROWS).contains(&steps), "{steps} comparisons");
    }
}

#[test]
fn apply_in_memory_leaves_spills_and_stored_rows_to_apply_and_gives_the_same_state() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(1 << 20, 100 << 10).with_files_only();
    let real = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    let fake = MemState::new();
    let mut entries: Vec<AppliedEntry> = (1..=2000).map(busy_entry).collect();
    for entry in entries.iter_mut().skip(4).step_by(2) {
        entry.settle_last(entry.ts - 1);
    }
    let mut in_memory = 0;
    for some in entries.chunks(7) {
        let durable = real.durable_index();
        let applied = real.apply_in_memory(some).entries;
        assert_eq!(real.durable_index(), durable, "it wrote to the disk");
        assert_eq!(
            real.meta().applied_index,
            some[0].index - 1 + applied as u64
        );
        if applied < some.len() {
            real.apply(&some[applied..]).unwrap();
        }
        fake.apply(some).unwrap();
        in_memory += applied;
        assert!(shared.recent_bytes() < 110 << 10);
    }
    assert!((1500..2000).contains(&in_memory), "{in_memory}");
    assert_eq!(real.meta(), fake.meta());
    let rows_at = |store: &dyn StateSnapshot, ts| {
        let mut rows = Vec::new();
        let scanned = store.scan_at(b"0000", b"0001", false, usize::MAX, ts, &mut rows);
        scanned.map(|_| rows).unwrap()
    };
    for ts in (1..=2000).step_by(37) {
        assert_eq!(rows_at(&real, ts), rows_at(&fake, ts), "at {ts}");
    }
}
