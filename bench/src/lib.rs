//! Load generators for the services, the same driver, SQL and pipelining for every target.
//!
//! A benchmark installs the service's SQL on the target, offers load ([`load`]), and checks at the end that the target's
//! tables hold what was acknowledged. It measures; it never judges speed.

pub mod analytics;
mod compute;
mod counted;
pub mod fdatasync;
pub mod files;
pub mod jobs;
pub mod load;
pub mod messages;
pub mod peers;
pub mod plot;
mod pool;
mod processors;
pub mod provenance;
pub mod queues;
mod removal;
mod report;
mod run;
pub mod sched;
mod summary;
mod target;
pub mod trace;
mod transfers;
pub mod workflow;

pub use counted::Counted;
pub use pool::Pool;
pub use processors::{Processors, Thread, Ticks};
pub use report::{BeforeAfter, Cache, Latency, Report, Timed};
pub use run::{IN_FLIGHT_TRIED, Kind, Options, Progress, Run, clean_up, measure, run};
pub use target::{PEERS, Target};

/// Equal terms for all: the load generator, the disk's probe and every server that this process starts, PostgreSQL too, get the
/// short time slices that nodes take for the threads on the way of a commit. So what is measured is the target, not how long the
/// scheduler lets others finish their slices. To be called before a target is made.
pub fn shorten_slices() {
    if let Err(error) = timeslice::shorten_all() {
        tracing::warn!(
            "no short time slices: latencies hold milliseconds of the scheduler: {error}"
        );
    }
}
