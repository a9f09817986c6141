//! Branches: private copies of all rows, which cost only what they change.
//!
//! A branch is a commit stamp, its **base**, and a **delta** of ordinary rows. A delta row has the key
//! of the row that it replaces behind a prefix of the branch, and is in that row's partition. So a
//! branch is replicated, locked and committed like a table, and a call of one partition stays there.
//!
//! ```text
//! base at stamp 7     a=1  b=2  c=3
//! delta                    b=9  c deleted  d=4
//! the branch shows    a=1  b=9             d=4
//! ```
//!
//! * [`BranchStore`] shows the delta over the base to a transaction.
//! * [`registry`] lists the branches, and fences their writers when they end.
//! * [`Changes`] walks a delta for a diff or a merge.
//! * [`reads`] records which keys of the base a branch has read, and its [`TakenLock`]s.
//!
//! Nothing here knows SQL. `docs/internals/branches.md` describes the other parts.

mod changes;
mod delta;
mod modes;
pub mod reads;
pub mod registry;
mod released;
mod store;
mod taken_locks;

use crate::error::Error;
use crate::transaction::Slot;
pub use changes::{Change, Changes, Pages};
pub use delta::{Command, Lane, Space, Writer, is_branch_key, row_of, trunk_key};
pub use modes::{Mode, Modes};
pub use store::BranchStore;
pub use taken_locks::{LockKind, TakenLock};

/// The startup option that selects a branch.
pub const BRANCH: &str = "dbos.branch";
/// The setting that shows the stamp of the branch's base.
pub const BRANCH_STAMP: &str = "dbos.branch_stamp";

/// A connection with this setting reports its inputs itself.
pub const REPORTS_READS: &str = "dbos.mount";

/// What a transaction needs to know of its branch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Branch {
    /// Random. No other branch has had it.
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// Selects the storage ids of the delta. A later branch may get it again.
    #[prost(uint32, tag = "2")]
    pub number: u32,
    /// The commit stamp of the base.
    #[prost(uint64, tag = "3")]
    pub stamp: u64,
    #[prost(uint32, tag = "4")]
    pub partitions: u32,
}

impl Branch {
    /// One slot of each partition: partition p owns the slot p.
    pub fn slots(self) -> std::ops::Range<Slot> {
        0..self.partitions as Slot
    }
}

/// 0A000. `what` completes "cannot ...".
pub fn refused(what: impl std::fmt::Display) -> Error {
    let message = format!("cannot {what} in a branch");
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
        .hint("do it on the trunk, through a connection without a branch")
}

/// The error of a statement whose branch is gone.
pub fn ended() -> Error {
    let message = "the branch of this connection was merged, dropped or has expired";
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}

fn damaged() -> Error {
    Error::new(sqlstate::DATA_CORRUPTED, "a row of a branch is damaged")
}

/// The first key above `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The storage id with which a key begins.
pub fn table_of(key: &[u8]) -> u32 {
    key.first_chunk().map_or(0, |id| u32::from_be_bytes(*id))
}
