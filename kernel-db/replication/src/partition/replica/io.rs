//! What goes into a replica and what comes out: the whole interface between the state machine and
//! its I/O layer.
//!
//! Times, messages, finished writes and requests are inputs; messages, writes, apply jobs and replies are outputs. The
//! I/O layer carries outputs out in the order in which they appear.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use raft::eraftpb::Message;

use super::super::Transaction;
use super::super::apply::{AppliedReport, ApplyJob};
use super::super::locks::LockLimits;
use super::super::pipelines::Place;
use super::super::standing::Standing;
use crate::txn::LargeCommits;
use crate::txn::messages::{TxnId, Work};
use crate::txn::shipping::ShippedStatement;
use kernel_base::error::Result;
use kernel_base::injected_bugs::Injection;
use kernel_base::unsent::Unsent;
use kernel_storage::{Checkpoint, LogWrite};

/// What "committed" means to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// On disk on a majority before the reply.
    Fsync,
    /// Written (write(2) returned) on a majority before the reply; synced in the background. Terms and votes are synced.
    Memory,
}

/// Everything a replica must be told at its start. All members of a group have the same values but for `node`.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// This node, from 1.
    pub node: u64,
    /// Raft group: 0 is the system group, group p + 1 is partition p.
    pub group: u32,
    /// The nodes that hold a replica.
    pub voters: Vec<u64>,
    /// This partition's number and how many there are, for `TxnEnv`.
    pub partition: u32,
    pub partitions: u32,
    /// Length of a tick in milliseconds. The I/O layer sends `Input::Tick` at that rate; what comes
    /// faster is ignored.
    pub tick_ms: u64,
    /// A follower that hears nothing for this many ticks (to twice as many) campaigns.
    pub election_ticks: usize,
    pub heartbeat_ticks: usize,
    /// A quiet leader sends heartbeats that the I/O layer may hold (`raft::heartbeat`).
    pub shares_heartbeats: bool,
    /// A leader holds its appends to the followers that a majority does not need. The I/O layer
    /// must then send `Input::SendHeld`.
    pub sends_in_bulk: bool,
    /// Steps of one transaction on the event loop (57014 past it).
    pub run_limit_steps: u64,
    /// Bytes that one statement's result may have.
    pub result_bytes_max: u64,
    /// Memory of results that wait for their clients, of all groups of the node.
    pub unsent: Arc<Unsent>,
    /// Bytes written by one transaction (54000 past it).
    pub write_set_bytes_max: usize,
    /// A batch is closed at this size of keys, values and replies.
    pub batch_bytes_max: usize,
    /// Proposed batches that are not committed yet; later requests collect in the next batch.
    pub batches_in_flight_max: usize,
    /// The leader sends a follower no further entries while this many bytes are unacknowledged.
    /// It also bounds what one step reads from the log for that follower, give or take one message.
    pub in_flight_bytes_max: u64,
    /// Requests that are waiting for execution, commit or a lease; busy past it.
    pub queue_max: usize,
    /// Bytes of log: past half of it the log is cut although a member still needs it, which then gets a checkpoint; past
    /// all of it, when what is not flushed here holds the log, requests get 53100 (I10).
    pub log_bytes_max: u64,
    /// Bytes of entries that wait for apply, and of their rows in the overlay. Nothing more is proposed past it.
    pub apply_backlog_bytes_max: u64,
    /// See `DriverConfig::cache_bytes_max`.
    pub log_cache_bytes_max: usize,
    /// See `DriverConfig::uncommitted_bytes_max`.
    pub uncommitted_bytes_max: usize,
    /// Bytes of the keys that waiting requests and standing calls watch.
    pub watched_bytes_max: usize,
    /// True while the replica's caches must give way.
    pub is_memory_short: fn() -> bool,
    /// Bytes of current state held in memory.
    pub overlay_bytes_max: usize,
    /// Client sessions remembered; the longest unused is evicted past it (I11).
    pub sessions_max: usize,
    /// Bytes of their outcomes in memory; others are read from the state store.
    pub reply_bytes_max: usize,
    /// Locks of a transaction that is not prepared go when it was silent for this long, in milliseconds.
    pub lock_lease_ms: u64,
    /// Keys and ranges locked by transactions that run elsewhere; 53200 past it.
    pub locks_max: usize,
    /// None: they follow from `locks_max`.
    pub lock_limits: Option<LockLimits>,
    /// Keys that clients may read from their own memory; what is read past it is leased to nobody.
    pub leases_max: usize,
    /// Keys of recent changes, in bytes, for transactions that ask at their end whether what they read is still so: one
    /// that began before what is kept ends with 40001.
    pub changes_bytes_max: usize,
    /// A prepared transaction, or a decision, that others do not finish in this time is asked for or told again.
    pub resolve_after_ms: u64,
    pub durability: Durability,
    /// The log may have lost its tail: the operating system went down while durability was `Memory`. The replica does not
    /// vote until it has caught up with a later leader.
    pub log_tail_lost: bool,
    /// Who led when this replica stopped, if that is known.
    pub last_leader: Option<LastLeader>,
    /// Ticks for which a member with a checkpoint on its way may show no progress.
    pub snapshot_patience_ticks: u64,
    /// Seed of election timeouts and of `TxnEnv::seed`.
    pub seed: u64,
    /// Becomes `TxnEnv::clock`. Only a transaction reads it.
    pub clock: kernel_base::clock::Clock,
    /// A bug injected by a test.
    pub injected: Injection,
}

