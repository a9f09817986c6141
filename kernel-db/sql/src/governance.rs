//! Personal data: the relation `dbos.personal_tables`, and the marks of an erasure.
//!
//! `bind/purpose.rs` withholds values. `ddl/erase.rs` erases them from rows, and
//! `provenance/erase.rs` from events.

use crate::catalog::{Catalog, Meta, Personal, Table, oid};
use crate::provenance::qualified;
use crate::{DataType, Value, array};
use kernel_base::error::Result;
use kernel_sql_types::admin::Column;
pub use kernel_sql_types::admin::{Erasure, spelling};

/// The setting that names a session's purpose.
pub const PURPOSE: &str = "dbos.purpose";

/// The purpose that a value of the setting names.
pub(crate) fn purpose(setting: &str) -> Option<String> {
    Some(setting.trim().to_lowercase()).filter(|name| !name.is_empty())
}

pub(crate) fn is_in(erasure: &Erasure, database: u32) -> bool {
    erasure.database_oid == oid::object(&Meta::new(database, 0))
}

/// The marks for a table of an older backup.
pub(crate) fn marks_of(erasure: &Erasure, table: &Table) -> Vec<Personal> {
    let (name, mut all) = (qualified(&table.schema, &table.name), Vec::new());
    let number_of = |(_, name): &Column| Some(table.number_of(table.visible_column(name)?));
    for marked in &erasure.tables {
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
