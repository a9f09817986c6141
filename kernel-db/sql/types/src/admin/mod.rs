//! What the administrative statements take and return: backups, checks, erasures and rollbacks.
//!
//! The engine and the command line both use these types, so they are below both.

pub mod changes;
mod check;
mod erasure;
mod records;
mod step;

use serde::{Deserialize, Serialize};

pub use check::{Problem, ProblemKind, Report, TableName};
pub use erasure::{Column, Erasure, MarkedTable, spelling};
pub use records::{EVERY_PARTITION, Record, Records};
pub use step::Step;

/// The SQLSTATE with which a backup must start over at a new snapshot.
pub const SNAPSHOT_LOST: &str = sqlstate::SNAPSHOT_TOO_OLD;

const ROLE_PREFIX: &str = "dbos_join_";
const ROLE_DIGITS: usize = 16;

/// True for the name of a join token's role. Such a name needs no quotes.
pub fn is_join_role(name: &str) -> bool {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let is_id = |id: &str| id.len() == ROLE_DIGITS && id.bytes().all(is_digit);
    name.strip_prefix(ROLE_PREFIX).is_some_and(is_id)
}

/// An object whose definition a rollback changes, or whose protection it keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedObject {
    pub kind: String,
    pub name: String,
    /// `restored`, `reverted` or `dropped`; or a sentence that says what is kept.
    pub change: String,
}
