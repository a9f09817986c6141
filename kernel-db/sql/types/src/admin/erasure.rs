//! The record of an erasure of personal data.

use serde::{Deserialize, Serialize};

use crate::{DataType, text};

/// How a subject column of this type spells `subject`. None if it cannot hold it.
pub fn spelling(subject: &str, data_type: DataType) -> Option<String> {
    text::to_text(&text::from_text(subject, data_type).ok()?)
}

/// What a restore needs to repeat an erasure. Oids are those of `pg_catalog`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Erasure {
    pub subject: String,
    pub database_oid: u32,
    /// Microseconds since the epoch. A later backup does not hold the values.
    pub erased_at_us: i64,
    pub tables: Vec<MarkedTable>,
}

/// The marks that a table had at an erasure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MarkedTable {
    pub oid: u32,
    pub name: String,
    pub subject: Column,
    pub columns: Vec<Column>,
}

/// Its number and its name. The name of a dropped column is empty.
pub type Column = (u16, String);
