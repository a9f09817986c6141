//! Conflicts, merging and release of locks.

use super::LockMode::{KeyShare, NoKeyUpdate, Share, Update};
use super::*;

fn txn(start: u64) -> TxnId {
    TxnId {
        start,
        node: 1,
        number: 0,
    }
}

fn key(name: &'static str) -> Span {
    Span::key(Bytes::from_static(name.as_bytes()))
}

fn range(from: &'static str, to: &'static str) -> Span {
    Span::range(Bytes::from(from), Bytes::from(to))
}

fn who(conflicts: &[Conflict]) -> Vec<u64> {
    conflicts
        .iter()
        .map(|conflict| conflict.txn.start)
        .collect()
}

#[test]
fn a_rollback_depends_on_the_leader_until_it_is_prepared() {
    let mut locks = Locks::default();
    locks.acquire(txn(7), range("b", "d"), Share, 0);
    assert!(!locks.rolls_back());
    locks.acquire(txn(TxnId::OLDEST), range("k", "m"), Update, 0);
    assert!(locks.rolls_back());
    locks.set_prepared(txn(TxnId::OLDEST));
    assert!(!locks.rolls_back());
}

#[test]
fn a_range_lock_covers_keys_that_are_not_there() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), range("b", "d"), Share, 0);
    assert_eq!(locks.write_conflict(b"c", NoKeyUpdate, &[]), Some(txn(1)));
    assert_eq!(locks.write_conflict(b"d", NoKeyUpdate, &[]), None);
    assert_eq!(who(&locks.conflicts(Some(txn(2)), &key("b"), Update)), [1]);
    assert!(locks.conflicts(Some(txn(1)), &key("b"), Update).is_empty());
    assert!(locks.conflicts(None, &range("c", "e"), Share).is_empty());
    assert_eq!(who(&locks.conflicts(None, &range("c", "e"), Update)), [1]);
}

#[test]
fn a_range_meets_the_keys_in_it() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), key("c"), Update, 0);
    locks.acquire(txn(2), key("x"), Update, 0);
    assert_eq!(who(&locks.conflicts(None, &range("a", "d"), Share)), [1]);
    assert!(locks.conflicts(None, &range("a", "c"), Share).is_empty());
}

#[test]
fn a_lock_held_twice_is_one_of_the_stronger_mode() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), key("a"), Update, 0);
    locks.acquire(txn(1), key("a"), KeyShare, 0);
    assert_eq!(locks.held(txn(1)), [(key("a"), Update)]);
    assert_eq!(locks.len(), 1);
    assert!(locks.release(txn(1)));
    assert_eq!(
        (locks.len(), locks.keys.len(), locks.is_empty()),
        (0, 0, true)
    );
    assert!(!locks.release(txn(1)));
}

#[test]
fn pages_of_a_scan_are_one_lock() {
    let mut locks = Locks::default();
    for (from, to) in [("b", "d"), ("d", "f"), ("x", "z"), ("a", "b"), ("c", "e")] {
        locks.acquire(txn(1), range(from, to), Update, 0);
    }
    assert_eq!(
        locks.held(txn(1)),
        [(range("a", "f"), Update), (range("x", "z"), Update)]
    );
    assert_eq!((locks.len(), locks.count_of(txn(1))), (2, 2));
    // Another mode is another lock, unless it is within a stronger one.
    locks.acquire(txn(1), range("b", "c"), Share, 0);
    locks.acquire(txn(1), range("f", "g"), Share, 0);
    locks.acquire(txn(2), range("g", "h"), Share, 0);
    assert_eq!((locks.len(), locks.count_of(txn(1))), (4, 3));
    locks.acquire_written(txn(1), range("f", "g"), 0);
    assert_eq!(locks.read_conflict(b"f", &[]), Some(txn(1)));
    assert_eq!(locks.read_conflict(b"e", &[]), None);
    assert!(locks.release(txn(1)));
    assert_eq!(locks.len(), 1);
    assert_eq!(locks.holders(&range("a", "z")), [txn(2)]);
}

#[test]
fn only_prepared_writes_are_in_the_way_of_reads() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), key("a"), Update, 0);
    assert_eq!(locks.read_conflict(b"a", &[]), None);
    locks.acquire_written(txn(1), key("a"), 0);
    locks.set_prepared(txn(1));
    assert_eq!(locks.read_conflict(b"a", &[]), Some(txn(1)));
    assert_eq!(locks.read_conflict(b"a", &[txn(1)]), None);
    let undecided = locks.undecided(None, &range("a", "b"));
    assert!(undecided[0].prepared && undecided.len() == 1);
}

#[test]
fn a_range_that_may_be_written_is_read_by_nobody() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), range("b", "d"), Update, 0);
    assert_eq!(locks.read_conflict(b"c", &[]), None);
    locks.acquire_written(txn(1), range("b", "d"), 0);
    assert_eq!(locks.read_conflict(b"c", &[]), Some(txn(1)));
    assert_eq!(locks.read_conflict(b"c", &[txn(1)]), None);
    assert_eq!(locks.read_conflict(b"d", &[]), None);
    assert_eq!(who(&locks.undecided(None, &range("a", "c"))), [1]);
}

