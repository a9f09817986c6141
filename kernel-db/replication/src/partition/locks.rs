//! Locks of transactions that run elsewhere: explicit ones, and those over several partitions. In
//! memory at the leader.
//!
//! Transactions that the partition runs itself take no locks: they run one after another. They look at this table, only when
//! it holds anything, for what others must not see changed or may change yet.
//!
//! What holds: locks of one owner on one span are one lock of the stronger mode, and so are ranges that follow one another, as
//! the pages of a scan do; no two owners hold conflicting locks,
//! but for a range that was locked, and read, before a key in it was locked for a prepare that then is refused, and for what a
//! prepare has read although somebody not prepared holds it, who is refused in his turn; an owner not
//! prepared that was silent for its lease is gone with all its locks; a prepared one stays until it is settled (I12).
//!
//! Adjacent ranges are merged because every key access checks the range locks. With one lock per
//! page, the cost of a large statement would grow quadratically.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use kernel_base::locks::ADVISORY;

use crate::txn::messages::{
    HeldLock, LockMode, Requester, Span, TxnId, locked_table, user_table_of,
};
use kernel_base::error::Error;

/// Who holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    pub txn: TxnId,
    pub mode: LockMode,
    /// The owner is prepared and has written the key, or what is in the range: nobody may read it.
    pub written: bool,
}

/// A lock in somebody's way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conflict {
    pub txn: TxnId,
    /// Its owner waits for nobody any more.
    pub prepared: bool,
    /// Its owner is an implicit transaction.
    pub implicit: bool,
    /// It is an exclusive lock on a single key.
    pub on_row: bool,
}

impl Conflict {
    /// True for a lock that only protects what an implicit transaction has read. PostgreSQL takes
    /// no such locks, so SKIP LOCKED and NOWAIT wait for them briefly.
    pub fn is_read_lock(&self) -> bool {
        self.implicit && !self.on_row
    }
}

#[derive(Debug, Default)]
struct Owner {
    keys: Vec<Bytes>,
    ranges: usize,
    prepared: bool,
    /// When it was last heard of, on the monotonic clock.
    heard_us: u64,
    epoch: u64,
    requester: Requester,
}

impl Owner {
    fn of<'a>(
        owners: &'a mut foldhash::HashMap<TxnId, Self>,
        epochs: &mut u64,
        txn: TxnId,
    ) -> &'a mut Self {
        owners.entry(txn).or_insert_with(|| {
            *epochs += 1;
            let epoch = *epochs;
            Self {
                epoch,
                ..Self::default()
            }
        })
    }
}

/// See the module's description.
#[derive(Debug, Default)]
pub struct Locks {
    keys: BTreeMap<Bytes, Vec<Holder>>,
    ranges: Vec<(Span, Holder)>,
    owners: foldhash::HashMap<TxnId, Owner>,
    /// Spans held by all owners together.
    count: usize,
    /// Stays of owners so far.
    epochs: u64,
}

impl Locks {
    pub fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    /// Spans locked, for bounds and views.
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn owns(&self, txn: TxnId) -> bool {
        self.owners.contains_key(&txn)
    }

    /// Another number each time that the owner comes, from 1 on; 0: it holds nothing. Whoever lost its locks is not taken for one who
    /// has them when it locks again.
    pub fn epoch(&self, txn: TxnId) -> u64 {
        self.owners.get(&txn).map_or(0, |owner| owner.epoch)
    }

    /// Locks of others that a lock of `mode` on `span` would conflict with.
    pub fn conflicts(&self, me: Option<TxnId>, span: &Span, mode: LockMode) -> Vec<Conflict> {
        self.others(me, span, |holder| holder.mode.conflicts(mode))
    }

    /// The first lock that a write of `key` by the partition's own transaction meets.
    pub fn write_conflict(&self, key: &[u8], mode: LockMode) -> Option<TxnId> {
        let meets = |holder: &&Holder| holder.mode.conflicts(mode);
        let of_key = self.keys.get(key).into_iter().flatten();
        let of_ranges = || {
            let around = self.ranges.iter().filter(|(span, _)| span.contains(key));
            around.map(|(_, holder)| holder)
        };
        let found = of_key.chain(of_ranges()).find(meets);
        found.map(|holder| holder.txn)
    }

