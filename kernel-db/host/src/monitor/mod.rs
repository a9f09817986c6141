//! What a node records about itself and its cluster, for the tables of the schema `dbos`.
//!
//! * [`Usage`] counts the statements of one event loop. Only that loop touches it, so counting
//!   takes no lock and allocates nothing.
//! * [`History`] holds the events and the per-second samples of the whole cluster. Every node
//!   pulls them from its peers, so a read is local and shows the past of a dead node.
//! * [`Recorder`] runs on the first loop. It takes the samples, pulls from the peers, watches the
//!   links and saves the events.
//!
//! None of this goes through Raft. It must work while partitions have no leader, and an idle
//! cluster must write no log entries. The price is that a node's last second may die with it.

mod event_file;
mod events;
mod histogram;
mod history;
mod hot_keys;
mod leadership;
mod log_writer;
pub mod logging;
pub mod metrics;
mod procedures;
mod pull;
mod reachability;
mod recorder;
mod samples;
mod statements;
mod usage;
mod utilisation;
pub mod vitals;

pub use events::{Event, EventKind};
pub use history::History;
pub use leadership::Leadership;
pub use procedures::{ObjectName, Totals};
pub use recorder::{LoopSecond, Recorder};
pub use statements::StatementKey;
pub use usage::{Answered, Usage};

/// Gets one `T` from each event loop.
pub type Sampler<T> = Box<dyn Fn() -> futures::future::LocalBoxFuture<'static, Vec<T>>>;

const SECOND_US: i64 = 1_000_000;
