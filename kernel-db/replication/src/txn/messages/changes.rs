//! What a leader reports about the changes since a snapshot.

use bytes::Bytes;

/// A row that was written after `Lock::since`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ChangedRow {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The row in the snapshot. None if there was none.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub before: Option<Bytes>,
    /// The newest row. None if there is none.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub after: Option<Bytes>,
}