    /// A prepared write of `key` by another than `me`.
    pub fn read_conflict(&self, me: Option<TxnId>, key: &[u8]) -> Option<TxnId> {
        let mut of_key = self.keys.get(key).into_iter().flatten();
        let of_ranges = || {
            let mut ranges = self.ranges.iter();
            ranges.find_map(|(span, holder)| {
                (holder.written && Some(holder.txn) != me && span.contains(key)).then_some(holder)
            })
        };
        let written = |holder: &&Holder| holder.written && Some(holder.txn) != me;
        let found = of_key.find(written).or_else(of_ranges);
        found.map(|holder| holder.txn)
    }

    /// Prepared writes by others than `me` in `span`.
    pub fn undecided(&self, me: Option<TxnId>, span: &Span) -> Vec<Conflict> {
        self.others(me, span, |holder| holder.written)
    }

    /// True if some lock that has to do with `span` is such a one.
    pub fn any(&self, span: &Span, such: impl Fn(&Holder) -> bool) -> bool {
        self.of_keys(span).any(&such)
            || (self.ranges.iter()).any(|(range, holder)| range.overlaps(span) && such(holder))
    }

    /// Who holds a lock that has to do with `span`; perhaps named more than once.
    pub fn holders(&self, span: &Span) -> Vec<TxnId> {
        let ranges = self.ranges.iter().filter(|(range, _)| range.overlaps(span));
        let of_ranges = ranges.map(|(_, holder)| holder);
        let all = self.of_keys(span).chain(of_ranges);
        all.map(|holder| holder.txn).collect()
    }

    /// Who holds `span`, if that is a key, or keys in it.
    fn of_keys(&self, span: &Span) -> impl Iterator<Item = &Holder> {
        let one = span.is_key().then(|| self.keys.get(&span.from));
        let many = (!span.is_key() && span.from < span.to).then(|| {
            let bounds = (Included(&span.from[..]), Excluded(&span.to[..]));
            self.keys.range::<[u8], _>(bounds)
        });
        let many = many.into_iter().flatten().map(|(_, holders)| holders);
        one.flatten().into_iter().chain(many).flatten()
    }

    fn others(
        &self,
        me: Option<TxnId>,
        span: &Span,
        meets: impl Fn(&Holder) -> bool,
    ) -> Vec<Conflict> {
        let mut found = Vec::new();
        let mut note = |holder: &Holder, of_key: bool| {
            if Some(holder.txn) != me && meets(holder) {
                let owner = self.owners.get(&holder.txn);
                found.push(Conflict {
                    txn: holder.txn,
                    prepared: owner.is_some_and(|owner| owner.prepared),
                    implicit: owner.is_some_and(|owner| owner.requester.implicit),
                    on_row: of_key && holder.mode.is_exclusive(),
                });
            }
        };
        self.of_keys(span).for_each(|holder| note(holder, true));
        for (range, holder) in &self.ranges {
            if range.overlaps(span) {
                note(holder, false);
            }
        }
        // One entry for each owner, with its lock on a row if it has one.
        found.sort_by_key(|conflict| (conflict.txn, !conflict.on_row));
        found.dedup_by_key(|conflict| conflict.txn);
        found
    }

    /// True if a lock of `txn` is in the way of one on `span`.
    pub fn blocks(&self, txn: TxnId, span: &Span, mode: LockMode) -> bool {
        self.any(span, |holder| {
            holder.txn == txn && holder.mode.conflicts(mode)
        })
    }

    /// Starts a lock epoch for `txn`, unless it has one.
    pub fn enter(&mut self, txn: TxnId, now_us: u64) {
        let owner = Owner::of(&mut self.owners, &mut self.epochs, txn);
        owner.heard_us = owner.heard_us.max(now_us);
    }

    /// Records who is behind an owner.
    pub fn describe(&mut self, txn: TxnId, requester: Requester) {
        if let Some(owner) = self.owners.get_mut(&txn) {
            owner.requester = requester;
        }
    }

    pub fn pid(&self, txn: TxnId) -> i32 {
        self.owners.get(&txn).map_or(0, |o| o.requester.pid)
    }

    /// One lock for each owner, table and mode.
    pub fn summary(&self) -> Vec<HeldLock> {
        let keys = self
            .keys
            .iter()
            .flat_map(|(key, holders)| holders.iter().map(move |h| (Span::key(key.clone()), h)));
        let ranges = self.ranges.iter().map(|(span, h)| (span.clone(), h));
        let (mut listed, mut held) = (BTreeSet::new(), Vec::new());
        for (span, holder) in keys.chain(ranges) {
            let table = (locked_table(&span.from), user_table_of(&span.from));
            if span.from.starts_with(ADVISORY) || listed.insert((holder.txn, table, holder.mode)) {
                held.push(HeldLock {
                    txn: holder.txn,
                    pid: self.pid(holder.txn),
                    span,
                    mode: holder.mode.into(),
                });
            }
        }
        held
    }

