//! Writes the changes that have no conflict, under today's constraints and indexes.

use std::mem::take;
use std::rc::Rc;

use super::Merge;
use super::target::Target;
use crate::Value;
use crate::exec::ExecCtx;
use crate::exec::branch::acting;
use crate::exec::policies::{self, Checked};
use crate::exec::spool::Spool;
use crate::exec::writer::{RowChange, RowWriter};
use kernel_base::error::{Error, Result};

impl Merge {
    /// Calls `visit` with runs of the rows of one target. Only finishers need them in their order.
    fn each_run(
        &mut self,
        (spool, keeps_order): (Spool, bool),
        ctx: &mut ExecCtx<'_>,
        visit: impl Fn(&mut Self, &Target, &[RowChange], &mut ExecCtx<'_>) -> Result<()>,
    ) -> Result<()> {
        for batch in spool.batches() {
            let mut batch = batch?;
            if !keeps_order {
                batch.sort_by_key(|row| row[0].as_int());
            }
            for run in batch.chunk_by(|a, b| a[0] == b[0]) {
                let number = run[0][0].as_int().and_then(|own| usize::try_from(own).ok());
                let target = number.and_then(|number| self.targets.all.get(number));
                let target =
                    Rc::clone(target.ok_or_else(|| Error::internal("a merged row has no table"))?);
                let row = |value: &Value| match value {
                    Value::Bytea(stored) => target.decode(Some(stored)),
                    _ => Ok(None),
                };
                let mut changes = Vec::with_capacity(run.len());
                for spooled in run {
                    changes.push(RowChange {
                        old: row(&spooled[1])?,
                        new: row(&spooled[2])?,
                    });
                }
                acting(&target.catalog, ctx, |ctx| {
                    visit(self, &target, &changes, ctx)
                })?;
            }
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let removals = take(&mut self.removals);
        let writes = take(&mut self.writes);
        self.each_run((removals, false), ctx, |_, target, changes, ctx| {
            RowWriter::new(&target.rules).remove_merged(changes, ctx)
        })?;
        self.each_run((writes, false), ctx, |_, target, changes, ctx| {
            RowWriter::new(&target.rules).put_merged(changes, ctx)
        })
    }

    /// Runs the checks that may read other merged rows.
    pub(super) fn finish(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let denied = take(&mut self.denied);
        self.each_run((denied, false), ctx, |_, target, changes, ctx| {
            let mut rows = changes.iter().filter_map(|change| change.old.as_deref());
            rows.try_for_each(|old| policies::check(&target.rules, Checked::Conflicting, old, ctx))
        })?;
        for spool in take(&mut self.checks) {
            self.each_run((spool, true), ctx, |merge, target, changes, ctx| {
                changes
                    .iter()
                    .try_for_each(|change| merge.finish_row(target, change, ctx))
            })?;
        }
        Ok(())
    }

    fn finish_row(
        &mut self,
        target: &Target,
        change: &RowChange,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let old = change.old.as_deref();
        let new = change.new.as_deref();
        ctx.step()?;
        if let Some(new) = new {
            policies::check(&target.rules, Checked::Updated, new, ctx)?;
        }
        if let Some(finisher) = &target.finisher
            && let Some(reason) = target.call(finisher, &[old, new], ctx)?.as_str()
        {
            self.add_conflict(&target.rules.table, (new.or(old), target.is_own), reason)?;
        }
        Ok(())
    }
}
