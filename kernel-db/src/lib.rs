//! kernel-db: the replicated transactional SQL store that holds all state of the cluster operating
//! system. This crate re-exports the crates in its folder; `ARCHITECTURE.md` describes them.
//!
//! # For users
//!
//! These paths keep working in later releases:
//!
//! * [`node`]: [`node::NodeConfig`] describes a node, [`node::run()`] starts it, and
//!   [`node::admin`] changes the members of a running cluster.
//! * [`error`], with [`Error`], [`Class`] and [`Result`].
//!
//! Applications reach a node through `dbos-client` or any PostgreSQL driver.
//!
//! # Internal
//!
//! The other paths serve this repository's tests and benchmarks, and may change in any release:
//! [`api`], [`storage`], [`raft`], [`partition`], [`txn`], [`sql`], [`wire`], [`node::protocol`]
//! and [`node::threads`].

pub use kernel_api as api;
pub use kernel_base::error;
pub use kernel_base::{Class, Error, Result};
pub use kernel_node as node;
pub use kernel_replication::{partition, raft, txn};
pub use kernel_sql as sql;
pub use kernel_storage as storage;

/// Internal: the PostgreSQL protocol towards clients, and the protocol between nodes.
pub mod wire {
    pub use kernel_api::protocol as peer;
    pub use kernel_pg_server as pg;
}