    /// Takes a lock, or strengthens the one held. The caller has looked for conflicts.
    pub fn acquire(&mut self, txn: TxnId, span: Span, mode: LockMode, now_us: u64) {
        self.hold(txn, span, mode, false, now_us);
    }

    /// What a prepared transaction has written, or may have.
    pub fn acquire_written(&mut self, txn: TxnId, span: Span, now_us: u64) {
        self.hold(txn, span, LockMode::Update, true, now_us);
    }

    fn hold(&mut self, txn: TxnId, span: Span, mode: LockMode, written: bool, now_us: u64) {
        let owner = Owner::of(&mut self.owners, &mut self.epochs, txn);
        owner.heard_us = owner.heard_us.max(now_us);
        let holder = Holder { txn, mode, written };
        if span.is_key() {
            let holders = self.keys.entry(span.from.clone()).or_default();
            if let Some(held) = holders.iter_mut().find(|held| held.txn == txn) {
                held.mode = held.mode.max(mode);
                held.written |= written;
                return;
            }
            holders.push(holder);
            owner.keys.push(span.from);
        } else {
            let mut mine = self.ranges.iter_mut().filter(|(_, held)| held.txn == txn);
            if mine.any(|(held, by)| take_in(held, by, &span, holder)) {
                return;
            }
            self.ranges.push((span, holder));
            owner.ranges += 1;
        }
        self.count += 1;
    }

    /// True if a range lock of `txn` makes a lock of `mode` on `span` unnecessary.
    pub fn covers(&self, txn: TxnId, span: &Span, mode: LockMode) -> bool {
        let has_ranges = self.owners.get(&txn).is_some_and(|owner| owner.ranges > 0);
        let covers = |(range, holder): &(Span, Holder)| {
            holder.txn == txn && holder.mode >= mode && is_within(span, range)
        };
        has_ranges && self.ranges.iter().any(covers)
    }

    /// Drops the locks of `txn` that a lock of `mode` on `range` will cover. The caller takes that
    /// lock next, so no waiter may run in between.
    pub fn absorb(&mut self, txn: TxnId, range: &Span, mode: LockMode) {
        let Some(owner) = self.owners.get_mut(&txn) else {
            return;
        };
        let is_covered =
            |holder: &Holder| holder.txn == txn && holder.mode <= mode && !holder.written;
        let (before, all_ranges) = (owner.keys.len() + owner.ranges, self.ranges.len());
        owner.keys.retain(|key| {
            let Some(holders) = self.keys.get_mut(key).filter(|_| range.contains(key)) else {
                return true;
            };
            holders.retain(|holder| !is_covered(holder));
            let is_kept = holders.iter().any(|holder| holder.txn == txn);
            if holders.is_empty() {
                self.keys.remove(key);
            }
            is_kept
        });
        (self.ranges).retain(|(span, holder)| !(is_covered(holder) && is_within(span, range)));
        owner.ranges -= all_ranges - self.ranges.len();
        self.count -= before - (owner.keys.len() + owner.ranges);
    }

    /// Locks of one owner.
    pub fn count_of(&self, txn: TxnId) -> usize {
        let owner = self.owners.get(&txn);
        owner.map_or(0, |owner| owner.keys.len() + owner.ranges)
    }

    /// How the owner has locked a key, if it has.
    pub fn mode_of(&self, txn: TxnId, key: &[u8]) -> Option<LockMode> {
        let mut holders = self.keys.get(key).into_iter().flatten();
        let own = holders.find(|holder| holder.txn == txn);
        own.map(|holder| holder.mode)
    }

    /// From now on the owner keeps its locks until it is settled.
    pub fn set_prepared(&mut self, txn: TxnId) {
        Owner::of(&mut self.owners, &mut self.epochs, txn).prepared = true;
    }

    /// Everything an owner holds.
    pub fn held(&self, txn: TxnId) -> Vec<(Span, LockMode)> {
        let Some(owner) = self.owners.get(&txn) else {
            return Vec::new();
        };
        let of_key = |key: &Bytes| {
            let mut holders = self.keys.get(key)?.iter();
            let holder = holders.find(|holder| holder.txn == txn)?;
            Some((Span::key(key.clone()), holder.mode))
        };
        let ranges = self.ranges.iter().filter(|(_, holder)| holder.txn == txn);
        let ranges = ranges.map(|(span, holder)| (span.clone(), holder.mode));
        owner.keys.iter().filter_map(of_key).chain(ranges).collect()
    }

