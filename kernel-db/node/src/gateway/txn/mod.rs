//! SQL in explicit and multi-partition transactions.
//!
//! `kernel_replication::txn_manager` runs them. This module turns statements into its jobs (`body`,
//! `statement`, `open`, `explicit`, `dynamic`, `implicit`).

mod body;
mod branch_ddl;
mod dynamic;
pub(super) mod encoded;
mod explicit;
mod implicit;
mod open;
mod session_locks;
mod statement;
mod stream;
mod table_move;

pub(super) use implicit::REPEATED_WITHIN;
pub(super) use open::OpenTxn;
pub(super) use session_locks::SessionLocks;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Between two looks at a cancel flag.
const CANCEL_LOOK: Duration = Duration::from_millis(20);

/// Ends when the statement was cancelled.
pub(super) async fn given_up(cancel: &AtomicBool) {
    while !cancel.load(Ordering::Relaxed) {
        tokio::time::sleep(CANCEL_LOOK).await;
    }
}

/// Ends when the statement is to be given up: by a cancel, or because its time is over.
pub(super) async fn cancelled_by(cancel: &AtomicBool, deadline: tokio::time::Instant) {
    let _ = tokio::time::timeout_at(deadline, given_up(cancel)).await;
}
