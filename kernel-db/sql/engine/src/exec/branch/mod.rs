//! SQL in [branches](kernel_base::branch), and their diff and merge.
//!
//! A statement in a branch runs unchanged, over a [`BranchStore`] and the branch's own `catalogue`.
//! The services say through `rules` how their tables and procedures behave there. The `merge` is a
//! statement of an ordinary transaction on the trunk.

mod catalogue;
mod diff;
mod erased;
mod exclusion;
mod merge;
mod names;
mod reads;
mod rules;

use std::sync::Arc;

use super::writer;
use super::{ExecCtx, capture};
use crate::cast::{CastContext, Session, cast_in};
use crate::catalog::{Actor, Catalog, Meta, NameScope, Table, denied};
use crate::{DataType, Value, bind, json};
pub use catalogue::{Base, OwnObjects, is_temporary, own_objects};
pub use diff::{Diff, changed_tables};
pub use erased::repair_delta;
pub use exclusion::{note_advisory_lock, note_row_locks, note_table_lock};
use kernel_base::branch::reads::ReadLog;
use kernel_base::branch::registry::Record;
use kernel_base::branch::{Branch, BranchStore, Command, REPORTS_READS, Writer, ended, refused};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{LeaseAsk, Slot, Store, TxnEnv};
pub use merge::{
    Conflict, check, conflicts, discard, guard, merge, replace, stale_reads, take_changes,
    visit_delta,
};
pub use reads::{digest, hide_personal_keys, reads_of, row_hash};
pub use rules::Rules;

/// The branch of a transaction. None on the trunk.
#[inline]
pub fn branch_of(env: &TxnEnv) -> Option<Branch> {
    env.context.as_ref()?.branch
}

/// 0A000 in a branch, and 42501 for a confined connection. `what` completes "cannot ...".
pub fn require_trunk(env: &TxnEnv, what: &str) -> Result<()> {
    branch_of(env).map_or_else(|| env.require_unconfined(what), |_| Err(refused(what)))
}

/// True unless both the connection and the plan are on the trunk.
#[inline]
pub(crate) fn is_involved(env: &TxnEnv, catalog: &Catalog) -> bool {
    branch_of(env).is_some() || catalog.branch.is_some()
}

/// The store through which a run sees its branch. `partition` is one that `trunk` can read.
pub(crate) fn enter<'a>(
    trunk: &'a mut dyn Store,
    partition: u32,
    env: &TxnEnv,
    catalog: &'a Catalog,
) -> Result<BranchStore<'a>> {
    let Some((branch, rules)) = branch_of(env).zip(catalog.branch.as_ref()) else {
        let message = "a plan and its connection differ in their branch";
        return Err(Error::internal(message));
    };
    let log = ReadLog::find(branch).ok_or_else(ended)?;
    let reports_reads = env
        .context
        .as_ref()
        .is_some_and(|context| context.setting(REPORTS_READS).is_some());
    let store = BranchStore::new(trunk, branch, &rules.modes, partition as Slot);
    Ok(store.with_log(log, reports_reads))
}

/// Ends a run in a branch. `failure` is the run's error, if it has one.
pub(crate) fn leave(
    store: BranchStore<'_>,
    env: &mut TxnEnv,
    failure: Option<&Error>,
) -> Result<()> {
    let asked = env.lease.as_mut().and_then(|lease| lease.asked.as_mut());
    if let Some(LeaseAsk::Claim { table, .. }) = asked {
        *table = store.stored_table(*table);
    }
    // The base of a branch that has ended may be gone. `finish` then gives the better error.
    if failure.is_none_or(|error| error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD) {
        store.finish()?;
    }
    Ok(())
}

/// TRUNCATE in a branch deletes the rows one by one, so that the branch can still be merged.
pub fn delete_all(table: &Arc<Table>, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let catalog = Arc::clone(ctx.catalog());
    let mut rules = bind::table_rules(&catalog.as_owner_of(table), table)?;
    rules.writer = Writer {
        role: catalog.current_role(),
        command: Command::Truncate,
        is_lent: catalog.scope().actor.definer.is_some(),
    };
    acting(&catalog.as_owner_of(table), ctx, |ctx| {
        super::rebuild::remove_rows(&rules, ctx)
    })
}

