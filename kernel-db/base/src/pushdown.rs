//! Scans that run inside the partitions: the interface between SQL and the node.
//!
//! SQL encodes a part of a query as a *fragment*. The node runs it over each partition's share of a
//! key range, one bounded *slice* after another. A slice leaves no state behind, so an abandoned
//! scan needs no cleanup. SQL may also read the replicas on its own node directly.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use crate::column_cache::TableCache;
use crate::error::{Error, Result};
use crate::transaction::Slot;

/// A store that can run fragments where its rows are.
pub trait Pushdown {
    /// Starts a scan. Returns the results of each partition that may have rows in the range.
    fn start(&mut self, request: Request) -> Result<Vec<Box<dyn Slices>>>;
    /// The group of each partition that may have rows of the slot, with its replica if this node can read
    /// the snapshot itself. A query must also pass its range to `start`, which records the read.
    fn replicas(&mut self, slot: Option<Slot>) -> Vec<(u32, Option<Arc<dyn Replica>>)>;
    /// Lets the followers on this node catch up with the snapshot before a scan of about `rows` rows.
    /// It waits no longer than their leaders would take to send their shares.
    fn await_replicas(&mut self, _rows: u64) {}
    fn quota(&mut self) -> Arc<Quota>;
    /// From now on scans and replicas show the users' tables of this branch.
    fn enter_branch(&mut self, branch: crate::branch::Branch);
}

/// The rows of one partition at the timestamp of a read.
pub trait Replica: Send + Sync {
    /// Replaces `batch` by about `limit` rows of the range. Returns the key to resume at, or None at the
    /// end of the range.
    fn read(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>>;
    /// With `accepts_head`, a large row may come as its [head](crate::head).
    fn get(&self, key: &[u8], accepts_head: bool) -> Result<Option<Bytes>>;
    /// None if the store has no column cache. `table` is a storage id.
    fn cache(&self, table: u32) -> Result<Option<Box<dyn TableCache>>>;
    /// The rows of the table that are in the column cache.
    fn cached_rows(&self, table: u32) -> u64;
    /// An estimate that reads few rows. It includes the table's indexes.
    fn stored_bytes(&self, table: u32) -> u64;
    /// Consecutive ranges that cover this one, so that all processors can read a large table.
    fn pieces(&self, from: &Bytes, to: &Bytes) -> Result<Vec<Range<Bytes>>> {
        Ok(vec![from.clone()..to.clone()])
    }
}

/// The rows that a read has visited, and their bound.
pub struct Quota {
    rows: AtomicU64,
    rows_max: AtomicU64,
    remote_lookups: AtomicU64,
}

impl Quota {
    pub fn new(rows_max: u64) -> Self {
        Self {
            rows: AtomicU64::new(0),
            rows_max: AtomicU64::new(rows_max),
            remote_lookups: AtomicU64::new(0),
        }
    }

    /// Counts requests for a row or a page of another node. Only the trial of a row plan limits them.
    pub fn count_remote_lookups(&self, count: u64) {
        self.remote_lookups.fetch_add(count, Ordering::Relaxed);
    }

    pub fn remote_lookups(&self) -> u64 {
        self.remote_lookups.load(Ordering::Relaxed)
    }

    pub fn charge(&self, rows: u64) -> Result<()> {
        let before = self.rows.fetch_add(rows, Ordering::Relaxed);
        let rows_max = self.rows_max.load(Ordering::Relaxed);
        if before.saturating_add(rows) <= rows_max {
            return Ok(());
        }
        let message = format!("the statement reads more than {rows_max} rows");
        Err(Error::limit_exceeded(message)
            .hint("narrow the WHERE clause, or raise read_rows_max in the node's configuration"))
    }

    /// Removes the limit.
    pub fn lift(&self) {
        self.rows_max.store(u64::MAX, Ordering::Relaxed);
    }

    pub fn used(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }

    /// Takes back what an abandoned plan has read since [`Quota::used`] returned `rows`.
    pub fn return_to(&self, rows: u64) {
        self.rows.store(rows, Ordering::Relaxed);
    }
}

/// A fragment and the keys that it reads.
pub struct Request {
    pub fragment: Bytes,
    /// Inclusive.
    pub from: Bytes,
    /// Exclusive.
    pub to: Bytes,
    /// The slot of all rows of the range, if it is known.
    pub slot: Option<Slot>,
    pub pace: Pace,
    /// The groups whose replicas the caller reads itself.
    pub except: Vec<u32>,
}

/// How many rows the slices of a scan read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// The reader may stop early, so the slices start small and grow.
    Growing,
    /// The reader needs all rows. Only the first slice is small, for the sake of small tables.
    Whole,
    /// The reader needs all rows, and knows that they are many.
    Large,
}

/// The results of one partition, in the order of its keys.
pub trait Slices {
    /// Waits for the next result. None after the last one.
    fn next(&mut self) -> Result<Option<Slice>>;
}

/// What a fragment made of some consecutive rows.
#[derive(Debug, Default)]
pub struct Slice {
    /// The fragment defines the format.
    pub output: Bytes,
    /// The number of rows read.
    pub scanned: u64,
    /// The key at which the next slice starts. None at the end of the range.
    pub resume: Option<Bytes>,
}

/// Gets the first bytes of a row. Returns how many of them can stand for the row, if any can.
pub type Shorten = Box<dyn Fn(&[u8]) -> Option<usize> + Send + Sync>;

/// Keys and rows in one reusable buffer.
#[derive(Default)]
pub struct RowBatch {
    data: Vec<u8>,
    /// For each row, where its key ends and where its value ends.
    ends: Vec<(usize, usize)>,
    /// Lets the store push the [first bytes](crate::head) of a large row, instead of loading it.
    pub shorten: Option<Shorten>,
}

impl RowBatch {
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.data.extend_from_slice(key);
        let key_end = self.data.len();
        self.data.extend_from_slice(value);
        self.ends.push((key_end, self.data.len()));
    }

    pub fn clear(&mut self) {
        self.data.clear();
        self.ends.clear();
    }

    /// The size of all keys and values.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.data.len()
    }

    /// Keys and values in the order in which they were pushed.
    #[inline]
    pub fn rows(&self) -> impl ExactSizeIterator<Item = (&[u8], &[u8])> {
        let mut start = 0;
        self.ends.iter().map(move |&(key_end, end)| {
            let key = &self.data[std::mem::replace(&mut start, end)..key_end];
            (key, &self.data[key_end..end])
        })
    }
}
