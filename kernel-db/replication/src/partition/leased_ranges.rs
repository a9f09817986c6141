//! The ranges of keys that leases lock, in an index.
//!
//! Transactions hold few range locks, but clients hold thousands of leases, and every write must find
//! those around its key. Leased ranges are equal or disjoint, so an ordered map does that.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

use super::locks::Holder;
use crate::txn::messages::{Span, TxnId};

#[derive(Debug)]
struct Range {
    to: Bytes,
    /// Claims come first.
    holders: Vec<Holder>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct LeasedRanges(BTreeMap<Bytes, Range>);

impl LeasedRanges {
    /// The holders of the range around `key`, claims first.
    pub fn around(&self, key: &[u8]) -> &[Holder] {
        if self.0.is_empty() {
            return &[];
        }
        let mut before = self.0.range::<[u8], _>((Unbounded, Included(key)));
        let around = before.next_back().filter(|(_, range)| *key < *range.to);
        around.map_or(&[], |(_, range)| &range.holders)
    }

    /// The holders of all ranges that overlap `span`.
    pub fn overlapping<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Holder> {
        let later = self.starting_within(span).flat_map(|range| &range.holders);
        let is_empty = !span.is_key() && span.from >= span.to;
        let first = if is_empty {
            &[]
        } else {
            self.around(&span.from)
        };
        first.iter().chain(later)
    }

    fn starting_within<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Range> {
        let bounds = (Excluded(&span.from[..]), Excluded(&span.to[..]));
        let ranges = (span.from < span.to).then(|| self.0.range::<[u8], _>(bounds));
        ranges.into_iter().flatten().map(|(_, range)| range)
    }

    /// True if the range is a leased one, or overlaps none.
    pub fn admits(&self, span: &Span) -> bool {
        match self.0.get(&span.from) {
            Some(range) => range.to == span.to,
            None => self.overlapping(span).next().is_none(),
        }
    }

    /// Adds a holder of a range that [`Self::admits`].
    pub fn insert(&mut self, span: Span, holder: Holder) {
        let (to, holders) = (span.to, Vec::new());
        let range = self.0.entry(span.from).or_insert(Range { to, holders });
        let place = if holder.written {
            0
        } else {
            range.holders.len()
        };
        range.holders.insert(place, holder);
    }

    pub fn remove(&mut self, from: &[u8], txn: TxnId) {
        if let Some(range) = self.0.get_mut(from) {
            range.holders.retain(|holder| holder.txn != txn);
            if range.holders.is_empty() {
                self.0.remove(from);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::messages::LockMode;

    fn range(from: &'static str, to: &'static str) -> Span {
        Span::range(from.into(), to.into())
    }

    fn txn(number: u64) -> TxnId {
        TxnId {
            start: 1,
            node: 1,
            number,
        }
    }

    #[test]
    fn ranges_are_equal_or_disjoint_and_are_found_by_any_key_in_them() {
        let mut ranges = LeasedRanges::default();
        for (number, from, to) in [(1, "b", "d"), (2, "d", "f"), (3, "b", "d"), (4, "x", "z")] {
            assert!(ranges.admits(&range(from, to)));
            let holder = Holder {
                txn: txn(number),
                mode: LockMode::Share,
                written: number == 3,
                subtransaction: 0,
            };
            ranges.insert(range(from, to), holder);
        }
        for (from, to) in [("b", "c"), ("c", "d"), ("a", "c"), ("e", "g"), ("w", "zz")] {
            assert!(!ranges.admits(&range(from, to)), "{from} to {to}");
        }
        ranges.remove(b"x", txn(4));
        let met = |span| Vec::from_iter(ranges.overlapping(&span).map(|h| h.txn.number));
        assert_eq!(met(Span::key("c".into())), [3, 1]);
        assert_eq!(met(Span::key("d".into())), [2]);
        assert_eq!(met(range("a", "e")), [3, 1, 2]);
        assert!(met(range("a", "b")).is_empty() && met(range("f", "zz")).is_empty());
    }
}
