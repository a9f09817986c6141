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
    assert_eq!((locks.len(), locks.ranges.len()), (1, 1));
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

#[test]
fn a_range_that_has_replaced_older_locks_outlives_a_rollback() {
    for (few, kept) in [(0, range("a", "z")), (1, key("b"))] {
        let mut locks = Locks::default();
        locks.acquire(txn(1), key("b"), Update, 0);
        locks.enter_subtransaction(txn(1), 1);
        locks.absorb(txn(1), &range("a", "z"), Update, few);
        locks.acquire(txn(1), range("a", "z"), Update, 0);
        locks.release_since(txn(1), 1);
        assert_eq!(locks.held(txn(1)), [(kept, Update)]);
    }
}
