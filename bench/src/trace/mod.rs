//! Replays a workload trace in virtual time through the job scheduler's real policy functions.
//!
//! `swf` parses the trace, and `replay` finds each job's wait under one policy. `outcome`
//! summarises the waits, `table` stores them as rows, and `chart` draws them.

mod chart;
mod outcome;
mod replay;
mod swf;
mod table;

pub use chart::plot;
pub use outcome::Outcome;
pub use replay::{Replay, Settings};
pub use swf::Trace;
pub use table::TABLE;
