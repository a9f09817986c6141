//! The process: runtime, sockets, files and timers around the state machines.
//!
//! * [`run()`] starts a node: data directory, log, stores, replicas, listeners.
//! * `event_loop` is one thread with its connections and replicas.
//! * `peers` connects the nodes.
//! * `disk` has the data directory, the log writer and the apply threads.
//! * `gateway` plans, routes and retries the clients' statements.
//! * `admin` runs the administrative jobs.
//! * `system_tables` gathers the tables of the schema `dbos` from all nodes.
//! * `monitor` records events, samples and metrics.

pub mod admin;
mod clients;
mod clock;
mod cluster;
mod disk;
mod event_loop;
mod gateway;
mod huge_pages;
mod monitor;
mod parts;
mod peers;
mod restart;
mod run;
mod system_tables;
mod timer;

pub use disk::threads;
pub use huge_pages::do_without_huge_pages;
pub use kernel_api::{Durability, NodeAddress, NodeConfig, WhenFull, protocol};
pub use restart::{Preflight, Stopped, check};
pub use run::{run, run_on, run_restartable, terminated};

/// The state store of a real node.
type State = kernel_storage::replaceable::ReplaceableState;
