//! What goes into the driver and what comes out.

use raft::StateRole;
use raft::eraftpb::{Entry, Message};

use kernel_base::injected_bugs::Injection;
use kernel_storage::{Checkpoint, LogWrite};

pub struct DriverConfig {
    pub node: u64,
    pub group: u32,
    /// The nodes of the first members.
    pub voters: Vec<u64>,
    /// Length of a tick in microseconds.
    pub tick_us: u64,
    pub election_ticks: usize,
    pub heartbeat_ticks: usize,
    /// See `ReplicaConfig::shares_heartbeats`.
    pub shares_heartbeats: bool,
    /// See `ReplicaConfig::sends_in_bulk`.
    pub sends_in_bulk: bool,
    /// See `ReplicaConfig::in_flight_bytes_max`.
    pub in_flight_bytes_max: u64,
    /// Bytes of written entries that stay in memory for followers that lag a little.
    pub cache_bytes_max: usize,
    /// The driver takes no proposal while so many bytes are uncommitted. A bound in raft-rs would
    /// refuse an entry that the executor has sealed already.
    pub uncommitted_bytes_max: usize,
    /// Followers hear of each commit at once; otherwise with the next entry or heartbeat, which halves the messages.
    pub tells_commits: bool,
    /// Sync every write; otherwise only changes of term and vote.
    pub sync: bool,
    /// The tail of the log may be lost (see `ReplicaConfig::log_tail_lost`).
    pub tail_lost: bool,
    pub seed: u64,
    pub injected: Injection,
}

/// What the replica has to do or to know.
pub enum Effect {
    Send(Vec<Message>),
    Write {
        token: u64,
        write: LogWrite,
        sync: bool,
    },
    /// Committed and persisted here (I9), in order, each once; with the members from each entry that changes them on.
    Committed {
        entries: Vec<Entry>,
        members: Vec<(u64, bytes::Bytes)>,
    },
    /// The state is to be replaced by this checkpoint, which has arrived; answered by `installed`. Nothing more comes until
    /// then.
    Install(Checkpoint),
    /// A member needs a checkpoint; answered by `offer`.
    WantCheckpoint,
    /// A quorum confirmed this leader after the read-index round with this number began.
    ReadConfirmed(u64),
}

/// What became of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposed {
    /// The entry is in this leader's log at (its term,) this index.
    At(u64),
    /// Not taken: a transfer is under way, or too much is uncommitted. Nothing happened.
    Refused,
    /// This node does not lead the term any more; where the data went is not known.
    Deposed,
}

/// The state of the group as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct View {
    pub role: StateRole,
    pub term: u64,
    pub leader: Option<u64>,
    pub commit: u64,
    pub first: u64,
    pub last: u64,
    pub log_bytes: u64,
}

/// A member as the leader knows it.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub node: u64,
    pub matched: u64,
    pub active: bool,
    /// A checkpoint is on its way to it.
    pub snapshot: bool,
    pub voter: bool,
}
