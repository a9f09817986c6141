//! Messages about sequences and row ids. A leader changes a counter in one step, without a lock,
//! so no transaction waits for the end of another to get a value.

use bytes::Bytes;

use super::TxnId;
use kernel_base::sequence::{Position, Run, Series};

/// Reads or changes the counter under `key`. Answer: `Counted`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Counter {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// None only reads the row.
    #[prost(oneof = "CounterOp", tags = "3, 4, 5, 6")]
    pub op: Option<CounterOp>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Oneof)]
pub enum CounterOp {
    /// Takes this many row ids. The response does not wait for the log. A new leader may hand the
    /// ids out again, so the response starts a lock epoch, which the commit checks.
    #[prost(uint64, tag = "3")]
    RowIds(u64),
    #[prost(message, tag = "4")]
    Next(NextValues),
    #[prost(message, tag = "5")]
    Set(Position),
    #[prost(message, tag = "6")]
    Return(ReturnValues),
}

/// Takes up to `count` values of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct NextValues {
    #[prost(message, required, tag = "1")]
    pub series: Series,
    #[prost(uint64, tag = "2")]
    pub count: u64,
}

/// Values that a leader has taken for a statement that it ran itself.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TakenValues {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(message, required, tag = "2")]
    pub series: Series,
    #[prost(message, required, tag = "3")]
    pub run: Run,
    /// As `Counted::version`.
    #[prost(uint64, tag = "4")]
    pub version: u64,
}

/// Moves a sequence back over unused values, unless it has changed since they were taken.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ReturnValues {
    /// As `Counted::version`.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    #[prost(message, required, tag = "2")]
    pub position: Position,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Counted {
    /// The values or row ids that were taken.
    #[prost(message, required, tag = "1")]
    pub run: Run,
    /// The version of the sequence after the change.
    #[prost(uint64, tag = "2")]
    pub version: u64,
    /// The row, for a request that only reads. A sequence's has its exact position.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub row: Option<Bytes>,
    /// The lock epoch of row ids, as in `Locked`.
    #[prost(uint64, tag = "4")]
    pub term: u64,
    #[prost(uint64, tag = "5")]
    pub epoch: u64,
}
