//! Personal data: the relation `dbos.personal_tables`, and the record of an erasure.
//!
//! `bind/purpose.rs` withholds values. `ddl/erase.rs` erases them from rows, and
//! `provenance/erase.rs` from events.

use serde::{Deserialize, Serialize};

use crate::catalog::{Catalog, Meta, Personal, Table, oid};
use crate::provenance::qualified;
use crate::{DataType, Value, array, text};
use kernel_base::error::Result;

/// The setting that names a session's purpose.
pub const PURPOSE: &str = "dbos.purpose";

/// The purpose that a value of the setting names.
pub(crate) fn purpose(setting: &str) -> Option<String> {
    Some(setting.trim().to_lowercase()).filter(|name| !name.is_empty())
}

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
    /// The number of the subject column.
    pub subject: u16,
    /// The number and the name of each personal column.
    pub columns: Vec<(u16, String)>,
}

impl Erasure {
    pub(crate) fn is_in(&self, database: u32) -> bool {
        self.database_oid == oid::object(&Meta::new(database, 0))
    }

    /// A cluster and its restored copy can give one oid to different tables, so one of the names
    /// must agree too.
    pub(crate) fn marks_of(&self, table: &Table) -> Option<Personal> {
        let marked = self
            .tables
            .iter()
            .find(|own| own.oid == oid::table(table))?;
        let has_column = |(number, name): &(u16, String)| {
            (table.position_of(*number)).is_some_and(|at| table.columns[at].name == *name)
        };
        let is_same = marked.name == qualified(&table.schema, &table.name)
            || marked.columns.iter().any(has_column);
        is_same.then(|| Personal {
            subject: marked.subject,
            columns: marked.columns.iter().map(|(number, _)| *number).collect(),
        })
    }
}

/// The rows of `dbos.personal_tables`.
pub(crate) fn personal_tables(catalog: &Catalog) -> Result<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in catalog.tables() {
        let Some(subject) = table.subject_column() else {
            continue;
        };
        let names = table.personal_columns().map(|(_, own)| own.name.as_str());
        rows.push(vec![
            Value::Oid(oid::table(table)),
            Value::text(qualified(&table.schema, &table.name).as_str()),
            Value::text(subject.name.as_str()),
            array::value(DataType::Text, names.map(Value::text).collect())?,
        ]);
    }
    Ok(rows)
}
