//! The names that PostgreSQL chooses for indexes, constraints and sequences, and name conflicts.

use std::sync::Arc;

use super::is_temporary;
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, PG_TEMP, Schema, Table};
use kernel_sql_syntax::ddl::tables::Name;

/// The longest name in bytes that is chosen.
const NAME_BYTES_MAX: usize = 63;

fn clipped(text: &str, bytes: usize) -> &str {
    let end = (0..=bytes).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// `table_columns_label`. The longer of the first two parts is shortened until the name fits.
fn object_name(table: &str, columns: &str, label: &str) -> String {
    let separator = if columns.is_empty() { "" } else { "_" };
    let room = NAME_BYTES_MAX - label.len() - 1 - separator.len();
    let (mut first, mut second) = (table.len().min(room), columns.len().min(room));
    while first + second > room {
        match first > second {
            true => first -= 1,
            false => second -= 1,
        }
    }
    format!(
        "{}{separator}{}_{label}",
        clipped(table, first),
        clipped(columns, second)
    )
}

/// The first name of the form `table_columns_label`, `table_columns_label1`, ... that is free.
pub(super) fn choose(
    table: &str,
    columns: &[String],
    label: &str,
    is_taken: impl Fn(&str) -> bool,
) -> String {
    let columns = columns.join("_");
    let mut name = object_name(table, &columns, label);
    let mut attempt = 0_u32;
    while is_taken(&name) {
        attempt += 1;
        name = object_name(table, &columns, &format!("{label}{attempt}"));
    }
    name
}

/// A constraint of a table.
#[derive(Clone, Copy)]
pub(super) enum Constraint {
    PrimaryKey,
    /// By position in the table's list of each kind.
    Unique(usize),
    Check(usize),
    ForeignKey(usize),
}

impl Constraint {
    pub fn named(table: &Table, name: &str) -> Option<Self> {
        if !table.hidden_row_id && table.primary_key_name == name {
            return Some(Self::PrimaryKey);
        }
        let mut indexes = table.indexes.iter();
        let unique = indexes.position(|i| i.name == name && i.answers_as_constraint());
        let check = || table.checks.iter().position(|c| c.name == name);
        let key = || table.foreign_keys.iter().position(|k| k.name == name);
        (unique.map(Self::Unique))
            .or_else(|| check().map(Self::Check))
            .or_else(|| key().map(Self::ForeignKey))
    }

    /// 42704 if the table has no such constraint.
    pub fn required(table: &Table, name: &str) -> Result<Self> {
        Self::named(table, name).ok_or_else(|| {
            let table = &table.name;
            let message = format!("constraint \"{name}\" of relation \"{table}\" does not exist");
            Error::new(sqlstate::UNDEFINED_OBJECT, message)
        })
    }
}

/// 42710 if the table has a constraint of this name.
pub(super) fn check_constraint_name(table: &Table, name: &str) -> Result<()> {
    if Constraint::named(table, name).is_none() {
        return Ok(());
    }
    let message = format!(
        "constraint \"{name}\" for relation \"{}\" already exists",
        table.name
    );
    Err(Error::new(sqlstate::DUPLICATE_OBJECT, message))
}

/// The name of a new check or foreign key: the given one, or a chosen one.
pub(super) fn constraint_name(
    table: &Table,
    given: Option<&str>,
    columns: &[String],
    label: &str,
) -> Result<String> {
    let is_taken = |name: &str| Constraint::named(table, name).is_some();
    match given {
        Some(name) => check_constraint_name(table, name).map(|()| name.to_string()),
        None => Ok(choose(&table.name, columns, label, is_taken)),
    }
}

/// 42P07 if a relation in the schema has the name.
pub(super) fn check_relation_name(catalog: &Catalog, schema: u32, name: &str) -> Result<()> {
    match catalog.relation_in(schema, name) {
        None => Ok(()),
        Some(_) => Err(Error::new(
            sqlstate::DUPLICATE_TABLE,
            format!("relation \"{name}\" already exists"),
        )),
    }
}

/// Returns false, after a notice, if IF NOT EXISTS finds the name taken.
pub(super) fn may_create(
    change: &mut Change<'_>,
    schema: u32,
    name: &str,
    if_not_exists: bool,
) -> Result<bool> {
    match check_relation_name(&change.catalog, schema, name) {
        Err(error) if if_not_exists => {
            change.skip_existing(&error);
            Ok(false)
        }
        checked => checked.map(|()| true),
    }
}

/// The schema of a new table or sequence.
pub(super) fn schema_for(
    change: &mut Change<'_>,
    name: &Name,
    temporary: bool,
) -> Result<Arc<Schema>> {
    let given = name.schema.as_deref();
    if temporary && given.is_some_and(|schema| !is_temporary(schema)) {
        let message = "cannot create temporary relation in non-temporary schema";
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    change
        .catalog
        .creation_schema(given.or(temporary.then_some(PG_TEMP)))
}

/// A free name for an index or a sequence of `table`.
pub(super) fn relation_name(
    catalog: &Catalog,
    table: &Table,
    columns: &[String],
    label: &str,
) -> String {
    choose(&table.name, columns, label, |name| {
        catalog.relation_in(table.meta.parent, name).is_some()
            || Constraint::named(table, name).is_some()
    })
}
