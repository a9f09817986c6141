//! Indexes of locked ranges, in which every write finds the locks around its key.
//!
//! An ordered map does that for ranges that are equal or disjoint, as those of leases are. Ranges
//! of transactions may overlap, so they are spread over several such maps. A lookup costs one
//! search per map, and there are about as many maps as different ranges around one key.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

use super::Holder;
use crate::txn::messages::Span;

#[derive(Debug)]
struct Range {
    to: Bytes,
    /// Claims come first.
    holders: Vec<Holder>,
}

/// Ranges that are equal or disjoint.
#[derive(Debug, Default)]
pub struct DisjointRanges(BTreeMap<Bytes, Range>);

impl DisjointRanges {
    fn range_around(&self, key: &[u8]) -> Option<&Range> {
        let mut before = self.0.range::<[u8], _>((Unbounded, Included(key)));
        let (_, range) = before.next_back()?;
        (*key < *range.to).then_some(range)
    }

    /// The holders of the range around `key`, claims first.
    pub fn around(&self, key: &[u8]) -> &[Holder] {
        if self.0.is_empty() {
            return &[];
        }
        self.range_around(key).map_or(&[], |range| &range.holders)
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

    /// True if the range is one of them, or overlaps none.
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

    /// Removes one holder of exactly this range. False if it has none that is `such`.
    pub fn remove(&mut self, span: &Span, such: impl Fn(&Holder) -> bool) -> bool {
        let Some(range) = self
            .0
            .get_mut(&span.from)
            .filter(|range| range.to == span.to)
        else {
            return false;
        };
        let Some(index) = range.holders.iter().position(such) else {
            return false;
        };
        range.holders.remove(index);
        if range.holders.is_empty() {
            self.0.remove(&span.from);
        }
        true
    }
}

/// Any ranges that are not empty.
#[derive(Debug, Default)]
pub struct RangeIndex(Vec<DisjointRanges>);

impl RangeIndex {
    pub fn around<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Holder> {
        self.0.iter().flat_map(|map| map.around(key))
    }

    pub fn overlapping<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Holder> {
        self.0.iter().flat_map(|map| map.overlapping(span))
    }

    /// The holders of the ranges that contain all of `span`.
    pub fn covering<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Holder> {
        let around = self.0.iter().filter_map(|map| map.range_around(&span.from));
        let covering = around.filter(|range| span.is_key() || span.to <= range.to);
        covering.flat_map(|range| &range.holders)
    }

    pub fn insert(&mut self, span: Span, holder: Holder) {
        if let Some(map) = self.0.iter_mut().find(|map| map.admits(&span)) {
            return map.insert(span, holder);
        }
        let mut map = DisjointRanges::default();
        map.insert(span, holder);
        self.0.push(map);
    }

    pub fn remove(&mut self, span: &Span, holder: Holder) {
        let is_same = |other: &Holder| *other == holder;
        if self.0.iter_mut().any(|map| map.remove(span, is_same)) {
            self.0.retain(|map| !map.0.is_empty());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::messages::{LockMode, TxnId};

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
        let mut ranges = DisjointRanges::default();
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
        assert!(ranges.remove(&range("x", "z"), |holder| holder.txn == txn(4)));
        let met = |span| Vec::from_iter(ranges.overlapping(&span).map(|h| h.txn.number));
        assert_eq!(met(Span::key("c".into())), [3, 1]);
        assert_eq!(met(Span::key("d".into())), [2]);
        assert_eq!(met(range("a", "e")), [3, 1, 2]);
        assert!(met(range("a", "b")).is_empty() && met(range("f", "zz")).is_empty());
    }
}
