//! LOCK TABLE.
//!
//! PostgreSQL's eight modes map to three. No mode blocks a plain read, which uses a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Change, DdlStatement};
use kernel_base::branch;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Key, Meta, Object, Privileges, Relation, Table};
use kernel_sql_engine::exec::branch::note_table_lock;
use kernel_sql_engine::schema::{Lock, Mode};
use kernel_sql_syntax::ddl::lock_table::{LockTable, TableLockMode};
use kernel_sql_syntax::object_name;
use kernel_sql_types::errors::no_relation;

/// The lock that a mode takes, and the privileges of which the role needs one.
fn lock_of(mode: TableLockMode) -> (Mode, Privileges) {
    use TableLockMode::*;
    let writes = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    match mode {
        AccessShare => (Mode::Use, Privileges::SELECT),
        RowExclusive => (Mode::Use, writes | Privileges::INSERT),
        RowShare | ShareUpdateExclusive => (Mode::Use, writes),
        Share => (Mode::Share, writes),
        ShareRowExclusive | Exclusive | AccessExclusive => (Mode::Exclusive, writes),
    }
}

/// True for a service's table in a branch, where its definition cannot change.
fn is_fixed(catalog: &Catalog, table: &Table) -> bool {
    let rules = catalog.branch.as_ref();
    rules.is_some_and(|rules| rules.modes.of(table.id) != branch::Mode::Plain)
}

/// The tables that a view reads, as far as the owner of each view on the way may lock them.
fn tables_below(catalog: &Catalog, view: &Meta, privileges: Privileges) -> Vec<Arc<Table>> {
    let mut tables = Vec::new();
    let mut seen = BTreeSet::new();
    let mut views = vec![view];
    while let Some(view) = views.pop() {
        let may_lock = |object: &&Object| {
            let secured = object.secured();
            secured.is_some_and(|it| catalog.require_of(view.owner, it, privileges).is_ok())
        };
        let used = view.depends.iter().filter_map(|oid| catalog.object(*oid));
        for object in used.filter(may_lock).filter(|used| seen.insert(used.oid())) {
            match object {
                Object::View(inner) => views.push(&inner.meta),
                Object::Table(table) if !table.is_audit() && !is_fixed(catalog, table) => {
                    tables.push(Arc::clone(table));
                }
                _ => {}
            }
        }
    }
    tables
}

impl DdlStatement for LockTable {
    /// pg_dump takes this lock to keep its tables from changing, which those of the past never do.
    fn tag_in_the_past(&self) -> Option<&'static str> {
        matches!(self.mode, TableLockMode::AccessShare).then_some("LOCK TABLE")
    }

    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        if change.is_alone() {
            let message = "LOCK TABLE can only be used in transaction blocks";
            return Err(Error::new(sqlstate::NO_ACTIVE_SQL_TRANSACTION, message));
        }
        let (mode, privileges) = lock_of(self.mode);
        let mut locks = Vec::with_capacity(self.names.len());
        let mut tables = Vec::new();
        for name in &self.names {
            let (schema, name) = object_name(name)?;
            match change.catalog.readable_relation(schema.as_deref(), &name) {
                Some(Relation::Table(table)) if table.is_system || table.is_audit() => {}
                Some(Relation::Table(table)) => {
                    change.catalog.require(table.secured(), privileges)?;
                    if matches!(self.mode, TableLockMode::AccessShare)
                        && is_fixed(&change.catalog, table)
                    {
                        continue;
                    }
                    // Exclusive lockers queue at the object, or each could get some partitions.
                    locks.push((Lock::Catalog(Key::object(table.meta.oid)), mode));
                    locks.push((Lock::Table(table.id), mode));
                    tables.push(Arc::clone(table));
                }
                Some(Relation::View(view)) => {
                    change.catalog.require(view.secured(), privileges)?;
                    locks.push((Lock::Catalog(Key::object(view.meta.oid)), mode));
                    let below = tables_below(&change.catalog, &view.meta, privileges);
                    for table in below.into_iter().filter(|_| mode != Mode::Use) {
                        locks.push((Lock::Catalog(Key::object(table.meta.oid)), mode));
                        locks.push((Lock::Table(table.id), mode));
                        tables.push(table);
                    }
                }
                Some(_) => {
                    let message = format!("cannot lock relation \"{name}\"");
                    return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
                }
                None => return Err(no_relation(&name)),
            }
        }
        change.lock(&locks, self.no_wait)?;
        if mode != Mode::Use && change.catalog.branch.is_some() {
            change.with_executor(|ctx| {
                tables
                    .iter()
                    .try_for_each(|table| note_table_lock(table, ctx))
            })?;
        }
        Ok("LOCK TABLE".to_string())
    }
}
