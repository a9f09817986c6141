//! What a gateway asks of partitions in a transaction over several of them, or in an explicit one:
//! plain data, the same on the wire.
//!
//! The order of a transaction's work:
//!
//! 1. While it executes: `Lock` and `Read` at the leaders, each under a lock; `KeepAlive` twice a second to every group it
//!    has locks in, because locks not yet prepared are dropped `lock_lease_ms` (2.5 s) after the last word of their owner.
//! 2. One group only: `Commit` there with `others` empty, in one step.
//! 3. Several: `Prepare` in all but the coordinator's group, in parallel; when all are `Prepared`, `Commit` at the coordinator
//!    with the highest timestamp; then `Settle` at the others and `Forget` at the coordinator, in the background: the client is
//!    answered at `Committed`. If a prepare failed: `Settle` with no timestamp everywhere.
//!
//! A large transaction sends its writes by `Append` before step 3, and repeats `Settle` until nothing is left.
//!
//! To go back to an earlier time (`Part::staged`): `Lock` the whole range everywhere, `Prepare` everywhere, so that the locks
//! outlive leaders, `Stage` until nothing is left, `Commit` at a coordinator without a part, `Settle` until nothing is left.
//!
//! * Every leader's answer is given when what it rests on is committed (I4), so rows of `Lock` and `Read` may be shown.
//! * `Prepare` and `Commit` are sent once. If their answer is lost, ask `Resolve` at the coordinator, which decides; with
//!   `others` empty nobody else knows, and only the session's record tells (`LookUp`).
//! * `Settle`, `Stage`, `Resolve`, `Forget`, `Release`, `KeepAlive` and `LookUp` may be repeated.
//! * A gateway that dies leaves nothing to a human: participants ask the coordinator for what is prepared longer than a
//!   second, the coordinator tells participants what it decided, and locks not prepared run out.
//! * I11: numbered work has its coordinator in the session's home partition (which must be the coordinator even if it has
//!   no part in the work: its part is then empty). `Commit` records `outcome` for (session, number), or answers `Repeated` with
//!   what was recorded earlier and changes nothing: the others must then be settled with an abort. A failure whose class is
//!   Request is recorded by a `Commit` that holds nothing but the outcome. Before a failure is told to a client that numbers
//!   its requests, `LookUp` says whether the number was executed already.
//! * Errors: 40001 (changed after `since`, prepare or commit refused), 40P01 (the victim of a
//!   deadlock), 55P03 (NOWAIT), DB001 (a guard differs), DB002 (not leader), 53300 (queue full). All of class Retry. After one
//!   of them the transaction is to be aborted everywhere: `Release`, or `Settle` where it is or may be prepared.

mod changes;
mod chunks;
mod counters;
mod export;
mod overlays;
mod queues;
mod span;
mod statement;

use bytes::Bytes;
use prost::Message as _;

pub use changes::ChangedRow;
pub use chunks::{Append, Chunk, ChunkWrite};
pub use counters::{Counted, Counter, CounterOp, NextValues, ReturnValues, TakenValues};
pub use export::{CopyCursor, Export, Exported};
pub use kernel_base::locks::{LockMode, WaitPolicy};
pub use overlays::{OverlayPage, OverlayRead, OverlayRequest, OverlayResponse, Refusal};
pub use queues::*;
pub use statement::*;

use kernel_base::error::{Error, Result};

/// A transaction's name and age. Smaller is older.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Message)]
pub struct TxnId {
    /// When it began: hybrid logical, microseconds. An implicit transaction keeps this time
    /// when the gateway retries it, and so grows older.
    #[prost(uint64, tag = "1")]
    pub start: u64,
    /// The gateway's node.
    #[prost(uint64, tag = "2")]
    pub node: u64,
    /// Never used twice by that node with the same `start`: a second attempt has another number.
    #[prost(uint64, tag = "3")]
    pub number: u64,
}

impl TxnId {
    /// `start` of going back to an earlier time: older than every other transaction.
    pub const OLDEST: u64 = 1;
}

/// A key, or a range of keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Message)]
pub struct Span {
    /// Inclusive.
    #[prost(bytes = "bytes", tag = "1")]
    pub from: Bytes,
    /// Exclusive; empty: the one key `from`.
    #[prost(bytes = "bytes", tag = "2")]
    pub to: Bytes,
}

