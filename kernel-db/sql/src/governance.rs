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
    pub subject: Column,
    pub columns: Vec<Column>,
}

/// Its number and its name. The name of a dropped column is empty.
pub type Column = (u16, String);

impl Erasure {
    pub(crate) fn is_in(&self, database: u32) -> bool {
        self.database_oid == oid::object(&Meta::new(database, 0))
    }

    /// The marks for a table of an older backup.
    pub(crate) fn marks_of(&self, table: &Table) -> Vec<Personal> {
        let (name, mut all) = (qualified(&table.schema, &table.name), Vec::new());
        let number_of = |(_, name): &Column| Some(table.number_of(table.visible_column(name)?));
        for marked in &self.tables {
            let columns = marked.columns.iter();
            // A cluster and its restored copy can give one oid to different tables, so one of the
            // names must agree too.
            let agrees = marked.name == name || columns.clone().any(|c| number_of(c) == Some(c.0));
            if marked.oid == oid::table(table) && agrees {
                let columns = columns.clone().map(|(number, _)| *number).collect();
                all.push(Personal {
                    subject: marked.subject.0,
                    columns,
                });
            }
            // A migration may have replaced the table or a column by another of the same name.
            if marked.name == name
                && let Some(subject) = number_of(&marked.subject)
            {
                all.push(Personal {
                    subject,
                    columns: columns.filter_map(number_of).collect(),
                });
            }
        }
        all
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
        let former = table.former_columns.iter().map(String::as_str);
        let numbers = table.personal.iter().flat_map(|marks| &marks.columns);
        let numbers = numbers.map(|number| Value::Int2(number.cast_signed()));
        rows.push(vec![
            Value::Oid(oid::table(table)),
            Value::text(qualified(&table.schema, &table.name).as_str()),
            Value::text(subject.name.as_str()),
            array::value(DataType::Text, names.map(Value::text).collect())?,
            array::value(DataType::Text, former.map(Value::text).collect())?,
            array::value(DataType::Int2, numbers.collect())?,
        ]);
    }
    Ok(rows)
}
