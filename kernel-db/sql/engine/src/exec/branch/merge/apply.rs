//! Writes the changes that have no conflict, under today's constraints and indexes.
//!
//! The changes wait in spools until all are compared. A spool holds a large row only by its key, and
//! the row is read again for its write.

use std::mem::take;
use std::rc::Rc;

use bytes::Bytes;

use super::compare::Stored;
use super::conflicts::Subject;
use super::target::Target;
use super::{Goal, Merge};
use crate::Value;
use crate::exec::branch::acting;
use crate::exec::policies::{self, Checked};
use crate::exec::spool::Spool;
use crate::exec::writer::{RowChange, RowWriter};
use crate::exec::{ExecCtx, events, foreign_keys, keys};
use kernel_base::branch::{Change, row_of};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Purpose;

/// A row of this size is large.
const LARGE_BYTES_MIN: usize = 2 << 10;
/// With so many bytes of large rows, the merge writes links. It then locks their tables.
const LINKED_BYTES_MIN: usize = 4 << 20;
/// The large rows that are in memory together.
const LOADED_BYTES_MAX: usize = 4 << 20;

/// Each row of these spools has the number of its target, its key, the trunk's row and the new one.
/// A row is NULL, its stored bytes, or their number if it is the large row of the base or the delta.
#[derive(Default)]
pub(super) struct Queues {
    removals: Spool,
    writes: Spool,
    /// The deleted rows, and then the others, that have a policy or a finisher.
    checks: [Spool; 2],
    /// The rows that a policy hides on the trunk. Other merged rows may give the right to change them.
    denied: Spool,
    /// Of the large rows of the delta.
    large_bytes: usize,
}

/// `stored` is what reading the row again would give.
fn spooled(row: Stored<'_>, stored: Stored<'_>) -> Value {
    match row {
        Some(bytes) if bytes.len() >= LARGE_BYTES_MIN && row == stored => {
            Value::Int8(bytes.len() as i64)
        }
        _ => row.cloned().map_or(Value::Null, Value::Bytea),
    }
}

fn large_bytes(spooled: &Value) -> usize {
    spooled.as_int().map_or(0, |length| length as usize)
}

impl Merge {
    /// Queues the write of `new` over the trunk's row `old`.
    pub(super) fn queue(
        &mut self,
        target: &Target,
        change: &Change,
        old: Stored<'_>,
        new: Stored<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let is_futile = match self.goal {
            Goal::List => true,
            Goal::Check => false,
            Goal::Merge | Goal::Rebase(_) => self.conflicts.count > 0,
        };
        if is_futile || old == new {
            return Ok(());
        }
        let has_policies = target.rules.policies.is_some();
        let row = vec![
            Value::Int8(target.number as i64),
            Value::Bytea(change.key.clone()),
            spooled(old, change.base.as_ref()),
            spooled(new, change.row.as_ref()),
        ];
        let queues = &mut self.queues;
        if let Some(old) = target.decode(old.filter(|_| has_policies))? {
            match policies::check(&target.rules, Checked::Conflicting, &old, ctx) {
                Err(error) if error.sqlstate() == sqlstate::INSUFFICIENT_PRIVILEGE => {
                    queues.denied.push(row.clone(), ctx)?;
                }
                result => result?,
            }
        }
        if has_policies && new.is_some() || target.finisher.is_some() {
            queues.checks[usize::from(new.is_some())].push(row.clone(), ctx)?;
        }
        if !target.is_merged {
            return Ok(());
        }
        self.rows += 1;
        if old.is_some() && (new.is_none() || target.rules.table.all_indexes().next().is_some()) {
            queues.removals.push(row.clone(), ctx)?;
        }
        if new.is_some() {
            queues.large_bytes += large_bytes(&row[3]);
            queues.writes.push(row, ctx)?;
        }
        Ok(())
    }

    /// The key of a row in the delta.
    fn delta_key(&self, target: &Target, key: &[u8]) -> Option<Bytes> {
        let mode = self.base.rules.modes.of(target.in_branch().id);
        Some(mode.lane(self.record.branch)?.key(key).into())
    }

    /// Fetches the large rows of the delta together. The store may then evict the earlier ones.
    fn announce_large(
        &self,
        target: &Target,
        run: &[&Vec<Value>],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let large = run.iter().filter_map(|row| match &row[..] {
            [_, Value::Bytea(key), _, new] if large_bytes(new) > 0 => {
                let slot = keys::slot_of_key(target.in_branch(), key);
                Some((self.delta_key(target, key)?, slot))
            }
            _ => None,
        });
        let large = Vec::from_iter(large);
        if large.is_empty() || !self.takes_locks() {
            return Ok(());
        }
        ctx.store.announce(Purpose::Write, &large, &[])
    }

