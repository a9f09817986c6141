//! Read leases: rows that a client may go on reading from its own memory, because nobody changes them meanwhile.
//!
//! A lease is a shared lock that ends by itself: its keys are in `Locks` under a name of its own, so that every way to write
//! them meets it and waits. Nobody waits in a cycle: a lease waits for nothing.
//!
//! What holds:
//! * The holder counts the time from before it asked; the leader counts it, and a margin for clocks that run at different
//!   speed, from when the rows were read. So a write is executed only when no holder uses the old row any more.
//! * A lease that somebody waits for is wanted back: its holder is told (`lease_recalls`), and its keys are leased to nobody
//!   else. So a write waits for one answer of the holder, or for the length of one lease when that is dead.
//! * A leader that has leases has said so in the log (`records::lease_key`) before a holder hears of its own: the next
//!   leader, who does not know which they are, changes no row for the longest of them (`Leases::open`). The partition's own
//!   records are leased to nobody, and so may change.
//! * A lease may cover ranges, and so the absence of rows. Its holder may **renew** it, unless it is wanted back.
//! * A transaction may **keep** leases of its own client: it passes them, and the client updates its copy.
//! * A **claim** is a short lease that keeps readers out too. Its holder has changes that it has not sent yet, and sends
//!   them before it gives the claim back. A new leader does not know of claims. A **local** claim in a branch delays
//!   only the readers in that branch.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::locks::{Holder, Locks};
use super::records::{beside_records, lease_key, recall_key};
use crate::txn::messages::{LockMode, Span, TxnId};
use kernel_base::branch::Lane;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::transaction::CLAIM_US;
use kernel_storage::StateStore;

/// The log's word that there are leases is taken back when there were none for so long: each change is an entry.
const IDLE_US: u64 = 60_000_000;

/// Bits of a lease's number that count within a term.
const COUNTER_BITS: u32 = 40;

/// Leases of earlier leaders.
pub(super) const EARLIER: TxnId = id(0);

/// The youngest of all: who has to wait for it may, whatever locks he holds.
const fn id(number: u64) -> TxnId {
    TxnId {
        start: u64::MAX,
        node: 0,
        number,
    }
}

/// The margin allows for a holder's clock that is slower by an eighth.
fn end_of(length_us: u64, now_us: u64) -> u64 {
    now_us + length_us + length_us / 8
}

struct Lease {
    holder: i64,
    keys: usize,
    until_us: u64,
    wanted: bool,
    /// For a local claim: the branch's number.
    branch: Option<u32>,
}

/// See the module's description.
#[derive(Default)]
pub struct Leases {
    term: u64,
    granted: u64,
    leases: HashMap<u64, Lease>,
    /// By end, in microseconds of the monotonic clock.
    ends: BTreeSet<(u64, u64)>,
    /// Wanted back, by holder.
    wanted: BTreeMap<i64, BTreeSet<u64>>,
    /// Each a branch and a number.
    claims: BTreeSet<(Option<u32>, u64)>,
    /// Of all leases.
    keys: usize,
    /// No lease that may be told is longer, as the log says; 0: there is none.
    recorded_us: u64,
    /// When there last was a lease.
    used_us: u64,
}

impl Leases {
    /// Waits for what earlier leaders granted, whatever it was: all of it was granted before now.
    pub fn open<S: StateStore>(
        term: u64,
        store: &S,
        locks: &mut Locks,
        now_us: u64,
    ) -> Result<Self> {
        let mut leases = Self {
            term,
            used_us: now_us,
            ..Self::default()
        };
        if let Some(row) = store.get(&lease_key())? {
            let length_us = row.value.first_chunk::<8>().copied();
            let length_us = length_us.map(u64::from_be_bytes);
            leases.recorded_us =
                length_us.ok_or_else(|| Error::internal("the record of leases is damaged"))?;
            let all = beside_records();
            leases.add(0, 0, all.len(), end_of(leases.recorded_us, now_us));
            for span in all {
                locks.acquire(EARLIER, span, LockMode::Share, u64::MAX);
            }
        }
        Ok(leases)
    }