#[test]
fn silence_ends_locks_that_are_not_prepared() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), key("a"), Update, 10);
    locks.acquire(txn(2), key("b"), Update, 10);
    locks.acquire(txn(3), key("c"), Update, 10);
    locks.set_prepared(txn(2));
    assert!(locks.keep_alive(txn(3), 60));
    assert_eq!(locks.silent(50), [txn(1)]);
    assert!(!locks.keep_alive(txn(9), 60));
}

#[test]
fn an_owner_that_comes_again_is_another() {
    let mut locks = Locks::default();
    assert_eq!(locks.epoch(txn(1)), 0);
    locks.acquire(txn(1), key("a"), Update, 0);
    let first = locks.epoch(txn(1));
    locks.acquire(txn(1), key("b"), Update, 0);
    assert_eq!((first, locks.epoch(txn(1))), (1, 1));
    locks.release(txn(1));
    locks.acquire(txn(1), key("b"), Update, 0);
    assert_eq!(locks.epoch(txn(1)), 2);
}

#[test]
fn sharers_are_all_named() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), key("a"), Share, 0);
    locks.acquire(txn(2), key("a"), Share, 0);
    assert_eq!(
        who(&locks.conflicts(Some(txn(3)), &key("a"), Update)),
        [1, 2]
    );
    locks.release(txn(1));
    assert_eq!(who(&locks.conflicts(Some(txn(3)), &key("a"), Update)), [2]);
}

#[test]
fn a_rollback_restores_the_locks_of_its_savepoint() {
    let mut locks = Locks::default();
    locks.acquire(txn(1), key("a"), KeyShare, 0);
    locks.acquire(txn(1), range("b", "d"), Share, 0);
    let before = (locks.held(txn(1)), locks.epoch(txn(1)), locks.len());
    for (number, mode) in [(1, Share), (2, Update)] {
        locks.enter_subtransaction(txn(1), number);
        for span in [key("a"), key("x"), range("b", "d"), range("d", "f")] {
            locks.acquire(txn(1), span, mode, 0);
        }
    }
    locks.release_since(txn(1), 2);
    assert_eq!(locks.mode_of(txn(1), b"x"), Some(Share));
    locks.release_since(txn(1), 1);
    assert_eq!(
        (locks.held(txn(1)), locks.epoch(txn(1)), locks.len()),
        before
    );
}

fn row(number: u64) -> Span {
    let index = [&20_000_u32.to_be_bytes()[..], &[0, 0]].concat();
    Span::key([&index[..], &number.to_be_bytes()].concat().into())
}

fn grant(locks: &mut Locks, owner: u64, subtransaction: u32, rows: impl Iterator<Item = u64>) {
    let requester = Requester {
        subtransaction,
        ..Requester::default()
    };
    let spans = rows.map(|number| (row(number), Update));
    locks.grant(txn(owner), requester, spans, 0);
}

#[test]
fn many_locks_leave_the_rows_between_them_free() {
    let mut locks = Locks::default();
    grant(&mut locks, 1, 0, (0..20_000).step_by(2));
    grant(&mut locks, 1, 1, 30_000..30_010);
    assert_eq!(locks.len(), 1024);
    let writer = |locks: &Locks, number| locks.write_conflict(&row(number).from, NoKeyUpdate, &[]);
    for number in [0, 10_000, 19_998, 30_005] {
        assert_eq!(writer(&locks, number), Some(txn(1)));
        assert_eq!(locks.mode_of(txn(1), &row(number).from), Some(Update));
    }
    assert_eq!(writer(&locks, 10_001), None);
    assert_eq!(locks.read_conflict(&row(10_000).from, &[]), None);
    locks.release_since(txn(1), 1);
    assert_eq!(writer(&locks, 30_005), None);
    locks.mark_bulk_written(txn(1));
    assert_eq!(locks.read_conflict(&row(10_000).from, &[]), Some(txn(1)));
    assert_eq!(locks.read_conflict(&row(10_001).from, &[]), None);
    locks.release(txn(1));
    assert_eq!(writer(&locks, 10_000), None);
}

#[test]
fn escalation_covers_neither_another_lock_nor_keys_beyond_the_touched_ones() {
    let mut locks = Locks::new(LockLimits::of(8));
    grant(&mut locks, 2, 0, [5001].into_iter());
    grant(&mut locks, 1, 0, (100..20_000).step_by(2));
    assert!(locks.bulk_bytes_of(txn(1)) < 8000);
    let holders = |number| who(&locks.conflicts(None, &row(number), Update));
    assert_eq!(holders(5001), [2]);
    assert_eq!([holders(5000), holders(15_001), holders(19_998)], [[1]; 3]);
    assert!(holders(99).is_empty() && holders(19_999).is_empty());
}

#[test]
fn overlapping_ranges_of_several_owners_are_all_found() {
    let mut locks = Locks::default();
    for (owner, from, to) in [(1, "a", "m"), (2, "c", "e"), (3, "d", "z"), (4, "c", "e")] {
        locks.acquire(txn(owner), range(from, to), Share, 0);
    }
    assert_eq!(who(&locks.conflicts(None, &key("d"), Update)), [1, 2, 3, 4]);
    locks.release(txn(2));
    assert_eq!(
        who(&locks.conflicts(None, &range("b", "d"), Update)),
        [1, 4]
    );
    assert_eq!(who(&locks.conflicts(None, &key("m"), Update)), [3]);
}