    fn load(
        &mut self,
        target: &Target,
        spooled: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<RowChange> {
        let damaged = || Error::internal("a merged row is missing");
        let [_, Value::Bytea(key), old, new] = spooled else {
            return Err(damaged());
        };
        let branch = self.record.branch;
        let slot = || keys::slot_of_key(target.in_branch(), key);
        let small = |value: &Value| match value {
            Value::Bytea(stored) => Some(stored.clone()),
            _ => None,
        };
        let mut rows = [small(old), small(new)];
        let mut source = None;
        if large_bytes(old) > 0 {
            let stored = (self.source.store(ctx)).get_for(Purpose::Base(branch), key, slot())?;
            rows[0] = Some(stored.ok_or_else(damaged)?);
        }
        if large_bytes(new) > 0 {
            let place = self.delta_key(target, key).ok_or_else(damaged)?;
            let stored = self.source.store(ctx).get(&place, slot())?.and_then(row_of);
            let stored = rows[1].insert(stored.ok_or_else(damaged)?);
            let links = self.takes_locks()
                && target.before_move.is_none()
                && self.queues.large_bytes >= LINKED_BYTES_MIN;
            source = links.then(|| (place, stored.clone()));
        }
        Ok(RowChange {
            old: target.decode(rows[0].as_ref())?,
            new: target.decode(rows[1].as_ref())?,
            source,
        })
    }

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
            let mut rows = batch.iter().peekable();
            while let Some(first) = rows.peek().copied() {
                let number = first[0]
                    .as_int()
                    .and_then(|number| usize::try_from(number).ok());
                let target = number.and_then(|number| self.targets.all.get(number));
                let target =
                    Rc::clone(target.ok_or_else(|| Error::internal("a merged row has no table"))?);
                let mut run = Vec::new();
                let mut bytes = 0;
                while bytes < LOADED_BYTES_MAX
                    && let Some(row) = rows.next_if(|row| row[0] == first[0])
                {
                    bytes += large_bytes(&row[2]) + large_bytes(&row[3]);
                    run.push(row);
                }
                self.announce_large(&target, &run, ctx)?;
                let changes = run.iter().map(|row| self.load(&target, row, ctx));
                let changes = changes.collect::<Result<Vec<_>>>()?;
                acting(&target.catalog, ctx, |ctx| {
                    visit(self, &target, &changes, ctx)
                })?;
            }
        }
        Ok(())
    }

    /// Fails instead if the comparison has found a conflict.
    pub(super) fn write_all(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.require_no_conflict()?;
        let first_event = ctx.events.len();
        self.apply(ctx)?;
        self.build_indexes(ctx)?;
        if matches!(self.goal, Goal::Check) {
            for (table, error) in foreign_keys::violations(first_event, ctx)? {
                self.violated(&table, Subject::NO_ROW, error)?;
            }
        } else {
            events::fire(first_event, ctx)?;
        }
        self.check_constraints(ctx)?;
        self.finish(ctx)?;
        self.require_no_conflict()
    }

    fn apply(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let removals = take(&mut self.queues.removals);
        let writes = take(&mut self.queues.writes);
        self.each_run((removals, false), ctx, |_, target, changes, ctx| {
            RowWriter::new(&target.rules).remove_merged(changes, ctx)
        })?;
        self.each_run((writes, false), ctx, |merge, target, changes, ctx| {
            let mut violated = |row: &[Value], error| merge.row_violated(target, row, error);
            RowWriter::new(&target.rules).put_merged(changes, &mut violated, ctx)
        })
    }

    fn row_violated(&mut self, target: &Target, row: &[Value], error: Error) -> Result<()> {
        self.violated(&target.rules.table, target.subject(Some(row)), error)
    }

    /// Runs the checks that may read other merged rows.
    fn finish(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let denied = take(&mut self.queues.denied);
        self.each_run((denied, false), ctx, |merge, target, changes, ctx| {
            for old in changes.iter().filter_map(|change| change.old.as_deref()) {
                policies::check(&target.rules, Checked::Conflicting, old, ctx)
                    .or_else(|error| merge.row_violated(target, old, error))?;
            }
            Ok(())
        })?;
        for spool in take(&mut self.queues.checks) {
            self.each_run((spool, true), ctx, |merge, target, changes, ctx| {
                for change in changes {
                    let row = change.new.as_deref().or(change.old.as_deref());
                    merge.finish_row(target, change, ctx).or_else(|error| {
                        merge.violated(&target.rules.table, target.subject(row), error)
                    })?;
                }
                Ok(())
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
            self.add_conflict(&target.rules.table, target.subject(new.or(old)), reason)?;
        }
        Ok(())
    }
}