/// 42501 unless `role` may use, merge and drop the branch.
pub fn require_owner(catalog: &Catalog, role: u32, record: &Record) -> Result<()> {
    if catalog.is_superuser_role(role) || catalog.is_member(role, record.owner) {
        return Ok(());
    }
    Err(
        denied(format!("permission denied for branch {}", record.name))
            .hint("only its owner, the members of that role and superusers can use a branch"),
    )
}

/// The oid and the name of the database that holds the schema `parent`, or that is `parent`.
pub fn database_of(catalog: &Catalog, parent: u32) -> (u32, &str) {
    let mut above = std::iter::successors(catalog.object(parent), |object| {
        catalog.object(object.meta().parent)
    });
    let database = above.find(|object| object.as_database().is_some());
    database.map_or((0, ""), |database| (database.oid(), database.name()))
}

/// A handle with which `role` works in the table's database.
fn handle_for(catalog: &Arc<Catalog>, table: &Table, role: u32) -> Arc<Catalog> {
    handle_in(catalog, &table.meta, role)
}

/// As `handle_for`, for any object of a schema.
fn handle_in(catalog: &Arc<Catalog>, object: &Meta, role: u32) -> Arc<Catalog> {
    catalog.scoped(&Arc::new(NameScope {
        database: database_of(catalog, object.parent).0,
        actor: Actor::definer(role),
        ..NameScope::default()
    }))
}

/// Runs a part of the statement with the role and the database of `catalog`.
fn acting<T>(
    catalog: &Arc<Catalog>,
    ctx: &mut ExecCtx<'_>,
    work: impl FnOnce(&mut ExecCtx<'_>) -> Result<T>,
) -> Result<T> {
    capture::store_writes(ctx)?;
    let mut own = ExecCtx::new(&mut *ctx.store, &mut *ctx.env, catalog, ctx.system);
    (own.depth, own.state) = (ctx.depth + 1, std::mem::take(&mut ctx.state));
    let schema = own.state.schema.take();
    let result = work(&mut own);
    let result = capture::finish(result, &mut own);
    own.state.schema = schema;
    ctx.state = own.state;
    ctx.events.append(&mut own.events);
    result
}

/// The row with the names that its `regclass` values have in `catalog`. It stores those of the time
/// when it was written.
fn with_current_names(catalog: &Catalog, table: &Table, mut row: Vec<Value>) -> Result<Vec<Value>> {
    let session = Some(Session { catalog, now: None });
    for (value, column) in row.iter_mut().zip(&table.columns) {
        let oids = match column.data_type {
            DataType::Regclass => DataType::Oid,
            other if other.scalar() == DataType::Regclass => DataType::Oid.array()?,
            _ => continue,
        };
        let oids = cast_in(value, oids, CastContext::Explicit, None)?;
        *value = cast_in(&oids, column.data_type, CastContext::Explicit, session)?;
    }
    Ok(row)
}

/// Some columns of a row as a JSON object.
fn json_of(table: &Table, row: &[Value], columns: impl Iterator<Item = usize>) -> Result<String> {
    let mut text = String::from("{");
    for at in columns {
        text.push_str(if text.len() > 1 { "," } else { "" });
        json::write_string(&mut text, &table.columns[at].name);
        text.push(':');
        crate::functions::json::write_value(&mut text, &row[at], false)?;
    }
    json::canonical(&(text + "}"))
}

/// A row as `jsonb`, or NULL.
fn row_json(table: &Table, row: Option<&[Value]>) -> Result<Value> {
    let text = row.map(|row| json_of(table, row, 0..table.visible_columns().len()));
    Ok(text
        .transpose()?
        .map_or(Value::Null, |text| Value::Jsonb(text.into())))
}

/// The primary key of a row. A table without one shows all columns.
fn key_json(table: &Table, row: &[Value]) -> Result<String> {
    if table.hidden_row_id {
        return json_of(table, row, 0..table.visible_columns().len());
    }
    json_of(table, row, table.primary_key.iter().copied())
}

/// True if two stored rows have the same values, although a column may have been added between.
fn is_same_row(
    table: &Table,
    left: Option<&bytes::Bytes>,
    right: Option<&bytes::Bytes>,
) -> Result<bool> {
    let (Some(left), Some(right)) = (left, right) else {
        return Ok(left == right);
    };
    if left == right || left.len() == right.len() && table.stored_fields.is_empty() {
        return Ok(left == right);
    }
    let types = table.types();
    let again = |stored| {
        let row = crate::codec::row::decode(&*table.arranged(stored)?, &types)?;
        writer::row_value(table, &row)
    };
    Ok(again(left)? == again(right)?)
}
