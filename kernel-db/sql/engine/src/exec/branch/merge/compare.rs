//! Finds the conflicts: compares the trunk with the base where the branch has written or read.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Merge;
use super::target::{Target, writes_of};
use crate::Value;
use crate::cast::{CastContext, cast};
use crate::exec::branch::reads::{has_indexes, slot_of};
use crate::exec::branch::{acting, is_same_row, reads_of};
use crate::exec::policies::{self, Checked};
use crate::exec::{ExecCtx, cost, writer};
use crate::json::scan;
use kernel_base::branch::reads::{Span, TableReads};
use kernel_base::branch::{Change, Pages, Writer, table_of};
use kernel_base::error::Result;
use kernel_base::transaction::Purpose;

type Stored<'r> = Option<&'r Bytes>;

impl Merge {
    /// Locks the trunk's rows of some changes, and queues their writes.
    pub(super) fn compare(&mut self, mut page: Vec<Change>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        page.retain(|change| change.base != change.row);
        let mut keys = Vec::new();
        for change in &page {
            let target = self.target(table_of(&change.key), writes_of(change))?;
            if target.is_some_and(|target| target.is_merged) {
                keys.push((change.key.clone(), change.slot));
            }
        }
        ctx.store.announce(Purpose::Write, &keys, &[])?;
        let kind = |change: &Change| (table_of(&change.key), writes_of(change));
        for run in page.chunk_by(|a, b| kind(a) == kind(b)) {
            let (id, writer) = kind(&run[0]);
            if let Some(target) = self.target(id, writer)? {
                acting(&target.catalog, ctx, |ctx| {
                    run.iter()
                        .try_for_each(|change| self.compare_row(&target, change, ctx))
                })?;
            }
        }
        Ok(())
    }

    fn compare_row(
        &mut self,
        target: &Target,
        change: &Change,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let (table, base, mut new) = (
            &target.rules.table,
            change.base.as_ref(),
            change.row.clone(),
        );
        ctx.steps(1 + cost::of_row(new.as_ref().map_or(0, Bytes::len)))?;
        if is_same_row(table, base, new.as_ref())? {
            return Ok(());
        }
        let mut old = change.base.clone();
        if target.is_merged {
            old = ctx.store.get_to_write(&change.key, change.slot)?;
        }
        if !is_same_row(table, base, old.as_ref())? {
            let Some(resolved) = resolve(target, [base, new.as_ref(), old.as_ref()], ctx)? else {
                let row = target.decode(new.as_ref().or(base))?;
                let reason = format!("the trunk has {} it", verb(base, old.as_ref()));
                return self.add_conflict(table, (row.as_deref(), target.is_own), &reason);
            };
            new = resolved;
        }
        if self.conflicts.count > 0 || old == new {
            return Ok(());
        }
        let has_policies = target.rules.policies.is_some();
        let value = |row: &Option<Bytes>| row.clone().map_or(Value::Null, Value::Bytea);
        let queued = || vec![Value::Int8(target.number as i64), value(&old), value(&new)];
        if let Some(old) = target.decode(old.as_ref().filter(|_| has_policies))? {
            match policies::check(&target.rules, Checked::Conflicting, &old, ctx) {
                Err(error) if error.sqlstate() == sqlstate::INSUFFICIENT_PRIVILEGE => {
                    self.denied.push(queued(), ctx)?
                }
                result => result?,
            }
        }
        if has_policies && new.is_some() || target.finisher.is_some() {
            self.checks[usize::from(new.is_some())].push(queued(), ctx)?;
        }
        if !target.is_merged {
            return Ok(());
        }
        self.rows += 1;
        if old.is_some() && (new.is_none() || table.all_indexes().next().is_some()) {
            self.removals.push(queued(), ctx)?;
        }
        if new.is_some() {
            self.writes.push(queued(), ctx)?;
        }
        Ok(())
    }

    /// Locks what the branch has read, and finds the trunk's changes in it.
    pub(super) fn compare_reads(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let unstored = crate::cluster::cluster(ctx)?.unstored_reads(self.record.branch)?;
        for mut reads in reads_of(&self.record, unstored, ctx.store)? {
            let Some(target) = self.target(reads.table, (Writer::default(), None))? else {
                continue;
            };
            if !has_indexes(&target.rules.table, &reads) {
                reads = TableReads::whole(reads.table);
            }
            acting(&target.catalog, ctx, |ctx| {
                reads
                    .spans
                    .iter()
                    .try_for_each(|span| self.compare_span(&target, span, ctx))
            })?;
        }
        Ok(())
    }

    fn compare_span(&mut self, target: &Target, span: &Span, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let (table, branch) = (&target.rules.table, self.record.branch);
        let slot = slot_of(table, span);
        let mut trunk = Pages::new(span.bounds(table.id), slot);
        while trunk.scan().from < trunk.scan().to {
            let from = trunk.scan().from.to_vec();
            let mut current = BTreeMap::from_iter(trunk.next(ctx.store)?.unwrap_or_default());
            let mut base = Pages::new((from, trunk.scan().from.to_vec()), slot);
            while let Some(page) =
                base.next_with(|scan, rows| ctx.store.scan_for(Purpose::Base(branch), scan, rows))?
            {
                for (key, row) in page {
                    self.compare_read(
                        target,
                        span,
                        [Some(&row), current.remove(&key).as_ref()],
                        ctx,
                    )?;
                }
            }
            for row in current.values() {
                self.compare_read(target, span, [None, Some(row)], ctx)?;
            }
        }
        Ok(())
    }

    fn compare_read(
        &mut self,
        target: &Target,
        span: &Span,
        [base, current]: [Stored<'_>; 2],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        ctx.step()?;
        let table = &target.rules.table;
        if !span.is_of_rows() {
            if base.is_some() == current.is_some() {
                return Ok(());
            }
            let reason = "the trunk has changed the result of a search that the branch has made";
            return self.add_conflict(table, (None, false), reason);
        }
        if is_same_row(table, base, current)?
            || resolve(target, [base, base, current], ctx)?.is_some()
        {
            return Ok(());
        }
        let reason = format!(
            "the trunk has {} it where the branch has read",
            verb(base, current)
        );
        self.add_conflict(
            table,
            (target.decode(base.or(current))?.as_deref(), false),
            &reason,
        )
    }
}

fn verb(base: Stored<'_>, current: Stored<'_>) -> &'static str {
    match (base, current) {
        (None, _) => "created",
        (_, None) => "deleted",
        _ => "changed",
    }
}

/// Asks the table's service to combine the base's, the branch's and the trunk's row. It returns the
/// columns to set in the branch's row, or NULL for a conflict.
fn resolve(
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
            row[at] = cast(&text, table.columns[at].data_type, CastContext::Explicit)?;
        }
    }
    writer::row_value(table, &row).map(|row| Some(Some(row)))
}
