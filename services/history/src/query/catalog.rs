//! Finds the tables that a query names: in the archive, among the file tables, or in the kernel.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, bail};
use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::catalog::{
    CatalogProvider, MemoryCatalogProvider, MemorySchemaProvider, TableProvider,
};
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;

use super::live::LiveTable;
use super::snapshot::Snapshot;
use crate::archive::{self, Archive};
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;
use crate::{file_tables, questions};

const CATALOG: &str = "datafusion";
const DEFAULT_SCHEMA: &str = "public";
const ARCHIVE_SCHEMA: &str = "history";

/// Registers the table functions, and the tables that `statement` names.
pub async fn register(
    context: &SessionContext,
    snapshot: &Arc<Snapshot>,
    statement: &Statement,
) -> Result<()> {
    let archive = Archive::new(snapshot.kernel.sql().clone(), snapshot.kernel.login());
    questions::register(context, &archive);
    let catalog = Arc::new(MemoryCatalogProvider::new());
    context.register_catalog(CATALOG, catalog.clone());
    let state = context.state();
    for reference in state.resolve_table_references(statement)? {
        if reference.catalog().is_some() {
            bail!(SqlError::unsupported(format!(
                "write {reference} without its database"
            )));
        }
        let (schema, name) = (
            reference.schema().unwrap_or(DEFAULT_SCHEMA),
            reference.table(),
        );
        if catalog.schema(schema).is_none() {
            catalog.register_schema(schema, Arc::new(MemorySchemaProvider::new()))?;
        }
        let is_function = state.table_functions().contains_key(name);
        let is_visible = reference.schema().is_some()
            || is_function
            || is_in_default_schema(&snapshot.kernel, name).await?;
        if is_visible && context.table_exist(reference.clone())? {
            continue;
        }
        if is_visible && let Some(table) = find(snapshot, &archive, schema, name).await? {
            context.register_table(reference, table)?;
        } else if !is_function {
            let message = format!("relation \"{reference}\" does not exist");
            bail!(
                SqlError::new(SqlState::UNDEFINED_TABLE, message)
                    .hint("SHOW TABLES lists the tables")
            );
        }
    }
    Ok(())
}

/// Whether the session's `search_path` finds a table of this name. The planner knows only one
/// default schema, so it is an error if the table is in another.
async fn is_in_default_schema(kernel: &Kernel, name: &str) -> Result<bool> {
    let sql = include_str!("sql/visible_schema.sql");
    let Some(row) = kernel.sql().query_opt(sql, &[&name]).await? else {
        return Ok(false);
    };
    let schema: &str = row.try_get(0)?;
    if schema != DEFAULT_SCHEMA {
        bail!(SqlError::unsupported(format!(
            "search_path finds {name} in the schema {schema}: write {schema}.{name}"
        )));
    }
    Ok(true)
}

async fn find(
    snapshot: &Arc<Snapshot>,
    archive: &Arc<Archive>,
    schema: &str,
    name: &str,
) -> Result<Option<Arc<dyn TableProvider>>> {
    let own = match schema {
        ARCHIVE_SCHEMA => archive.table(name).await?,
        file_tables::SCHEMA => file_tables::provider(&snapshot.kernel, name).await?,
        _ => None,
    };
    if own.is_some() {
        return Ok(own);
    }
    let live = LiveTable::find(snapshot, schema, name).await?;
    Ok(live.map(|table| Arc::new(table) as _))
}

/// The result of `SHOW TABLES`.
pub async fn list(kernel: &Kernel) -> Result<RecordBatch> {
    let live = kernel
        .sql()
        .query(include_str!("sql/tables.sql"), &[])
        .await?;
    let files = file_tables::names(kernel).await?;
    let mut tables: BTreeMap<(&str, &str), &str> = BTreeMap::new();
    for row in &live {
        tables.insert((row.try_get(0)?, row.try_get(1)?), "live");
    }
    tables.extend(archive::TABLES.map(|name| ((ARCHIVE_SCHEMA, name), "archive")));
    tables.extend(
        files
            .iter()
            .map(|name| ((file_tables::SCHEMA, name.as_str()), "file")),
    );
    let column = |values: Vec<&str>| Arc::new(StringArray::from(values)) as ArrayRef;
    Ok(RecordBatch::try_from_iter([
        (
            "table_schema",
            column(tables.keys().map(|key| key.0).collect()),
        ),
        (
            "table_name",
            column(tables.keys().map(|key| key.1).collect()),
        ),
        ("source", column(tables.values().copied().collect())),
    ])?)
}
