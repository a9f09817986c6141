//! The writes of a large transaction, in pieces that each fit into a log entry.

use bytes::Bytes;
use prost::Message as _;

use super::{KeptLeases, Requester, Span, TxnId, WaitPolicy};
use kernel_base::error::{Error, Result};

/// Locks the keys of one chunk, and logs it. It may be repeated. Answer: `Locked`, without rows.
///
/// Until `Format::AttachedChunks` is active, `set` is 0. The part is then prepared already, with
/// locks on the whole tables, and the answer is `Done`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Append {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Unique within the transaction, if `set` is 0.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// An encoded `Chunk`. The leader stores these bytes as they are.
    #[prost(bytes = "bytes", tag = "3")]
    pub chunk: Bytes,
    /// The first chunk of a higher set discards the transaction's earlier chunks.
    #[prost(uint32, tag = "4")]
    pub set: u32,
    /// The next three are as in `Lock`.
    #[prost(message, required, tag = "5")]
    pub requester: Requester,
    #[prost(enumeration = "WaitPolicy", tag = "6")]
    pub wait: i32,
    #[prost(message, optional, boxed, tag = "7")]
    pub kept: Option<Box<KeptLeases>>,
}

/// Writes of one table. No two chunks of a set have keys between each other's.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Chunk {
    #[prost(message, repeated, tag = "1")]
    pub writes: Vec<ChunkWrite>,
    /// Present if the writes are in one user table and in key order. It covers their keys.
    #[prost(message, optional, tag = "2")]
    pub span: Option<Span>,
}

impl Chunk {
    pub fn of_row(row: Bytes) -> Result<Self> {
        Self::decode(row).map_err(damaged)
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