/// Locks keys, all or none of them (but for `SkipLocked`). Answer: `Locked`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Lock {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub keys: Vec<Bytes>,
    #[prost(enumeration = "LockMode", tag = "3")]
    pub mode: i32,
    #[prost(enumeration = "WaitPolicy", tag = "4")]
    pub wait: i32,
    /// 40001 if one of the keys changed after this timestamp.
    #[prost(uint64, optional, tag = "5")]
    pub since: Option<u64>,
    /// Locked as the keys are; there is no row of them in the answer.
    #[prost(message, repeated, tag = "6")]
    pub ranges: Vec<Span>,
    /// With `since`: what changed is locked too, and `Locked::changed` says so. `SkipLocked` leaves
    /// it out instead, because its writer held it a moment ago.
    #[prost(bool, tag = "7")]
    pub changed_too: bool,
    /// Tables to lock first (`table_lock_key`). The request waits for these whatever its policy.
    #[prost(uint32, repeated, tag = "8")]
    pub tables: Vec<u32>,
    #[prost(message, required, tag = "9")]
    pub requester: Requester,
    /// It goes ahead of requests that wait for single keys, as FOR SHARE does in PostgreSQL.
    #[prost(bool, tag = "10")]
    pub overtakes: bool,
    /// A large row may come as its head (`kernel_base::head`). Older leaders ignore this.
    #[prost(bool, tag = "11")]
    pub accepts_heads: bool,
    #[prost(message, optional, boxed, tag = "12")]
    pub kept: Option<Box<KeptLeases>>,
    #[prost(enumeration = "SessionLock", tag = "13")]
    pub session: i32,
    /// With `changed_too`: fill `Locked::changes` for `ranges`. Older leaders ignore this.
    #[prost(bool, tag = "20")]
    pub lists_changes: bool,
    /// The response needs no values, because the gateway has read the rows at `since`. Older leaders
    /// ignore this.
    #[prost(bool, tag = "21")]
    pub omits_rows: bool,
}

/// Whether a request is for a session's advisory lock (`partition/executor/session_locks.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum SessionLock {
    No = 0,
    New = 1,
    /// The session has the lock from an earlier leader.
    Reclaimed = 2,
}

/// The newest rows of a range, which is locked as far as it was read. Answer: `Rows`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Read {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Inclusive.
    #[prost(bytes = "bytes", tag = "2")]
    pub from: Bytes,
    /// Exclusive; empty: the one key `from`. A range lies in one table.
    #[prost(bytes = "bytes", tag = "3")]
    pub to: Bytes,
    #[prost(bool, tag = "4")]
    pub reverse: bool,
    /// Rows at most. A page of many bytes may be shorter: `Rows::more` tells.
    #[prost(uint32, tag = "5")]
    pub limit: u32,
    /// None: no lock is taken; prepared writes are waited for all the same.
    #[prost(enumeration = "LockMode", optional, tag = "6")]
    pub mode: Option<i32>,
    /// `SkipLocked` is not for ranges: 0A000.
    #[prost(enumeration = "WaitPolicy", tag = "7")]
    pub wait: i32,
    /// As in `Lock`.
    #[prost(uint32, repeated, tag = "8")]
    pub tables: Vec<u32>,
    #[prost(message, required, tag = "9")]
    pub requester: Requester,
    /// As in `Lock`.
    #[prost(bool, tag = "10")]
    pub accepts_heads: bool,
    #[prost(message, optional, boxed, tag = "11")]
    pub kept: Option<Box<KeptLeases>>,
    /// More ranges to read in the same way. The leader serves as many as fit into its response.
    #[prost(message, repeated, tag = "12")]
    pub further: Vec<Span>,
}

/// A new row, or without value a deletion.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Write {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
}

/// A version row and the highest version that it may hold: DB001 if it has a later one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Guard {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
}