impl ReplicaConfig {
    /// Working values for one group; the node's configuration overrides them.
    pub fn new(node: u64, group: u32, voters: Vec<u64>) -> Self {
        Self {
            node,
            group,
            voters,
            partition: group.saturating_sub(1),
            partitions: 1,
            tick_ms: 50,
            election_ticks: 10,
            heartbeat_ticks: 2,
            shares_heartbeats: false,
            sends_in_bulk: false,
            run_limit_steps: 100_000,
            result_bytes_max: 256 << 20,
            unsent: Unsent::new(256 << 20),
            write_set_bytes_max: 8 << 20,
            batch_bytes_max: 1 << 20,
            batches_in_flight_max: 3,
            in_flight_bytes_max: 8 << 20,
            queue_max: 10_000,
            log_bytes_max: 256 << 20,
            apply_backlog_bytes_max: 64 << 20,
            log_cache_bytes_max: 16 << 20,
            uncommitted_bytes_max: 64 << 20,
            watched_bytes_max: 64 << 20,
            is_memory_short: || false,
            overlay_bytes_max: 256 << 20,
            sessions_max: 4096,
            reply_bytes_max: 64 << 20,
            lock_lease_ms: 2_500,
            locks_max: 100_000,
            lock_limits: None,
            leases_max: 100_000,
            changes_bytes_max: 16 << 20,
            resolve_after_ms: 1_000,
            durability: Durability::Fsync,
            log_tail_lost: false,
            last_leader: None,
            snapshot_patience_ticks: 200,
            seed: 0,
            clock: Default::default(),
            injected: Injection::default(),
        }
    }
}

/// The node that has led a group in one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastLeader {
    pub term: u64,
    pub node: u64,
}

/// The time of an input. `mono_us` never goes back (CLOCK_MONOTONIC); `wall_us` is the system clock since the epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    pub mono_us: u64,
    pub wall_us: i64,
}

/// What a request asks for.
#[derive(Clone)]
pub enum Task {
    /// A transaction of this partition alone, run on the event loop.
    Run(Arc<dyn Transaction>),
    /// A transaction that runs again and again. It has a reply for each result.
    Stand(Arc<Standing>),
    /// Work of a transaction that runs elsewhere. The reply is an encoded `messages::Answer`.
    Txn(Arc<Work>),
    /// A statement of such a transaction. The reply is an encoded `messages::Answer`.
    Shipped(Arc<dyn ShippedStatement>),
}

impl Task {
    /// It may free those who wait: accepted even when they fill the queue, or they would wait for ever. So is each step of a
    /// transaction that `holds` locks here, as all of them may wait for its end. These are bounded too: a transaction gets its first
    /// lock only while there is room, `locks_max` bounds how many have one, and each runs one statement at a time,
    /// which asks for a few ranges at once.
    pub fn ends_waits(&self, holds: impl FnOnce(TxnId) -> bool) -> bool {
        match self {
            Task::Run(_) | Task::Stand(_) => false,
            Task::Shipped(statement) => holds(statement.txn()),
            Task::Txn(work) => match **work {
                Work::Lock(_) | Work::Read(_) | Work::LookUp(_) | Work::Counter(_) => {
                    work.txn().is_some_and(holds)
                }
                _ => true,
            },
        }
    }

