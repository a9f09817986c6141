//! REINDEX builds each index again under a new id, so the old entries serve until the commit.
//!
//! The primary key and the system relations have no entries to build.

use std::sync::Arc;

use super::foreign_keys::keys_referring_to;
use super::index::add_index;
use super::{
    Target, check_no_pending, complete, find_relation, no_relation, owned_table, wrong_kind,
};
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::bind_definition;
use kernel_sql_engine::catalog::{
    Catalog, Dependencies, Index, IndexState, Key, Relation, Table, no_schema,
};
use kernel_sql_engine::plan::Expr;
use kernel_sql_syntax::ddl::reindex::{Reindex, Scope};
use kernel_sql_syntax::ddl::tables::{Name, RelationKind};

impl DdlStatement for Reindex {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        if self.is_concurrent {
            change.require_alone("REINDEX CONCURRENTLY")?;
        } else if !matches!(self.scope, Scope::Index | Scope::Table) {
            change.require_alone(&format!("REINDEX {:?}", self.scope).to_uppercase())?;
        }
        let (schema, name) = match &self.name[..] {
            [name] => (None, name),
            [schema, name] => (Some(schema), name),
            [database, schema, name] => {
                change.catalog.check_database(database)?;
                (Some(schema), name)
            }
            _ => {
                return Err(Error::syntax(
                    "improper qualified name (too many dotted names)",
                ));
            }
        };
        let name = Name {
            schema: schema.cloned(),
            name: name.clone(),
        };
        for table in tables(&change.catalog, self.scope, &name)? {
            let is_named = |index: &Index| self.scope != Scope::Index || index.name == name.name;
            for index in &table.indexes {
                if is_named(index) && index.state == IndexState::Ready {
                    rebuild(change, &table, index)?;
                }
            }
        }
        Ok("REINDEX".to_string())
    }
}

/// The tables that the statement concerns. 42501 unless the role owns the named object.
fn tables(catalog: &Catalog, scope: Scope, name: &Name) -> Result<Vec<Arc<Table>>> {
    let lasting = catalog
        .tables()
        .filter(|table| !table.is_system && !table.schema.starts_with("pg_temp_"));
    match scope {
        Scope::Table => Ok(vec![owned_table(catalog, name)?]),
        Scope::Index => match find_relation(catalog, name) {
            Some(Relation::Index(table, _)) => {
                catalog.require_owner(table.secured())?;
                Ok(vec![Arc::clone(table)])
            }
            Some(_) => Err(wrong_kind(name, RelationKind::Index)),
            None => Err(no_relation(catalog, name, "relation")),
        },
        Scope::Schema => {
            let schema = catalog
                .schema(&name.name)
                .ok_or_else(|| no_schema(&name.name))?;
            catalog.require_owner(schema.secured())?;
            Ok(lasting
                .filter(|table| table.meta.parent == schema.meta.oid)
                .cloned()
                .collect())
        }
        Scope::Database | Scope::System => {
            let other = || {
                Error::new(
                    sqlstate::FEATURE_NOT_SUPPORTED,
                    "can only reindex the currently open database",
                )
            };
            let database = catalog
                .current_database()
                .filter(|own| own.name == name.name);
            catalog.require_owner(database.ok_or_else(other)?.secured())?;
            Ok(lasting
                .filter(|_| scope == Scope::Database)
                .cloned()
                .collect())
        }
    }
}

/// Rebuilds the indexes whose entries depend on a function's results, also through other functions.
pub(crate) fn rebuild_indexes_calling(change: &mut Change<'_>, function: u32) -> Result<()> {
    let catalog = change.shared();
    for table in catalog.tables() {
        for index in table.indexes.iter().filter(|index| index.is_written()) {
            if !calls(&catalog, table, index, function) {
                continue;
            }
            if index.state != IndexState::Ready {
                let message = format!(
                    "index \"{}\" calls the function and is being built",
                    index.name
                );
                return Err(Error::new(sqlstate::OBJECT_IN_USE, message)
                    .hint("wait until CREATE INDEX has ended"));
            }
            rebuild(change, table, index)?;
        }
    }
    Ok(())
}

fn calls(catalog: &Arc<Catalog>, table: &Table, index: &Index, function: u32) -> bool {
    let expressions = index.columns.iter().flat_map(|key| &key.expression);
    expressions.chain(&index.predicate).any(|text| {
        let catalog = catalog.as_owner_of(table);
        let ((), read) = Dependencies::record(&catalog, || {
            let Ok(bound) = bind_definition(&catalog, table, text, None, "") else {
                return;
            };
            bound.expr.walk(&mut |expr| {
                if let Expr::Routine(call) = expr {
                    // A body that fails to compile has its lookups recorded too.
                    let _ = call.def.compiled(&catalog);
                }
            });
        });
        read.contains(Key::object(function)) || read.contains(Key::ALL)
    })
}

fn rebuild(change: &mut Change<'_>, table: &Table, old: &Index) -> Result<()> {
    check_no_pending(change, table, "REINDEX")?;
    let target = Target::existing(table.meta.oid);
    let referring = keys_referring_to(change, table, |key| key.parent_index == old.id)?;
    change.drop_storage(table.id, Some(old.id));
    let new_id = change.revise(target.oid, |table| {
        table.indexes.retain(|index| index.id != old.id);
        table.next_index_id
    })?;
    add_index(change, target, old.clone(), false)?;
    for (child, id) in referring {
        change.revise(child, |child| {
            let keys = child.foreign_keys.iter_mut().filter(|key| key.id == id);
            keys.for_each(|key| key.parent_index = new_id);
        })?;
    }
    complete(change, target)
}
