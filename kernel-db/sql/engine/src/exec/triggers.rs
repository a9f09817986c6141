//! Fires triggers.
//!
//! BEFORE triggers run at once. AFTER triggers are queued, and run when their statement and its
//! foreign key actions have ended: first those for each row, then those for the statement.

use std::sync::Arc;

use super::snapshot::Snapshot;
use super::{ExecCtx, eval, keys, row_bytes, write};
use crate::Value;
use crate::catalog::{FunctionDef, Returned, TriggerEvent};
use crate::plan::{BoundTrigger, RowRules};
use kernel_base::error::{Error, Result};

/// An AFTER trigger with its arguments.
#[derive(Clone, Debug)]
pub(super) struct Queued {
    trigger: Arc<BoundTrigger>,
    arguments: Vec<Value>,
    /// Of the arguments of this and all earlier entries.
    bytes: u64,
}

/// COPY inserts in several statements, which are one statement for triggers and stable functions.
#[derive(Clone, Debug, Default)]
pub struct Copying {
    /// The statement's triggers have been handled.
    has_begun: bool,
    queued: rpds::VectorSync<Queued>,
    bytes: u64,
    pub(super) snapshot: Snapshot,
}

/// `SET CONSTRAINTS pg_catalog.copy_triggers`: DEFERRED before a COPY, and IMMEDIATE after it.
pub fn set_copying(is_copying: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let ended = std::mem::replace(&mut ctx.state.copying, is_copying.then(Box::default));
    call_all(
        ended
            .iter()
            .flat_map(|copy| copy.queued.iter().cloned())
            .collect(),
        ctx,
    )
}

/// The COPY that the running statement is a part of.
pub(super) fn copying<'c>(ctx: &'c mut ExecCtx<'_>) -> Option<&'c mut Copying> {
    ctx.state.copying.as_deref_mut().filter(|_| ctx.depth == 0)
}

type Row<'a> = Option<&'a [Value]>;

fn arguments(trigger: &BoundTrigger, old: Row<'_>, new: Row<'_>) -> Vec<Value> {
    let width = trigger.call.table.visible_columns().len();
    let fields =
        |row: Row<'_>| row.map_or_else(|| vec![Value::Null; width], |r| r[..width].to_vec());
    [fields(new), fields(old)].concat()
}

/// Calls the trigger's function.
fn run(trigger: &BoundTrigger, arguments: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let shared = trigger.shared_copy(ctx.catalog())?;
    let function = &shared.as_deref().unwrap_or(trigger).function;
    call(function, arguments, ctx)
}

fn call(def: &Arc<FunctionDef>, arguments: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let returned = eval::call_function(def, arguments, ctx);
    match returned.map_err(kernel_sql_syntax::parser::without_position)? {
        Returned::One(value) => Ok(value),
        Returned::Set(_) => Err(Error::internal("a trigger function returned a set")),
    }
}

