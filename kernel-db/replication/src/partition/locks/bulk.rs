//! The locks that a large transaction takes in users' tables, beyond its first ones.
//!
//! They are as exact as other locks, but take a few bytes each: an owner has one [`SpanSet`] for
//! each index and mode. An access consults only the sets of its own index.
//!
//! Once all sets of a partition outgrow their memory, the leader **escalates** the large ones. It
//! replaces neighbouring locks by one range, wherever no other owner has a conflicting lock between
//! them. A set therefore never reaches beyond the least and the greatest key that its owner has
//! locked. Gateways know nothing of this: they ask for each lock, and rely on no other.

use std::collections::BTreeMap;

use kernel_base::injected_bugs::InjectedBug;

use super::span_set::SpanSet;
use super::{Holder, Locks};
use crate::txn::messages::{COUNT_PREFIX, LockMode, Span, TxnId, user_table_of};

/// The sets of one owner and index. A further subtransaction shares the set of an earlier one, so a
/// rollback to its savepoint leaves its locks.
const SETS_MAX: usize = 8;
/// Escalation spares a set with less than this fraction of the bound.
const SMALL_SET_DIVISOR: usize = 64;

/// The first bytes of all keys of an index, or of a table's rows.
pub type Index = [u8; COUNT_PREFIX];

#[derive(Debug)]
struct HeldSet {
    holder: Holder,
    spans: SpanSet,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct BulkLocks(BTreeMap<Index, Vec<HeldSet>>);

/// None unless the span lies within one index of a user's table.
pub fn index_of(span: &Span) -> Option<Index> {
    let index = *span.from.first_chunk()?;
    let is_within = span.is_key() || (span.from < span.to && span.to.starts_with(&index));
    (is_within && user_table_of(&index).is_some()).then_some(index)
}

impl BulkLocks {
    fn sets_of(&self, key: &[u8]) -> &[HeldSet] {
        let sets = key
            .first_chunk()
            .and_then(|index| self.0.get::<Index>(index));
        sets.map_or(&[], Vec::as_slice)
    }

    /// A holder of `key` that is `such`.
    pub fn find(&self, key: &[u8], such: impl Fn(&Holder) -> bool) -> Option<&Holder> {
        let mut sets = self.sets_of(key).iter();
        let found = sets.find(|set| such(&set.holder) && set.spans.contains(key));
        found.map(|set| &set.holder)
    }

    /// The holders of a part of `span` that are `such`.
    pub fn overlapping<'a>(
        &'a self,
        span: &'a Span,
        such: impl Fn(&Holder) -> bool,
    ) -> impl Iterator<Item = &'a Holder> {
        let (of_index, of_all) = match index_of(span) {
            Some(_) => (self.sets_of(&span.from), None),
            None if span.is_key() => (&[][..], None),
            None => (&[][..], Some(self.0.values().flatten())),
        };
        let sets = of_index.iter().chain(of_all.into_iter().flatten());
        let sets = sets.filter(move |set| such(&set.holder) && set.spans.overlaps(span));
        sets.map(|set| &set.holder)
    }

    /// True if a holder that is `such` has all of `span`.
    pub fn covers(&self, span: &Span, such: impl Fn(&Holder) -> bool) -> bool {
        let mut sets = self.sets_of(&span.from).iter();
        sets.any(|set| such(&set.holder) && set.spans.covers(span))
    }

    /// Adds a lock that its owner does not have yet.
    pub fn insert(&mut self, index: Index, span: Span, holder: Holder) {
        let sets = self.0.entry(index).or_default();
        let is_full = sets
            .iter()
            .filter(|set| set.holder.txn == holder.txn)
            .count()
            >= SETS_MAX;
        let takes_it = |set: &&mut HeldSet| {
            (set.holder.txn, set.holder.mode) == (holder.txn, holder.mode)
                && (is_full || set.holder.subtransaction == holder.subtransaction)
        };
        if let Some(set) = sets.iter_mut().rfind(takes_it) {
            return set.spans.insert(span);
        }
        let mut spans = SpanSet::default();
        spans.insert(span);
        sets.push(HeldSet { holder, spans });
    }

    pub fn remove(&mut self, such: impl Fn(&Holder) -> bool) {
        self.0.retain(|_, sets| {
            sets.retain(|set| !such(&set.holder));
            !sets.is_empty()
        });
    }

    pub fn holders_mut(&mut self) -> impl Iterator<Item = &mut Holder> {
        self.0.values_mut().flatten().map(|set| &mut set.holder)
    }

    /// One range around each set.
    pub fn bounds(&self) -> impl Iterator<Item = (Span, &Holder)> {
        let sets = self.0.values().flatten();
        sets.filter_map(|set| Some((set.spans.bounds()?, &set.holder)))
    }

    /// The memory of the sets whose holder is `such`.
    pub fn bytes(&self, such: impl Fn(&Holder) -> bool) -> usize {
        let sets = self.0.values().flatten().filter(|set| such(&set.holder));
        sets.map(|set| set.spans.bytes()).sum()
    }

    fn spans_mut(&mut self, index: &Index, position: usize) -> &mut SpanSet {
        &mut self.0.entry(*index).or_default()[position].spans
    }
}

impl Locks {
    /// Takes one step of escalation in the large sets of `txn`, if memory is short.
    pub(super) fn escalate(&mut self, txn: TxnId) {
        let bytes_max = self.limits.bulk_bytes;
        if self.bulk.bytes(|_| true) <= bytes_max {
            return;
        }
        let mut large: Vec<(Index, usize, LockMode)> = Vec::new();
        for (index, sets) in &self.bulk.0 {
            for (position, set) in sets.iter().enumerate() {
                if set.holder.txn == txn && set.spans.bytes() > bytes_max / SMALL_SET_DIVISOR {
                    large.push((*index, position, set.holder.mode));
                }
            }
        }
        let is_short = self
            .limits
            .injected
            .is(InjectedBug::EscalationMissesLastKey);
        for (index, position, mode) in large {
            let mut spans = std::mem::take(self.bulk.spans_mut(&index, position));
            spans.escalate(|mut span| {
                if is_short && span.to.ends_with(&[0]) && span.to.len() > span.from.len() {
                    span.to.truncate(span.to.len() - 1);
                }
                self.is_free(txn, &span, mode).then_some(span)
            });
            *self.bulk.spans_mut(&index, position) = spans;
        }
    }
}
