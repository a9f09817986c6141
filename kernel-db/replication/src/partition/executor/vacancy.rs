//! Finds out with a few scans which of many keys or ranges have no row.
//!
//! A load locks thousands of new keys and unique values with one request. A scan of the rows around
//! them shows the gaps between those rows, and a key in a gap needs no lookup of its own.

use bytes::Bytes;

use super::Executor;
use crate::partition::{Scan, Store};
use crate::txn::messages::{COUNT_PREFIX, Span};
use kernel_base::error::Result;
use kernel_base::transaction::StoreMode;
use kernel_storage::StateStore;

/// For fewer keys or ranges, a lookup of each is cheaper than a scan that may find nothing out.
const SPANS_MIN: usize = 32;
const SCAN_ROWS: usize = 32;
/// Another scan follows only if the last one has saved so many lookups.
const SAVED_LOOKUPS_MIN: usize = 4;

/// Ranges without a row, in the order of their starts.
#[derive(Default)]
pub(super) struct Gaps(Vec<Span>);

impl Gaps {
    /// The gaps around the `rows` that a scan of `range` has returned.
    fn between(range: Span, rows: Vec<(Bytes, Bytes)>) -> Self {
        let has_all_rows = rows.len() < SCAN_ROWS;
        let mut gaps = Vec::new();
        let mut from = range.from;
        for (key, _) in rows {
            let next = Span::key(key.clone()).end();
            gaps.push(Span::range(std::mem::replace(&mut from, next), key));
        }
        gaps.extend(has_all_rows.then(|| Span::range(from, range.to)));
        Self(gaps)
    }

    fn at(&self, key: &[u8]) -> Option<&Span> {
        self.0[..self.0.partition_point(|gap| *gap.from <= *key)].last()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.at(key).is_some_and(|gap| *key < *gap.to)
    }

    pub fn covers(&self, span: &Span) -> bool {
        if span.is_key() {
            return self.contains(&span.from);
        }
        self.at(&span.from).is_some_and(|gap| span.to <= gap.to)
    }
}

impl<S: StateStore> Executor<S> {
    /// Gaps around the neighbours in `spans`. A span that they do not cover may still have no row.
    pub(super) fn gaps_around(&mut self, spans: &[Span]) -> Result<Gaps> {
        let mut all = Vec::new();
        let index = |span: &Span| span.from.first_chunk::<COUNT_PREFIX>().copied();
        for mut rest in spans.chunk_by(|a, b| index(a) == index(b) && a.from <= b.from) {
            while let [first, .., last] = rest
                && rest.len() >= SPANS_MIN
            {
                let around = Span::range(first.from.clone(), last.end());
                if !index(first).is_some_and(|index| around.to.starts_with(&index)) {
                    break;
                }
                let gaps = self.first_gaps(around)?;
                let end = gaps.0.last().map(|gap| &gap.to);
                let passed;
                (passed, rest) = rest.split_at(rest.partition_point(|s| Some(&s.from) <= end));
                let saved = passed.iter().filter(|span| gaps.covers(span)).count();
                all.extend(gaps.0);
                if saved < SAVED_LOOKUPS_MIN {
                    break;
                }
            }
        }
        all.sort_by(|a, b| a.from.cmp(&b.from));
        Ok(Gaps(all))
    }

    fn first_gaps(&mut self, range: Span) -> Result<Gaps> {
        let mut view = self.overlay.begin();
        view.set(StoreMode::AcceptHeads(true));
        let mut rows = Vec::new();
        let scan = Scan::forward(&range.from, &range.to, SCAN_ROWS, None);
        view.scan(scan, &mut rows)?;
        Ok(Gaps::between(range, rows))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u8) -> Bytes {
        Bytes::copy_from_slice(&[number])
    }

    /// The gaps of a scan of the keys from 1 to 199, where every third key up to `last` has a row.
    fn gaps_up_to(last: u8) -> Gaps {
        let rows = (3..=last).step_by(3).map(|n| (key(n), Bytes::new()));
        let range = Span::range(key(1), key(200));
        Gaps::between(range, rows.take(SCAN_ROWS).collect())
    }

    #[test]
    fn gaps_hold_exactly_the_scanned_keys_without_a_row() {
        let complete = gaps_up_to(30);
        let cut = gaps_up_to(150);
        for n in 0..=255 {
            let is_absent = (1..200).contains(&n) && (n % 3 != 0 || n > 30);
            assert_eq!(complete.contains(&key(n)), is_absent, "{n}");
            let is_scanned = usize::from(n) <= 3 * SCAN_ROWS;
            assert_eq!(cut.contains(&key(n)), is_scanned && n % 3 != 0, "{n}");
        }
    }

    #[test]
    fn a_range_with_a_row_or_beyond_the_scan_is_not_covered() {
        let gaps = gaps_up_to(30);
        let covers = |from, to| gaps.covers(&Span::range(key(from), key(to)));
        assert!(covers(4, 6) && covers(31, 200));
        assert!(!covers(3, 4) && !covers(4, 7) && !covers(0, 2) && !covers(31, 201));
    }
}
