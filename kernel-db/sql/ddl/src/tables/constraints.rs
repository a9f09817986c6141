//! Adding, validating and dropping constraints.

use sqlparser::ast;

use super::columns::add_row_id;
use super::foreign_keys::{
    add_foreign_key, keys_referring_to, remove_foreign_key, validate_foreign_key,
};
use super::index::{add_index, check_key_count, check_ordered, declared_index, index_name};
use super::naming::{
    Constraint, check_constraint_name, check_relation_name, constraint_name, relation_name,
};
use super::personal::mark_from_check;
use super::storage::{rewrite, same_columns, set_options, validate_rows};
use super::texts::{References, require_boolean, stored_text};
use super::{Target, find_relation};
use crate::Change;
use crate::dependents::{Dependent, remove_dependents};
use crate::namespace::drop_views_grouping_by_key;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind;
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::catalog::{
    Catalog, CheckDef, Deferral, Index, IndexColumn, IndexMethod, IndexState, Personal, Table,
};
use kernel_sql_syntax::ddl::tables::{
    ConstraintKind, ConstraintSpec, CreateIndex, KeySpec, Name, Removal,
};

/// The positions of the columns of a key.
fn key_columns(table: &Table, names: &[String]) -> Result<Vec<usize>> {
    check_key_count(names.len())?;
    let mut positions = Vec::with_capacity(names.len());
    for name in names {
        let missing = || {
            Error::new(
                sqlstate::UNDEFINED_COLUMN,
                format!("column \"{name}\" named in key does not exist"),
            )
        };
        let position = table.visible_column(name).ok_or_else(missing)?;
        if positions.contains(&position) {
            return Err(Error::new(
                sqlstate::DUPLICATE_COLUMN,
                format!("column \"{name}\" appears twice in a key"),
            ));
        }
        positions.push(position);
    }
    Ok(positions)
}

/// Why `index` cannot become a constraint, if it cannot.
fn unfit_for_constraint(index: &Index) -> Option<&'static str> {
    let is_reordered =
        |key: &IndexColumn| key.desc || key.nulls_reversed || key.operator_class.is_some();
    if !index.unique || index.state != IndexState::Ready {
        Some("is not a unique index")
    } else if !index.is_plain() {
        Some("is a partial index or contains expressions")
    } else if index.columns.iter().any(is_reordered) {
        Some("does not have default sorting behavior")
    } else {
        None
    }
}

pub(super) fn add_constraint(
    change: &mut Change<'_>,
    target: Target,
    spec: &ConstraintSpec,
) -> Result<()> {
    let name = spec.name.as_deref();
    let not_valid = spec.not_valid && !target.is_new;
    match &spec.kind {
        ConstraintKind::Check(expr) => add_check(change, target, name, expr, not_valid),
        ConstraintKind::Key(key) => add_key(change, target, name, key, spec.deferral),
        ConstraintKind::Exclusion(create) => add_exclusion(change, target, spec, create),
        ConstraintKind::ForeignKey(key) => add_foreign_key(change, target, spec, key, not_valid),
    }
}

fn add_check(
    change: &mut Change<'_>,
    target: Target,
    name: Option<&str>,
    expr: &ast::Expr,
    not_valid: bool,
) -> Result<()> {
    let (catalog, table) = (change.shared(), change.definition(target.oid)?);
    let expr = stored_text(change, expr, Place::Row(&table))?;
    let bound = bind::bind_definition(&catalog, &table, &expr, None, "check constraint")?;
    require_boolean(&bound, "CHECK")?;
    if name == Some(Personal::CHECK) {
        return change.revise(target.oid, |table| mark_from_check(table, &expr))?;
    }
    let columns = match References::of_text(&catalog, &table, &expr).columns[..] {
        [only] => vec![table.columns[only].name.clone()],
        _ => Vec::new(),
    };
    let name = constraint_name(&table, name, &columns, "check")?;
    let check = CheckDef {
        name: name.clone(),
        expr,
        not_valid,
        comment: None,
    };
    change.revise(target.oid, |table| table.checks.push(check))?;
    match not_valid {
        true => Ok(()),
        false => validate_rows(change, target, Some(&name)),
    }
}

