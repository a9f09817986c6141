//! What a check finds. A node sends these types to the command as JSON.

use serde::{Deserialize, Serialize};

use crate::catalog::Table;
use crate::{Value, text};

/// Of each value that a problem shows.
const VALUE_CHARS_MAX: usize = 200;
const DETAIL_CHARS_MAX: usize = 1000;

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

impl Problem {
    pub(super) fn new(kind: ProblemKind, constraint: &str, detail: &str) -> Self {
        Self {
            kind,
            constraint: constraint.to_owned(),
            detail: shortened(detail, DETAIL_CHARS_MAX),
            row: None,
        }
    }

    pub(super) fn with_row(mut self, table: &Table, row: &[Value]) -> Self {
        let shown = |value| text::to_text(value).map(|text| shortened(&text, VALUE_CHARS_MAX));
        let columns = table.visible_columns().iter().zip(row);
        let columns = columns.map(|(column, value)| (column.name.clone(), shown(value)));
        self.row = Some(columns.collect());
        self
    }
}

fn shortened(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// A stored key in a message, for a problem that has no row to show.
pub(super) fn hex(key: &[u8]) -> String {
    let value = Value::Bytea(bytes::Bytes::copy_from_slice(key));
    text::to_text(&value).unwrap_or_default()
}