    /// True if it is not refused for want of room in the log.
    pub fn read_only(&self) -> bool {
        match self {
            Task::Run(txn) => txn.read_only(),
            Task::Stand(standing) => standing.txn.read_only(),
            Task::Shipped(_) => true,
            Task::Txn(work) => !matches!(
                **work,
                Work::Prepare(_)
                    | Work::Commit(_)
                    | Work::Stage(_)
                    | Work::Append(_)
                    | Work::Counter(_)
            ),
        }
    }
}

/// Something to do here.
#[derive(Clone)]
pub struct Request {
    /// Chosen by the I/O layer, unique while the request is open; comes back in `Output::Reply`.
    pub id: u64,
    pub task: Task,
    /// (session, number) of a numbered request (I11).
    pub session: Option<(u128, u64)>,
    /// The oldest id of that session which its client still awaits. The responses of older ids are
    /// released. 0 releases none.
    pub awaits_from: u64,
    /// The highest timestamp that the sender has seen. The leader serves the request above it. The
    /// I/O layer refuses a timestamp that is too far ahead.
    pub seen: u64,
    /// Set to true by a cancel request; checked before execution.
    pub cancel: Option<Arc<AtomicBool>>,
    pub waited: Waited,
    /// None: others of its connection need not wait for it, nor it for them.
    pub place: Option<Place>,
}

impl Request {
    /// Its client has cancelled it; or is gone, and it was only waiting for a change.
    pub fn has_nobody(&self) -> bool {
        let set = |flag: &Arc<AtomicBool>| flag.load(Ordering::Relaxed);
        self.cancel.as_ref().is_some_and(set)
            || self.waited.parked && self.waited.gone.as_ref().is_some_and(set)
    }
}

/// A request's wait for a change (`Wait`).
#[derive(Clone, Debug, Default)]
pub struct Waited {
    /// Microseconds so far, here and elsewhere.
    pub us: u64,
    /// It was parked here.
    pub parked: bool,
    /// Set to true when nobody waits for the answer any more. None: that cannot be told, so that it is not parked for long.
    pub gone: Option<Arc<AtomicBool>>,
}

/// What happened.
pub enum Input {
    Tick,
    /// The tick before the one that follows, which the I/O layer has slept through.
    SkippedTick,
    /// The time of `Replica::held_until_us` has come.
    SendHeld,
    Message(Message),
    /// The write with this token, and all before it, are done as their `sync` asked.
    Persisted {
        token: u64,
    },
    /// An apply job is done, or the state was flushed (then `floor` may be 0).
    Applied(AppliedReport),
    Request(Request),
    /// The standing call of this request has got further credits.
    Resume {
        id: u64,
    },
    /// The I/O layer's inbox is drained: close the batch if the pipeline has room.
    Flush,
    /// Campaign now (bootstrap, or to take over a preferred leadership).
    Campaign,
    TransferLeader(u64),
    /// While true, the replica neither leads nor campaigns, because its disk has stalled. An only
    /// voter ignores it.
    StandAside(bool),
    /// A checkpoint was made (`StateStore::checkpoint`), or could not be.
    Checkpointed(Result<Checkpoint>),
    /// The offered checkpoint was removed.
    CheckpointGone,
    /// Truncates the log up to this index, as far as the state is durable (I10). A member that still
    /// needs those entries gets a checkpoint.
    Truncate {
        index: u64,
    },
    /// The checkpoint on its way to a member goes on; without this for `snapshot_patience_ticks` it counts as failed.
    SnapshotProgress {
        to: u64,
    },
    /// The checkpoint has arrived at a member and is installed there, or never will be.
    SnapshotDone {
        to: u64,
        arrived: bool,
    },
    /// Makes the group's members these, step by step; answered by `Output::Members` when they are, or cannot be.
    ChangeMembers {
        id: u64,
        /// The topology's that wants it, for which a `Fence` was committed; 0 before the first.
        version: u64,
        change: MemberChange,
    },
    /// Asks for the latest committed timestamp, under a valid lease; answered by `Output::SnapshotTs`.
    SnapshotTs {
        id: u64,
        large: LargeCommits,
        /// The number of the reader's branch.
        branch: Option<u32>,
    },
    /// Asks for a promise: everything at or below `ts` is applied here, and later commits are above it. Bounded as
    /// `Request::seen`.
    SnapshotAt {
        id: u64,
        ts: u64,
        large: LargeCommits,
    },
}

