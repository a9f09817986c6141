//! Describes the problems that a check finds.

use kernel_sql_engine::catalog::Table;
use kernel_sql_types::admin::{Problem, ProblemKind};
use kernel_sql_types::{Value, text};

/// Of each value that a problem shows.
const VALUE_CHARS_MAX: usize = 200;
const DETAIL_CHARS_MAX: usize = 1000;

pub(super) fn problem(kind: ProblemKind, constraint: &str, detail: &str) -> Problem {
    Problem {
        kind,
        constraint: constraint.to_owned(),
        detail: shortened(detail, DETAIL_CHARS_MAX),
        row: None,
    }
}

pub(super) fn with_row(mut problem: Problem, table: &Table, row: &[Value]) -> Problem {
    let shown = |value| text::to_text(value).map(|text| shortened(&text, VALUE_CHARS_MAX));
    let columns = table.visible_columns().iter().zip(row);
    let columns = columns.map(|(column, value)| (column.name.clone(), shown(value)));
    problem.row = Some(columns.collect());
    problem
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