/// What a transaction comes to in one partition.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Part {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// The term of `Locked` or `Rows` if locks were taken here: they must all be there still. All of them are kept until
    /// the transaction is settled, in the mode in which they were taken.
    #[prost(uint64, optional, tag = "2")]
    pub term: Option<u64>,
    /// With `reads`: the timestamp they were read at.
    #[prost(uint64, optional, tag = "3")]
    pub since: Option<u64>,
    /// What was read without a lock: 40001 if it changed after `since`. Present and absent keys, and scanned ranges.
    #[prost(message, repeated, tag = "4")]
    pub reads: Vec<Span>,
    /// One for each key. The keys need not be locked.
    #[prost(message, repeated, tag = "5")]
    pub writes: Vec<Write>,
    #[prost(message, repeated, tag = "6")]
    pub guards: Vec<Guard>,
    /// Hybrid logical microseconds. The coordinator commits nothing after it, and remembers decisions at least until then.
    /// The same for all parts. At most `DEADLINE_AHEAD_US_MAX` ahead of the clock (22023).
    #[prost(uint64, tag = "7")]
    pub deadline_ts: u64,
    /// It writes in ranges that it has locked exclusively, more than an entry holds: `Stage` or `Append` says what, once it is prepared.
    /// Its deadline is at most `STAGED_AHEAD_US_MAX` ahead. The coordinator's part of such a transaction says so too.
    #[prost(bool, tag = "8")]
    pub staged: bool,
    /// With `term`, as `Locked::epoch`. 0: the asking node's version does not know it.
    #[prost(uint64, tag = "9")]
    pub epoch: u64,
    /// It waits for prepared transactions that have read a key which it has locked and written.
    /// Only for a transaction that is prepared nowhere or has no `reads`, so that no cycle closes.
    #[prost(bool, tag = "10")]
    pub waits_for_readers: bool,
    #[prost(message, optional, boxed, tag = "11")]
    pub kept: Option<Box<KeptLeases>>,
    /// It also writes the chunks that were appended with this `Append::set`. 0: none.
    #[prost(uint32, tag = "12")]
    pub chunk_set: u32,
}

/// Makes a part durable and certain to be able to commit. Waits for read leases and as `Part::waits_for_readers`
/// says, else 40001. Answer: `Prepared`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Prepare {
    #[prost(message, required, tag = "1")]
    pub part: Part,
    /// Group that decides.
    #[prost(uint32, tag = "2")]
    pub coordinator: u32,
    /// The gateway's node, or 0. If that is the only voter, the response does not wait for the sync.
    #[prost(uint64, tag = "3")]
    pub local_to: u64,
}

/// Decides, and writes the coordinator's own part with the decision. Answer: `Committed` or `Repeated`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Commit {
    #[prost(message, required, tag = "1")]
    pub part: Part,
    /// The other groups, all prepared. Empty: one step, nothing to settle.
    #[prost(uint32, repeated, tag = "2")]
    pub others: Vec<u32>,
    /// The highest timestamp of their `Prepared`; 0 if none.
    #[prost(uint64, tag = "3")]
    pub prepared_ts: u64,
    /// 16 bytes, big endian, or empty: not numbered.
    #[prost(bytes = "bytes", tag = "4")]
    pub session: Bytes,
    #[prost(uint64, tag = "5")]
    pub number: u64,
    /// What to record for (session, number): `partition::encode_outcome` of what the client will be told.
    #[prost(bytes = "bytes", tag = "6")]
    pub outcome: Bytes,
    /// As in the prepares: 40001 unless this node is the coordinator's only voter.
    #[prost(uint64, tag = "7")]
    pub local_to: u64,
}

/// One step of going back to an earlier time, where a staged part is prepared: what the range must become is written down,
/// in entries of bounded size, and shown to nobody. First all steps over what was overwritten or deleted since, then all over
/// what is new. A step may be repeated, late too. Answer: `Staged`; 72000 if the history does not reach back so far.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Stage {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// The range will be as it was at this timestamp.
    #[prost(uint64, tag = "2")]
    pub to_ts: u64,
    /// Over what is new since.
    #[prost(bool, tag = "3")]
    pub inserted: bool,
    /// `Staged::next` of the step before; empty: from the beginning.
    #[prost(bytes = "bytes", tag = "4")]
    pub after: Bytes,
    /// Only the keys of these tables, ascending; empty: the whole range.
    #[prost(uint32, repeated, tag = "5")]
    pub tables: Vec<u32>,
    /// Those of `tables` in which the step must find nothing to do, ascending: else 2BP01.
    #[prost(uint32, repeated, tag = "6")]
    pub unchanged: Vec<u32>,
    /// If there are any, the step stages these writes and looks for nothing.
    #[prost(message, repeated, tag = "7")]
    pub amendments: Vec<Write>,
    /// Amendments were staged before, and the step must leave them as they are.
    #[prost(bool, tag = "8")]
    pub is_amended: bool,
}

/// Tells a participant the decision. Answer: `Done`, when it is durable there; `More`, when it is to be told again because of
/// a staged part only some was written or dropped.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Settle {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// None: abort. Locks that are not prepared are released too, and waits for locks end.
    #[prost(uint64, optional, tag = "2")]
    pub commit_ts: Option<u64>,
}

/// Asks the coordinator for the decision; if there is none, it decides to abort, and logs that first (I12). Answer: `Decided`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Resolve {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Of the part.
    #[prost(uint64, tag = "2")]
    pub deadline_ts: u64,
}

