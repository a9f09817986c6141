//! DROP TABLE, DROP INDEX, DROP SEQUENCE and DROP COLUMN.

use std::collections::BTreeSet;

use super::constraints::drop_index_of;
use super::foreign_keys::{keys_referring_to, maintain_key_indexes, remove_foreign_key};
use super::sequence::{identity_of, owned_sequences};
use super::texts::References;
use super::{Target, check_no_pending, column_of, complete, no_relation, system_table, wrong_kind};
use crate::Change;
use crate::dependents::{Dependent, dependents_of, release, remove_dependents};
use crate::namespace::drop_views_on;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::view::{ColumnUse, column_use};
use kernel_sql_engine::catalog::{Relation, Sequence};
use kernel_sql_syntax::ddl::tables::{DropRelations, Name, RelationKind, Removal};

/// 2BP01 for an object that is a part of `whole`.
fn is_required(what: &str, whole: &str) -> Error {
    Error::new(
        sqlstate::DEPENDENT_OBJECTS_STILL_EXIST,
        format!("cannot drop {what} because {whole} requires it"),
    )
    .hint(format!("You can drop {whole} instead."))
}

pub(super) fn drop_relations(change: &mut Change<'_>, drop: &DropRelations) -> Result<()> {
    // A name that is listed twice is looked up before its first drop.
    let before = change.shared();
    let mut tables = Vec::new();
    for name in &drop.names {
        let found = before.relation(name.schema.as_deref(), &name.name);
        if let Some(secured) = found.and_then(Relation::secured) {
            before.require_droppable(secured)?;
        }
        match (drop.kind, found) {
            (_, None) => missing_relation(change, name, drop)?,
            (RelationKind::Table, Some(Relation::Table(table))) if table.materialized.is_none() => {
                if table.is_system {
                    return Err(system_table(table));
                }
                check_no_pending(change, table, "DROP TABLE")?;
                tables.push(table.meta.oid);
            }
            (RelationKind::Index, Some(Relation::Index(table, index))) => {
                let what = format!("index {}", name.name);
                let Some(index) = index.filter(|index| !index.is_constraint) else {
                    let whole = format!("constraint {} on table {}", name.name, table.name);
                    return Err(is_required(&what, &whole));
                };
                let target = Target::existing(table.meta.oid);
                drop_index_of(change, target, index.id, &what, drop.cascade)?;
                complete(change, target)?;
            }
            (RelationKind::Sequence, Some(Relation::Sequence(sequence))) => {
                if let Some(column) = identity_of(change, sequence) {
                    return Err(is_required(&format!("sequence {}", name.name), &column));
                }
                drop_sequence(change, sequence, drop.cascade)?;
            }
            _ => return Err(wrong_kind(name, drop.kind)),
        }
    }
    remove_tables(change, &tables, drop.cascade)
}

fn missing_relation(change: &mut Change<'_>, name: &Name, drop: &DropRelations) -> Result<()> {
    let error = no_relation(&change.catalog, name, drop.kind.name());
    if !drop.if_exists {
        return Err(error);
    }
    change.skip_missing(&error);
    Ok(())
}

pub(crate) fn drop_sequence(
    change: &mut Change<'_>,
    sequence: &Sequence,
    cascade: bool,
) -> Result<()> {
    let what = format!("sequence {}", sequence.name);
    release(change, sequence.meta.oid, &what, cascade)?;
    change.catalog.remove(sequence.meta.oid);
    change.drop_rows(sequence.id);
    Ok(())
}

/// Drops tables with their sequences. They may depend on each other without `cascade`.
pub(crate) fn remove_tables(change: &mut Change<'_>, oids: &[u32], cascade: bool) -> Result<()> {
    let doomed: BTreeSet<u32> = oids.iter().copied().collect();
    let mut sequences = Vec::new();
    for oid in &doomed {
        // A view that goes first must not take one of these along.
        if change.definition(*oid)?.materialized.is_some() {
            change.revise(*oid, |table| table.materialized = None)?;
        }
    }
    for oid in &doomed {
        drop_views_on(change, *oid, None, cascade)?;
        let mut dependents = dependents_of(change, *oid);
        dependents.retain(|dependent| !doomed.contains(&dependent.oid()));
        let what = format!("table {}", change.definition(*oid)?.name);
        remove_dependents(change, dependents, &what, cascade)?;
        sequences.extend(owned_sequences(&change.catalog, *oid));
    }
    for oid in &doomed {
        let table = change.definition(*oid)?;
        let parents = table.foreign_keys.iter().map(|key| key.parent);
        for parent in parents.filter(|parent| !doomed.contains(parent)) {
            change.revise(parent, |parent| {
                parent.referenced_by.retain(|child| child != oid)
            })?;
        }
        change.catalog.remove(*oid);
        change.drop_rows(table.id);
        for emptied in &table.emptied {
            change.drop_rows(emptied.id);
        }
    }
    sequences
        .iter()
        .try_for_each(|sequence| drop_sequence(change, sequence, cascade))
}

