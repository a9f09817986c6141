//! Fires triggers.
//!
//! BEFORE triggers run at once. AFTER triggers are queued, and run when their statement and its
//! foreign key actions have ended: first those for each row, then those for the statement.
//! The rows of transition tables wait in the same queue, so they include those of referential
//! actions and of all parts of a WITH or a COPY.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::snapshot::Snapshot;
use super::transition::{Firing, Transition};
use super::{ExecCtx, eval, keys, row_bytes, write, writer};
use crate::Value;
use crate::cast::{CastContext, fit};
use crate::catalog::{FunctionDef, Returned, Table, TriggerEvent};
use crate::plan::{BoundTrigger, RowRules, is_identical};
use kernel_base::error::{Error, Result};

/// An AFTER trigger with its arguments.
#[derive(Clone, Debug)]
pub(super) struct Queued {
    trigger: Arc<BoundTrigger>,
    arguments: Vec<Value>,
    role: Role,
    /// The call depth of the statement that has queued it.
    depth: u32,
    /// Of the arguments of this and all earlier entries.
    bytes: u64,
}

/// What the values of a queue entry are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Call,
    OldRow,
    NewRow,
    /// None. The entry records that a BEFORE trigger of the statement has run.
    Fired,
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
fn run(
    trigger: &BoundTrigger,
    arguments: Vec<Value>,
    tables: Option<Arc<Transition>>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Value> {
    let shared = trigger.shared_copy(ctx.catalog())?;
    let function = &shared.as_deref().unwrap_or(trigger).function;
    nested(tables, ctx, |ctx| call(function, arguments, ctx))
}

/// Runs `work` one trigger level deeper.
pub(super) fn nested<'c, T>(
    tables: Option<Arc<Transition>>,
    ctx: &mut ExecCtx<'c>,
    work: impl FnOnce(&mut ExecCtx<'c>) -> T,
) -> T {
    let depth = ctx.state.firing.depth + 1;
    let outer = std::mem::replace(&mut ctx.state.firing, Firing { depth, tables });
    let result = work(ctx);
    ctx.state.firing = outer;
    result
}

fn call(def: &Arc<FunctionDef>, arguments: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let returned = eval::call_function(def, arguments, ctx);
    match returned.map_err(kernel_sql_syntax::parser::without_position)? {
        Returned::One(value) => Ok(value),
        Returned::Set(_) => Err(Error::internal("a trigger function returned a set")),
    }
}

/// True if `session_replication_role` suspends foreign keys and ordinary triggers. A setting has many
/// sources, so the privilege is checked here, where it takes effect.
pub(super) fn is_replica(ctx: &ExecCtx<'_>) -> Result<bool> {
    let context = ctx.env.context.as_deref();
    let Some(context) =
        context.filter(|own| own.setting(crate::settings::REPLICATION_ROLE) == Some("replica"))
    else {
        return Ok(false);
    };
    let catalog = ctx.catalog();
    // The kernel's own statements, such as those of an erasure, keep all rules.
    if catalog.scope().actor.exempt.is_some() {
        return Ok(false);
    }
    let may_set = context.role_id == 0 || catalog.is_superuser_role(context.role_id);
    if may_set && catalog.is_superuser_role(ctx.role()) {
        return Ok(true);
    }
    Err(crate::catalog::denied(
        "must be superuser to write with session_replication_role = replica",
    )
    .hint("run SET session_replication_role = origin"))
}

/// The arguments for the trigger's function, unless its state or its WHEN rules the call out.
fn if_due(
    trigger: &BoundTrigger,
    old: Row<'_>,
    new: Row<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Vec<Value>>> {
    if !trigger.call.trigger.state.fires(is_replica(ctx)?) {
        return Ok(None);
    }
    let arguments = arguments(trigger, old, new);
    let holds = match &trigger.condition {
        Some(condition) => call(condition, arguments.clone(), ctx)? == Value::Bool(true),
        None => true,
    };
    Ok(holds.then_some(arguments))
}

fn event_of((has_old, has_new): (bool, bool)) -> TriggerEvent {
    match (has_old, has_new) {
        (false, _) => TriggerEvent::Insert,
        (true, true) => TriggerEvent::Update,
        (true, false) => TriggerEvent::Delete,
    }
}

fn row_triggers(
    rules: &RowRules,
    is_before: bool,
    rows: (bool, bool),
) -> impl Iterator<Item = &Arc<BoundTrigger>> {
    let event = event_of(rows);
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
    writer::generate(rules, row, ctx)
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
        let Value::Record(returned) = run(trigger, arguments, None, ctx)? else {
            return Ok(false);
        };
        if let Some(new) = &mut new {
            adopt(rules, &returned, old, new, ctx)?;
        }
    }
    if let Some(new) = &mut new
        && !rules.generated.is_empty()
        && rules.has_before_row_trigger()
    {
        change_row(rules, new, ctx, |row, ctx| {
            writer::generate(rules, row, ctx)
        })?;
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

/// Replaces a row by what a trigger has returned. The values that it has changed get the modifiers
/// of their columns.
fn adopt(
    rules: &RowRules,
    returned: &[Value],
    old: Row<'_>,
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
            if column.generated.is_some() {
                continue;
            }
            let value = &returned[position];
            let is_in = |other: &[Value]| is_identical(value, &other[position]);
            row[position] = match column.max_len {
                Some(modifier) if !is_in(row) && !old.is_some_and(is_in) => {
                    fit(value.clone(), modifier, CastContext::Assignment)?
                }
                _ => value.clone(),
            };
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
    let links = rules.parents.iter().filter(|link| !link.has_one_home());
    let links = links.map(|link| &link.child);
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
    let may_have_changed = rules.has_before_trigger()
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
    if rules.triggers.is_empty() {
        return Ok(());
    }
    queue_transition_rows(rules, old, new, ctx)?;
    row_triggers(rules, false, (old.is_some(), new.is_some()))
        .try_for_each(|trigger| queue(trigger, old, new, ctx))
}

fn queue_transition_rows(
    rules: &RowRules,
    old: Row<'_>,
    new: Row<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let event = event_of((old.is_some(), new.is_some()));
    let triggers = || rules.triggers.iter().filter(|own| own.call.event == event);
    let of_old = triggers().find(|own| own.call.trigger.old_table.is_some());
    let of_new = triggers().find(|own| own.call.trigger.new_table.is_some());
    for (role, wanted) in [
        (Role::OldRow, of_old.zip(old)),
        (Role::NewRow, of_new.zip(new)),
    ] {
        if let Some((trigger, row)) = wanted {
            let width = rules.table.visible_columns().len();
            push(trigger, role, row[..width].to_vec(), ctx)?;
        }
    }
    Ok(())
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
    push(trigger, Role::Call, arguments, ctx)
}

fn push(
    trigger: &Arc<BoundTrigger>,
    role: Role,
    arguments: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let bytes = ctx.queued.last().map_or(0, |last| last.bytes) + row_bytes(&arguments) + 64;
    ctx.env.budget.check_result(bytes)?;
    let trigger = Arc::clone(trigger);
    ctx.queued.push(Queued {
        trigger,
        arguments,
        role,
        depth: ctx.depth,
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
        if !has_fired(trigger, ctx)
            && let Some(arguments) = if_due(trigger, None, None, ctx)?
        {
            push(trigger, Role::Fired, Vec::new(), ctx)?;
            run(trigger, arguments, None, ctx)?;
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

/// True if an earlier part of the running statement has run this BEFORE trigger.
fn has_fired(trigger: &BoundTrigger, ctx: &ExecCtx<'_>) -> bool {
    let newest_first = ctx.queued.iter().rev();
    newest_first
        .take_while(|entry| entry.depth == ctx.depth)
        .filter(|entry| entry.role == Role::Fired)
        .any(|entry| {
            let (fired, due) = (&entry.trigger.call, &trigger.call);
            fired.table.meta.oid == due.table.meta.oid
                && fired.event == due.event
                && fired.trigger.name == due.trigger.name
        })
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
    let key = |entry: &Queued| (entry.trigger.call.table.meta.oid, entry.trigger.call.event);
    let mut transitions = BTreeMap::<_, Arc<Transition>>::new();
    queued.retain(|entry| entry.role != Role::Fired);
    for entry in queued.extract_if(.., |entry| entry.role != Role::Call) {
        let Transition { old, new } = Arc::make_mut(transitions.entry(key(&entry)).or_default());
        let rows = if entry.role == Role::OldRow { old } else { new };
        rows.push(entry.arguments);
    }
    queued.sort_by_key(|entry| !entry.trigger.call.trigger.is_per_row);
    let mut fired = BTreeSet::new();
    for entry in queued {
        let (trigger, mut tables) = (&entry.trigger.call.trigger, None);
        // Several parts of the statement may have queued it.
        if !trigger.is_per_row && !fired.insert((key(&entry), trigger.name.clone())) {
            continue;
        }
        if trigger.has_transition_table() {
            tables = Some(Arc::clone(transitions.entry(key(&entry)).or_default()));
        }
        run(&entry.trigger, entry.arguments, tables, ctx)?;
    }
    Ok(())
}

/// Runs a table's BEFORE TRUNCATE or AFTER TRUNCATE triggers.
pub fn fire_truncate(table: &Arc<Table>, is_before: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let triggers = BoundTrigger::all(ctx.catalog(), table, TriggerEvent::Truncate, |_| true)?;
    for trigger in triggers.iter().filter(|own| own.is(is_before, false)) {
        if let Some(arguments) = if_due(trigger, None, None, ctx)? {
            run(trigger, arguments, None, ctx)?;
        }
    }
    Ok(())
}
