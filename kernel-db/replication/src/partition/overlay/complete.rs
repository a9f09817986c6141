//! The key ranges of a partial table in which the overlay has every row.
//!
//! A key without a slot is absent there, so reads of such a range need no lookup in the state store.
//! The ranges are a cache: forgetting one only costs a lookup.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

const RANGES_MAX: usize = 4096;

/// Ranges by their start. They neither overlap nor touch.
#[derive(Debug, Default)]
pub(crate) struct Complete(BTreeMap<Vec<u8>, Extent>);

#[derive(Debug)]
struct Extent {
    /// Exclusive.
    end: Vec<u8>,
    /// How many stored rows have been read into the range.
    rows_read: usize,
}

/// The part of a scan's range that the scan meets first.
pub(crate) struct Part {
    pub(crate) from: Vec<u8>,
    pub(crate) to: Vec<u8>,
    /// Of the whole complete range that it belongs to.
    pub(crate) rows_read: usize,
}

/// The smallest key above `key`.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Complete {
    fn at_or_before(&self, key: &[u8]) -> Option<(&Vec<u8>, &Extent)> {
        let mut ranges = self.0.range::<[u8], _>((Unbounded, Included(key)));
        ranges.next_back()
    }

    fn before(&self, key: &[u8]) -> Option<(&Vec<u8>, &Extent)> {
        let mut ranges = self.0.range::<[u8], _>((Unbounded, Excluded(key)));
        ranges.next_back()
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        let range = self.at_or_before(key);
        range.is_some_and(|(_, extent)| &extent.end[..] > key)
    }

    /// The complete part at which a scan of `from..to` begins, if there is one.
    pub(crate) fn first_part(&self, from: &[u8], to: &[u8], reverse: bool) -> Option<Part> {
        let (start, extent) = if reverse {
            self.before(to).filter(|(_, own)| &own.end[..] >= to)?
        } else {
            (self.at_or_before(from)).filter(|(_, own)| &own.end[..] > from)?
        };
        Some(Part {
            from: from.max(&start[..]).to_vec(),
            to: to.min(&extent.end[..]).to_vec(),
            rows_read: extent.rows_read,
        })
    }

    pub(crate) fn add(&mut self, mut from: Vec<u8>, mut end: Vec<u8>, mut rows_read: usize) {
        if from >= end {
            return;
        }
        while let Some((start, _)) = self.at_or_before(&end).filter(|(_, own)| own.end >= from)
            && let Some((start, joined)) = self.0.remove_entry(&start.clone())
        {
            (from, end) = (from.min(start), end.max(joined.end));
            rows_read = rows_read.saturating_add(joined.rows_read);
        }
        self.insert(from, end, rows_read);
    }

    /// Forgets the keys from `first` to `last`, both included.
    pub(crate) fn remove(&mut self, first: &[u8], last: &[u8]) {
        while let Some((start, _)) = self.at_or_before(last).filter(|(_, e)| &e.end[..] > first)
            && let Some((start, cut)) = self.0.remove_entry(&start.clone())
        {
            self.insert(start, first.to_vec(), cut.rows_read);
            self.insert(successor(last), cut.end, cut.rows_read);
        }
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    fn insert(&mut self, from: Vec<u8>, end: Vec<u8>, rows_read: usize) {
        if from >= end {
            return;
        }
        if self.0.len() >= RANGES_MAX {
            self.0.clear();
        }
        self.0.insert(from, Extent { end, rows_read });
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_ranges_are_a_set_of_keys(steps in vec((any::<bool>(), 0..20_u8, 0..6_u8), 0..20)) {
            let (mut ranges, mut model) = (Complete::default(), [false; 30]);
            for (adds, from, length) in steps {
                if adds {
                    ranges.add(vec![from], vec![from + length + 1], 1);
                } else {
                    ranges.remove(&[from], &[from + length]);
                }
                model[usize::from(from)..=usize::from(from + length)].fill(adds);
                for (key, is_complete) in (0_u8..).zip(model) {
                    prop_assert_eq!(ranges.contains(&[key]), is_complete);
                }
            }
        }
    }
}
