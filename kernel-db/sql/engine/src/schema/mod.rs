//! What a transaction needs to change the schema: its private catalogue, its locks and its ids.

mod access;
mod uncommitted;

pub use access::{KeyIndexBuild, Lock, Mode, SchemaAccess};
pub use uncommitted::{PENDING, Uncommitted};