/// All participants have settled: the coordinator need not remind them any more. Answer: `Done`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Forget {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Others of the same coordinator.
    #[prost(message, repeated, tag = "2")]
    pub more: Vec<TxnId>,
}

/// Gives up locks that are not prepared, and ends waiting `Lock`s and `Read`s of the transaction with 57014. Answer: `Done`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Release {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
}

/// The owners of these locks live. Answer: `Kept`, of a leader that led when it was asked: what was read under a lock that is
/// kept was the newest all the time.
#[derive(Clone, PartialEq, prost::Message)]
pub struct KeepAlive {
    #[prost(message, repeated, tag = "1")]
    pub txns: Vec<TxnId>,
}

/// Asks whether a numbered request was executed here. Answer: `Known`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LookUp {
    /// 16 bytes, big endian.
    #[prost(bytes = "bytes", tag = "1")]
    pub session: Bytes,
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// The trailer of the request's fingerprint, or empty.
    #[prost(bytes = "bytes", tag = "3")]
    pub fingerprint: Bytes,
}

/// One piece of work at a partition's leader.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Work {
    #[prost(message, tag = "1")]
    Lock(Lock),
    #[prost(message, tag = "2")]
    Read(Read),
    #[prost(message, tag = "3")]
    Prepare(Prepare),
    #[prost(message, tag = "4")]
    Commit(Commit),
    #[prost(message, tag = "5")]
    Settle(Settle),
    #[prost(message, tag = "6")]
    Resolve(Resolve),
    #[prost(message, tag = "7")]
    Forget(Forget),
    #[prost(message, tag = "8")]
    Release(Release),
    #[prost(message, tag = "9")]
    KeepAlive(KeepAlive),
    #[prost(message, tag = "10")]
    LookUp(LookUp),
    #[prost(message, tag = "11")]
    Stage(Stage),
    #[prost(message, tag = "12")]
    Withdraw(Withdraw),
    #[prost(message, tag = "13")]
    Inspect(Inspect),
    #[prost(message, tag = "14")]
    Interrupt(Interrupt),
    #[prost(message, tag = "15")]
    Counter(Counter),
    #[prost(message, tag = "16")]
    Append(Append),
    /// Logs the exact positions of the partition's sequences. Answer: `Done`.
    #[prost(message, tag = "18")]
    EndReservations(Nothing),
    #[prost(message, tag = "17")]
    Export(Export),
}

/// One row of `Locked`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LockedRow {
    /// The newest value; None if there is no row.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub value: Option<Bytes>,
    /// Left out: another transaction has locked it (`SkipLocked`).
    #[prost(bool, tag = "2")]
    pub skipped: bool,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Locked {
    /// Of the leader that holds the locks; `Part::term` must say the same.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// As the keys asked for.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<LockedRow>,
    /// Which of the transaction's stays among the leader's locks this is: in another one, what was locked before is lost.
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
    /// As asked for by `Lock::changed_too`.
    #[prost(bool, tag = "4")]
    pub changed: bool,
    /// All changed rows in the order of their keys, or none if the leader cannot list them.
    #[prost(message, repeated, tag = "20")]
    pub changes: Vec<ChangedRow>,
    /// The partition's schema version when the rows were read.
    #[prost(uint64, tag = "5")]
    pub schema_version: u64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Rows {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub values: Vec<Bytes>,
    /// Fewer rows than asked although the range goes on (size bound). Only what was read is locked.
    #[prost(bool, tag = "4")]
    pub more: bool,
    /// As `Locked::epoch`; 0 if nothing is locked.
    #[prost(uint64, tag = "5")]
    pub epoch: u64,
    /// As in `Locked`.
    #[prost(uint64, tag = "6")]
    pub schema_version: u64,
    /// The number of rows of each range of `Read::further` that was served. Those rows come last.
    #[prost(uint32, repeated, tag = "7")]
    pub further: Vec<u32>,
}

/// Rows of a table or of an index.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Count {
    /// The first bytes of their keys: `COUNT_PREFIX` many.
    #[prost(bytes = "bytes", tag = "1")]
    pub prefix: Bytes,
    #[prost(uint64, tag = "2")]
    pub rows: u64,
}

/// Bytes of a key that name a table and one of its indexes.
pub const COUNT_PREFIX: usize = 6;

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Staged {
    /// None: this was the last step of its kind. As `Stage::after`: nothing could be done yet, ask again a little later.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub next: Option<Bytes>,
    /// What was staged.
    #[prost(message, repeated, tag = "2")]
    pub counts: Vec<Count>,
}