    /// Keys leased.
    pub fn len(&self) -> usize {
        self.keys
    }

    /// The next lease's number: above 0, and no other leader's.
    pub fn next(&self) -> i64 {
        let number = (self.term << COUNTER_BITS) | (self.granted + 1);
        (number & i64::MAX as u64) as i64
    }

    /// True if nobody waits to write any of `spans`, or may write it already. The leases `kept` do not count.
    pub fn may_grant(&self, locks: &Locks, spans: &[Span], kept: &[TxnId]) -> bool {
        // A key has as many holders as clients keep answers that read it: thousands, which are looked up only while some lease is wanted
        // back. All others share their keys.
        let refuses = |holder: &Holder| {
            holder.mode.conflicts(LockMode::Share) && !kept.contains(&holder.txn)
                || !self.wanted.is_empty() && self.is_wanted(holder.txn)
        };
        let fits = |span: &Span| span.is_key() || locks.admits_leased(span);
        spans
            .iter()
            .all(|span| fits(span) && !locks.any(span, refuses))
    }

    /// Leases `spans`, which `may_grant` allowed, for `length_us` under the number that `next` told.
    pub fn grant(
        &mut self,
        locks: &mut Locks,
        holder: i64,
        spans: Vec<Span>,
        length_us: u64,
        now_us: u64,
    ) {
        let number = self.next() as u64;
        self.granted += 1;
        self.add(number, holder, spans.len(), end_of(length_us, now_us));
        for span in spans {
            if span.is_key() {
                // Never silent: it ends by itself.
                locks.acquire(id(number), span, LockMode::Share, u64::MAX);
            } else {
                locks.acquire_leased(id(number), span, false);
            }
        }
    }

    fn add(&mut self, number: u64, holder: i64, keys: usize, until_us: u64) {
        self.keys += keys;
        self.ends.insert((until_us, number));
        let lease = Lease {
            holder,
            keys,
            until_us,
            wanted: false,
            branch: None,
        };
        self.leases.insert(number, lease);
    }

    /// The owner of a lease's locks, if `holder` has that lease.
    pub fn of_holder(&self, holder: i64, number: i64) -> Option<TxnId> {
        // What earlier leaders granted ends by time only.
        let number = u64::try_from(number).ok().filter(|number| *number > 0)?;
        (self.leases.get(&number)?.holder == holder).then(|| id(number))
    }

    /// As [`Leases::of_holder`], for those of the leases that still exist.
    pub fn owners(&self, holder: i64, numbers: &[i64]) -> Vec<TxnId> {
        let owner = |number: &i64| self.of_holder(holder, *number);
        numbers.iter().filter_map(owner).collect()
    }

    /// True if the lease may last `length_us` from now on.
    pub fn may_renew(&self, txn: TxnId, length_us: u64) -> bool {
        !self.is_wanted(txn) && !self.is_claim(txn) && !self.must_record(length_us)
    }

    pub fn renew(&mut self, txn: TxnId, length_us: u64, now_us: u64) {
        if let Some(lease) = self.leases.get_mut(&txn.number) {
            self.ends.remove(&(lease.until_us, txn.number));
            lease.until_us = lease.until_us.max(end_of(length_us, now_us));
            self.ends.insert((lease.until_us, txn.number));
        }
    }

