//! Writes the changes that have no conflict, under today's constraints and indexes.

use std::mem::take;
use std::rc::Rc;

use super::Merge;
use super::target::Target;
use crate::Value;
use crate::catalog::Index;
use crate::exec::branch::acting;
use crate::exec::entries::{self, Entry};
use crate::exec::policies::{self, Checked};
use crate::exec::spool::Spool;
use crate::exec::{ExecCtx, Frame, capture, cost, foreign_keys, keys, storage_quota, write};
use crate::plan::RowRules;
use kernel_base::error::{Error, Result};

/// The trunk's row and the new one.
type Pair = (Option<Vec<Value>>, Option<Vec<Value>>);

impl Merge {
    /// Calls `visit` with runs of the rows of one target. Only finishers need them in their order.
    fn each_run(
        &mut self,
        (spool, keeps_order): (Spool, bool),
        ctx: &mut ExecCtx<'_>,
        visit: impl Fn(&mut Self, &Target, &[Pair], &mut ExecCtx<'_>) -> Result<()>,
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
                let pairs = run.iter().map(|own| Ok((row(&own[1])?, row(&own[2])?)));
                let pairs = pairs.collect::<Result<Vec<Pair>>>()?;
                acting(&target.catalog, ctx, |ctx| {
                    visit(self, &target, &pairs, ctx)
                })?;
            }
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let (removals, writes) = (take(&mut self.removals), take(&mut self.writes));
        self.each_run((removals, false), ctx, |_, target, pairs, ctx| {
            remove(&target.rules, pairs, ctx)
        })?;
        self.each_run((writes, false), ctx, |_, target, pairs, ctx| {
            put(&target.rules, pairs, ctx)
        })
    }

    /// Runs the checks that may read other merged rows.
    pub(super) fn finish(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let denied = take(&mut self.denied);
        self.each_run((denied, false), ctx, |_, target, pairs, ctx| {
            let mut rows = pairs.iter().filter_map(|(old, _)| old.as_deref());
            rows.try_for_each(|old| policies::check(&target.rules, Checked::Conflicting, old, ctx))
        })?;
        for spool in take(&mut self.checks) {
            self.each_run((spool, true), ctx, |merge, target, pairs, ctx| {
                pairs
                    .iter()
                    .try_for_each(|pair| merge.finish_row(target, pair, ctx))
            })?;
        }
        Ok(())
    }

    fn finish_row(
        &mut self,
        target: &Target,
        (old, new): &Pair,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let (old, new) = (old.as_deref(), new.as_deref());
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

/// The index entries of `row` that `other` lacks.
fn own_entries<'r>(
    rules: &'r RowRules,
    (row, other): (&[Value], Option<&[Value]>),
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<(&'r Index, Entry)>> {
    let mut found = Vec::new();
    for index in rules.table.all_indexes() {
        let same = other.map_or(Ok(Vec::new()), |other| Entry::all(rules, index, other, ctx))?;
        let mut own = Entry::all(rules, index, row, ctx)?;
        own.retain(|entry| !entry.is_among(&same));
        found.extend(own.into_iter().map(|entry| (index, entry)));
    }
    Ok(found)
}

fn remove(rules: &RowRules, pairs: &[Pair], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let (table, mut gone, mut locks) = (&rules.table, Vec::new(), Vec::new());
    let rows = || {
        pairs
            .iter()
            .filter_map(|(old, new)| Some((old.as_deref()?, new.as_deref())))
    };
    for (old, new) in rows() {
        ctx.step()?;
        let entries = own_entries(rules, (old, new), ctx)?;
        if new.is_none() || entries.iter().any(|(index, _)| index.unique) {
            locks.push(write::lock_of(table, old));
        }
        gone.extend(entries.into_iter().map(|(_, entry)| entry));
    }
    // A transaction may hold these keys for a child row.
    ctx.store.lock_rows(&locks, write::WRITE_LOCK)?;
    entries::expect_entries(&gone, ctx)?;
    gone.iter()
        .try_for_each(|entry| ctx.delete(&entry.key, entry.slot))?;
    for (old, _) in rows().filter(|(_, new)| new.is_none()) {
        foreign_keys::note(rules, Some(old), None, ctx);
        capture::write(table, Some(old), None, ctx)?;
        ctx.delete(&keys::row_key(table, old), keys::slot_of(table, old))?;
    }
    Ok(())
}

fn put(rules: &RowRules, pairs: &[Pair], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let (table, mut added, mut sources) = (&rules.table, Vec::new(), Vec::new());
    for (old, new) in pairs
        .iter()
        .filter_map(|(old, new)| Some((old.as_deref(), new.as_deref()?)))
    {
        write::check_row(rules, new, &Frame::new(&[]), ctx)?;
        let value = write::row_value(table, new)?;
        ctx.steps(1 + cost::of_row(value.len()))?;
        match old {
            Some(old) => storage_quota::replace_row(rules, (old, new), ctx)?,
            None => storage_quota::add_row(rules, value.len(), ctx)?,
        }
        foreign_keys::note(rules, old, Some(new), ctx);
        capture::write(table, old, Some(new), ctx)?;
        let (key, slot) = (keys::row_key(table, new), keys::slot_of(table, new));
        ctx.store.put_row(&key, value, slot, old.is_none())?;
        for (index, entry) in own_entries(rules, (new, old), ctx)? {
            added.push(entry);
            sources.push((index, new));
        }
    }
    entries::expect_entries(&added, ctx)?;
    for (entry, (index, row)) in added.into_iter().zip(sources) {
        if entry.rival(ctx.store)?.is_some() {
            return Err(entries::unique_key(rules, index, row, ctx)?.already_exists());
        }
        entry.put(ctx)?;
    }
    Ok(())
}
