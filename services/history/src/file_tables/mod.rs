//! CSV, JSON Lines and Parquet files in dbfs as the tables of the schema `files`.
//!
//! The kernel stores each table's description. A query lists and reads the files through its
//! caller's connection, so it has the caller's rights and the snapshot of the live tables. The
//! decoders are synchronous. They run on blocking threads, and fetch a piece of a file at a time.
//!
//! The layout of a CSV file (encoding, delimiter, header) is detected for each file. The spelling
//! of values (decimal mark, order of dates) belongs to the description. A value with two meanings
//! is an error, unless the description selects one.
//!
//! Left out: writes, compressed text, and filters that skip files or row groups.

mod catalog;
mod commands;
mod description;
mod infer;
mod parquet;
mod scan;
mod source;
mod text;
mod values;

pub use catalog::names;
pub use commands::{Command, run};
pub use scan::provider;

use crate::error::{SqlError, SqlState};

/// The schema in which queries find the tables.
pub const SCHEMA: &str = "files";

/// An error in a file's content. The hint names the options of `table add` that resolve it.
fn bad_file(message: impl Into<String>, hint: impl Into<String>) -> anyhow::Error {
    SqlError::new(SqlState::BAD_COPY_FILE_FORMAT, message)
        .hint(hint)
        .into()
}

fn over_limit(message: impl Into<String>) -> anyhow::Error {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).into()
}

/// The start of a value, quoted and escaped for a message.
fn excerpt(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// An option with its value, quoted so that a shell takes a file's text literally.
fn option(name: &str, value: &str) -> String {
    format!("--{name}='{}'", value.replace('\'', r"'\''"))
}
