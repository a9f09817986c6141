//! Starts what tests run against: nodes, clusters and PostgreSQL.
//!
//! | A test needs | It uses |
//! |---|---|
//! | `dbos` commands in an empty data directory | [`Home`] |
//! | a cluster made by `dbos cluster up` | [`LocalCluster`] |
//! | both engines that a service must work on | [`mod@engines`] |
//! | node processes to kill, pause and restart | [`NodeProcesses`] |
//! | a node in the test's own process | [`NodeThread`] |
//! | node configuration files | [`Configs`] |
//! | a service's permission table | [`permissions`] |
//! | exact protocol messages | [`raw`] |
//! | certificates, and connections with TLS | [`tls`] |
//! | damaged copies of valid input | [`fuzz`] |
//! | PostgreSQL as an oracle | [`postgres()`] |
//! | an example of the manual | [`manual`] |
//!
//! Every value owns its directory and its loopback ports, so tests run in parallel. Dropping the
//! value stops the servers. Functions panic with a message unless they return a `Result`.
//!
//! This crate links no kernel crate. It knows a node by its configuration file and its sockets.
//! An edit of the kernel therefore recompiles no service's tests, and the kernel's unit tests can
//! use this crate without a second copy of their own types.
//!
//! The launchers of `dbos` and PostgreSQL are in `dbos-client`, because benchmarks use them too.
//!
//! Left out: a test process that is killed with SIGKILL leaves its servers running.

mod configs;
mod engines;
pub mod fuzz;
mod home;
pub mod manual;
pub mod permissions;
mod postgres;
mod processes;
pub mod raw;
pub mod small_disk;
pub mod sql;
mod thread;
pub mod tls;
mod wait;

pub use configs::Configs;
pub use dbos_client::local_postgres::LocalPostgres;
pub use dbos_client::ports::{self, free as free_ports};
pub use engines::{Engine, LocalCluster, binary, engines, leader};
pub use home::{Ended, Home};
pub use postgres::{postgres, postgres_programs};
pub use processes::{NodeProcesses, Program, child_config};
pub use rustix::process::Signal;
pub use thread::{NodeThread, Stop};
pub use wait::{PATIENCE, wait_for, wait_until, wait_within};
