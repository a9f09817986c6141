//! One partition: transactions are executed one after another by the leader of its Raft group, and what they changed is
//! replicated (H-Store's execution model on Raft).
//!
//! * [`Replica`]: one member of the group as a state machine; the leader's executor, its batches, sessions and reads.
//! * [`Overlay`]: the leader's view of the current state, uncommitted writes included.
//! * [`apply`]: committed entries become rows, on every member. [`apply_queue`] decides on which thread.
//! * [`Transaction`], [`Store`]: what is executed, and what it sees.
//! * `locks`, `queues`, `waits`, `watches`, `changes`, `records`, `in_doubt`: what transactions that run elsewhere hold, wait for, may have missed,
//!   have prepared, and have decided here (`txn::messages`); `named`: their values are in the log once.

pub mod apply;
pub mod apply_queue;
pub mod attached;
mod batch;
pub(crate) mod change_log;
mod changes;
pub mod chunk_codec;
mod decode;
mod encode;
mod executor;
mod fence;
mod in_doubt;
mod journal;
mod leases;
mod lines;
mod locks;
mod named;
mod overlay;
pub mod partners;
mod patches;
mod pipelines;
mod queues;
mod reads;
pub mod records;
mod replica;
mod runs;
mod sequences;
mod sessions;
mod staging;
mod standing;
pub mod waits;
mod watched_prefixes;
mod watches;

pub use decode::large_value_bounds;
pub use fence::Fence;
pub use journal::AppliedRows;
pub use kernel_base::transaction::{
    Budget, LEASE_US_MAX, Lease, LeaseAsk, LeaseLists, RowLock, RowWrite, SLOTS, Scan, Slot, Store,
    Transaction, TxnEnv, Wait,
};
pub use kernel_base::unsent::{Taken, Unsent};
pub use locks::LockLimits;
pub(crate) use overlay::base::count_search;
pub use overlay::view::TxnView;
pub(crate) use overlay::view::span_read;
pub use overlay::{Overlay, OverlayLimits, OverlayStats};
pub use pipelines::Place;
pub use replica::{
    Durability, FollowerStatus, Input, LastLeader, MemberChange, MemoryUse, Now, Output, Replica,
    ReplicaConfig, ReplicaStatus, Request, Role, RoleChange, SessionStatus, Task, Waited,
};
pub use sessions::{WINDOW as REQUEST_WINDOW, decode_outcome, encode_outcome, encode_outcome_for};
pub use standing::Standing;
