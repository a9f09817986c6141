//! Shares the node's memory and processors among statements and roles.
//!
//! * `heap` counts the bytes that each thread allocates.
//! * `memory` is the node's budget, and `accounts` has what each role holds of it.
//! * `bounds` gives each cache and queue its share of it, and `uses` measures them.
//! * `resident` compares the resident set with it.
//! * `statement` is the meter under which a statement is parsed, planned and run on a thread.
//! * `processors` gives those threads their turns, role by role.
//! * `loop_share` keeps a role's expensive requests from filling an event loop.
//! * `space` keeps a reserve of free disk space.
//!
//! The heap and the processors belong to the process, so this state is global. Nodes that run in
//! one process share it, under the budget of the one that started last.

pub mod accounts;
pub mod bounds;
mod heap;
pub mod loop_share;
pub mod memory;
mod processors;
pub mod resident;
mod round_robin;
pub mod space;
pub mod statement;
pub mod uses;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use heap::CountingAllocator;
pub use round_robin::RoundRobin;

/// No holder of these locks leaves their data half changed.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
