//! Reading a partition for a copy that keeps up with its writers (`txn_manager/slot_copy.rs`).

use bytes::Bytes;

use super::{Span, Write};

/// How far a partition is copied. It is a row of that partition, and changes in the same
/// transaction as the copy.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CopyCursor {
    /// The keys to copy, in ascending order. They also identify the copy.
    #[prost(message, repeated, tag = "1")]
    pub ranges: Vec<Span>,
    /// From the entry that sets this, the leader logs which keys of `ranges` change.
    #[prost(bool, tag = "2")]
    pub started: bool,
    /// The key at which the scan continues. None once it has ended.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub scan_from: Option<Bytes>,
    /// The row of the change log at which the next step begins.
    #[prost(bytes = "bytes", tag = "4")]
    pub log_from: Bytes,
    /// The keys of that row that are copied already.
    #[prost(uint64, tag = "5")]
    pub log_offset: u64,
    /// The rows and index entries that the scan has read.
    #[prost(uint64, tag = "6")]
    pub scanned: u64,
}

/// Reads what follows a cursor. It changes nothing. Answer: `Exported`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Export {
    #[prost(message, required, tag = "1")]
    pub cursor: CopyCursor,
    /// At most this many changed keys are read, and at most half as many further rows.
    #[prost(uint32, tag = "2")]
    pub keys_max: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Exported {
    /// Committed values, one for each key.
    #[prost(message, repeated, tag = "1")]
    pub writes: Vec<Write>,
    #[prost(message, required, tag = "2")]
    pub cursor: CopyCursor,
    /// The step has reached the end of the change log, as far as that is applied.
    #[prost(bool, tag = "3")]
    pub caught_up: bool,
    /// With `writes`, the copy has everything that the leader has executed.
    #[prost(bool, tag = "4")]
    pub complete: bool,
}
