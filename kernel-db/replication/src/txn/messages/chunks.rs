//! The writes of a large transaction, in pieces that each fit into a log entry.

use bytes::Bytes;
use prost::Message as _;

use super::{Span, TxnId};
use kernel_base::error::{Error, Result};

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
    /// Present if the writes are in one user table and in key order. It covers their keys.
    #[prost(message, optional, tag = "2")]
    pub span: Option<Span>,
}

/// A [`Chunk`] without its writes.
#[derive(prost::Message)]
struct ChunkHead {
    #[prost(message, optional, tag = "2")]
    span: Option<Span>,
}

impl Chunk {
    pub fn of_row(row: Bytes) -> Result<Self> {
        Self::decode(row).map_err(damaged)
    }

    /// The `span` of an encoded chunk, in memory of its own.
    pub fn span_of(row: &[u8]) -> Result<Option<Span>> {
        Ok(ChunkHead::decode(row).map_err(damaged)?.span)
    }
}

fn damaged(error: prost::DecodeError) -> Error {
    Error::internal(format!("a staged chunk is damaged: {error}"))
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
