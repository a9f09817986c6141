//! Keeps stored SQL text valid when the objects that it names change.
//!
//! This runs at the end of every DDL statement and compares the catalogues before and after it. So
//! no statement can rename, retype or drop something without its views being checked.

use std::collections::BTreeSet;

use super::alter::stored;
use super::target::describe;
use crate::Change;
use crate::access::follow_policies;
use crate::dependents::still_needed;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::stored::renamed;
use kernel_sql_engine::bind::view::{
    ColumnUse, column_use, readers_through_functions, rename_column,
};
use kernel_sql_engine::catalog::{Catalog, ColumnDef, Object, Privileges, Table, View};

pub(crate) fn follow_changes(change: &mut Change<'_>, before: &Catalog) -> Result<()> {
    let mut before = before.clone();
    before.set_scope(change.catalog.scope().clone());
    let mut stale = BTreeSet::new();
    for oid in change.catalog.changed().collect::<Vec<_>>() {
        check_new_types(&change.catalog, &before, oid)?;
        crate::extension::check_type(&change.catalog, oid)?;
        let Some(old) = before.object(oid) else {
            continue;
        };
        follow_policies(change, &before, old)?;
        let Some(new) = change.catalog.object(oid).cloned() else {
            check_no_view(&change.catalog, &before, old)?;
            continue;
        };
        follow_columns(change, &before, old, &new)?;
        let old_name = (before.schema_name(old.meta()), old.name());
        if old_name != (change.catalog.schema_name(new.meta()), new.name()) {
            stale.extend(change.catalog.dependents(oid).map(Object::oid));
            // The policies of a table name that table.
            let policies = new.as_table().map(|table| &table.row_security.policies);
            stale.extend(policies.filter(|own| !own.is_empty()).map(|_| oid));
        }
    }
    for oid in stale {
        let mut object = stored(&change.catalog, oid)?;
        for text in object.texts_mut() {
            *text = renamed(&before, &change.catalog, text).0;
        }
        change.catalog.put(object);
    }
    Ok(())
}

/// An object that begins to use a type keeps it from being dropped, which needs USAGE.
fn check_new_types(catalog: &Catalog, before: &Catalog, oid: u32) -> Result<()> {
    if catalog.is_superuser() {
        return Ok(());
    }
    let depends = |catalog: &Catalog| catalog.object(oid).map(|own| own.meta().depends.clone());
    let old = depends(before).unwrap_or_default();
    let new = depends(catalog).into_iter().flatten();
    for used in new.filter(|used| !old.contains(used)) {
        if let Some(secured) = catalog
            .object(used)
            .filter(|own| own.is_type())
            .and_then(Object::secured)
        {
            catalog.require(secured, Privileges::USAGE)?;
        }
    }
    Ok(())
}

fn check_no_view(catalog: &Catalog, before: &Catalog, dropped: &Object) -> Result<()> {
    let mut users = catalog.dependents(dropped.oid());
    let Some(view) = users.find(|user| user.as_view().is_some()) else {
        return Ok(());
    };
    Err(in_use(&describe(before, dropped), &describe(before, view)))
}

/// Refuses to drop or retype a column that a remaining view reads from a function's rows.
fn check_no_reader_through_function(
    catalog: &Catalog,
    before: &Catalog,
    table: &Table,
    column: &str,
    is_retyped: bool,
) -> Result<()> {
    let readers = readers_through_functions(before, table, column)?;
    let Some(view) = readers
        .iter()
        .find(|view| catalog.object(view.oid()).is_some())
    else {
        return Ok(());
    };
    let user = describe(before, view);
    Err(if is_retyped {
        type_in_use(column, &user)
    } else {
        in_use(&format!("column {column} of table {}", table.name), &user)
    })
}

fn follow_columns(
    change: &mut Change<'_>,
    before: &Catalog,
    old: &Object,
    new: &Object,
) -> Result<()> {
    for (old_column, new_column) in column_pairs(old, new) {
        let is_retyped = |new: &ColumnDef| {
            old.as_table().is_some()
                && (new.data_type, new.max_len) != (old_column.data_type, old_column.max_len)
        };
        if new_column.is_some_and(|new| new.name == old_column.name && !is_retyped(new)) {
            continue;
        }
        if let Some(table) = old.as_table().filter(|_| new_column.is_none_or(is_retyped)) {
            check_no_reader_through_function(
                &change.catalog,
                before,
                table,
                &old_column.name,
                new_column.is_some(),
            )?;
        }
        let views = change
            .catalog
            .dependents(old.oid())
            .filter_map(Object::defining_view);
        for view in views.collect::<Vec<_>>() {
            let (oid, name) = (old.oid(), &old_column.name);
            let user = format!("view {}", view.name);
            match (column_use(before, &view, oid, name)?, new_column) {
                (ColumnUse::None, _) => {}
                (_, None) => {
                    let what = format!("column {name} of {}", describe(before, old));
                    return Err(in_use(&what, &user));
                }
                (_, Some(new)) if is_retyped(new) => return Err(type_in_use(name, &user)),
                (ColumnUse::Renamable, Some(new)) => {
                    let renamed = rename_column(before, &view.query, oid, name, &new.name)?;
                    put_query(change, view, renamed.0)?;
                }
                (ColumnUse::Fixed, Some(_)) => {
                    let what = format!("renaming a column that {user} joins by or reads whole");
                    return Err(Error::unsupported(what).hint("drop the view first"));
                }
            }
        }
    }
    Ok(())
}

/// Replaces the query of a view, or of the materialized view that `view` stands for.
fn put_query(change: &mut Change<'_>, view: View, query: String) -> Result<()> {
    if change.catalog.table_by_oid(view.meta.oid).is_none() {
        change.catalog.put(View { query, ..view });
        return Ok(());
    }
    change.revise(view.meta.oid, |table| {
        if let Some(own) = &mut table.materialized {
            own.query = query;
        }
    })
}

/// Each old column of a relation, and the same column afterwards unless it was dropped.
pub(crate) fn column_pairs<'a>(
    old: &'a Object,
    new: &'a Object,
) -> Vec<(&'a ColumnDef, Option<&'a ColumnDef>)> {
    match (old, new) {
        (Object::Table(old), Object::Table(new)) => {
            let after = |position| Some(&new.columns[new.position_of(old.number_of(position))?]);
            let columns = old.visible_columns().iter().enumerate();
            columns
                .map(|(position, column)| (column, after(position)))
                .collect()
        }
        (Object::View(old), Object::View(new)) => old
            .columns
            .iter()
            .zip(new.columns.iter().map(Some))
            .collect(),
        _ => Vec::new(),
    }
}

fn type_in_use(column: &str, user: &str) -> Error {
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        "cannot alter type of a column used by a view or rule",
    )
    .detail(format!("{user} depends on column \"{column}\""))
}

fn in_use(what: &str, user: &str) -> Error {
    still_needed(what)
        .detail(format!("{user} depends on {what}"))
        .hint("Drop the view first.")
}
