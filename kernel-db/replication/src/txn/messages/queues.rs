//! Messages about lock queues: who requests a lock, who waits for whom, and how a wait is ended.

use bytes::Bytes;

use super::{LockMode, Span, TxnId};

/// Table ids below this one belong to the kernel, and have no table lock.
const FIRST_USER_TABLE: u32 = 100;
const TABLE_LOCK_PREFIX: &[u8] = b"\0\0\0\0\0\0lock";

/// The table that `key` belongs to, if it is a user's.
pub fn user_table_of(key: &[u8]) -> Option<u32> {
    let table = key.first_chunk().copied().map(u32::from_be_bytes);
    table.filter(|table| *table >= FIRST_USER_TABLE && *table != kernel_base::journal::JOURNAL_ID)
}

/// The key that stands for a whole table. A transaction that locks or writes rows of the table
/// holds it in `KeyShare` mode in one partition. A schema change holds it in `Update` mode in all.
pub fn table_lock_key(table: u32) -> Bytes {
    let mut key = [0; TABLE_LOCK_PREFIX.len() + 4];
    let (prefix, id) = key.split_at_mut(TABLE_LOCK_PREFIX.len());
    prefix.copy_from_slice(TABLE_LOCK_PREFIX);
    id.copy_from_slice(&table.to_be_bytes());
    kernel_base::shared::copy(&key)
}

/// The inverse of [`table_lock_key`].
pub fn locked_table(key: &[u8]) -> Option<u32> {
    let id = key.strip_prefix(TABLE_LOCK_PREFIX)?.try_into().ok()?;
    Some(u32::from_be_bytes(id))
}

/// The row whose first eight bytes are a partition's schema version.
pub fn schema_version_key() -> Bytes {
    Bytes::from_static(b"\0\0\0\0\0\0schema")
}

/// Describes the sender of a `Lock` or `Read`.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Requester {
    /// The client's connection, or 0.
    #[prost(int32, tag = "1")]
    pub pid: i32,
    /// The transaction never waits for its client, so it normally ends soon.
    #[prost(bool, tag = "2")]
    pub implicit: bool,
    /// The gateway can abort and repeat the transaction without telling the client.
    #[prost(bool, tag = "3")]
    pub restartable: bool,
    /// Identifies the request among those of its gateway.
    #[prost(uint64, tag = "4")]
    pub request: u64,
    /// The gateway's wall clock when it first sent the request, in microseconds.
    #[prost(uint64, tag = "5")]
    pub since_us: u64,
    /// Grows at each SAVEPOINT and ROLLBACK TO. The leader marks the request's locks with it.
    #[prost(uint32, tag = "6")]
    pub subtransaction: u32,
}

/// Read leases that a transaction passes, because their holder is its own client. Older leaders ignore
/// this and recall them.
#[derive(Clone, PartialEq, prost::Message)]
pub struct KeptLeases {
    #[prost(int64, tag = "1")]
    pub holder: i64,
    #[prost(int64, repeated, tag = "2")]
    pub numbers: Vec<i64>,
}

/// Ends a request that waits for a lock with 57014. The transaction keeps its locks, except
/// those that `undone` names. Answer: `Done`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Withdraw {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// As `Requester::request`.
    #[prost(uint64, tag = "2")]
    pub request: u64,
    /// Older leaders ignore this, and keep the locks until the transaction ends.
    #[prost(message, optional, tag = "3")]
    pub undone: Option<Undone>,
}

/// The subtransactions that a ROLLBACK TO has undone.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Undone {
    #[prost(uint32, tag = "1")]
    pub first: u32,
    /// The one that begins with the rollback.
    #[prost(uint32, tag = "2")]
    pub next: u32,
}

/// Asks who waits for whom. Answer: `LockTable`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Inspect {
    /// Also list the locks that are held.
    #[prost(bool, tag = "1")]
    pub held: bool,
}

/// Breaks a deadlock at one of its waits, if that wait still exists. Answer: `Done`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Interrupt {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "2")]
    pub ticket: u64,
    /// True: the request goes ahead of earlier waiters. False: it fails with 40P01.
    #[prost(bool, tag = "3")]
    pub overtake: bool,
}

/// A transaction that another one waits for.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Blocker {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// The lock epoch of a holder, or the ticket of an earlier waiter.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// It holds no conflicting lock, but is ahead in the queue.
    #[prost(bool, tag = "3")]
    pub queued: bool,
    #[prost(int32, tag = "4")]
    pub pid: i32,
}

/// A request in a lock queue.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Waiter {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Its position in the queue. A leader uses no ticket twice in a term.
    #[prost(uint64, tag = "2")]
    pub ticket: u64,
    #[prost(message, required, tag = "3")]
    pub requester: Requester,
    /// The first key or range that it asks for.
    #[prost(message, required, tag = "4")]
    pub span: Span,
    #[prost(enumeration = "LockMode", tag = "5")]
    pub mode: i32,
    /// The holders of conflicting locks. If there is none, the waiter ahead of it.
    #[prost(message, repeated, tag = "6")]
    pub blockers: Vec<Blocker>,
}

/// One of the locks that a transaction holds in one table and mode.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct HeldLock {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    #[prost(int32, tag = "2")]
    pub pid: i32,
    #[prost(message, required, tag = "3")]
    pub span: Span,
    #[prost(enumeration = "LockMode", tag = "4")]
    pub mode: i32,
}

/// A client's request that waits for a change of rows.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ChangeWaiter {
    #[prost(int32, tag = "1")]
    pub pid: i32,
    /// As `Context::account`.
    #[prost(uint32, tag = "2")]
    pub account: u32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub line: Option<Bytes>,
    #[prost(uint64, tag = "4")]
    pub waited_us: u64,
}

/// A leader's locks at one moment.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LockTable {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(message, repeated, tag = "2")]
    pub waiters: Vec<Waiter>,
    #[prost(message, repeated, tag = "3")]
    pub held: Vec<HeldLock>,
    /// Empty unless the held locks are listed. Older leaders leave it empty.
    #[prost(message, repeated, tag = "4")]
    pub change_waiters: Vec<ChangeWaiter>,
}
