//! Key ranges that are known to hold no row.
//!
//! A queue deletes rows at the head of a range and then reads that head again. Until compaction,
//! each read would step over all rows deleted so far, and so would each scan after a mass delete. A
//! scan that has done so records the range as a gap, and later scans seek past it. Gaps are a cache:
//! forgetting one only costs time.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

const GAPS_MAX: usize = 4096;

/// Ranges `start..end` that neither overlap nor touch.
#[derive(Debug, Default)]
pub(crate) struct Gaps {
    ranges: BTreeMap<Vec<u8>, Vec<u8>>,
    is_disabled: bool,
}

/// The smallest key above `key`.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Gaps {
    /// Gaps that stay empty.
    pub(crate) fn disabled() -> Self {
        Self {
            is_disabled: true,
            ..Self::default()
        }
    }

    /// The last gap that starts at or before `key`.
    fn at_or_before(&self, key: &[u8]) -> Option<(&Vec<u8>, &Vec<u8>)> {
        self.ranges
            .range::<[u8], _>((Unbounded, Included(key)))
            .next_back()
    }

    /// Moves the end of `from..to` at which a scan begins past a gap, if it is in one.
    pub(crate) fn skip(&self, from: &mut Vec<u8>, to: &mut Vec<u8>, reverse: bool) {
        if reverse {
            let mut below = self.ranges.range::<[u8], _>((Unbounded, Excluded(&to[..])));
            if let Some((start, _)) = below.next_back().filter(|(_, end)| **end >= *to) {
                to.clone_from(start);
            }
        } else if let Some((_, end)) = self.at_or_before(from).filter(|(_, end)| **end > *from) {
            from.clone_from(end);
        }
    }

    /// The near end of the first gap in `from..to`, which does not begin in a gap.
    pub(crate) fn next_edge(&self, from: &[u8], to: &[u8], reverse: bool) -> Option<Vec<u8>> {
        if reverse {
            let mut below = self.ranges.range::<[u8], _>((Unbounded, Excluded(to)));
            let (_, end) = below.next_back()?;
            (&end[..] > from).then(|| end.clone())
        } else {
            let mut within = self.ranges.range::<[u8], _>((Included(from), Excluded(to)));
            within.next().map(|(start, _)| start.clone())
        }
    }

    /// Records that `from..to` holds no row.
    pub(crate) fn add(&mut self, mut from: Vec<u8>, mut to: Vec<u8>) {
        if from >= to || self.is_disabled {
            return;
        }
        while let Some((start, end)) = self.at_or_before(&to).filter(|(_, end)| **end >= from) {
            let start = start.clone();
            to = to.max(end.clone());
            self.ranges.remove(&start);
            from = from.min(start);
        }
        if self.ranges.len() >= GAPS_MAX {
            self.ranges.clear();
        }
        self.ranges.insert(from, to);
    }

    /// Splits the gap around a row that is written.
    #[inline]
    pub(crate) fn note_put(&mut self, key: &[u8]) {
        if !self.ranges.is_empty() {
            self.split_at(key);
        }
    }

    fn split_at(&mut self, key: &[u8]) {
        let Some((start, end)) = self.at_or_before(key).filter(|(_, end)| &end[..] > key) else {
            return;
        };
        let (start, end) = (start.clone(), end.clone());
        self.ranges.remove(&start);
        self.add(start, key.to_vec());
        self.add(successor(key), end);
    }

    pub(crate) fn clear(&mut self) {
        self.ranges.clear();
    }

    /// Forgets the gaps that meet `first..=last`.
    pub(crate) fn forget(&mut self, first: &[u8], last: &[u8]) {
        self.ranges
            .retain(|start, end| &end[..] <= first || &start[..] > last);
    }

    /// Joins the gaps that a deleted row has kept apart.
    pub(crate) fn note_delete(&mut self, key: &[u8]) {
        if self.ranges.is_empty() {
            return;
        }
        let next = successor(key);
        if self
            .at_or_before(&next)
            .is_some_and(|(_, end)| &end[..] >= key)
        {
            self.add(key.to_vec(), next);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(gaps: &Gaps) -> Vec<(&[u8], &[u8])> {
        gaps.ranges
            .iter()
            .map(|(start, end)| (&start[..], &end[..]))
            .collect()
    }

    #[test]
    fn a_row_splits_a_gap_until_it_is_deleted() {
        let mut gaps = Gaps::default();
        gaps.add(b"b".into(), b"d".into());
        gaps.add(b"d".into(), b"f".into());
        gaps.note_put(b"c");
        gaps.note_put(b"f");
        assert_eq!(ranges(&gaps), [(&b"b"[..], &b"c"[..]), (b"c\0", b"f")]);
        gaps.note_delete(b"c");
        gaps.note_delete(b"x");
        assert_eq!(ranges(&gaps), [(&b"b"[..], &b"f"[..])]);

        let skipped = |from: &[u8], to: &[u8], reverse| {
            let (mut from, mut to) = (from.to_vec(), to.to_vec());
            gaps.skip(&mut from, &mut to, reverse);
            [from, to]
        };
        assert_eq!(skipped(b"b", b"z", false), [b"f", b"z"]);
        assert_eq!(skipped(b"a", b"f", true), [b"a", b"b"]);
        assert_eq!(skipped(b"f", b"z", false), [b"f", b"z"]);
        assert_eq!(skipped(b"a", b"b", true), [b"a", b"b"]);
        assert_eq!(gaps.next_edge(b"a", b"z", false), Some(b"b".into()));
        assert_eq!(gaps.next_edge(b"a", b"z", true), Some(b"f".into()));
        assert_eq!(gaps.next_edge(b"f", b"z", true), None);
    }
}
