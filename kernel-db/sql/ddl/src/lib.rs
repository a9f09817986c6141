//! Schema changes: DDL statements, the rows that they commit, and what a backup holds.
//!
//! The executor runs DDL like any other statement, through [`DdlExecutor`]. A `Change` edits the
//! transaction's private catalogue, and reads and writes rows through the transaction's store.
//! [`schema`] turns that catalogue into rows of the system group when the transaction commits.

mod access;
mod backfill_end;
pub mod backup;
mod branch;
mod buffer;
mod change;
mod constants;
mod dependents;
mod enums;
mod erase;
mod erase_restored;
mod erase_snapshot;
mod extension;
mod formats;
mod function;
mod lock_table;
mod namespace;
mod options;
mod overloads;
mod restore;
pub mod schema;
mod statement;
mod tables;
mod types;

use access::role_uses;
use change::Change;
use change::kept_until_us;
pub use statement::DdlExecutor;
use statement::DdlStatement;
