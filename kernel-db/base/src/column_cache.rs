//! The column cache: the interface between SQL, which decodes rows, and the store, which sees them change.
//!
//! SQL decodes some thousand consecutive rows of a table into a *row group*, as of its snapshot. The store
//! keeps the row group without understanding it, and notes each key that changes afterwards. A later reader
//! gets the row group with those keys, and reads only their rows again. So the cache is exact at every
//! snapshot, and the store may drop any part of it at any time.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

/// What SQL has made of rows.
pub type Opaque = Arc<dyn Any + Send + Sync>;

/// All rows of a key range at one timestamp.
pub struct RowGroup {
    /// Inclusive.
    pub from: Bytes,
    /// Exclusive.
    pub to: Bytes,
    pub rows: usize,
    pub bytes: usize,
    pub columns: Opaque,
}

/// What the cache has at a key.
pub enum Found {
    Group {
        group: Arc<RowGroup>,
        /// Ascending. The other keys of the group have the same rows at the reader's snapshot.
        changed: Vec<Bytes>,
    },
    /// Nothing usable up to this key, or up to the end of the table.
    Gap { to: Option<Bytes> },
}

/// Tells how much a table has changed between two moments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableVersion {
    /// Versions of different epochs cannot be compared.
    pub epoch: u64,
    /// The rows that were written in this epoch.
    pub changes: u64,
}

/// The cache of one table in one replica, as a reader of one snapshot sees it.
pub trait TableCache: Send + Sync {
    fn find(&self, key: &[u8]) -> Found;
    /// Notes a scan of a range, and tells whether its rows are worth offering.
    fn admits(&self, from: &[u8], to: &[u8]) -> bool;
    /// Offers rows of the reader's snapshot. They replace the older row groups that they overlap.
    fn keep(&self, group: RowGroup);
    fn version(&self) -> TableVersion;
    /// The statistics are dropped with the table's row groups, so that a purge removes their samples.
    fn statistics(&self) -> Option<Opaque>;
    fn keep_statistics(&self, statistics: Opaque);
}
