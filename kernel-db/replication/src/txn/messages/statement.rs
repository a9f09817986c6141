//! A statement of an explicit transaction that goes to a leader on another node, and the response.

use bytes::Bytes;

use super::{LockMode, Requester, Span, TakenValues, TxnId};

/// A statement with all that its run needs to know of its transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ForwardedStatement {
    /// As `Body::encode_body` gives it.
    #[prost(bytes = "bytes", tag = "1")]
    pub body: Bytes,
    #[prost(message, required, tag = "2")]
    pub txn: TxnId,
    #[prost(message, required, tag = "3")]
    pub requester: Requester,
    #[prost(uint32, tag = "4")]
    pub partitions: u32,
    /// The groups that the body may touch.
    #[prost(uint32, repeated, tag = "5")]
    pub scope: Vec<u32>,
    #[prost(bool, tag = "6")]
    pub read_only: bool,
    /// It may wait for a lock at the leader.
    #[prost(bool, tag = "7")]
    pub may_wait: bool,
    /// The tables whose shared lock the transaction holds.
    #[prost(uint32, repeated, tag = "8")]
    pub tables: Vec<u32>,
    /// The transaction's writes so far.
    #[prost(message, repeated, tag = "9")]
    pub writes: Vec<BufferedWrite>,
    #[prost(message, required, tag = "10")]
    pub cache: CacheExcerpt,
}

/// What a transaction's cache holds about one group.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CacheExcerpt {
    /// The timestamp of its snapshot. None at READ COMMITTED.
    #[prost(uint64, optional, tag = "1")]
    pub since: Option<u64>,
    /// Its reads are validated at commit.
    #[prost(bool, tag = "2")]
    pub validated: bool,
    #[prost(message, repeated, tag = "3")]
    pub held: Vec<HeldKey>,
    #[prost(message, repeated, tag = "4")]
    pub reads: Vec<Span>,
    /// The weight of the locks that it may still take one by one.
    #[prost(uint64, tag = "5")]
    pub room_for_locks: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct BufferedWrite {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// None: deleted.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
    #[prost(uint32, tag = "3")]
    pub group: u32,
    /// The key has no committed row.
    #[prost(bool, tag = "4")]
    pub fresh: bool,
}

/// A locked key with its newest row.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HeldKey {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(enumeration = "LockMode", tag = "2")]
    pub mode: i32,
    /// The row has not changed since the transaction's snapshot.
    #[prost(bool, tag = "3")]
    pub checked: bool,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub value: Option<Bytes>,
}

/// A range that is locked for update, with its newest rows up to `limit`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HeldRange {
    #[prost(message, required, tag = "1")]
    pub span: Span,
    #[prost(bool, tag = "2")]
    pub reverse: bool,
    #[prost(uint64, tag = "3")]
    pub limit: u64,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    pub keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "5")]
    pub values: Vec<Bytes>,
}

/// What a leader has granted and shown to one run of a statement.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Findings {
    /// With `epoch`, as in `Locked`.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// 0 unless the run got a lock or a row id.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    #[prost(uint32, repeated, tag = "3")]
    pub tables: Vec<u32>,
    #[prost(uint64, optional, tag = "4")]
    pub schema_version: Option<u64>,
    /// A run has asked for a lock or a row id, and may hold some without an `epoch`.
    #[prost(bool, tag = "5")]
    pub has_asked: bool,
    #[prost(message, repeated, tag = "6")]
    pub keys: Vec<HeldKey>,
    #[prost(message, repeated, tag = "7")]
    pub ranges: Vec<HeldRange>,
    /// What was read without a lock.
    #[prost(message, repeated, tag = "8")]
    pub reads: Vec<Span>,
    /// The run has used SKIP LOCKED or NOWAIT.
    #[prost(bool, tag = "9")]
    pub avoids_waits: bool,
    #[prost(bool, tag = "10")]
    pub has_row_ids: bool,
    /// They stay taken, also if the run does not count.
    #[prost(message, repeated, tag = "11")]
    pub values: Vec<TakenValues>,
}

/// The response to a [`ForwardedStatement`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct StatementRan {
    #[prost(message, required, tag = "1")]
    pub findings: Findings,
    /// As `Body::encode_output` gives it. None: the gateway must run the statement.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub output: Option<Bytes>,
    /// The statement's own writes.
    #[prost(message, repeated, tag = "3")]
    pub writes: Vec<BufferedWrite>,
    #[prost(uint64, tag = "4")]
    pub runs: u64,
}
