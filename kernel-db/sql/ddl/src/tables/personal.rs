//! The storage parameters `dbos.subject` and `dbos.personal`, and what they require of a table.
//!
//! Like the parameters of capture, they are not among a table's `reloptions`. A dump has them as
//! a CHECK constraint instead.

use super::storage::{column_positions, option_name, option_value};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Personal, Table};
use kernel_sql_types::DataType::{Int2, Int4, Int8, Text, Uuid, Varchar};

const SUBJECT: &str = "dbos.subject";
const PERSONAL: &str = "dbos.personal";

/// `option` is `name` or `name=value`.
pub(super) fn is_personal_option(option: &str) -> bool {
    [SUBJECT, PERSONAL].contains(&option_name(option))
}

pub(super) fn set_personal(table: &mut Table, options: &[String]) -> Result<()> {
    if !options.iter().any(|option| is_personal_option(option)) {
        return Ok(());
    }
    let numbers = |name: &str, current: Option<Vec<u16>>| match option_value(options, name) {
        Some(list) => column_positions(table, name, list)
            .map(|positions| positions.iter().map(|at| table.number_of(*at)).collect()),
        None => Ok(current.unwrap_or_default()),
    };
    let old = table.personal.as_ref();
    let subject: Vec<u16> = numbers(SUBJECT, old.map(|old| vec![old.subject]))?;
    let mut columns = numbers(PERSONAL, old.map(|old| old.columns.clone()))?;
    let (&[subject], false) = (&subject[..], columns.is_empty()) else {
        let message = format!("{SUBJECT} must name one column, and {PERSONAL} at least one");
        return Err(Error::invalid_parameter(message));
    };
    // A new list cannot name the dropped columns, whose values older backups still hold.
    for number in old.iter().flat_map(|old| &old.columns) {
        if table.position_of(*number).is_none() && !columns.contains(number) {
            columns.push(*number);
        }
    }
    table.personal = Some(Personal { subject, columns });
    Ok(())
}

/// Reads the condition of [`Table::marks_as_check`].
pub(super) fn mark_from_check(table: &mut Table, condition: &str) -> Result<()> {
    let positions = table.columns_in(condition);
    let numbers: Vec<u16> = positions.iter().map(|at| table.number_of(*at)).collect();
    match numbers.split_first() {
        Some((&subject, columns)) if !columns.is_empty() && condition.contains("num_nulls(") => {
            let columns = columns.to_vec();
            table.personal = Some(Personal { subject, columns });
            Ok(())
        }
        _ => {
            let message = format!("the constraint name \"{}\" is reserved", Personal::CHECK);
            Err(Error::new(sqlstate::RESERVED_NAME, message)
                .hint("it holds the marks of personal data in a dump; choose another name"))
        }
    }
}

pub(super) fn reset_personal(table: &mut Table, options: &[String]) {
    if options.iter().any(|option| is_personal_option(option)) {
        table.personal = None;
    }
}

/// Maintains [`Table::former_columns`].
pub(crate) fn note_former_columns(change: &mut Change<'_>, before: &Catalog) {
    for oid in change.catalog.changed().collect::<Vec<_>>() {
        let old = before.table_by_oid(oid);
        let old = old.filter(|old| old.capture.is_some() || old.personal.is_some());
        let (Some(old), Some(new)) = (old, change.catalog.table_by_oid(oid)) else {
            continue;
        };
        let mut new = Table::clone(new);
        for (position, column) in old.visible_columns().iter().enumerate() {
            let now = new.position_of(old.number_of(position));
            if now.is_none_or(|at| new.columns[at].name != column.name) {
                new.former_columns.insert(column.name.clone());
            }
        }
        change.catalog.put(new);
    }
}

/// Refuses any statement that leaves a table whose personal values could not be erased.
///
/// A restore must accept what was stored, even a key that is generated from a personal column.
pub(crate) fn check_personal_tables(catalog: &Catalog, is_restore: bool) -> Result<()> {
    let changed = catalog.changed();
    let tables = changed.filter_map(|oid| catalog.table_by_oid(oid));
    let mut marked = tables.filter(|table| table.personal.is_some());
    marked.try_for_each(|table| check(catalog, table, is_restore))
}

fn check(catalog: &Catalog, table: &Table, is_restore: bool) -> Result<()> {
    let refuse = |what: String, hint: &str| {
        let message = format!("{what} (table \"{}\")", table.name);
        Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message).hint(hint.to_string()))
    };
    let by_id = "identify people by an id that says nothing about them";
    let Some(subject) = table.subject_column() else {
        let hint = "first set dbos.subject to another column, or RESET it";
        return refuse("the subject column cannot be dropped".into(), hint);
    };
    let mut omitted = table.capture.iter().flat_map(|own| &own.omitted);
    if table.schema.starts_with("pg_temp") {
        let what = "a temporary table cannot have personal columns";
        return refuse(what.into(), "use a permanent table");
    } else if ![Int2, Int4, Int8, Text, Varchar, Uuid].contains(&subject.declared_type()) {
        let what = "the subject column must be an integer, a text or a uuid";
        return refuse(what.into(), by_id);
    } else if omitted.any(|number| table.position_of(*number) == table.column(&subject.name)) {
        let what = "events cannot omit the subject column";
        return refuse(what.into(), "remove it from dbos.provenance_omit");
    }
    for (position, column) in table.visible_columns().iter().enumerate() {
        if table.is_key_or_subject(position) && table.derives_from_personal(position) && !is_restore
        {
            let name = &column.name;
            let what = format!("the key \"{name}\" cannot be generated from a personal column");
            return refuse(what, by_id);
        }
    }
    for (position, column) in table.personal_columns() {
        let cannot = |what| format!("the personal column \"{}\" cannot be {what}", column.name);
        if column.name == subject.name {
            return refuse(cannot("the subject column"), by_id);
        } else if table.primary_key.contains(&position) {
            return refuse(cannot("in the primary key"), by_id);
        } else if (column.not_null || catalog.refuses_null(column.declared_type()))
            && !table.derives_from_personal(position)
        {
            let hint =
                "erasure sets it to NULL: use ALTER TABLE ... ALTER COLUMN ... DROP NOT NULL";
            return refuse(cannot("NOT NULL"), hint);
        }
    }
    Ok(())
}
