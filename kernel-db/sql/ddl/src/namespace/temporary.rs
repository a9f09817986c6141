//! Temporary objects live in a schema that belongs to one connection.
//!
//! They are stored and replicated like other objects. The connection learns of its schema through
//! the hidden setting [`TEMPORARY`], and its node drops the schema when the connection has ended.

use std::sync::Arc;

use super::drop::{remove_objects, remove_schemas};
use crate::Change;
use kernel_base::context::SettingChange;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, Object, OnCommit, PG_TEMP};
use kernel_sql_types::quote::quoted_identifier;
use kernel_sql_types::settings::{TEMPORARY, WITH_COMMIT_ACTIONS};

fn temporary_objects(catalog: &Catalog) -> Vec<Object> {
    let schema = catalog.schema(PG_TEMP).into_iter();
    let children = schema.flat_map(|schema| catalog.children(schema.meta.oid));
    children.cloned().collect()
}

pub(super) fn discard_temporary(change: &mut Change<'_>) -> Result<()> {
    let schema = change.catalog.schema(PG_TEMP).map(|schema| schema.meta.oid);
    remove_schemas(change, schema.as_slice())
}

pub(super) fn run_commit_actions(change: &mut Change<'_>) -> Result<()> {
    let with = |catalog: &Catalog, action| -> Vec<Object> {
        let has_action = move |o: &Object| o.as_table().is_some_and(|t| t.on_commit == action);
        temporary_objects(catalog)
            .into_iter()
            .filter(has_action)
            .collect()
    };
    remove_objects(change, with(&change.catalog, OnCommit::Drop))?;
    // Newest first, because a table references only older ones unless it was altered.
    let mut emptied = with(&change.catalog, OnCommit::DeleteRows);
    emptied.sort_by_key(|table| std::cmp::Reverse(table.oid()));
    for table in emptied.iter().filter_map(Object::as_table) {
        let name = quoted_identifier(&table.name);
        change.execute_on(table, &format!("DELETE FROM {PG_TEMP}.{name}"))?;
    }
    Ok(())
}

/// Tells the connection whether it has a temporary schema, if the statement has changed that.
pub(crate) fn report_temporary_schema(change: &mut Change<'_>) {
    let Some(context) = &change.env.context else {
        return;
    };
    if change.catalog.changed().next().is_none() {
        return;
    }
    let has_action = |o: &Object| {
        o.as_table()
            .is_some_and(|t| t.on_commit != OnCommit::PreserveRows)
    };
    let value = change.catalog.schema(PG_TEMP).map(|_| {
        match temporary_objects(&change.catalog).iter().any(has_action) {
            true => WITH_COMMIT_ACTIONS,
            false => "on",
        }
    });
    if value != context.setting(TEMPORARY)
        && let Some(context) = &mut change.env.context
    {
        Arc::make_mut(context).change(SettingChange {
            name: TEMPORARY.to_string(),
            value: value.map(str::to_string),
            local: false,
        });
    }
}
