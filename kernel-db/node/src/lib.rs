//! The process: runtime, sockets, files and timers around the state machines.
//!
//! * [`run()`] starts a node: data directory, log, stores, replicas, listeners.
//! * `event_loop` is one thread with its connections and replicas; `loops` is what these threads share.
//! * `core` steps the replicas of one loop; `threads` are the log writer and apply.
//! * `group_commit` says when the log is synced.
//! * `peers` and `server` are the two ends of the connections between nodes.
//! * `certificates` loads the files of `tls_dir`; `peer_tls` secures the connections between nodes.
//! * [`protocol`] holds the messages between nodes.
//! * `gateway` plans, routes and repeats what clients ask, and changes the schema.
//! * `upkeep` does what is due by the clock.
//! * `versions` lets adjacent programs run in one cluster.
//! * `reclaim` returns disk space.
//! * `restart` holds the state of a restart that a superuser has asked for.
//! * `monitor` records events, samples and statistics for the tables of the schema `dbos`.
//!
//! * `placement` knows the nodes and where every replica is; `arrivals` fetches checkpoints.
//! * `admin` asks a running node to change the nodes.

pub mod admin;
mod arrivals;
mod busy_poll;
mod certificates;
mod clock;
mod config;
mod core;
mod datadir;
mod disks;
mod event_loop;
mod gateway;
mod group_commit;
mod handback;
mod holds;
mod huge_pages;
mod logging;
mod loops;
mod metrics;
mod monitor;
mod open;
mod peer_tls;
mod peers;
mod placement;
pub mod protocol;
mod reclaim;
mod restart;
mod run;
mod scratch;
mod server;
#[cfg(test)]
mod shell_tests;
pub mod threads;
mod timer;
mod upkeep;
mod versions;

pub use config::{Durability, NodeAddress, NodeConfig, WhenFull};
pub use huge_pages::do_without_huge_pages;
pub use restart::{Preflight, Stopped, check};
pub use run::{run, run_on, run_restartable, terminated};

/// The state store of a real node.
type State = kernel_storage::replaceable::ReplaceableState;
