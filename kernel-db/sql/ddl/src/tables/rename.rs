//! RENAME and SET SCHEMA. The texts of other objects follow at the end of the statement.

use super::alter::Subject;
use super::column_of;
use super::columns::check_column_name;
use super::naming::{Constraint, check_constraint_name, check_relation_name};
use super::sequence::owned_sequences;
use super::texts::put_with_renamed_identifier;
use crate::Change;
use crate::namespace::{move_object, rename_object};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Sequence, Table};

pub(super) fn rename_relation(change: &mut Change<'_>, subject: Subject, name: &str) -> Result<()> {
    match subject {
        Subject::View(oid) => rename_object(change, oid, name),
        Subject::Sequence(sequence) => rename_object(change, sequence.meta.oid, name),
        Subject::Index(table, position) => rename_index(change, &table, position, name),
        Subject::Table(table) => {
            check_relation_name(&change.catalog, table.meta.parent, name)?;
            for sequence in owned_sequences(&change.catalog, table.meta.oid) {
                let owner = Some(name.to_string());
                change.catalog.put(Sequence {
                    owner,
                    ..Sequence::clone(&sequence)
                });
            }
            let mut renamed = Table::clone(&table);
            renamed.name = name.to_string();
            if renamed.hidden_row_id {
                renamed.primary_key_name = format!("{name}_rowid");
            }
            put_with_renamed_identifier(&mut change.catalog, renamed, None)
        }
    }
}

/// Renames an index, or the primary key, together with its constraint.
fn rename_index(
    change: &mut Change<'_>,
    table: &Table,
    position: Option<usize>,
    name: &str,
) -> Result<()> {
    check_relation_name(&change.catalog, table.meta.parent, name)?;
    if position.is_none_or(|i| table.indexes[i].is_constraint) {
        check_constraint_name(table, name)?;
    }
    change.revise(table.meta.oid, |table| match position {
        Some(i) => table.indexes[i].name = name.to_string(),
        None => table.primary_key_name = name.to_string(),
    })
}

pub(super) fn rename_constraint(
    change: &mut Change<'_>,
    table: &Table,
    old: &str,
    new: &str,
) -> Result<()> {
    let (oid, name) = (table.meta.oid, new.to_string());
    match Constraint::required(table, old)? {
        Constraint::PrimaryKey => rename_index(change, table, None, new),
        Constraint::Unique(i) => rename_index(change, table, Some(i), new),
        Constraint::Check(i) => {
            check_constraint_name(table, new)?;
            change.revise(oid, |table| table.checks[i].name = name)
        }
        Constraint::ForeignKey(i) => {
            check_constraint_name(table, new)?;
            change.revise(oid, |table| table.foreign_keys[i].name = name)
        }
    }
}

pub(super) fn rename_column(
    change: &mut Change<'_>,
    table: &Table,
    old: &str,
    new: &str,
) -> Result<()> {
    let position = column_of(table, old)?;
    check_column_name(table, new)?;
    let mut table = table.clone();
    table.columns[position].name = new.to_string();
    put_with_renamed_identifier(&mut change.catalog, table, Some((old, new)))
}

pub(super) fn move_relation(change: &mut Change<'_>, subject: Subject, schema: &str) -> Result<()> {
    match subject {
        Subject::View(oid) => move_object(change, oid, schema),
        Subject::Index(..) => Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            "cannot change schema of an index",
        )),
        Subject::Sequence(sequence) if sequence.owner.is_some() => Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "cannot move an owned sequence into another schema",
        )),
        Subject::Sequence(sequence) => move_object(change, sequence.meta.oid, schema),
        Subject::Table(table) => move_table(change, &table, schema),
    }
}

/// A table takes its indexes and its sequences along.
fn move_table(change: &mut Change<'_>, table: &Table, schema: &str) -> Result<()> {
    let destination = change.catalog.creation_schema(Some(schema))?;
    if destination.meta.oid != table.meta.parent {
        let primary = (!table.hidden_row_id).then_some(&table.primary_key_name);
        for name in table.indexes.iter().map(|index| &index.name).chain(primary) {
            check_relation_name(&change.catalog, destination.meta.oid, name)?;
        }
    }
    move_object(change, table.meta.oid, schema)?;
    for sequence in owned_sequences(&change.catalog, table.meta.oid) {
        move_object(change, sequence.meta.oid, schema)?;
    }
    change.revise(table.meta.oid, |table| {
        table.schema.clone_from(&destination.name)
    })
}
