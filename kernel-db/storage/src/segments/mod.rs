//! Segment files hold large values, so that each is written to the disk once.
//!
//! 1. The log writes a large entry to its group's segment, and keeps only a reference ([`log`]).
//! 2. Apply hands the state store slices of that entry. The store finds out from their addresses
//!    where the bytes are on the disk ([`Placed`]), makes a hard link to that file, and stores a
//!    reference. It appends the values that no entry has placed to a segment of its own.
//! 3. Overwriting or deleting a row moves only its reference.
//!
//! The log and the state store each have their own link to a file, and each removes its link when it
//! needs nothing there. An address never changes: a file that has lost most of its values is replaced
//! by one that lists the ranges which it still holds ([`files`]).

mod entry;
pub mod files;
pub mod log;
pub mod memory;
mod pieces;
mod placed;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod unsynced_tests;

use std::path::PathBuf;

use bytes::Bytes;

pub use entry::EntryReference;
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};
pub use placed::Placed;

/// A segment takes no further values from this size on.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;

/// A range of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extent {
    pub segment: u64,
    pub offset: u64,
    pub length: u64,
}

impl Extent {
    /// The part from `start` on, of this length.
    pub(crate) fn part(self, start: u64, length: u64) -> Self {
        Self {
            offset: self.offset + start,
            length,
            ..self
        }
    }

    fn end(&self) -> u64 {
        self.offset + self.length
    }
}

/// A directory of segments. One thread at a time writes to a segment, and any may read.
pub trait SegmentFiles: Send + Sync + 'static {
    /// Creates an empty segment, whose id begins with the 16 bits of `owner`.
    fn create(&self, owner: u16) -> Result<u64>;
    /// Appends `pieces` one after another, and returns where each is.
    fn append(&self, segment: u64, pieces: &[Bytes]) -> Result<Vec<Extent>>;
    /// Lets the disk begin to write what was appended. The next sync reports any failure.
    fn start_sync(&self, _segment: u64) {}
    /// Makes all segments durable, with their names.
    fn sync(&self) -> Result<()>;
    /// Appends the bytes of `extent` to `out`. XX001 if they are missing.
    fn read(&self, extent: Extent, out: &mut Vec<u8>) -> Result<()>;
    /// The segments with their sizes in bytes.
    fn sizes(&self) -> Vec<(u64, u64)>;
    fn remove(&self, segment: u64) -> Result<()>;
    /// Durably replaces a segment by one that holds only `extents`, at the same addresses.
    fn keep_only(&self, segment: u64, extents: Vec<Extent>) -> Result<()>;
    /// The file that another directory may link to.
    fn path(&self, _segment: u64) -> Option<PathBuf> {
        None
    }
}

/// XXH3, with the widest vectors that the processor has.
pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    kernel_base::fingerprint::hash_long(bytes, 0)
}

pub(crate) fn damaged(segment: u64, what: &str) -> Error {
    let message = format!("corrupt segment {segment:016x}: {what}");
    Error::new(sqlstate::DATA_CORRUPTED, message).hint(REPLACE_NODE_HINT)
}

/// Sorts the extents of one segment, and joins those that touch or overlap.
pub(crate) fn joined(mut extents: Vec<Extent>) -> Vec<Extent> {
    extents.sort_unstable();
    extents.dedup_by(|next, last| {
        let touches = next.offset <= last.end();
        if touches {
            last.length = last.end().max(next.end()) - last.offset;
        }
        touches
    });
    extents
}
