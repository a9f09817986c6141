//! Schema changes as transactions: the private catalogue, its locks, and the rows that it commits.

mod access;
mod uncommitted;

pub use access::{Lock, Mode, RESTART, SchemaAccess};
pub use uncommitted::Uncommitted;
