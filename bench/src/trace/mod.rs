//! Replays a workload trace in virtual time through the job scheduler's real policy functions.

mod replay;
mod swf;

pub use replay::{Outcome, Replay, Settings};
pub use swf::Trace;