/// The arguments for the trigger's function, unless its WHEN condition rules the call out.
fn if_due(
    trigger: &BoundTrigger,
    old: Row<'_>,
    new: Row<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Vec<Value>>> {
    let arguments = arguments(trigger, old, new);
    let holds = match &trigger.condition {
        Some(condition) => call(condition, arguments.clone(), ctx)? == Value::Bool(true),
        None => true,
    };
    Ok(holds.then_some(arguments))
}

fn row_triggers(
    rules: &RowRules,
    is_before: bool,
    (has_old, has_new): (bool, bool),
) -> impl Iterator<Item = &Arc<BoundTrigger>> {
    let event = match (has_old, has_new) {
        (false, _) => TriggerEvent::Insert,
        (true, true) => TriggerEvent::Update,
        (true, false) => TriggerEvent::Delete,
    };
    let triggers = rules.triggers.iter();
    triggers.filter(move |trigger| trigger.is(is_before, true) && trigger.call.event == event)
}

/// Computes the generated columns of a new row, unless [`before_row`] does so after the triggers.
#[inline]
pub(super) fn generate_early(
    rules: &RowRules,
    row: &mut [Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if rules.has_before_row_trigger() {
        return Ok(());
    }
    write::generate(rules, row, ctx)
}

/// Runs the BEFORE triggers of one row, which may change `new`. False: the row is to be skipped.
#[inline]
pub(super) fn before_row(
    rules: &RowRules,
    old: Row<'_>,
    new: Option<&mut [Value]>,
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    match rules.triggers.is_empty() {
        true => Ok(true),
        false => run_before_row(rules, old, new, ctx),
    }
}

fn run_before_row(
    rules: &RowRules,
    old: Row<'_>,
    mut new: Option<&mut [Value]>,
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    for trigger in row_triggers(rules, true, (old.is_some(), new.is_some())) {
        let Some(mut arguments) = if_due(trigger, old, new.as_deref(), ctx)? else {
            continue;
        };
        // The fields of NEW come first. Its generated columns have no value yet.
        for generated in &rules.generated {
            arguments[generated.column] = Value::Null;
        }
        let Value::Record(returned) = run(trigger, arguments, ctx)? else {
            return Ok(false);
        };
        if let Some(new) = &mut new {
            adopt(rules, &returned, new, ctx)?;
        }
    }
    if let Some(new) = &mut new
        && !rules.generated.is_empty()
        && rules.has_before_row_trigger()
    {
        change_row(rules, new, ctx, |row, ctx| write::generate(rules, row, ctx))?;
    }
    if let (Some(old), Some(new)) = (old, new) {
        lock_if_key_changes(rules, old, new, ctx)?;
    }
    Ok(true)
}

/// The statement's own lock admits FOR KEY SHARE if the statement assigns no key.
fn lock_if_key_changes(
    rules: &RowRules,
    old: &[Value],
    new: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let mut referenced = rules.children.iter().flat_map(|link| &link.parent.columns);
    if !rules.changes_key && referenced.any(|column| old[*column] != new[*column]) {
        ctx.store
            .lock_rows(&[write::lock_of(&rules.table, old)], write::WRITE_LOCK)?;
    }
    Ok(())
}

/// Replaces a row by what a trigger has returned.
fn adopt(
    rules: &RowRules,
    returned: &[Value],
    row: &mut [Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let columns = rules.table.visible_columns();
    let fits =
        |(value, column): (&Value, &crate::catalog::ColumnDef)| value.is_of(column.data_type);
    if returned.len() != columns.len() || !returned.iter().zip(columns).all(fits) {
        let message = "returned row structure does not match the structure of the triggering table";
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    change_row(rules, row, ctx, |row, _| {
        for (position, column) in columns.iter().enumerate() {
            if column.generated.is_none() {
                row[position].clone_from(&returned[position]);
            }
        }
        Ok(())
    })
}

/// Changes a row that is about to be written, and leaves the partition if a key has changed.
fn change_row(
    rules: &RowRules,
    row: &mut [Value],
    ctx: &mut ExecCtx<'_>,
    change: impl FnOnce(&mut [Value], &mut ExecCtx<'_>) -> Result<()>,
) -> Result<()> {
    let links = rules.parents.iter().map(|link| &link.child);
    let keys = links.flat_map(|side| side.columns.iter().copied());
    let keys = keys.chain(rules.table.partition_column());
    let routed: Vec<_> = keys.map(|key| (key, row[key].clone())).collect();
    change(row, ctx)?;
    // The statement was routed by the keys that it assigns itself.
    match routed.iter().all(|(key, value)| row[*key] == *value) {
        true => Ok(()),
        false => ctx.leave_partition(),
    }
}

/// 27000 if a BEFORE trigger or a function has changed a row that its statement is about to change.
#[inline]
pub(super) fn check_untouched(
    rules: &RowRules,
    old: &[Value],
    verb: &str,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let may_have_changed = rules.triggers.iter().any(|own| own.call.trigger.is_before)
        || ctx.has_earlier_writes() && ctx.was_written_by_callee(&keys::row_key(&rules.table, old));
    if !may_have_changed {
        return Ok(());
    }
    let (key, slot) = (
        keys::row_key(&rules.table, old),
        keys::slot_of(&rules.table, old),
    );
    let stored = ctx.store.get_to_write(&key, slot)?;
    let encoded = |row: &[Value]| {
        let mut bytes = Vec::new();
        rules.table.encode_row(&mut bytes, row).map(|()| bytes)
    };
    if let Some(stored) = stored
        && encoded(&rules.decode(&stored)?)? == encoded(old)?
    {
        return Ok(());
    }
    let message = format!(
        "tuple to be {verb} was already modified by an operation triggered by the current command"
    );
    Err(
        Error::new(sqlstate::TRIGGERED_DATA_CHANGE_VIOLATION, message)
            .hint("use an AFTER trigger to change other rows"),
    )
}

/// Queues the AFTER triggers of a row that was written.
#[inline]
pub(super) fn after_row(
    rules: &RowRules,
    old: Row<'_>,
    new: Row<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    row_triggers(rules, false, (old.is_some(), new.is_some()))
        .try_for_each(|trigger| queue(trigger, old, new, ctx))
}

fn queue(
    trigger: &Arc<BoundTrigger>,
    old: Row<'_>,
    new: Row<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let Some(arguments) = if_due(trigger, old, new, ctx)? else {
        return Ok(());
    };
    let bytes = ctx.queued.last().map_or(0, |last| last.bytes) + row_bytes(&arguments) + 64;
    ctx.env.budget.check_result(bytes)?;
    let trigger = Arc::clone(trigger);
    ctx.queued.push(Queued {
        trigger,
        arguments,
        bytes,
    });
    Ok(())
}

/// Runs the BEFORE triggers of a statement, and queues its AFTER triggers.
#[inline]
pub(super) fn begin_statement(rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
    if rules.triggers.is_empty()
        || copying(ctx).is_some_and(|copy| std::mem::replace(&mut copy.has_begun, true))
    {
        return Ok(());
    }
    for trigger in rules
        .triggers
        .iter()
        .filter(|trigger| trigger.is(true, false))
    {
        if let Some(arguments) = if_due(trigger, None, None, ctx)? {
            run(trigger, arguments, ctx)?;
        }
    }
    // An upsert fires its INSERT triggers first and last, as in PostgreSQL.
    let mut after: Vec<_> = rules
        .triggers
        .iter()
        .filter(|t| t.is(false, false))
        .collect();
    after.sort_by_key(|trigger| trigger.call.event == TriggerEvent::Insert);
    after
        .into_iter()
        .try_for_each(|trigger| queue(trigger, None, None, ctx))
}

/// Runs the AFTER triggers that were queued from `first` on.
pub(super) fn fire(first: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let queued = ctx.queued.split_off(first);
    let Some(copy) = copying(ctx) else {
        return call_all(queued, ctx);
    };
    copy.bytes += queued.last().map_or(0, |last| last.bytes);
    copy.queued.extend(queued);
    let bytes = copy.bytes;
    ctx.env.budget.check_result(bytes)
}

fn call_all(mut queued: Vec<Queued>, ctx: &mut ExecCtx<'_>) -> Result<()> {
    queued.sort_by_key(|entry| !entry.trigger.call.trigger.is_per_row);
    for entry in queued {
        run(&entry.trigger, entry.arguments, ctx)?;
    }
    Ok(())
}