pub(super) fn drop_named_column(
    change: &mut Change<'_>,
    target: Target,
    removal: &Removal,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    match column_of(&table, &removal.name) {
        Err(error) if removal.if_exists => {
            change.skip_missing(&error);
            Ok(())
        }
        position => drop_column(change, target, table.number_of(position?), removal.cascade),
    }
}

/// Drops the column with this number, and the table's indexes and constraints that use it.
pub(crate) fn drop_column(
    change: &mut Change<'_>,
    target: Target,
    number: u16,
    cascade: bool,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    let Some(position) = table.position_of(number) else {
        return Ok(());
    };
    let name = &table.columns[position].name;
    let what = format!("column {name} of table {}", table.name);
    drop_views_on(change, target.oid, Some(name), cascade)?;
    for key in table
        .foreign_keys
        .iter()
        .filter(|key| key.columns.contains(&number))
    {
        remove_foreign_key(change, target.oid, key.id)?;
    }
    let dependents = dependents_of_column(change, target, position)?;
    remove_dependents(change, dependents, &what, cascade)?;

    // Dropping a generated column may have moved this one.
    let (catalog, table) = (change.shared(), change.definition(target.oid)?);
    let position = table.position_of(number).unwrap_or(position);
    for index in &table.indexes {
        if References::of_index(&catalog, &table, index).has_column(position) {
            drop_index_of(change, target, index.id, &what, cascade)?;
        }
    }
    change.revise(target.oid, |own| {
        let uses = |text: &str| References::of_text(&catalog, &table, text).has_column(position);
        own.checks.retain(|check| !uses(&check.expr));
    })?;
    if table
        .primary_key
        .iter()
        .chain(&table.primary_key_include)
        .any(|c| *c == position)
    {
        drop_index_of(change, target, 0, &what, cascade)?;
    }
    maintain_key_indexes(change, target)?;
    change.revise(target.oid, |table| table.drop_column(position))?;
    let mut owned = owned_sequences(&change.catalog, target.oid);
    owned.retain(|sequence| sequence.owner_column == Some(number));
    owned
        .iter()
        .try_for_each(|sequence| drop_sequence(change, sequence, cascade))
}

/// What needs CASCADE when a column is dropped.
fn dependents_of_column(
    change: &Change<'_>,
    target: Target,
    position: usize,
) -> Result<Vec<Dependent>> {
    let (catalog, table) = (change.shared(), change.definition(target.oid)?);
    let number = table.number_of(position);
    let keys = keys_referring_to(change, &table, |key| key.parent_columns.contains(&number))?;
    let mut found: Vec<_> = keys
        .into_iter()
        .map(|(child, id)| Dependent::ForeignKey(child, id))
        .collect();
    for (other, column) in table.columns.iter().enumerate() {
        if References::of_column(&catalog, &table, column).has_column(position) {
            found.push(Dependent::Column(target.oid, table.number_of(other)));
        }
    }
    let readers = catalog
        .dependents(target.oid)
        .filter_map(|own| own.as_table()?.defining_view());
    for view in readers.filter(|view| view.meta.depends.contains(&target.oid)) {
        if column_use(&catalog, &view, target.oid, &table.columns[position].name)?
            != ColumnUse::None
        {
            found.push(Dependent::Object(view.meta.oid));
        }
    }
    let triggers = table.triggers.iter();
    let triggers = triggers.filter(|own| super::trigger::uses_column(&table, own, position));
    found.extend(triggers.map(|own| Dependent::Trigger(target.oid, own.name.clone())));
    Ok(found)
}
