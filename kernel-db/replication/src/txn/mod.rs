//! Transactions over several partitions and explicit transactions: their time, what is asked of
//! partitions for them, and how they commit. The partition's side of it is in `partition/`, the
//! gateway's in `txn_manager/`.

mod clock;
pub mod in_place;
mod large_commits;
pub mod lock_epochs;
pub mod messages;
pub mod shipping;
pub mod two_phase;

pub use clock::{HybridClock, OFFSET_MAX_US};
pub use large_commits::LargeCommits;