/// Adds a primary key or a unique constraint.
pub(super) fn add_key(
    change: &mut Change<'_>,
    target: Target,
    name: Option<&str>,
    key: &KeySpec,
    deferral: Deferral,
) -> Result<()> {
    if let Some(index) = &key.using_index {
        return adopt_index(change, target, name, index, key.primary, deferral);
    }
    let table = change.definition(target.oid)?;
    let columns = key_columns(&table, &key.columns)?;
    columns
        .iter()
        .try_for_each(|c| check_ordered(table.columns[*c].data_type))?;
    let mut index = Index {
        columns: columns.iter().copied().map(IndexColumn::of).collect(),
        include: key_columns(&table, &key.include)?,
        unique: true,
        is_constraint: true,
        deferral,
        nulls_not_distinct: key.nulls_not_distinct,
        ..Index::default()
    };
    set_options(&mut index.options, &key.options, Some(index.method))?;
    if key.primary {
        return add_primary_key(change, target, name, columns, index.include);
    }
    index.name = match name {
        Some(name) => checked_key_name(&change.catalog, &table, name)?,
        None => index_name(&change.catalog, &table, &index)?,
    };
    add_index(change, target, index, false)
}

fn add_exclusion(
    change: &mut Change<'_>,
    target: Target,
    spec: &ConstraintSpec,
    create: &CreateIndex,
) -> Result<()> {
    if matches!(create.method, IndexMethod::Gin | IndexMethod::Brin) {
        let method = create.method.name();
        let message = format!("access method \"{method}\" does not support exclusion constraints");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let table = change.definition(target.oid)?;
    let mut index = Index {
        unique: true,
        is_constraint: true,
        is_exclusion: true,
        deferral: spec.deferral,
        ..declared_index(change, &table, create)?
    };
    index.name = match &spec.name {
        Some(name) => checked_key_name(&change.catalog, &table, name)?,
        None => index_name(&change.catalog, &table, &index)?,
    };
    add_index(change, target, index, false)
}

/// A key's name is the name of a relation and of a constraint.
fn checked_key_name(catalog: &Catalog, table: &Table, name: &str) -> Result<String> {
    check_relation_name(catalog, table.meta.parent, name)?;
    check_constraint_name(table, name).map(|()| name.to_string())
}

/// Replaces the hidden row id by a primary key, which moves the rows to their new partitions.
pub(super) fn add_primary_key(
    change: &mut Change<'_>,
    target: Target,
    name: Option<&str>,
    columns: Vec<usize>,
    include: Vec<usize>,
) -> Result<()> {
    let mut table = Table::clone(&*change.definition(target.oid)?);
    if !table.hidden_row_id {
        let name = &table.name;
        let message = format!("multiple primary keys for table \"{name}\" are not allowed");
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    table.primary_key_name = match name {
        Some(name) => checked_key_name(&change.catalog, &table, name)?,
        None => relation_name(&change.catalog, &table, &[], "pkey"),
    };
    table.columns.pop();
    table.hidden_row_id = false;
    for position in &columns {
        table.columns[*position].not_null = true;
    }
    (table.primary_key, table.primary_key_include) = (columns, include);
    let values = same_columns(&table);
    rewrite(change, target, table, &values)
}

/// ADD CONSTRAINT ... USING INDEX.
fn adopt_index(
    change: &mut Change<'_>,
    target: Target,
    name: Option<&str>,
    old: &str,
    primary: bool,
    deferral: Deferral,
) -> Result<()> {
    if target.is_new {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "cannot use an existing index in CREATE TABLE",
        ));
    }
    let table = change.definition(target.oid)?;
    let refused = |code, why: &str| Err(Error::new(code, format!("index \"{old}\" {why}")));
    let position = table
        .indexes
        .iter()
        .position(|i| i.name == old && !i.is_constraint);
    let Some(position) = position else {
        let name = Name {
            schema: Some(table.schema.clone()),
            name: old.to_string(),
        };
        return match find_relation(&change.catalog, &name) {
            None => refused(sqlstate::UNDEFINED_OBJECT, "does not exist"),
            Some(_) => refused(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "belongs to a constraint or to another table",
            ),
        };
    };
    let index = &table.indexes[position];
    if let Some(why) = unfit_for_constraint(index) {
        return refused(sqlstate::WRONG_OBJECT_TYPE, why);
    }
    let name = name.unwrap_or(old);
    if name != old {
        checked_key_name(&change.catalog, &table, name)?;
        let message = format!(
            "ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"{old}\" to \"{name}\""
        );
        change.tell(message);
    }
    if !primary {
        let referring = keys_referring_to(change, &table, |key| key.parent_index == index.id)?;
        if !deferral.is_not_deferrable() && !referring.is_empty() {
            return Err(Error::unsupported(
                "deferring an index that a foreign key refers to",
            ));
        }
        return change.revise(target.oid, |table| {
            let index = &mut table.indexes[position];
            (index.name, index.is_constraint) = (name.to_string(), true);
            index.deferral = deferral;
        });
    }
    change.revise(target.oid, |table| table.indexes.remove(position))?;
    let columns = index.columns.iter().map(|key| key.column).collect();
    add_primary_key(change, target, Some(name), columns, index.include.clone())?;
    for (child, id) in keys_referring_to(change, &table, |key| key.parent_index == index.id)? {
        change.revise(child, |child| {
            let keys = child.foreign_keys.iter_mut();
            keys.filter(|key| key.id == id)
                .for_each(|key| key.parent_index = 0);
        })?;
    }
    Ok(())
}

