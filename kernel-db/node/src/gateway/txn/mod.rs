//! SQL in explicit and multi-partition transactions.
//!
//! `kernel_replication::gateway` runs them. This module turns statements into its jobs (`body`,
//! `open`, `block`, `dynamic`, `oneshot`), and gives it the node as its environment (`env`).

mod block;
pub(crate) mod body;
mod dynamic;
mod env;
mod oneshot;
mod open;
mod scans;
mod session_locks;

pub(super) use env::{cancelled_by, given_up, start};
pub(super) use kernel_replication::gateway::cancelled;
pub(super) use open::OpenTxn;
pub(super) use session_locks::SessionLocks;

use kernel_base::error::Error;

/// It used up its steps on the core.
pub(super) fn is_too_long(error: &Error) -> bool {
    error.is_retry(kernel_replication::partition::TOO_LONG)
}
