//! The definition of foreign keys, and SET CONSTRAINTS.
//!
//! Every foreign key has an index on the referencing columns. If the table declares none, the
//! kernel maintains a hidden one. Deleting a parent row then reads and locks only its own children.

use std::sync::Arc;

use super::index::check_key_count;
use super::large_foreign_keys::{suits_join, validate_by_join};
use super::naming::{Constraint, constraint_name};
use super::storage::{build_index, take_index_id};
use super::{Target, is_temporary, named_table};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Catalog, Deferral, ForeignKey, Index, IndexColumn, IndexState, Privileges, ReferentialAction,
    Table,
};
use kernel_sql_engine::exec;
use kernel_sql_engine::plan::{Link, index_for};
use kernel_sql_syntax::ddl::tables::{ConstraintSpec, ForeignKeySpec, Name};
use kernel_sql_types::DataType;
use kernel_sql_types::cast::{CastContext, can_cast};

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::new(sqlstate::INVALID_FOREIGN_KEY, message))
}

fn named_columns(table: &Table, names: &[String]) -> Result<Vec<usize>> {
    check_key_count(names.len())?;
    let position = |name: &String| {
        table.visible_column(name).ok_or_else(|| {
            let message =
                format!("column \"{name}\" referenced in foreign key constraint does not exist");
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })
    };
    names.iter().map(position).collect()
}

fn has_duplicates(columns: &[usize]) -> bool {
    (0..columns.len()).any(|i| columns[..i].contains(&columns[i]))
}

/// The referenced columns, and the id of the unique index that has exactly these.
fn referenced_key(parent: &Table, names: &[String]) -> Result<(Vec<usize>, u16)> {
    let name = &parent.name;
    if names.is_empty() && parent.hidden_row_id {
        let message = format!("there is no primary key for referenced table \"{name}\"");
        return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
    }
    let columns = match names {
        [] => parent.primary_key.clone(),
        _ => named_columns(parent, names)?,
    };
    if has_duplicates(&columns) {
        return invalid("foreign key referenced-columns list must not contain duplicates");
    }
    let matches =
        |key: &[usize]| key.len() == columns.len() && columns.iter().all(|c| key.contains(c));
    let fits = |index: &&Index| {
        let key: Vec<usize> = index.columns.iter().map(|key| key.column).collect();
        index.is_declared_unique()
            && index.is_plain()
            && index.state == IndexState::Ready
            && matches(&key)
    };
    let primary = matches(&parent.primary_key).then_some(0);
    let mut fitting = parent.indexes.iter().filter(fits);
    let immediate = fitting.clone().find(|index| !index.is_deferrable());
    match primary.or(immediate.map(|index| index.id)) {
        Some(id) => Ok((columns, id)),
        None if fitting.next().is_some() => Err(Error::new(
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("cannot use a deferrable unique constraint for referenced table \"{name}\""),
        )),
        None => invalid(format!(
            "there is no unique constraint matching given keys for referenced table \"{name}\""
        )),
    }
}

/// Both sides must encode equal values alike, after a cast that loses nothing. The index of a
/// `citext` child may also find values that differ in case (`Side::text_fields`).
fn check_types(link: &Link) -> Result<()> {
    for (own, other) in link.child.columns.iter().zip(&link.parent.columns) {
        let (own, other) = (
            &link.child.table.columns[*own],
            &link.parent.table.columns[*other],
        );
        let (a, b) = (own.data_type, other.data_type);
        let is_text = |t| matches!(t, DataType::Text | DataType::Varchar);
        if a == b || a.is_int() && b.is_int() || (is_text(a) || a == DataType::Citext) && is_text(b)
        {
            continue;
        }
        if can_cast(a, b, CastContext::Implicit) {
            return Err(Error::unsupported(format!("a foreign key from {a} to {b}"))
                .hint("give both columns the same type"));
        }
        let message = format!(
            "foreign key constraint \"{}\" cannot be implemented",
            link.key.name
        );
        return Err(
            Error::new(sqlstate::DATATYPE_MISMATCH, message).detail(format!(
                "Key columns \"{}\" and \"{}\" are of incompatible types: {a} and {b}.",
                own.name, other.name
            )),
        );
    }
    Ok(())
}

fn check_actions(child: &Table, columns: &[usize], spec: &ForeignKeySpec) -> Result<()> {
    use ReferentialAction::{Cascade, SetDefault, SetNull};
    if let Some(name) = spec
        .delete_sets
        .iter()
        .find(|name| !spec.columns.contains(name))
    {
        let message = format!(
            "column \"{name}\" referenced in ON DELETE SET action must be part of foreign key"
        );
        return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
    }
    let assigns = matches!(spec.on_update, Cascade | SetNull | SetDefault)
        || matches!(spec.on_delete, SetNull | SetDefault);
    if assigns
        && columns
            .iter()
            .any(|c| child.columns[*c].generated.is_some())
    {
        let message = "invalid action for foreign key constraint containing generated column";
        return Err(Error::syntax(message));
    }
    Ok(())
}

