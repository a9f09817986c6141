//! Which row groups a reader gets after which changes.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;

use super::groups::IDLE_MAX;
use super::{RowGroups, Watches};
use crate::state::{AppliedEntry, Op, PURGE_KEY, Section};
use kernel_base::column_cache::{Found, RowGroup};

const TABLE: u32 = 77;

fn key(number: u16) -> Bytes {
    [&TABLE.to_be_bytes()[..], &[0, 0], &number.to_be_bytes()]
        .concat()
        .into()
}

fn group(from: u16, to: u16) -> RowGroup {
    RowGroup {
        from: key(from),
        to: key(to),
        rows: (to - from).into(),
        bytes: 100,
        columns: Arc::new(()),
    }
}

fn apply(watches: &Watches, ts: u64, op: Op) {
    let entry = AppliedEntry {
        ts,
        ops: vec![op],
        ..AppliedEntry::default()
    };
    watches.note(&[&entry]);
}

fn delete(watches: &Watches, ts: u64, number: u16) {
    apply(watches, ts, Op::Delete { key: key(number) });
}

/// Watches that began at 10, with the keys from 0 to 32 as of 20.
fn cached(bytes_max: usize) -> (Watches, Arc<RowGroups>) {
    let groups = Arc::new(RowGroups::new(bytes_max, || false));
    let watches = Watches::new(Arc::clone(&groups), 10);
    watches.open(TABLE, 20).keep(group(0, 32));
    (watches, groups)
}

/// None if the reader gets no row group.
fn changed(watches: &Watches, ts: u64) -> Option<Vec<Bytes>> {
    match watches.open(TABLE, ts).find(&key(5)) {
        Found::Group { changed, .. } => Some(changed),
        Found::Gap { .. } => None,
    }
}

#[test]
fn a_reader_gets_the_keys_that_changed_between_its_snapshot_and_the_row_group() {
    let (watches, _) = cached(1000);
    delete(&watches, 15, 1);
    delete(&watches, 25, 2);
    delete(&watches, 26, 32);
    assert_eq!(changed(&watches, 30), Some(vec![key(2)]));
    assert_eq!(changed(&watches, 12), Some(vec![key(1), key(2)]));
    assert_eq!(changed(&watches, 9), None);
    let ops = vec![Op::Delete { key: key(3) }];
    let settled = AppliedEntry {
        ts: 40,
        sections: vec![Section { ts: 35, ops }],
        ..AppliedEntry::default()
    };
    watches.note(&[&settled]);
    assert_eq!(changed(&watches, 36), Some(vec![key(2), key(3)]));
}

#[test]
fn a_row_group_with_many_changes_is_dropped() {
    let (watches, groups) = cached(1000);
    (0..5).for_each(|number| delete(&watches, 25, number));
    assert_eq!((changed(&watches, 30), groups.bytes()), (None, 0));
}

#[test]
fn a_row_group_that_is_read_outlives_the_changes_of_others() {
    let (watches, groups) = cached(1000);
    for number in 100..1000 {
        delete(&watches, number.into(), number);
        assert_eq!(changed(&watches, number.into()), Some(Vec::new()));
    }
    assert_eq!(changed(&watches, 100), None);
    (1000..2000).for_each(|number| delete(&watches, number.into(), number));
    assert_eq!((groups.bytes(), changed(&watches, 2000)), (0, None));
}

#[test]
fn a_purge_and_a_range_deletion_drop_row_groups_and_refuse_earlier_readers() {
    let purge = Op::Put {
        key: Bytes::from_static(PURGE_KEY),
        value: Bytes::new(),
        fresh: false,
    };
    let (from, to) = (key(40), key(41));
    for op in [purge, Op::DeleteRange { from, to }] {
        let (watches, groups) = cached(1000);
        let running = watches.open(TABLE, 25);
        running.keep_statistics(Arc::new(()));
        apply(&watches, 30, op);
        for reader in [running, watches.open(TABLE, 25)] {
            reader.keep(group(0, 32));
            reader.keep_statistics(Arc::new(()));
            assert!(groups.bytes() == 0 && reader.statistics().is_none());
        }
    }
}

#[test]
fn a_scan_of_more_than_fits_keeps_its_first_row_groups() {
    let (watches, groups) = cached(250);
    let reader = watches.open(TABLE, 20);
    (1..5).for_each(|at| reader.keep(group(at * 32, at * 32 + 32)));
    assert_eq!((groups.bytes(), watches.cached_rows(TABLE)), (200, 64));
    assert_eq!(changed(&watches, 20), Some(Vec::new()));
    drop(watches);
    assert_eq!(groups.bytes(), 0);
}

#[test]
fn a_range_is_admitted_at_its_second_scan() {
    let (watches, _) = cached(1000);
    let admits = |from, to| watches.open(TABLE, 20).admits(&key(from), &key(to));
    let scan = || [admits(100, 200), admits(200, 300), admits(300, 400)];
    assert_eq!(scan(), [false; 3]);
    assert_eq!(scan(), [true; 3]);
    assert!(!admits(50, 100) && !admits(400, 500));
    assert!(admits(31, 40), "a part of it is cached");
}

#[test]
fn idle_row_groups_and_scans_are_forgotten() {
    let (watches, groups) = cached(1000);
    let admits = || watches.open(TABLE, 20).admits(&key(100), &key(200));
    assert!(!admits());
    groups.drop_idle(Instant::now());
    assert_eq!((groups.bytes(), admits()), (100, true));
    groups.drop_idle(Instant::now() + 2 * IDLE_MAX);
    assert_eq!((groups.bytes(), admits()), (0, false));
    assert_eq!(changed(&watches, 20), None);
}

#[test]
fn nothing_is_cached_while_memory_is_short() {
    let groups = Arc::new(RowGroups::new(1000, || true));
    let watches = Watches::new(Arc::clone(&groups), 10);
    watches.open(TABLE, 20).keep(group(0, 32));
    assert_eq!(groups.bytes(), 0);
}
