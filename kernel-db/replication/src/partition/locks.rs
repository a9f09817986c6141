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
//! An owner's first locks are single entries: keys in a map, and ranges in an index (`ranges`). Its
//! further locks in users' tables are in compact sets (`bulk`).

mod bulk;
mod committing;
mod ranges;
mod savepoints;
mod span_set;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use kernel_base::injected_bugs::Injection;
use kernel_base::locks::ADVISORY;

use crate::txn::messages::{
    HeldLock, LockMode, Requester, Span, TxnId, locked_table, user_table_of,
};
use bulk::BulkLocks;
use kernel_base::error::Error;
use ranges::{DisjointRanges, RangeIndex};

/// A new range is merged with one of its owner's last ones, as the pages of a scan are.
const MERGED_RANGES_MAX: usize = 16;

/// When locks become compact, and when they become coarse.
#[derive(Clone, Copy, Debug)]
pub struct LockLimits {
    /// The single locks of one owner.
    pub singles: usize,
    /// The bytes of all bulk locks, above which the leader escalates them.
    pub bulk_bytes: usize,
    pub injected: Injection,
}

impl LockLimits {
    /// For the setting `locks_max`.
    pub fn of(locks_max: usize) -> Self {
        Self {
            singles: (locks_max / 8).min(1024),
            bulk_bytes: locks_max.saturating_mul(320),
            injected: Injection::default(),
        }
    }
}

impl Default for LockLimits {
    fn default() -> Self {
        Self::of(100_000)
    }
}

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
    /// Its entries in `Locks::ranges`.
    ranges: Vec<(Span, Holder)>,
    has_bulk: bool,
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
    ranges: RangeIndex,
    bulk: BulkLocks,
    leased: DisjointRanges,
    /// The owners with a written key. Without any, a read skips the many leases of a key.
    writers: usize,
    owners: foldhash::HashMap<TxnId, Owner>,
    /// The single locks of all owners together.
    count: usize,
    /// Stays of owners so far.
    epochs: u64,
    limits: LockLimits,
}

impl Locks {
    pub fn new(limits: LockLimits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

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
        let meets = |holder: &Holder| holder.mode.conflicts(mode) && !kept.contains(&holder.txn);
        self.holder_of(key, meets)
    }

    /// An owner whose lock on `key`, or around it, is `such`.
    fn holder_of(&self, key: &[u8], such: impl Fn(&Holder) -> bool) -> Option<TxnId> {
        let of_key = self.keys.get(key).into_iter().flatten();
        let mut all = of_key
            .chain(self.ranges.around(key))
            .chain(self.leased.around(key));
        let found = all.find(|holder| such(holder));
        found
            .or_else(|| self.bulk.find(key, &such))
            .map(|holder| holder.txn)
    }

    /// A prepared write of `key`, or a claim on it that is not among `kept`.
    pub fn read_conflict(&self, key: &[u8], kept: &[TxnId]) -> Option<TxnId> {
        let meets = |holder: &Holder| holder.written && !kept.contains(&holder.txn);
        let mut claims = self.leased.around(key).iter().take_while(|by| by.written);
        let claim = claims.find(|holder| meets(holder));
        if self.writers == 0 {
            return claim.map(|holder| holder.txn);
        }
        let of_key = self.keys.get(key).into_iter().flatten();
        let single = of_key
            .chain(self.ranges.around(key))
            .find(|holder| meets(holder));
        let found = single.or(claim).or_else(|| self.bulk.find(key, meets));
        found.map(|holder| holder.txn)
    }

    /// Prepared writes by others than `me` in `span`.
    pub fn undecided(&self, me: Option<TxnId>, span: &Span) -> Vec<Conflict> {
        self.others(me, span, |holder| holder.written)
    }

    /// True if some lock that has to do with `span` is such a one.
    pub fn any(&self, span: &Span, such: impl Fn(&Holder) -> bool) -> bool {
        if span.is_key() {
            return self.holder_of(&span.from, such).is_some();
        }
        self.of_keys(span).chain(self.of_ranges(span)).any(&such)
            || self.bulk.overlapping(span, such).next().is_some()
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
        let all = all.chain(self.bulk.overlapping(span, |_| true));
        all.map(|holder| holder.txn).collect()
    }

