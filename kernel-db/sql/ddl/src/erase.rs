//! Sets people's personal values to NULL: `ERASE SUBJECT 'id'`.
//!
//! Unlike UPDATE, an erasure fires no trigger and leaves no event. Both could copy the old values.

use std::sync::Arc;

use super::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Actor, Catalog, Key, NameScope, Table};
use kernel_sql_engine::prepare::prepare;
use kernel_sql_engine::schema::{Lock, Mode};
use kernel_sql_syntax::ddl::EraseSubject;
use kernel_sql_types::admin::spelling;
use kernel_sql_types::quote::{qualified, quoted_identifier, quoted_literal};

impl DdlStatement for EraseSubject {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        change.catalog.require_superuser("erase a subject")?;
        if change.is_read_only() {
            let message = "cannot execute ERASE in a read-only transaction";
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        let marked = change.catalog.tables().filter(|t| t.personal.is_some());
        let mut tables: Vec<Arc<Table>> = marked.cloned().collect();
        let locks = tables.iter().flat_map(|table| {
            let definition = Lock::Catalog(Key::object(table.meta.oid));
            [(definition, Mode::Use), (Lock::Table(table.id), Mode::Use)]
        });
        change.lock(&locks.collect::<Vec<_>>(), false)?;
        // A personal column may refer to another one, which must then be erased later.
        tables.sort_by_key(|table| !table.referenced_by.is_empty());
        let mut rows = 0;
        for table in tables {
            rows += erase_rows(change, Table::clone(&table), &[&self.0])?;
        }
        Ok(format!("ERASE {rows}"))
    }
}

pub(super) fn database_of(catalog: &Catalog, table: &Table) -> Result<u32> {
    let schema = catalog.object(table.meta.parent);
    let database = schema.map(|schema| schema.meta().parent);
    database.ok_or_else(|| Error::internal("a table without a schema"))
}

/// The catalogue as the table's owner sees it in the table's database.
pub(super) fn catalog_of_owner(change: &Change<'_>, table: &Table) -> Result<Catalog> {
    let mut catalog = change.catalog.clone();
    catalog.set_scope(Arc::new(NameScope {
        database: database_of(&change.catalog, table)?,
        actor: Actor {
            exempt: Some(table.meta.oid),
            ..Actor::definer(table.meta.owner)
        },
        ..NameScope::default()
    }));
    Ok(catalog)
}

/// Returns the number of the subjects' rows.
pub(super) fn erase_rows(
    change: &mut Change<'_>,
    mut table: Table,
    subjects: &[&str],
) -> Result<u64> {
    let Some(sql) = statement(&table, subjects) else {
        return Ok(0);
    };
    let mut catalog = catalog_of_owner(change, &table)?;
    (table.triggers, table.capture) = (Vec::new(), None);
    catalog.install(table.into());
    enforce_foreign_keys(&mut catalog);
    let catalog = Arc::new(catalog);
    let prepared = prepare(&catalog, &sql, &[])?;
    let done = change.with_executor_in(&catalog, |ctx| prepared.run_quiet(ctx, &[]))?;
    Ok(done.count)
}

/// True only in a backup from before the table was marked. Such rows cannot stay.
pub(super) fn has_personal_key(table: &Table) -> bool {
    table.primary_key.iter().any(|at| table.is_personal(*at))
}

/// None if the subject column can hold none of the subjects.
fn statement(table: &Table, subjects: &[&str]) -> Option<String> {
    let column = table.subject_column()?;
    let fits = |own: &&&str| spelling(own, column.data_type).as_deref() == Some(**own);
    let subjects = subjects.iter().filter(fits);
    let subjects: Vec<String> = subjects.map(|own| quoted_literal(own)).collect();
    let key = quoted_identifier(&column.name);
    let stored = table.personal_columns().map(|(_, column)| column);
    let mut assignments: Vec<String> = stored
        .filter(|column| column.generated.is_none())
        .map(|column| format!("{} = NULL", quoted_identifier(&column.name)))
        .collect();
    if assignments.is_empty() {
        // A row keeps the values of dropped columns until it is written again.
        let mut columns = table.visible_columns().iter();
        let plain = columns.find(|own| own.generated.is_none() && own.identity.is_none());
        let name = quoted_identifier(&plain.unwrap_or(column).name);
        assignments.push(format!("{name} = {name}"));
    }
    let name = qualified(&table.schema, &table.name);
    let action = match has_personal_key(table) {
        true => format!("DELETE FROM {name}"),
        false => format!("UPDATE {name} SET {}", assignments.join(", ")),
    };
    (!subjects.is_empty()).then(|| format!("{action} WHERE {key} IN ({})", subjects.join(", ")))
}

/// An erasure must cascade even while DISABLE TRIGGER ALL is in force.
fn enforce_foreign_keys(catalog: &mut Catalog) {
    let is_suspended =
        |table: &&Arc<Table>| table.foreign_keys.iter().any(|key| key.ignores_parent);
    for table in Vec::from_iter(catalog.all_tables().filter(is_suspended).cloned()) {
        let mut table = Arc::unwrap_or_clone(table);
        for key in &mut table.foreign_keys {
            key.ignores_parent = false;
        }
        catalog.install(table.into());
    }
}