/// What the I/O layer has to do.
pub enum Output {
    /// To the nodes named in the messages; may be lost.
    Send(Vec<Message>),
    /// For the log writer, in order of tokens; answered by `Input::Persisted`. A failure must stop the node.
    Write {
        token: u64,
        write: LogWrite,
        sync: bool,
    },
    /// For an `ApplyQueue` or `apply::run`, in order; answered by `Input::Applied`. A failure must stop the node.
    Apply(ApplyJob),
    Reply {
        id: u64,
        result: Result<Bytes>,
        /// Nothing that the answer rests on is later; 0 if it rests on nothing.
        ts: u64,
    },
    SnapshotTs {
        id: u64,
        result: Result<u64>,
    },
    SnapshotReady {
        id: u64,
        result: Result<()>,
    },
    /// A change of members is committed; the members are in `ReplicaStatus`.
    Members {
        id: u64,
        result: Result<()>,
    },
    /// A member needs a checkpoint: `StateStore::checkpoint` with these members, off the event
    /// loop; answered by `Input::Checkpointed`.
    Checkpoint {
        members: Bytes,
    },
    Role(RoleChange),
    /// A transaction is prepared here for long: ask the coordinator's leader (`Work::Resolve`) and bring its answer here
    /// (`Work::Settle`). Comes again, more and more rarely, until it is settled.
    Resolve {
        txn: TxnId,
        coordinator: u32,
        deadline_ts: u64,
    },
    /// A transaction was decided here long ago and may not be known everywhere: settle it in the groups `others`, and when
    /// all have answered, let it be forgotten here (`Work::Forget`). Comes again as `Resolve` does.
    Finish {
        txn: TxnId,
        commit_ts: u64,
        others: Vec<u32>,
    },
    /// Entries before `index` are needed by nobody: `LogStore::truncate(group, index)`.
    Truncate {
        index: u64,
    },
}

/// One step of a change of members. A voter comes in as a learner first, and is made a voter when it has caught up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// This node copies the group's log and state from now on, without a vote.
    AddLearner(u64),
    /// By joint consensus: these are the voters, and everybody else is a member no more.
    SetVoters(Vec<u64>),
}

/// Who leads, and whether this replica executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleChange {
    pub leader: Option<u64>,
    pub term: u64,
    pub is_leader: bool,
    /// The executor is open: requests are executed here.
    pub open: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower,
    Candidate,
    Leader,
}

/// One line of `dbos.replicas`.
#[derive(Clone, Debug)]
pub struct ReplicaStatus {
    pub group: u32,
    pub node: u64,
    pub role: Role,
    pub open: bool,
    pub term: u64,
    pub leader: Option<u64>,
    pub commit: u64,
    /// Applied to the state store.
    pub applied: u64,
    /// Applied and flushed.
    pub durable: u64,
    pub first_index: u64,
    pub last_index: u64,
    /// Bytes of log between the first and the last index.
    pub log_bytes: u64,
    /// Commit timestamp of the last committed batch; 0 unless open.
    pub last_ts: u64,
    /// The other members, as the leader knows them; empty elsewhere.
    pub followers: Vec<FollowerStatus>,
    /// Voters, and those who only copy, as this replica knows them.
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
    /// Members are changing: two majorities are needed now.
    pub joint: bool,
    /// On the leader: an entry that changes the members may be in the log and is not applied yet.
    pub changing: bool,
    /// Bytes of current rows and of recorded replies in memory, and proposed batches that are not committed; 0 unless open.
    pub overlay_bytes: usize,
    pub reply_bytes: usize,
    pub batches_in_flight: usize,
    pub sessions: usize,
    /// A rollback to an earlier time would begin anew if this leader went.
    pub rolls_back: bool,
    /// Requests waiting for execution, commit or a lease.
    pub requests: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerStatus {
    pub node: u64,
    pub match_index: u64,
    /// Entries behind the leader's last.
    pub lag: u64,
    /// Heard of since the last quorum check.
    pub active: bool,
    /// A checkpoint is on its way to it.
    pub snapshot: bool,
}

/// One line of `dbos.sessions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionStatus {
    pub session: u128,
    /// Highest request number executed.
    pub newest: u64,
}
