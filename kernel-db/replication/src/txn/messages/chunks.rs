//! The writes of a large transaction, in pieces that each fit into a log entry.

use bytes::Bytes;

use super::TxnId;

/// Logs one chunk of a prepared, staged part. It may be repeated. Answer: `Done`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Append {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Unique within the transaction.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// An encoded `Chunk`. The leader stores these bytes as they are.
    #[prost(bytes = "bytes", tag = "3")]
    pub chunk: Bytes,
}

/// Writes in tables that the part has locked exclusively. No key is in two chunks.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Chunk {
    #[prost(message, repeated, tag = "1")]
    pub writes: Vec<ChunkWrite>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct ChunkWrite {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// None: deleted.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
    /// The key has no row yet.
    #[prost(bool, tag = "3")]
    pub fresh: bool,
}