pub(super) fn validate_constraint(
    change: &mut Change<'_>,
    target: Target,
    name: &str,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    match Constraint::required(&table, name)? {
        Constraint::Check(i) if table.checks[i].not_valid => {
            validate_rows(change, target, Some(name))?;
            change.revise(target.oid, |table| table.checks[i].not_valid = false)
        }
        Constraint::ForeignKey(i) if table.foreign_keys[i].not_valid => {
            validate_foreign_key(change, target, table.foreign_keys[i].id)?;
            change.revise(target.oid, |table| table.foreign_keys[i].not_valid = false)
        }
        Constraint::Check(_) | Constraint::ForeignKey(_) => Ok(()),
        Constraint::PrimaryKey | Constraint::Unique(_) => {
            let table = &table.name;
            let message = format!(
                "constraint \"{name}\" of relation \"{table}\" is not a foreign key or check constraint"
            );
            Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
        }
    }
}

pub(super) fn drop_constraint(
    change: &mut Change<'_>,
    target: Target,
    removal: &Removal,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    let constraint = match Constraint::required(&table, &removal.name) {
        Err(error) if removal.if_exists => {
            change.skip_missing(&error);
            return Ok(());
        }
        found => found?,
    };
    let what = format!("constraint {} on table {}", removal.name, table.name);
    match constraint {
        Constraint::Check(i) => change.revise(target.oid, |table| drop(table.checks.remove(i))),
        Constraint::ForeignKey(i) => {
            remove_foreign_key(change, target.oid, table.foreign_keys[i].id)
        }
        Constraint::Unique(i) => {
            drop_index_of(change, target, table.indexes[i].id, &what, removal.cascade)
        }
        Constraint::PrimaryKey => drop_index_of(change, target, 0, &what, removal.cascade),
    }
}

/// Drops an index, or the primary key (0). The foreign keys that refer to it need `cascade`.
pub(crate) fn drop_index_of(
    change: &mut Change<'_>,
    target: Target,
    id: u16,
    what: &str,
    cascade: bool,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    let keys = keys_referring_to(change, &table, |key| key.parent_index == id)?;
    let keys = keys
        .into_iter()
        .map(|(child, id)| Dependent::ForeignKey(child, id));
    remove_dependents(change, keys.collect(), what, cascade)?;
    if id != 0 {
        change.drop_storage(table.id, Some(id));
        return change.revise(target.oid, |table| {
            table.indexes.retain(|index| index.id != id)
        });
    }
    let mut table = Table::clone(&*change.definition(target.oid)?);
    table.primary_key_include.clear();
    (table.primary_key_comment, table.primary_index_comment) = (None, None);
    add_row_id(&mut table);
    drop_views_grouping_by_key(change, &table, what, cascade)?;
    let values = same_columns(&table);
    rewrite(change, target, table, &values)
}
