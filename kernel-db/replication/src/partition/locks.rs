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
//! A transaction may also lock keys under the leases of its own client, if it names those leases.
//!
//! Adjacent ranges are merged because every key access checks the range locks. With one lock per
//! page, the cost of a large statement would grow quadratically.

mod savepoints;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use kernel_base::locks::ADVISORY;

use super::leased_ranges::LeasedRanges;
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
    /// The subtransaction that took it first.
    pub subtransaction: u32,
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
    /// In the order in which it took them.
    keys: Vec<Bytes>,
    ranges: usize,
    /// Its entries in `Locks::leased`.
    leased: Vec<Span>,
    has_written: bool,
    prepared: bool,
    /// When it was last heard of, on the monotonic clock.
    heard_us: u64,
    epoch: u64,
    requester: Requester,
    savepoints: savepoints::History,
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
    leased: LeasedRanges,
    /// The owners with a written key. Without any, a read skips the many leases of a key.
    writers: usize,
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

    /// True if a prepared transaction has written a row here.
    pub fn has_writers(&self) -> bool {
        self.writers > 0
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

    /// The first lock that a write of `key` by the partition's own transaction meets, apart from the
    /// leases `kept`.
    pub fn write_conflict(&self, key: &[u8], mode: LockMode, kept: &[TxnId]) -> Option<TxnId> {
        let meets = |holder: &&Holder| holder.mode.conflicts(mode) && !kept.contains(&holder.txn);
        let of_key = self.keys.get(key).into_iter().flatten();
        let around = self.ranges.iter().filter(|(span, _)| span.contains(key));
        let of_ranges = around.map(|(_, holder)| holder);
        let found = (of_key.chain(of_ranges).chain(self.leased.around(key))).find(meets);
        found.map(|holder| holder.txn)
    }

    /// A prepared write of `key`, or a claim on it that is not among `kept`.
    pub fn read_conflict(&self, key: &[u8], kept: &[TxnId]) -> Option<TxnId> {
        let of_key = (self.writers > 0).then(|| self.keys.get(key));
        let around = self
            .ranges
            .iter()
            .filter(|(span, by)| by.written && span.contains(key));
        let claims = self.leased.around(key).iter().take_while(|by| by.written);
        let all = of_key.flatten().into_iter().flatten();
        let mut all = all.chain(around.map(|(_, by)| by)).chain(claims);
        let found = all.find(|holder| holder.written && !kept.contains(&holder.txn));
        found.map(|holder| holder.txn)
    }

    /// Prepared writes by others than `me` in `span`.
    pub fn undecided(&self, me: Option<TxnId>, span: &Span) -> Vec<Conflict> {
        self.others(me, span, |holder| holder.written)
    }

    /// True if some lock that has to do with `span` is such a one.
    pub fn any(&self, span: &Span, such: impl Fn(&Holder) -> bool) -> bool {
        if !span.is_key() {
            return self.of_keys(span).chain(self.of_ranges(span)).any(such);
        }
        let key = &span.from[..];
        let around = |(range, holder): &(Span, Holder)| range.contains(key) && such(holder);
        (self.keys.get(key)).is_some_and(|holders| holders.iter().any(&such))
            || self.ranges.iter().any(around)
            || self.leased.around(key).iter().any(&such)
    }

    /// True if no other owner's lock conflicts with one of `mode` on `span`.
    pub fn is_free(&self, me: TxnId, span: &Span, mode: LockMode) -> bool {
        !self.any(span, |holder| {
            holder.txn != me && holder.mode.conflicts(mode)
        })
    }

    /// Who holds a lock that has to do with `span`; perhaps named more than once.
    pub fn holders(&self, span: &Span) -> Vec<TxnId> {
        let all = self.of_keys(span).chain(self.of_ranges(span));
        all.map(|holder| holder.txn).collect()
    }

    fn of_ranges<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Holder> {
        let ranges = self.ranges.iter().filter(|(range, _)| range.overlaps(span));
        (ranges.map(|(_, holder)| holder)).chain(self.leased.overlapping(span))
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
        if !self.any(span, |holder| Some(holder.txn) != me && meets(holder)) {
            return found;
        }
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
        self.of_ranges(span).for_each(|holder| note(holder, false));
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

    /// Takes the locks that a request has been granted. It also shows that the owner lives.
    pub fn grant(
        &mut self,
        txn: TxnId,
        requester: Requester,
        spans: impl Iterator<Item = (Span, LockMode)>,
        now_us: u64,
    ) {
        for (span, mode) in spans {
            self.enter_subtransaction(txn, requester.subtransaction);
            if !self.covers(txn, &span, mode) {
                self.acquire(txn, span, mode, now_us);
            }
        }
        if let Some(owner) = self.owners.get_mut(&txn) {
            owner.heard_us = owner.heard_us.max(now_us);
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

    /// True if a lease may lock the range: see [`LeasedRanges::admits`].
    pub fn admits_leased(&self, range: &Span) -> bool {
        self.leased.admits(range)
    }

    /// Locks a range for a lease. A claim keeps readers out too, as a prepared write does.
    pub fn acquire_leased(&mut self, txn: TxnId, range: Span, is_claim: bool) {
        let owner = Owner::of(&mut self.owners, &mut self.epochs, txn);
        owner.heard_us = u64::MAX;
        owner.leased.push(range.clone());
        let mode = if is_claim {
            LockMode::Update
        } else {
            LockMode::Share
        };
        let written = is_claim;
        self.leased.insert(
            range,
            Holder {
                txn,
                mode,
                written,
                subtransaction: 0,
            },
        );
        self.count += 1;
    }

    pub fn leased_by(&self, txn: TxnId) -> &[Span] {
        self.owners.get(&txn).map_or(&[], |owner| &owner.leased)
    }

    fn hold(&mut self, txn: TxnId, span: Span, mode: LockMode, written: bool, now_us: u64) {
        let owner = Owner::of(&mut self.owners, &mut self.epochs, txn);
        owner.heard_us = owner.heard_us.max(now_us);
        if written && !std::mem::replace(&mut owner.has_written, true) {
            self.writers += 1;
        }
        let subtransaction = owner.savepoints.newest;
        let holder = Holder {
            txn,
            mode,
            written,
            subtransaction,
        };
        if span.is_key() {
            let holders = self.keys.entry(span.from.clone());
            let holders = holders.or_insert_with(|| Vec::with_capacity(1));
            if let Some(held) = holders.iter_mut().find(|held| held.txn == txn) {
                if held.mode < mode && held.subtransaction < subtransaction {
                    owner.savepoints.note_upgrade(span.from, held.mode);
                }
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
        let has_ranges =
            !self.ranges.is_empty() && self.owners.get(&txn).is_some_and(|owner| owner.ranges > 0);
        let covers = |(range, holder): &(Span, Holder)| {
            holder.txn == txn && holder.mode >= mode && is_within(span, range)
        };
        has_ranges && self.ranges.iter().any(covers)
    }

    /// Drops the locks of `txn` that a lock of `mode` on `range` will cover. The caller takes that
    /// lock next, so no waiter may run in between. A rollback to a savepoint cannot undo this, so
    /// it is left out after a savepoint unless the owner has more than `few` locks.
    pub fn absorb(&mut self, txn: TxnId, range: &Span, mode: LockMode, few: usize) {
        let Some(owner) = self.owners.get_mut(&txn) else {
            return;
        };
        let is_covered =
            |holder: &Holder| holder.txn == txn && holder.mode <= mode && !holder.written;
        let (before, all_ranges) = (owner.keys.len() + owner.ranges, self.ranges.len());
        if owner.savepoints.newest > 0 && before <= few {
            return;
        }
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
        self.ranges
            .retain(|(span, holder)| !(is_covered(holder) && is_within(span, range)));
        owner.ranges -= all_ranges - self.ranges.len();
        let absorbed = before - (owner.keys.len() + owner.ranges);
        self.count -= absorbed;
        if absorbed > 0 {
            owner.savepoints.pin();
        }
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
        self.count -= owner.keys.len() + owner.ranges + owner.leased.len();
        self.writers -= usize::from(owner.has_written);
        for range in &owner.leased {
            self.leased.remove(&range.from, txn);
        }
        for key in owner.keys {
            if let Entry::Occupied(mut holders) = self.keys.entry(key) {
                holders.get_mut().retain(|holder| holder.txn != txn);
                if holders.get().is_empty() {
                    holders.remove();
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
    // The locks of two subtransactions stay apart, so that the later one can be released.
    let is_peer = by.subtransaction == more.subtransaction;
    if held == span && is_peer {
        by.mode = by.mode.max(more.mode);
        by.written |= more.written;
        return true;
    }
    let (within, alike) = (
        held.from <= span.from && span.to <= held.to,
        is_peer && (by.mode, by.written) == (more.mode, more.written),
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
mod tests;
