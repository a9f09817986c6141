//! Writes in key order, which a store takes as a whole.
//!
//! A large transaction commits its writes in chunks. A [`SortedRun`] is such a chunk with the
//! offsets of its keys and values. The store keeps it beside its tree of [recent](crate::recent)
//! changes, and merges both into its next sorted file. A row of a run therefore costs no allocation
//! and no insertion into the tree.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::gaps::successor;
use crate::rocks::VALUE_BYTES_MIN;
use crate::state::{Op, Versioned, has_history};

/// At least one row. All are in one table, and no value is large.
#[derive(Clone, Debug)]
pub struct SortedRun {
    /// The commit timestamp.
    pub(crate) ts: u64,
    data: Bytes,
    rows: Arc<[RowOffsets]>,
    /// The part of `rows` that is in the run. Later runs may have cut off the rest.
    part: Range<usize>,
}

/// Where a row is in the data of its run.
#[derive(Clone, Debug)]
pub struct RowOffsets {
    pub key: Range<u32>,
    /// None deletes the row.
    pub value: Option<Range<u32>>,
    /// The key was absent before.
    pub fresh: bool,
}

#[derive(Clone, Copy)]
pub struct RunRow<'r> {
    pub key: &'r [u8],
    /// None for a deletion.
    pub value: Option<&'r [u8]>,
    pub ts: u64,
}

impl RunRow<'_> {
    /// A copy, so that a cached row does not keep its whole run in memory. None for a deletion.
    pub(crate) fn to_versioned(self) -> Option<Versioned> {
        let value = Bytes::copy_from_slice(self.value?);
        Some(Versioned { ts: self.ts, value })
    }
}

impl SortedRun {
    /// None if the rows are no run.
    pub fn new(ts: u64, data: Bytes, rows: Vec<RowOffsets>) -> Option<Self> {
        let part = 0..rows.len();
        let rows = (!rows.is_empty()).then(|| rows.into())?;
        let run = Self {
            ts,
            data,
            rows,
            part,
        };
        let is_small = |row: RunRow<'_>| row.value.is_none_or(|v| v.len() < VALUE_BYTES_MIN);
        let (first, last) = run.bounds();
        let suits = has_history(first)
            && first.get(..4)? == last.get(..4)?
            && run.rows().all(is_small)
            && run.rows().is_sorted_by(|a, b| a.key < b.key);
        suits.then_some(run)
    }

    pub fn row_count(&self) -> usize {
        self.part.len()
    }

    #[inline]
    fn offsets(&self) -> &[RowOffsets] {
        &self.rows[self.part.clone()]
    }

    pub(crate) fn memory(&self) -> usize {
        self.data.len() + size_of_val(&*self.rows)
    }

    #[inline]
    fn row(&self, offsets: &RowOffsets) -> RunRow<'_> {
        let bytes = |range: &Range<u32>| &self.data[range.start as usize..range.end as usize];
        RunRow {
            key: bytes(&offsets.key),
            value: offsets.value.as_ref().map(bytes),
            ts: self.ts,
        }
    }

    pub fn rows(&self) -> impl Iterator<Item = RunRow<'_>> {
        self.offsets().iter().map(|offsets| self.row(offsets))
    }

    /// The rows, each with whether its key was absent before.
    pub(crate) fn writes(&self) -> impl Iterator<Item = (RunRow<'_>, bool)> {
        let offsets = self.offsets().iter();
        offsets.map(|offsets| (self.row(offsets), offsets.fresh))
    }

    /// One of the run's keys or values, without a copy.
    pub(crate) fn share(&self, bytes: &[u8]) -> Bytes {
        self.data.slice_ref(bytes)
    }

    /// The first key and the last.
    pub(crate) fn bounds(&self) -> (&[u8], &[u8]) {
        let key = |at: usize| self.row(&self.rows[at]).key;
        (key(self.part.start), key(self.part.end - 1))
    }

    /// The number of rows below `key`.
    fn position(&self, key: &[u8]) -> usize {
        self.offsets()
            .partition_point(|offsets| self.row(offsets).key < key)
    }

    /// The same rows as single changes.
    pub(crate) fn to_ops(&self) -> Vec<Op> {
        let op = |(row, fresh): (RunRow<'_>, bool)| {
            let key = self.share(row.key);
            match row.value.map(|value| self.share(value)) {
                Some(value) => Op::Put { key, value, fresh },
                None => Op::Delete { key },
            }
        };
        self.writes().map(op).collect()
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

    /// Adds the run, and drops all rows of other runs that are in its range.
    pub fn add(&mut self, run: &SortedRun) {
        let (first, last) = run.bounds();
        while let Some(older) = self.overlapping(first, last).cloned() {
            self.0.remove(older.bounds().0);
            let Range { start, end } = older.part;
            self.insert(&older, start..start + older.position(first));
            self.insert(&older, start + older.position(&successor(last))..end);
        }
        self.insert(run, run.part.clone());
    }

    fn insert(&mut self, run: &SortedRun, part: Range<usize>) {
        if !part.is_empty() {
            let run = SortedRun {
                part,
                ..run.clone()
            };
            self.0.insert(run.share(run.bounds().0), run);
        }
    }

    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<RunRow<'_>> {
        let run = self.overlapping(key, key)?;
        Some(run.row(&run.offsets()[run.position(key)])).filter(|row| row.key == key)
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
            let within = &run.offsets()[run.position(&from)..run.position(&to)];
            within.iter().map(|offsets| run.row(offsets))
        });
        Some(if reverse {
            Box::new(rows.rev())
        } else {
            Box::new(rows)
        })
    }
}