    /// Claims the ranges that a lease has in a table, unless another client has a lock in them.
    pub fn claim(
        &mut self,
        locks: &mut Locks,
        (holder, lease): (i64, i64),
        table: u32,
        is_local: bool,
        now_us: u64,
    ) -> Option<i64> {
        let mut ranges = locks.leased_by(self.of_holder(holder, lease)?).to_vec();
        ranges.retain(|range| range.from.starts_with(&table.to_be_bytes()));
        let refuses = |other: &Holder| {
            self.of_holder(holder, other.txn.number as i64) != Some(other.txn)
                || self.is_wanted(other.txn)
        };
        if ranges.is_empty() || ranges.iter().any(|range| locks.any(range, refuses)) {
            return None;
        }
        let number = self.next() as u64;
        self.granted += 1;
        self.add(number, holder, ranges.len(), end_of(CLAIM_US, now_us));
        let is_local = is_local && Format::BranchClaims.is_active();
        let branch = Lane(table).branch_number().filter(|_| is_local);
        self.leases.get_mut(&number)?.branch = branch;
        self.claims.insert((branch, number));
        for range in ranges {
            locks.acquire_leased(id(number), range, true);
        }
        Some(number as i64)
    }

    fn is_claim(&self, txn: TxnId) -> bool {
        let is_listed = |lease: &Lease| self.claims.contains(&(lease.branch, txn.number));
        txn == id(txn.number) && self.leases.get(&txn.number).is_some_and(is_listed)
    }

    pub fn has_claims(&self) -> bool {
        !self.claims.is_empty()
    }

    /// The numbers of the claims that a reader in `branch` waits for: all but the local ones of
    /// other branches.
    pub fn claims_for(&self, branch: Option<u32>) -> impl Iterator<Item = u64> {
        let places = std::iter::once(None).chain(branch.map(Some));
        let claims = places.flat_map(|place| self.claims.range((place, 0)..=(place, u64::MAX)));
        claims.map(|(_, number)| *number)
    }

    /// As [`Leases::want`], for a reader of the whole partition.
    pub fn want_claims(&mut self, branch: Option<u32>) -> Vec<Span> {
        self.want_all(self.claims_for(branch).map(id).collect())
    }

    /// True if `txn` is a lease.
    pub fn is_lease(&self, txn: TxnId) -> bool {
        txn == id(txn.number) && self.leases.contains_key(&txn.number)
    }

    fn is_wanted(&self, txn: TxnId) -> bool {
        let lease = self.leases.get(&txn.number);
        txn == id(txn.number) && lease.is_some_and(|lease| lease.wanted)
    }

    /// Somebody waits for `txn` on his way to `spans`. If that is a lease not wanted before, all leases there are wanted back, so
    /// that he does not wait for one after the other: what their holders watch to hear of it.
    pub fn want(&mut self, locks: &Locks, txn: TxnId, spans: &[Span]) -> Vec<Span> {
        if !self.is_lease(txn) || self.is_wanted(txn) {
            return Vec::new();
        }
        let mut there: Vec<TxnId> = spans.iter().flat_map(|span| locks.holders(span)).collect();
        // The waiter may be a reader, which the other leases do not hinder.
        there.retain(|other| !self.is_claim(txn) || self.is_claim(*other));
        there.push(txn);
        self.want_all(there)
    }

    fn want_all(&mut self, owners: Vec<TxnId>) -> Vec<Span> {
        let mut told = BTreeSet::new();
        for txn in owners.into_iter().filter(|txn| *txn == id(txn.number)) {
            if let Some(lease) = self.leases.get_mut(&txn.number) {
                lease.wanted = true;
                self.wanted
                    .entry(lease.holder)
                    .or_default()
                    .insert(txn.number);
                told.insert(lease.holder);
            }
        }
        told.into_iter().map(recall_span).collect()
    }

    /// A lease of `holder` that is wanted back.
    pub fn recalled(&self, holder: i64) -> Option<i64> {
        let first = self.wanted.get(&holder)?.first()?;
        Some(*first as i64)
    }

    /// `holder` does not use the lease any more: its lock may go.
    pub fn give_back(&mut self, holder: i64, number: i64) -> Option<TxnId> {
        self.remove(self.of_holder(holder, number)?.number)
    }

