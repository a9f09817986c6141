//! Real jobs: an array of processes through the scheduler, against the same processes under xargs.
//!
//! `case` is the load, which the report's figure `jobs` runs too. `comparison` runs every case on a
//! user's cluster for `dbos bench jobs`.

mod case;
mod comparison;

pub use case::{CASES, Case, SLOTS, await_worker};
pub use comparison::{Rates, Worker};
