//! What `dbos cluster check` finds. A node sends these types to the command as JSON.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableName {
    pub database: String,
    pub schema: String,
    pub table: String,
    /// `Table::object_id`.
    pub id: u32,
}

/// The result of one step.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The table was rewritten since the last step, so this step has started at its beginning.
    pub restarted: bool,
    pub rows: u64,
    pub entries: u64,
    pub problems: Vec<Problem>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// The row has no parent, or mixes NULL and other values under MATCH FULL.
    ForeignKey,
    /// Another row has the same values in a unique index.
    DuplicateKey,
    /// An index lacks the row's entry.
    MissingEntry,
    /// An index has an entry that belongs to no row.
    StrayEntry,
    /// The row cannot be decoded, or is not stored under its primary key.
    DamagedRow,
    /// A value breaks the type modifier of its column.
    ForbiddenValue,
    /// A definition has a constant whose value depends on the session.
    UnfixedConstant,
    /// An index or a generated column depends on the settings of the row's writer.
    NotImmutable,
    /// An earlier release has computed the index's expressions otherwise.
    OutdatedIndex,
    /// An earlier release has computed a generated column or a CHECK otherwise for the row.
    OutdatedValue,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Problem {
    pub kind: ProblemKind,
    /// The name of the constraint or index.
    pub constraint: String,
    pub detail: String,
    /// The row's columns, with their values as text. None if there is no readable row.
    pub row: Option<Vec<(String, Option<String>)>>,
}