    /// Releases everything the owner holds. False if it is unknown.
    pub fn release(&mut self, txn: TxnId) -> bool {
        let Some(owner) = self.owners.remove(&txn) else {
            return false;
        };
        self.count -= owner.keys.len() + owner.ranges;
        for key in owner.keys {
            if let Some(holders) = self.keys.get_mut(&key) {
                holders.retain(|holder| holder.txn != txn);
                if holders.is_empty() {
                    self.keys.remove(&key);
                }
            }
        }
        if owner.ranges > 0 {
            self.ranges.retain(|(_, holder)| holder.txn != txn);
        }
        true
    }

    /// The owner lives. False if it is unknown: its locks are gone.
    pub fn keep_alive(&mut self, txn: TxnId, now_us: u64) -> bool {
        let owner = self.owners.get_mut(&txn);
        owner.is_some_and(|owner| {
            owner.heard_us = owner.heard_us.max(now_us);
            true
        })
    }

    /// A rollback to an earlier time has locks that would not outlive this leader.
    pub fn rolls_back(&self) -> bool {
        let mut owners = self.owners.iter();
        owners.any(|(txn, owner)| txn.start == TxnId::OLDEST && !owner.prepared)
    }

    /// Owners not prepared that were silent since `before_us`, oldest transaction first.
    pub fn silent(&self, before_us: u64) -> Vec<TxnId> {
        let silent = self
            .owners
            .iter()
            .filter(|(_, owner)| !owner.prepared && owner.heard_us < before_us);
        let mut txns: Vec<_> = silent.map(|(txn, _)| *txn).collect();
        txns.sort_unstable();
        txns
    }
}

/// True if the owner's lock on the range `held` is all that one on `span` would add, or became so.
fn take_in(held: &mut Span, by: &mut Holder, span: &Span, more: Holder) -> bool {
    if held == span {
        by.mode = by.mode.max(more.mode);
        by.written |= more.written;
        return true;
    }
    let (within, alike) = (
        held.from <= span.from && span.to <= held.to,
        (by.mode, by.written) == (more.mode, more.written),
    );
    if within && by.mode >= more.mode && by.written >= more.written {
        return true;
    }
    let touch = held.from <= span.to && span.from <= held.to;
    if alike && touch {
        let from = (&held.from).min(&span.from).clone();
        let to = (&held.to).max(&span.to).clone();
        *held = Span { from, to };
    }
    alike && touch
}

fn is_within(span: &Span, range: &Span) -> bool {
    range.contains(&span.from) && (span.is_key() || span.to <= range.to)
}

/// `max` is the configuration's `locks_max`.
pub fn too_many_locks(max: usize) -> Error {
    Error::limit_exceeded(format!(
        "a transaction that locks more than {max} rows of a partition"
    ))
    .hint("change fewer rows in one transaction, or raise locks_max")
}

#[cfg(test)]
mod tests {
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
        assert_eq!(locks.write_conflict(b"c", NoKeyUpdate), Some(txn(1)));
        assert_eq!(locks.write_conflict(b"d", NoKeyUpdate), None);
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
        assert_eq!(locks.read_conflict(None, b"f"), Some(txn(1)));
        assert_eq!(locks.read_conflict(None, b"e"), None);
        assert!(locks.release(txn(1)));
        assert_eq!((locks.len(), locks.ranges.len()), (1, 1));
    }

    #[test]
    fn only_prepared_writes_are_in_the_way_of_reads() {
        let mut locks = Locks::default();
        locks.acquire(txn(1), key("a"), Update, 0);
        assert_eq!(locks.read_conflict(None, b"a"), None);
        locks.acquire_written(txn(1), key("a"), 0);
        locks.set_prepared(txn(1));
        assert_eq!(locks.read_conflict(None, b"a"), Some(txn(1)));
        assert_eq!(locks.read_conflict(Some(txn(1)), b"a"), None);
        let undecided = locks.undecided(None, &range("a", "b"));
        assert!(undecided[0].prepared && undecided.len() == 1);
    }

    #[test]
    fn a_range_that_may_be_written_is_read_by_nobody() {
        let mut locks = Locks::default();
        locks.acquire(txn(1), range("b", "d"), Update, 0);
        assert_eq!(locks.read_conflict(None, b"c"), None);
        locks.acquire_written(txn(1), range("b", "d"), 0);
        assert_eq!(locks.read_conflict(None, b"c"), Some(txn(1)));
        assert_eq!(locks.read_conflict(Some(txn(1)), b"c"), None);
        assert_eq!(locks.read_conflict(None, b"d"), None);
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
}
