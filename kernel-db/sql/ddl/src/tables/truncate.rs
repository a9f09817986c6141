//! TRUNCATE gives a table a new storage id. The old rows stay readable for AS OF SYSTEM TIME until
//! they leave the history window.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::sequence::{owned_sequences, restart_counter};
use super::storage::assign_storage;
use super::{check_no_pending, permitted_table};
use crate::Change;
use kernel_base::branch::Space;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Emptied, NameScope, Privileges, Sequence, Table, TriggerEvent};
use kernel_sql_engine::exec::{branch, capture, fire_truncate};
use kernel_sql_syntax::ddl::tables::Truncate;
use kernel_sql_types::settings::name_scope;

/// Earlier contents of one table that stay readable. The bound keeps the definition small when a
/// test suite truncates a table all the time.
const EMPTIED_MAX: usize = 16;

pub(super) fn truncate_tables(change: &mut Change<'_>, truncate: &Truncate) -> Result<()> {
    let mut seen = BTreeSet::new();
    let mut tables = Vec::new();
    for name in &truncate.names {
        let table = permitted_table(&change.catalog, name, Privileges::TRUNCATE)?;
        tables.extend(seen.insert(table.meta.oid).then_some(table));
    }
    let mut next = 0;
    while let Some(parent) = tables.get(next).cloned() {
        next += 1;
        for oid in parent.referenced_by.iter().filter(|oid| seen.insert(**oid)) {
            let child = change.definition(*oid)?;
            if !truncate.cascade {
                return Err(is_referenced(&parent, &child));
            }
            let role = change.catalog.current_role();
            change
                .catalog
                .require_of(role, child.secured(), Privileges::TRUNCATE)?;
            change.tell(format!("truncate cascades to table \"{}\"", child.name));
            tables.push(child);
        }
    }
    fire_triggers(change, &tables, true)?;
    for table in &tables {
        check_no_pending(change, table, "TRUNCATE")?;
        if change.catalog.branch.is_some() {
            change.lock_table(table)?;
            change.with_executor(|ctx| branch::note_table_lock(table, ctx))?;
            change.with_executor(|ctx| branch::delete_all(table, ctx))?;
            let key = table.id.to_be_bytes();
            change.with_executor(|ctx| {
                ctx.store.write_note(Space::Truncations, &key, Bytes::new())
            })?;
        } else {
            if table.capture.is_some() {
                change.with_executor(|ctx| capture::truncate(table, ctx))?;
            }
            empty_table(change, table);
        }
        if truncate.restart_identity {
            for sequence in owned_sequences(&change.catalog, table.meta.oid) {
                change.catalog.require_owner(sequence.secured())?;
                let mut sequence = Sequence {
                    restart: None,
                    ..Sequence::clone(&sequence)
                };
                restart_counter(change, &mut sequence);
                change.catalog.put(sequence);
            }
        }
    }
    fire_triggers(change, &tables, false)
}

fn fire_triggers(change: &mut Change<'_>, tables: &[Arc<Table>], is_before: bool) -> Result<()> {
    for table in tables {
        if !table
            .triggers
            .iter()
            .any(|own| own.events.contains(&TriggerEvent::Truncate))
        {
            continue;
        }
        if change.is_read_only() {
            let message = "cannot execute TRUNCATE TABLE in a read-only transaction";
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        // A BEFORE trigger must see every row that is removed.
        change.lock_table(table)?;
        // DDL has no purpose, but the trigger reads on behalf of the session.
        let purpose = change
            .env
            .context
            .as_ref()
            .and_then(|own| name_scope(own).purpose);
        let mut catalog = change.catalog.clone();
        catalog.set_scope(Arc::new(NameScope {
            purpose,
            ..NameScope::clone(catalog.scope())
        }));
        let table = change.definition(table.meta.oid)?;
        change.with_executor_in(&Arc::new(catalog), |ctx| {
            fire_truncate(&table, is_before, ctx)
        })?;
    }
    Ok(())
}

/// Removes all rows of a table, without regard to foreign keys.
pub(super) fn empty_table(change: &mut Change<'_>, old: &Table) {
    let mut table = old.clone();
    assign_storage(change, &mut table);
    table.emptied.push(Emptied {
        id: old.id,
        since: old.since,
        until: change.next_version(),
        kept_until_us: change.kept_until_us.unwrap_or_default(),
    });
    let kept = change.kept_until_us.map_or(0, |_| EMPTIED_MAX);
    let gone = table.emptied.len().saturating_sub(kept);
    for emptied in table.emptied.drain(..gone) {
        change.drop_rows(emptied.id);
    }
    change.catalog.put(table);
}

fn is_referenced(parent: &Table, child: &Table) -> Error {
    let (parent, child) = (&parent.name, &child.name);
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        "cannot truncate a table referenced in a foreign key constraint",
    )
    .detail(format!("Table \"{child}\" references \"{parent}\"."))
    .hint(format!(
        "Truncate table \"{child}\" at the same time, or use TRUNCATE ... CASCADE."
    ))
}
