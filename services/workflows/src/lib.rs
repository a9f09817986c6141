//! Support for applications that use the DBOS Transact libraries for durable workflows.
//!
//! * [`Workflows`] inspects, cancels, resumes, forks and recovers workflows in a system database.
//!   The libraries own and migrate its tables, so this crate installs nothing. Its statements are
//!   in `sql/`, and run on PostgreSQL too.
//! * [`Deployment`] computes the environment of an application that runs as a service.
//!
//! Arguments, results and errors are returned as the stored text. They are never deserialised,
//! because loading a pickle runs code.
//!
//! Left out: the sharded system database and the workflow archive, which are not open source.

mod deployment;
mod error;
mod inspect;
mod manage;
mod owner;
mod recovery;
mod schema;

pub use deployment::{Deployment, EXECUTOR_ID, database_name, instance_name, without_failover};
pub use error::{Error, Result};
pub use inspect::Filter;
pub use manage::{Fork, Outcome, Placement};
pub use owner::{Caller, other_owner};
pub use recovery::{BusyExecutor, Unfinished};
pub use schema::{Workflows, schemas, show_query};
