//! A round of a short read: all that it needs from the leaders of one event loop.

use bytes::Bytes;

use super::Span;

/// Why overlays cannot serve a read. The gateway then takes a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum Refusal {
    /// A prepared transaction is in the way, or a leader is missing. That is soon over.
    Busy = 0,
    /// The rows have changed after the read's timestamp.
    Changed = 1,
    /// A table is not in an overlay, and the read may not load it.
    NotLoaded = 2,
    /// The statement is too long, or needs more than rows.
    Unsuited = 3,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct OverlayRequest {
    #[prost(uint64, tag = "1")]
    pub ts: u64,
    #[prost(message, repeated, tag = "2")]
    pub reads: Vec<OverlayRead>,
    #[prost(bool, tag = "3")]
    pub may_load: bool,
}

/// A key, or the first rows of a range.
#[derive(Clone, PartialEq, prost::Message)]
pub struct OverlayRead {
    #[prost(uint32, tag = "1")]
    pub group: u32,
    #[prost(message, required, tag = "2")]
    pub span: Span,
    #[prost(bool, tag = "3")]
    pub reverse: bool,
    #[prost(uint32, tag = "4")]
    pub limit: u32,
    #[prost(bool, tag = "5")]
    pub accepts_heads: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct OverlayResponse {
    /// One for each read, and one for the row of each index entry that is at hand.
    #[prost(message, repeated, tag = "1")]
    pub pages: Vec<OverlayPage>,
    #[prost(uint64, tag = "2")]
    pub schema_version: u64,
    #[prost(enumeration = "Refusal", optional, tag = "3")]
    pub refusal: Option<i32>,
    /// After `Refusal::Changed`: a timestamp for another attempt.
    #[prost(uint64, tag = "4")]
    pub newest_ts: u64,
}

/// All rows that a group has in a span, in ascending order.
#[derive(Clone, PartialEq, prost::Message)]
pub struct OverlayPage {
    #[prost(uint32, tag = "1")]
    pub group: u32,
    #[prost(message, required, tag = "2")]
    pub span: Span,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    pub values: Vec<Bytes>,
}