/// A point in hybrid logical time, microseconds.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Stamp {
    #[prost(uint64, tag = "1")]
    pub ts: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Decision {
    /// None: aborted.
    #[prost(uint64, optional, tag = "1")]
    pub commit_ts: Option<u64>,
    /// Nothing is known any more. Who is still prepared may abort; elsewhere it may have been committed, and settled by all.
    #[prost(bool, tag = "2")]
    pub forgotten: bool,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ResponseRecord {
    /// As it was recorded: `partition::decode_outcome`. None: never executed here.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub recorded: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Kept {
    /// Asked for and not known here: their locks are gone, they cannot commit.
    #[prost(message, repeated, tag = "1")]
    pub lost: Vec<TxnId>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Nothing {}

/// What a leader answers.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Answer {
    #[prost(message, tag = "1")]
    Locked(Locked),
    #[prost(message, tag = "2")]
    Rows(Rows),
    #[prost(message, tag = "3")]
    Prepared(Stamp),
    #[prost(message, tag = "4")]
    Committed(Stamp),
    /// The request was executed before: this is what was recorded then. Nothing was changed.
    #[prost(message, tag = "5")]
    Repeated(ResponseRecord),
    #[prost(message, tag = "6")]
    Decided(Decision),
    #[prost(message, tag = "7")]
    Known(ResponseRecord),
    #[prost(message, tag = "8")]
    Kept(Kept),
    #[prost(message, tag = "9")]
    Done(Nothing),
    #[prost(message, tag = "10")]
    Staged(Staged),
    #[prost(message, tag = "11")]
    More(Nothing),
    #[prost(message, tag = "12")]
    LockTable(LockTable),
    #[prost(message, tag = "13")]
    Counted(Counted),
    #[prost(message, tag = "14")]
    Exported(Exported),
}

/// As `DEADLINE_AHEAD_US_MAX`, of a staged part.
pub const STAGED_AHEAD_US_MAX: u64 = 3_600_000_000;

/// A deadline further ahead of the clock is refused: decisions are remembered until then.
pub const DEADLINE_AHEAD_US_MAX: u64 = 60_000_000;

#[derive(Clone, PartialEq, prost::Message)]
struct WorkFrame {
    #[prost(
        oneof = "Work",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18"
    )]
    work: Option<Work>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct AnswerFrame {
    #[prost(
        oneof = "Answer",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14"
    )]
    answer: Option<Answer>,
}

impl Work {
    pub fn into_bytes(self) -> Bytes {
        WorkFrame { work: Some(self) }.encode_to_vec().into()
    }

    /// From another node.
    pub fn from_bytes(bytes: Bytes) -> Result<Self> {
        let frame = WorkFrame::decode(bytes).map_err(malformed)?;
        frame
            .work
            .ok_or_else(|| Error::unsupported("this transaction work of another node"))
    }

    /// It may be sent again after its answer was lost.
    pub fn may_repeat(&self) -> bool {
        !matches!(self, Work::Prepare(_) | Work::Commit(_))
    }

    /// The transaction it belongs to, if it is one.
    pub fn txn(&self) -> Option<TxnId> {
        match self {
            Work::Lock(w) => Some(w.txn),
            Work::Read(w) => Some(w.txn),
            Work::Prepare(w) => Some(w.part.txn),
            Work::Commit(w) => Some(w.part.txn),
            Work::Settle(w) => Some(w.txn),
            Work::Resolve(w) => Some(w.txn),
            Work::Forget(w) => Some(w.txn),
            Work::Release(w) => Some(w.txn),
            Work::Stage(w) => Some(w.txn),
            Work::Append(w) => Some(w.txn),
            Work::Withdraw(w) => Some(w.txn),
            Work::Counter(w) => Some(w.txn),
            Work::Export(_) | Work::EndReservations(_) => None,
            Work::KeepAlive(_) | Work::LookUp(_) | Work::Inspect(_) | Work::Interrupt(_) => None,
        }
    }
}

impl Answer {
    pub fn into_bytes(self) -> Bytes {
        AnswerFrame { answer: Some(self) }.encode_to_vec().into()
    }

    pub fn from_bytes(bytes: Bytes) -> Result<Self> {
        // It may say that something has happened.
        let frame = AnswerFrame::decode(bytes)
            .map_err(|error| Error::unknown(malformed(error).message()))?;
        frame
            .answer
            .ok_or_else(|| Error::unknown("a partition's answer is empty"))
    }
}

fn malformed(error: prost::DecodeError) -> Error {
    Error::internal(format!("malformed transaction message: {error}"))
}

#[cfg(test)]
mod tests;
