//! New rows in key order, which a store takes as a whole.
//!
//! A load or an index build commits its rows in chunks. A [`SortedRun`] is such a chunk with the
//! offsets of its keys and values. The store keeps it beside its tree of [recent](crate::recent)
//! changes, and merges both into its next sorted file. A row of a run therefore costs no allocation
//! and no insertion into the tree.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::rocks::VALUE_BYTES_MIN;
use crate::state::{Op, has_history};

/// At least one row. All are in one table, none of their keys had a row, and no value is large.
#[derive(Clone, Debug)]
pub struct SortedRun {
    /// The commit timestamp.
    pub(crate) ts: u64,
    data: Bytes,
    rows: Arc<[RowOffsets]>,
}

/// Where a row is in the data of its run.
#[derive(Clone, Debug)]
pub struct RowOffsets {
    pub key: Range<u32>,
    pub value: Range<u32>,
}

#[derive(Clone, Copy)]
pub struct RunRow<'r> {
    pub key: &'r [u8],
    pub value: &'r [u8],
    pub ts: u64,
}

impl SortedRun {
    /// The caller knows that the keys are absent. None if the rows are no run for another reason.
    pub fn new(ts: u64, data: Bytes, rows: Vec<RowOffsets>) -> Option<Self> {
        let rows = (!rows.is_empty()).then(|| rows.into())?;
        let run = Self { ts, data, rows };
        let (first, last) = run.bounds();
        let suits = has_history(first)
            && first.get(..4)? == last.get(..4)?
            && run.rows().all(|row| row.value.len() < VALUE_BYTES_MIN)
            && run.rows().is_sorted_by(|a, b| a.key < b.key);
        suits.then_some(run)
    }

    pub fn row_count(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn memory(&self) -> usize {
        self.data.len() + size_of_val(&*self.rows)
    }

    #[inline]
    fn row(&self, offsets: &RowOffsets) -> RunRow<'_> {
        let bytes = |range: &Range<u32>| &self.data[range.start as usize..range.end as usize];
        RunRow {
            key: bytes(&offsets.key),
            value: bytes(&offsets.value),
            ts: self.ts,
        }
    }

    pub fn rows(&self) -> impl Iterator<Item = RunRow<'_>> {
        self.rows.iter().map(|offsets| self.row(offsets))
    }

    /// The first key and the last.
    pub(crate) fn bounds(&self) -> (&[u8], &[u8]) {
        let key = |at: usize| self.row(&self.rows[at]).key;
        (key(0), key(self.rows.len() - 1))
    }

    /// The number of rows below `key`.
    fn position(&self, key: &[u8]) -> usize {
        self.rows
            .partition_point(|offsets| self.row(offsets).key < key)
    }

    /// The same rows as single changes.
    pub(crate) fn to_ops(&self) -> Vec<Op> {
        let put = |row: RunRow<'_>| Op::Put {
            key: self.data.slice_ref(row.key),
            value: self.data.slice_ref(row.value),
            fresh: true,
        };
        self.rows().map(put).collect()
    }
}

/// Runs whose ranges do not overlap, by their first keys.
#[derive(Debug, Default)]
pub(crate) struct SortedRuns(BTreeMap<Bytes, SortedRun>);

pub(crate) type RunRows<'r> = Box<dyn Iterator<Item = RunRow<'r>> + 'r>;

impl SortedRuns {
    pub fn row_count(&self) -> usize {
        self.0.values().map(SortedRun::row_count).sum()
    }

    /// The last run whose range meets `first..=last`.
    #[inline]
    fn overlapping(&self, first: &[u8], last: &[u8]) -> Option<&SortedRun> {
        if self.0.is_empty() {
            return None;
        }
        let (_, run) = (self.0.range::<[u8], _>((Unbounded, Included(last)))).next_back()?;
        (run.bounds().1 >= first).then_some(run)
    }

    /// Returns false, and does nothing, if the run overlaps another one.
    pub fn add(&mut self, run: &SortedRun) -> bool {
        let (first, last) = run.bounds();
        let is_apart = self.overlapping(first, last).is_none();
        if is_apart {
            self.0.insert(run.data.slice_ref(first), run.clone());
        }
        is_apart
    }

    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<RunRow<'_>> {
        let run = self.overlapping(key, key)?;
        Some(run.row(&run.rows[run.position(key)])).filter(|row| row.key == key)
    }

    pub fn rows(&self) -> RunRows<'_> {
        Box::new(self.0.values().flat_map(SortedRun::rows))
    }

    /// The rows of `from..to`. None if no run is near.
    pub fn range(&self, from: &[u8], to: &[u8], reverse: bool) -> Option<RunRows<'_>> {
        self.overlapping(from, to)?;
        let start = (self.overlapping(from, from)).map_or(from, |run| run.bounds().0);
        let runs = self.0.range::<[u8], _>((Included(start), Excluded(to)));
        let (from, to) = (from.to_vec(), to.to_vec());
        let rows = runs.flat_map(move |(_, run)| {
            let within = &run.rows[run.position(&from)..run.position(&to)];
            within.iter().map(|offsets| run.row(offsets))
        });
        Some(if reverse {
            Box::new(rows.rev())
        } else {
            Box::new(rows)
        })
    }
}