    /// Leases that have ended: their locks may go.
    pub fn expired(&mut self, now_us: u64) -> Vec<TxnId> {
        if !self.leases.is_empty() {
            self.used_us = now_us;
        }
        let ended = self.ends.iter().take_while(|(end, _)| *end <= now_us);
        let ended: Vec<u64> = ended.map(|(_, number)| *number).collect();
        let gone = ended.into_iter().filter_map(|number| self.remove(number));
        gone.collect()
    }

    fn remove(&mut self, number: u64) -> Option<TxnId> {
        let lease = self.leases.remove(&number)?;
        self.keys -= lease.keys;
        self.claims.remove(&(lease.branch, number));
        self.ends.remove(&(lease.until_us, number));
        if let Some(wanted) = self.wanted.get_mut(&lease.holder) {
            wanted.remove(&number);
            if wanted.is_empty() {
                self.wanted.remove(&lease.holder);
            }
        }
        Some(id(number))
    }

    /// True if the log must say first that leases of this length may be there.
    pub fn must_record(&self, length_us: u64) -> bool {
        length_us > self.recorded_us
    }

    /// The log says so, or will with the open batch.
    pub fn recorded(&mut self, length_us: u64) {
        self.recorded_us = length_us;
    }

    /// True if the log may say that there are no leases any more.
    pub fn is_idle(&self, now_us: u64) -> bool {
        self.recorded_us > 0 && self.leases.is_empty() && now_us >= self.used_us + IDLE_US
    }
}

/// What a holder watches to hear that a lease of its own is wanted back. No row.
pub fn recall_span(holder: i64) -> Span {
    Span::key(recall_key(holder))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kernel_base::branch::Branch;

    use super::*;

    #[test]
    fn who_waits_for_a_key_wants_all_its_leases_at_once() {
        let (mut leases, mut locks) = (Leases::default(), Locks::default());
        let key = |name: &'static str| Span::key(Bytes::from_static(name.as_bytes()));
        // Of three clients; the second keeps two answers with the same row.
        let granted = [(5, "a"), (6, "a"), (6, "a"), (7, "b")].map(|(holder, name)| {
            let number = leases.next();
            leases.grant(&mut locks, holder, vec![key(name)], 1_000, 0);
            number
        });
        let first = id(granted[0] as u64);
        let told = leases.want(&locks, first, &[key("a")]);
        assert_eq!(told, [recall_span(5), recall_span(6)]);
        assert!(leases.want(&locks, first, &[key("a")]).is_empty());
        assert!(!leases.may_grant(&locks, &[key("b"), key("a")], &[]));
        assert!(leases.may_grant(&locks, &[key("b")], &[]));
        for (holder, number) in [(5, granted[0]), (6, granted[1]), (6, granted[2])] {
            assert_eq!(leases.recalled(holder), Some(number));
            let lease = leases.give_back(holder, number).unwrap();
            assert!(locks.release(lease));
        }
        assert_eq!(leases.recalled(7), None);
        assert!(leases.may_grant(&locks, &[key("a")], &[]));
    }

    #[test]
    fn a_local_claim_delays_only_the_readers_in_its_branch() {
        let mut leases = Leases::default();
        let mut locks = Locks::default();
        let mut claim = |holder: u8, number, is_local| {
            let lane = Branch {
                number,
                ..Branch::default()
            }
            .services_lane();
            let (from, to) = lane.range(&[holder, 0], &[holder, 1]);
            let lease = leases.next();
            let range = Span::range(from.into(), to.into());
            leases.grant(&mut locks, holder.into(), vec![range], 1_000, 0);
            let claim = leases.claim(&mut locks, (holder.into(), lease), lane.0, is_local, 0);
            claim.unwrap() as u64
        };
        let local = claim(5, 3, true);
        let for_all = claim(6, 4, false);
        let awaited = |branch| Vec::from_iter(leases.claims_for(branch));
        assert_eq!(awaited(None), [for_all]);
        assert_eq!(awaited(Some(4)), [for_all]);
        assert_eq!(awaited(Some(3)), [for_all, local]);
        assert_eq!(leases.want_claims(None), [recall_span(6)]);
    }
}