/// 42501 unless the current role may refer to the columns at these positions, or to any if there
/// are none.
fn require_references(catalog: &Catalog, parent: &Table, positions: &[usize]) -> Result<()> {
    catalog.require_visible(&parent.meta)?;
    let numbers = positions.iter().map(|at| parent.number_of(*at));
    let role = catalog.current_role();
    catalog.require_on_columns(role, parent.secured(), Privileges::REFERENCES, numbers)
}

pub(super) fn add_foreign_key(
    change: &mut Change<'_>,
    target: Target,
    constraint: &ConstraintSpec,
    spec: &ForeignKeySpec,
    not_valid: bool,
) -> Result<()> {
    let mut child = Table::clone(&*change.definition(target.oid)?);
    let name = constraint_name(&child, constraint.name.as_deref(), &spec.columns, "fkey")?;
    let parent = named_table(&change.catalog, &spec.parent)?;
    require_references(&change.catalog, &parent, &[])?;
    parent.require_changeable()?;
    if is_temporary(&child.schema) != is_temporary(&parent.schema) {
        let message = "constraints may not link a temporary table and a permanent table";
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    if parent.cluster_local {
        return Err(super::duties::referenced_and_local(&parent));
    }
    let columns = named_columns(&child, &spec.columns)?;
    let cleared = named_columns(&child, &spec.delete_sets)?;
    check_actions(&child, &columns, spec)?;
    let (parent_columns, parent_index) = referenced_key(&parent, &spec.parent_columns)?;
    require_references(&change.catalog, &parent, &parent_columns)?;
    if columns.len() != parent_columns.len() {
        return invalid("number of referencing and referenced columns for foreign key disagree");
    }
    if has_duplicates(&columns) {
        return Err(Error::unsupported(
            "a foreign key that lists a column twice",
        ));
    }
    let numbers = |table: &Table, positions: &[usize]| -> Vec<u16> {
        positions.iter().map(|c| table.number_of(*c)).collect()
    };
    let id = take_index_id(&mut child)?;
    child.foreign_keys.push(ForeignKey {
        id,
        name,
        columns: numbers(&child, &columns),
        parent: parent.meta.oid,
        parent_columns: numbers(&parent, &parent_columns),
        parent_index,
        on_delete: spec.on_delete,
        on_update: spec.on_update,
        delete_sets: numbers(&child, &cleared),
        match_full: spec.match_full,
        deferral: constraint.deferral,
        not_valid,
        comment: None,
        ignores_child: false,
        ignores_parent: false,
    });
    change.catalog.put(child);
    change.revise(parent.meta.oid, |parent| {
        if !parent.referenced_by.contains(&target.oid) {
            parent.referenced_by.push(target.oid);
        }
    })?;
    match not_valid {
        true => checked_link(change, target, id).map(drop),
        false => validate_foreign_key(change, target, id),
    }
}

/// Resolves a foreign key of the target, and checks the types of its columns.
pub(super) fn checked_link(change: &mut Change<'_>, target: Target, id: u16) -> Result<Link> {
    maintain_key_indexes(change, target)?;
    let child = change.definition(target.oid)?;
    let key = child.foreign_keys.iter().find(|key| key.id == id);
    let key = key.ok_or_else(|| Error::internal("a foreign key vanished"))?;
    let link = Link::new(&child, key, &change.definition(key.parent)?)?;
    check_types(&link).map(|()| link)
}

pub(super) fn validate_foreign_key(change: &mut Change<'_>, target: Target, id: u16) -> Result<()> {
    let link = checked_link(change, target, id)?;
    if target.is_new {
        return Ok(());
    }
    change.lock_table(&link.child.table)?;
    change.lock_table(&link.parent.table)?;
    if suits_join(change, &link)? {
        return validate_by_join(change, &link);
    }
    change.with_executor(|ctx| exec::validate_foreign_key(&link, ctx))
}

pub(crate) fn remove_foreign_key(change: &mut Change<'_>, child: u32, id: u16) -> Result<()> {
    let unreferenced = change.revise(child, |table| {
        let position = table.foreign_keys.iter().position(|key| key.id == id)?;
        let parent = table.foreign_keys.remove(position).parent;
        let mut others = table.foreign_keys.iter();
        others.all(|key| key.parent != parent).then_some(parent)
    })?;
    match unreferenced {
        Some(parent) => change.revise(parent, |p| p.referenced_by.retain(|oid| *oid != child)),
        None => Ok(()),
    }
}

/// The foreign keys to `parent` that are `wanted`, each as its table's oid and its id.
pub(super) fn keys_referring_to(
    change: &Change<'_>,
    parent: &Table,
    wanted: impl Fn(&ForeignKey) -> bool,
) -> Result<Vec<(u32, u16)>> {
    let mut found = Vec::new();
    for oid in &parent.referenced_by {
        let child = change.definition(*oid)?;
        let keys = child.foreign_keys.iter();
        let keys = keys.filter(|key| key.parent == parent.meta.oid && wanted(key));
        found.extend(keys.map(|key| (*oid, key.id)));
    }
    Ok(found)
}

/// Builds a hidden index for each foreign key that lacks one, and drops those not needed.
pub(super) fn maintain_key_indexes(change: &mut Change<'_>, target: Target) -> Result<()> {
    let old = change.definition(target.oid)?;
    if old.foreign_keys.is_empty() && old.key_indexes.is_empty() {
        return Ok(());
    }
    let mut table = Table::clone(&old);
    let mut unused = std::mem::take(&mut table.key_indexes);
    let mut added = Vec::new();
    for key in &old.foreign_keys {
        let columns = table.positions_of(&key.columns).unwrap_or_default();
        if index_for(&table, &columns).is_some() {
            continue;
        }
        let columns: Vec<IndexColumn> = columns.into_iter().map(IndexColumn::of).collect();
        let fits = |index: &Index| index.columns == columns && index.state == IndexState::Ready;
        if let Some(position) = unused.iter().position(fits) {
            table.key_indexes.push(unused.remove(position));
            continue;
        }
        let id = take_index_id(&mut table)?;
        let index = Index {
            id,
            name: key.name.clone(),
            columns,
            ..Index::default()
        };
        table.key_indexes.push(index.clone());
        added.push(index);
    }
    change.catalog.put(table);
    for index in unused {
        change.drop_storage(old.id, Some(index.id));
    }
    added
        .iter()
        .try_for_each(|index| build_index(change, target, index))
}

/// Drops the hidden indexes that a declared index of the table with this storage id has made
/// unnecessary. Returns true if there were any.
pub(crate) fn drop_replaced_key_indexes(change: &mut Change<'_>, id: u32) -> Result<bool> {
    let table = change.catalog.table_by_id(id).cloned();
    let Some(table) = table.filter(|table| !table.key_indexes.is_empty()) else {
        return Ok(false);
    };
    maintain_key_indexes(change, Target::existing(table.meta.oid))?;
    Ok(change.definition(table.meta.oid)?.key_indexes != table.key_indexes)
}

pub(super) fn alter_constraint(
    change: &mut Change<'_>,
    target: Target,
    name: &str,
    deferral: Deferral,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    let Constraint::ForeignKey(i) = Constraint::required(&table, name)? else {
        let table = &table.name;
        let message = format!(
            "constraint \"{name}\" of relation \"{table}\" is not a foreign key constraint"
        );
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    };
    change.revise(target.oid, |table| {
        table.foreign_keys[i].deferral = deferral
    })
}

pub(super) fn set_constraints(
    change: &mut Change<'_>,
    names: Option<&[Name]>,
    deferred: bool,
) -> Result<()> {
    if let Some([name]) = names
        && name.schema.as_deref() == Some("pg_catalog")
    {
        if name.name == "self_references" {
            return change.with_executor(|ctx| exec::Deferred::set_self_references(deferred, ctx));
        } else if name.name == "copy_triggers" {
            return change.with_executor(|ctx| exec::set_copying(deferred, ctx));
        }
    }
    let mut ids = Vec::new();
    for name in names.unwrap_or_default() {
        for (table, constraint) in constraints_named(&change.catalog, name)? {
            match constraint {
                Constraint::ForeignKey(i)
                    if table.foreign_keys[i].deferral != Deferral::NotDeferrable =>
                {
                    let id = (table.meta.oid, table.foreign_keys[i].id);
                    ids.push(exec::ConstraintId::ForeignKey(id));
                }
                Constraint::Unique(i) if table.indexes[i].is_deferrable() => {
                    ids.push(exec::ConstraintId::Unique {
                        table: table.meta.oid,
                        index: table.indexes[i].id,
                    });
                }
                _ if deferred => {
                    let message = format!("constraint \"{}\" is not deferrable", name.name);
                    return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
                }
                _ => {}
            }
        }
    }
    change.with_executor(|ctx| exec::set_constraints(names.map(|_| &ids[..]), deferred, ctx))
}

/// The constraints of this name in the first schema on the path that has any.
fn constraints_named(catalog: &Catalog, name: &Name) -> Result<Vec<(Arc<Table>, Constraint)>> {
    let schemas = catalog.search(name.schema.as_deref());
    for schema in schemas
        .into_iter()
        .filter_map(|schema| catalog.schema(schema))
    {
        let tables = catalog
            .children(schema.meta.oid)
            .filter_map(|object| object.as_table());
        let found: Vec<_> = tables
            .filter_map(|table| {
                Constraint::named(table, &name.name).map(|found| (Arc::clone(table), found))
            })
            .collect();
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Err(Error::new(
        sqlstate::UNDEFINED_OBJECT,
        format!("constraint \"{}\" does not exist", name.name),
    ))
}