    fn of_ranges<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Holder> {
        let ranges = self.ranges.overlapping(span);
        ranges.chain(self.leased.overlapping(span))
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
        self.bulk
            .overlapping(span, &meets)
            .for_each(|holder| note(holder, true));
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
            self.grant_one(txn, span, mode, now_us);
        }
        if let Some(owner) = self.owners.get_mut(&txn) {
            owner.heard_us = owner.heard_us.max(now_us);
            owner.requester = requester;
            if owner.has_bulk {
                self.escalate(txn);
            }
        }
    }

    fn grant_one(&mut self, txn: TxnId, span: Span, mode: LockMode, now_us: u64) {
        if self.covers(txn, &span, mode) {
            return;
        }
        let is_single = self.count_of(txn) < self.limits.singles
            || (span.is_key() && self.single_mode_of(txn, &span.from).is_some());
        let index = if is_single {
            None
        } else {
            bulk::index_of(&span)
        };
        let Some(index) = index else {
            return self.acquire(txn, span, mode, now_us);
        };
        let owner = Owner::of(&mut self.owners, &mut self.epochs, txn);
        owner.has_bulk = true;
        let holder = Holder {
            txn,
            mode,
            written: false,
            subtransaction: owner.savepoints.newest,
        };
        self.bulk.insert(index, span, holder);
    }

    /// The most single locks that a grant of `spans` adds.
    pub fn singles_for(&self, txn: TxnId, spans: &[Span]) -> usize {
        let left = self.limits.singles.saturating_sub(self.count_of(txn));
        if spans.len() <= left {
            return spans.len();
        }
        let others = spans.iter().filter(|span| bulk::index_of(span).is_none());
        spans.len().min(left + others.count())
    }

    /// The memory of the bulk locks of `txn`.
    pub fn bulk_bytes_of(&self, txn: TxnId) -> usize {
        let owner = self.owners.get(&txn).filter(|owner| owner.has_bulk);
        owner.map_or(0, |_| self.bulk.bytes(|holder| holder.txn == txn))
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
        let ranges = self.owners.values().flat_map(|owner| &owner.ranges);
        let mut ranges: Vec<_> = ranges.map(|(span, h)| (span.clone(), h)).collect();
        ranges.sort_by_key(|(_, holder)| holder.txn);
        ranges.extend(self.bulk.bounds());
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

    /// True if a lease may lock the range: see [`DisjointRanges::admits`].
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
            let is_enough = |by: &Holder| by.txn == txn && by.mode >= mode && by.written >= written;
            if span.from >= span.to || self.ranges.covering(&span).any(is_enough) {
                return;
            }
            for held in owner.ranges.iter_mut().rev().take(MERGED_RANGES_MAX) {
                if let Some((range, by)) = merged(&held.0, held.1, &span, holder) {
                    self.ranges.remove(&held.0, held.1);
                    self.ranges.insert(range.clone(), by);
                    *held = (range, by);
                    return;
                }
            }
            self.ranges.insert(span.clone(), holder);
            owner.ranges.push((span, holder));
        }
        self.count += 1;
    }

    /// True if a range lock or a bulk lock of `txn` makes a lock of `mode` on `span` unnecessary.
    pub fn covers(&self, txn: TxnId, span: &Span, mode: LockMode) -> bool {
        let is_enough = |holder: &Holder| holder.txn == txn && holder.mode >= mode;
        self.bulk.covers(span, is_enough) || self.ranges.covering(span).any(is_enough)
    }

    /// The single locks of one owner.
    pub fn count_of(&self, txn: TxnId) -> usize {
        let owner = self.owners.get(&txn);
        owner.map_or(0, |owner| owner.keys.len() + owner.ranges.len())
    }

    fn single_mode_of(&self, txn: TxnId, key: &[u8]) -> Option<LockMode> {
        let mut holders = self.keys.get(key).into_iter().flatten();
        holders
            .find(|holder| holder.txn == txn)
            .map(|holder| holder.mode)
    }

    /// How the owner has locked a key, by itself or in bulk.
    pub fn mode_of(&self, txn: TxnId, key: &[u8]) -> Option<LockMode> {
        let mut mode = self.single_mode_of(txn, key);
        while let Some(stronger) = self
            .bulk
            .find(key, |by| by.txn == txn && Some(by.mode) > mode)
        {
            mode = Some(stronger.mode);
        }
        mode
    }

    /// From now on the owner keeps its locks until it is settled.
    pub fn set_prepared(&mut self, txn: TxnId) {
        Owner::of(&mut self.owners, &mut self.epochs, txn).prepared = true;
    }

    /// The single locks of an owner.
    pub fn held(&self, txn: TxnId) -> Vec<(Span, LockMode)> {
        let Some(owner) = self.owners.get(&txn) else {
            return Vec::new();
        };
        let of_key = |key: &Bytes| {
            let mut holders = self.keys.get(key)?.iter();
            let holder = holders.find(|holder| holder.txn == txn)?;
            Some((Span::key(key.clone()), holder.mode))
        };
        let ranges = owner
            .ranges
            .iter()
            .map(|(span, holder)| (span.clone(), holder.mode));
        owner.keys.iter().filter_map(of_key).chain(ranges).collect()
    }

    /// Releases everything the owner holds. False if it is unknown.
    pub fn release(&mut self, txn: TxnId) -> bool {
        let Some(owner) = self.owners.remove(&txn) else {
            return false;
        };
        self.count -= owner.keys.len() + owner.ranges.len() + owner.leased.len();
        self.writers -= usize::from(owner.has_written);
        let is_owner = |holder: &Holder| holder.txn == txn;
        for range in &owner.leased {
            self.leased.remove(range, is_owner);
        }
        for key in owner.keys {
            if let Entry::Occupied(mut holders) = self.keys.entry(key) {
                holders.get_mut().retain(|holder| holder.txn != txn);
                if holders.get().is_empty() {
                    holders.remove();
                }
            }
        }
        for (range, holder) in &owner.ranges {
            self.ranges.remove(range, *holder);
        }
        if owner.has_bulk {
            self.bulk.remove(is_owner);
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

/// Removes the holder of `key` that is `such`. False if there is none.
fn remove_holder(
    keys: &mut BTreeMap<Bytes, Vec<Holder>>,
    key: &[u8],
    such: impl Fn(&Holder) -> bool,
) -> bool {
    let Some(holders) = keys.get_mut(key) else {
        return false;
    };
    let is_removed = holders.extract_if(.., |holder| such(holder)).count() > 0;
    if holders.is_empty() {
        keys.remove(key);
    }
    is_removed
}

/// The one lock that stands for two range locks of an owner, if there is one.
fn merged(held: &Span, by: Holder, span: &Span, more: Holder) -> Option<(Span, Holder)> {
    // The locks of two subtransactions stay apart, so that the later one can be released.
    let is_peer = by.subtransaction == more.subtransaction;
    if held == span && is_peer {
        let stronger = Holder {
            mode: by.mode.max(more.mode),
            written: by.written || more.written,
            ..by
        };
        return Some((span.clone(), stronger));
    }
    let touch = held.from <= span.to && span.from <= held.to;
    (by == more && touch).then(|| {
        let from = (&held.from).min(&span.from).clone();
        let to = (&held.to).max(&span.to).clone();
        (Span { from, to }, by)
    })
}

/// `max` is the configuration's `locks_max`.
pub fn too_many_locks(max: usize) -> Error {
    Error::limit_exceeded(format!(
        "a transaction whose locks in one partition take more memory than locks_max = {max} allows"
    ))
    .hint("take fewer locks in one transaction, or raise locks_max")
}

#[cfg(test)]
mod tests;
