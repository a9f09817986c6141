//! CREATE and REFRESH MATERIALIZED VIEW.
//!
//! A refresh stores the query's rows under a new storage id, as TRUNCATE and INSERT would. The old
//! rows therefore stay readable until the commit. CONCURRENTLY changes the rows in place.

use std::collections::BTreeSet;

use super::create::create_table;
use super::is_temporary;
use super::truncate::empty_table;
use crate::Change;
use crate::namespace::{define_query, find_target};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::{self, view::check};
use kernel_sql_engine::catalog::{
    Catalog, Dependencies, Index, Materialized, Object, Table, upgrade,
};
use kernel_sql_engine::exec::refresh::store_difference;
use kernel_sql_engine::exec::{ExecCtx, rebuild};
use kernel_sql_engine::plan::RowRules;
use kernel_sql_engine::prepare::{Prepared, prepare};
use kernel_sql_syntax::ddl::namespace::{CreateView, Refresh};
use kernel_sql_syntax::ddl::tables::{CreateTable, Name, TableQuery};
use kernel_sql_syntax::object_name;

/// Returns the command tag.
pub(crate) fn create_materialized(
    change: &mut Change<'_>,
    view: &CreateView,
    if_not_exists: bool,
    with_data: bool,
) -> Result<String> {
    const TAG: &str = "CREATE MATERIALIZED VIEW";
    let (schema, name) = object_name(&view.name)?;
    let parent = change.catalog.creation_schema(schema.as_deref())?;
    let exists = change.catalog.relation_in(parent.meta.oid, &name).is_some();
    let create = CreateTable {
        name: Name { schema, name },
        if_not_exists,
        query: Some(TableQuery {
            columns: view.columns.clone(),
            query: view.query.clone(),
            with_data: false,
        }),
        ..CreateTable::default()
    };
    let definition = define_query(change, &view.query, &view.columns)?;
    let mut used = definition
        .depends
        .iter()
        .filter_map(|oid| change.catalog.object(*oid));
    if is_temporary(&parent.name)
        || used.any(|own| is_temporary(change.catalog.schema_name(own.meta())))
    {
        let message = "materialized views must not use temporary objects";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    create_table(change, &create)?;
    let created = change
        .catalog
        .relation_in(parent.meta.oid, &create.name.name);
    let Some(oid) = created.and_then(|own| own.oid()).filter(|_| !exists) else {
        return Ok(TAG.to_string());
    };
    let materialized = Materialized {
        query: definition.text,
        depends: definition.depends,
        is_populated: with_data,
    };
    change.revise(oid, |table| {
        table.materialized = Some(Box::new(materialized))
    })?;
    super::complete(change, super::Target::created(oid))?;
    check_no_personal_source(&change.catalog)?;
    if let Some(view) = change.definition(oid)?.defining_view() {
        let unsupported =
            |error: Error| Error::unsupported("this query in a view").detail(error.message());
        check(&change.shared(), &view).map_err(unsupported)?;
    }
    Ok(if with_data {
        format!("SELECT {}", fill(change, oid)?)
    } else {
        TAG.to_string()
    })
}

pub(crate) fn refresh(change: &mut Change<'_>, refresh: &Refresh) -> Result<()> {
    let oid = find_target(change, &refresh.target)?.oid();
    let table = change.definition(oid)?;
    change.catalog.require_owner(table.secured())?;
    if refresh.concurrently {
        check_concurrent(&table, refresh)?;
    }
    change.lock_table(&table)?;
    if refresh.concurrently {
        change.keeps_definitions = true;
        with_query(change, oid, store_difference)?;
    } else {
        empty_table(change, &table);
    }
    change.revise(oid, |table| {
        table
            .materialized
            .iter_mut()
            .for_each(|own| own.is_populated = refresh.with_data);
    })?;
    if refresh.with_data && !refresh.concurrently {
        fill(change, oid)?;
    }
    Ok(())
}

/// PostgreSQL's conditions for CONCURRENTLY.
fn check_concurrent(table: &Table, refresh: &Refresh) -> Result<()> {
    if !refresh.with_data {
        return Err(Error::syntax(
            "CONCURRENTLY and WITH NO DATA options cannot be used together",
        ));
    }
    if !table.is_populated() {
        let message = "CONCURRENTLY cannot be used when the materialized view is not populated";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let is_key = |index: &Index| {
        index.unique
            && index.predicate.is_none()
            && index.columns.iter().all(|own| own.expression.is_none())
    };
    if table.indexes.iter().any(is_key) {
        return Ok(());
    }
    let message = format!(
        "cannot refresh materialized view \"{}\" concurrently",
        table.name
    );
    Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .hint("Create a unique index with no WHERE clause on one or more columns of the materialized view."))
}

/// Stores the query's rows, and returns their number.
fn fill(change: &mut Change<'_>, oid: u32) -> Result<u64> {
    with_query(change, oid, |query, rules, ctx| {
        rebuild::store_query(query, &[], rules, ctx)
    })
}

/// Runs `store` for the view's query, with the owner's rights.
fn with_query<T>(
    change: &mut Change<'_>,
    oid: u32,
    store: impl FnOnce(&Prepared, &RowRules, &mut ExecCtx<'_>) -> Result<T>,
) -> Result<T> {
    let table = change.definition(oid)?;
    let catalog = change.shared().as_owner_of(&table);
    let text = table.materialized.as_ref().map_or("", |own| &own.query);
    let (prepared, read) = Dependencies::record(&catalog, || prepare(&catalog, text, &[]));
    let prepared = prepared?;
    // The result of a function may have changed since the view was created.
    let declared = Vec::from_iter(
        table
            .visible_columns()
            .iter()
            .map(|column| column.data_type),
    );
    let found = Vec::from_iter(prepared.columns.iter().map(|column| column.data_type));
    if found != declared && !upgrade::has_retyped_columns(&found, &declared, &read) {
        let message = format!(
            "the query of materialized view \"{}\" has other columns now",
            table.name
        );
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let rules = bind::table_rules(&catalog, &table)?;
    change.with_executor_in(&catalog, |ctx| store(&prepared, &rules, ctx))
}

/// Neither an erasure nor a purpose would reach a copy of personal values.
pub(crate) fn check_no_personal_source(catalog: &Catalog) -> Result<()> {
    let matters = |oid: u32| match catalog.object(oid) {
        Some(Object::Table(table)) => table.personal.is_some() || table.materialized.is_some(),
        other => matches!(other, Some(Object::View(_))),
    };
    if !catalog.changed().any(matters) {
        return Ok(());
    }
    for table in catalog.all_tables() {
        let mut queue = table
            .materialized
            .as_ref()
            .map_or_else(Vec::new, |own| own.depends.clone());
        let mut seen = BTreeSet::new();
        while let Some(oid) = queue.pop() {
            match catalog.object(oid).filter(|_| seen.insert(oid)) {
                Some(Object::View(view)) => queue.extend(&view.meta.depends),
                Some(Object::Table(source)) if source.personal.is_some() => {
                    let what = "a materialized view over a table with personal columns";
                    let detail = format!("\"{}\" reads \"{}\".", table.name, source.name);
                    return Err(Error::unsupported(what)
                        .detail(detail)
                        .hint("use a plain view"));
                }
                _ => {}
            }
        }
    }
    Ok(())
}
