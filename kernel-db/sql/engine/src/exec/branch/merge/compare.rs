//! Compares the trunk with the base where the branch has written, and decides each conflict.

use std::rc::Rc;

use bytes::Bytes;

use super::choices::Side;
use super::target::{Target, Writes};
use super::{Goal, Merge};
use crate::Value;
use crate::cast::{CastContext, cast};
use crate::exec::branch::{acting, is_same_row};
use crate::exec::{ExecCtx, cost, writer};
use crate::json::scan;
use kernel_base::branch::{Change, table_of};
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, StoreMode};

pub(super) type Stored<'r> = Option<&'r Bytes>;

impl Merge {
    /// Locks the trunk's rows of some changes, and queues their writes.
    pub(super) fn compare(&mut self, mut page: Vec<Change>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        for change in page.extract_if(.., |change| change.base == change.row) {
            // An update that changes nothing is a common way to lock a row.
            self.validation.has_locks |= self.is_of_user(table_of(&change.key));
        }
        let kind = |change: &Change| (table_of(&change.key), Writes::of(change));
        let mut runs = Vec::new();
        let mut keys = Vec::new();
        for run in page.chunk_by(|a, b| kind(a) == kind(b)) {
            let (id, writes) = kind(&run[0]);
            let Some(target) = self.target(id, writes)? else {
                continue;
            };
            if target.is_merged {
                keys.extend(run.iter().map(|change| target.on_trunk(change)));
            }
            runs.push((target, run));
        }
        ctx.store.announce(Purpose::Write, &keys, &[])?;
        for (target, run) in runs {
            acting(&target.catalog, ctx, |ctx| {
                run.iter()
                    .try_for_each(|change| self.compare_row(&target, change, ctx))
            })?;
        }
        Ok(())
    }

    fn compare_row(
        &mut self,
        target: &Rc<Target>,
        change: &Change,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let table = &target.rules.table;
        let base = change.base.as_ref();
        let ours = change.row.as_ref();
        ctx.steps(1 + cost::of_row(ours.map_or(0, Bytes::len)))?;
        if is_same_row(table, base, ours)? {
            self.validation.has_locks |= target.is_of_user;
            return Ok(());
        }
        if let Goal::Rebase(choices) = &self.goal {
            if choices.omits(target, ours.or(base))? {
                return Ok(());
            } else if let Some(row) = ours.filter(|_| target.is_pending) {
                ctx.store.set(StoreMode::WriteAs(change.writer));
                return ctx.store.put(&change.key, row.clone(), change.slot);
            }
        }
        if target.lock_check.is_some() {
            return self.note_lock_row(target, change);
        } else if !target.is_merged {
            return self.queue(target, change, base, ours, ctx);
        } else if base.is_some() && ours.is_some() {
            self.updated.insert(table.id);
        }
        let (key, slot) = target.on_trunk(change);
        let theirs = ctx.store.get_to_write(&key, slot)?;
        let theirs = theirs.as_ref();
        if is_same_row(table, base, theirs)? {
            return self.queue(target, change, theirs, ours, ctx);
        } else if let Some(resolved) = resolve(target, [base, ours, theirs], ctx)? {
            return self.queue(target, change, theirs, resolved.as_ref(), ctx);
        }
        let reason = format!("the trunk has {} it", verb(base, theirs));
        self.decide(target, change, theirs, &reason, ctx)
    }

    /// Follows the user's choice for a row that both sides have changed, or else notes the conflict.
    pub(super) fn decide(
        &mut self,
        target: &Target,
        change: &Change,
        theirs: Stored<'_>,
        reason: &str,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let table = &target.rules.table;
        let ours = change.row.as_ref();
        let [base_row, our_row, their_row] =
            [change.base.as_ref(), ours, theirs].map(|row| target.decode(row));
        let rows = [base_row?, our_row?, their_row?];
        let rows = rows.each_ref().map(Option::as_deref);
        if let Goal::Rebase(choices) = &self.goal {
            if let Some(combined) = choices.combined(target, rows, ctx)? {
                return self.overwrite(change, theirs, Some(&combined), ctx);
            }
            match choices.side(table, target.is_of_user) {
                Some(Side::Branch) => return self.overwrite(change, theirs, ours, ctx),
                Some(Side::Trunk) => return Ok(()),
                None => {}
            }
        }
        self.add_row_conflict(table, rows, target.is_own, reason, ctx)?;
        // Without the row, a check would find violations that are none.
        if matches!(self.goal, Goal::Check) && ours.is_some() {
            self.overwrite(change, theirs, ours, ctx)?;
        }
        Ok(())
    }

    /// Queues a write over a row that the branch has not seen, so every right is checked again.
    pub(super) fn overwrite(
        &mut self,
        change: &Change,
        theirs: Stored<'_>,
        new: Stored<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let writes = Writes::over(change.writer, theirs.is_some());
        let Some(target) = self.target(table_of(&change.key), writes)? else {
            return Ok(());
        };
        acting(&target.catalog, ctx, |ctx| {
            self.queue(&target, change, theirs, new, ctx)
        })
    }
}

pub(super) fn verb(base: Stored<'_>, current: Stored<'_>) -> &'static str {
    match (base, current) {
        (None, _) => "created",
        (_, None) => "deleted",
        _ => "changed",
    }
}

/// Asks the table's service to combine the base's, the branch's and the trunk's row. It returns the
/// columns to set in the branch's row, or NULL for a conflict.
pub(super) fn resolve(
    target: &Target,
    rows: [Stored<'_>; 3],
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Option<Bytes>>> {
    let (Some(resolver), table) = (&target.resolver, &target.rules.table) else {
        return Ok(None);
    };
    let [base, own, current] = rows.map(|row| target.decode(row));
    let (base, own, current) = (base?, own?, current?);
    let rows = [base.as_deref(), own.as_deref(), current.as_deref()];
    let Value::Jsonb(columns) = target.call(resolver, &rows, ctx)? else {
        return Ok(None);
    };
    let Some(mut row) = own else {
        return Ok(Some(None));
    };
    for (name, value) in scan::members(&columns) {
        let column = table.visible_column(&scan::unquote(name)?);
        if let Some(at) = column.filter(|at| !table.primary_key.contains(at)) {
            let text = scan::as_text(value)?.map(String::from).into();
            let value = cast(&text, table.columns[at].data_type, CastContext::Explicit)?;
            row[at] = match table.columns[at].max_len {
                Some(modifier) => crate::cast::fit(value, modifier, CastContext::Assignment)?,
                None => value,
            };
        }
    }
    writer::row_value(table, &row).map(|row| Some(Some(row)))
}
