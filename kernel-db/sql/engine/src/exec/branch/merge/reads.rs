//! The serializable merge: it takes the branch's locks on the trunk, and compares its reads.
//!
//! If nothing that the branch has read has changed, its whole work could have run at the moment of
//! the merge. A program of the trunk that holds one of its locks has finished by then.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use super::compare::{resolve, verb};
use super::conflicts::Subject;
use super::target::{Target, Writes};
use super::whole_tables::Difference;
use super::{Goal, Merge};
use crate::Value;
use crate::cluster::cluster;
use crate::exec::branch::reads::{has_indexes, slot_of};
use crate::exec::branch::{acting, is_same_row, reads_of};
use crate::exec::{ExecCtx, keys};
use kernel_base::branch::reads::{Span, TableReads, Unstored};
use kernel_base::branch::registry::Mark;
use kernel_base::branch::{Change, LockKind, TakenLock, table_of};
use kernel_base::error::Result;
use kernel_base::locks::WaitPolicy;
use kernel_base::transaction::{Purpose, RowLock, Scan};

/// A holder on the trunk may keep its lock for good, so the merge of an atomic job gives up.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(10);
const LOST: &str = "a node has stopped, and lost the record of its reads";
const STALE_BEFORE_REBASE: &str =
    "before a rebase, the trunk had changed something that the branch had read";

#[derive(Default)]
pub(super) struct Validation {
    marks: Vec<Mark>,
    /// The caller or a mark asks for it, with or without locks.
    is_required: bool,
    pub has_locks: bool,
    /// The locks that a service has recorded as rows.
    lock_rows: Vec<(Rc<Target>, Vec<Value>)>,
    /// None until they are fetched.
    reads: Option<Vec<TableReads>>,
}

impl Validation {
    fn is_of_job(&self) -> bool {
        self.marks.iter().any(|mark| mark.is_of_job())
    }

    fn is_due(&self) -> bool {
        self.is_required || self.has_locks && self.is_of_job()
    }
}

/// The locks among a branch's reads. None for each list that has overflowed.
pub(super) fn locks_in(reads: &[TableReads]) -> impl Iterator<Item = Option<TakenLock>> {
    let lists = reads
        .iter()
        .filter_map(|reads| Some((LockKind::of(reads)?, &reads.spans)));
    lists.flat_map(|(kind, spans)| {
        let locks = spans.iter().map(move |span| TakenLock::of(kind, span));
        locks.filter(move |lock| lock.is_some() || kind == LockKind::Advisory)
    })
}

impl Merge {
    pub(super) fn begin_validation(
        &mut self,
        is_serializable: bool,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let marks = Mark::all_of(self.record.branch, ctx.store)?;
        self.validation = Validation {
            is_required: is_serializable || marks.contains(&Mark::Serializable),
            has_locks: marks.contains(&Mark::Locks),
            marks,
            ..Validation::default()
        };
        if !self.validation.is_due() {
            return Ok(());
        }
        if self.validation.is_of_job() {
            ctx.env.budget.limit_lock_waits(LOCK_WAIT_MAX);
        }
        let reads = self.recorded_reads(ctx)?;
        for lock in locks_in(&reads) {
            match lock {
                Some(lock) => self.take_lock(lock, ctx)?,
                None => self.add_branch_conflict("it has taken too many advisory locks"),
            }
        }
        self.validation.reads = Some(reads);
        Ok(())
    }

    /// A job whose reads are lost has a conflict, and so runs again.
    fn recorded_reads(&mut self, ctx: &mut ExecCtx<'_>) -> Result<Vec<TableReads>> {
        let unstored = cluster(ctx)?.unstored_reads(self.record.branch)?;
        match reads_of(&self.record, unstored, ctx.store) {
            Err(error)
                if error.sqlstate() == sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE
                    && self.validation.is_of_job() =>
            {
                self.add_branch_conflict(LOST);
                Ok(Vec::new())
            }
            reads => reads,
        }
    }

    fn take_lock(&self, lock: TakenLock, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let wanted = RowLock {
            mode: lock.mode,
            wait: WaitPolicy::Wait,
        };
        let table = table_of(&lock.key);
        ctx.step()?;
        if lock.kind == LockKind::Advisory {
            ctx.store.lock_advisory(&lock.key, lock.slot, wanted)?;
        } else if self.trunk.table_by_id(table).is_none() {
            return Ok(());
        } else if lock.key.len() > size_of::<u32>() {
            ctx.store
                .lock_rows(&[(lock.key, Some(lock.slot))], wanted)?;
        } else {
            let (from, to) = keys::range_of(table, Some(0));
            let scan = Scan::forward(&from, &to, 1, None);
            ctx.store.scan_for(Purpose::Write, scan, &mut Vec::new())?;
        }
        Ok(())
    }

    pub(super) fn note_lock_row(&mut self, target: &Rc<Target>, change: &Change) -> Result<()> {
        if let Some(row) = target.decode(change.row.as_ref())? {
            self.validation.has_locks = true;
            self.validation.lock_rows.push((Rc::clone(target), row));
        }
        Ok(())
    }

    /// Does nothing unless the merge is serializable.
    pub(super) fn validate(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let has_failed = self.conflicts.count > 0 && matches!(self.goal, Goal::Merge);
        if !self.validation.is_due() || has_failed {
            return Ok(());
        }
        if self.validation.marks.contains(&Mark::StaleReads) {
            self.add_branch_conflict(STALE_BEFORE_REBASE);
        }
        for (target, row) in std::mem::take(&mut self.validation.lock_rows) {
            let Some(check) = &target.lock_check else {
                continue;
            };
            let held = acting(&target.catalog, ctx, |ctx| {
                target.call(check, &[Some(&row)], ctx)
            })?;
            if let Some(reason) = held.as_str() {
                self.add_conflict(&target.rules.table, target.subject(Some(&row)), reason)?;
            }
        }
        let reads = match self.validation.reads.take() {
            Some(reads) => reads,
            None => self.recorded_reads(ctx)?,
        };
        self.compare_reads(reads, ctx)?;
        ctx.env
            .budget
            .restore_lock_timeout(ctx.env.context.as_deref());
        Ok(())
    }

    pub(super) fn list_stale_reads(
        &mut self,
        unstored: Unstored,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let branch = self.record.branch;
        if Mark::all_of(branch, ctx.store)?.contains(&Mark::StaleReads) {
            self.add_branch_conflict(STALE_BEFORE_REBASE);
        }
        let Some(reads) = unstored.complete(branch, ctx.store)? else {
            self.add_branch_conflict(LOST);
            return Ok(());
        };
        self.compare_reads(reads, ctx)
    }

    /// Locks what the branch has read, and finds the trunk's changes in it.
    pub(super) fn compare_reads(
        &mut self,
        all: Vec<TableReads>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        for mut reads in all {
            let id = reads.table;
            // The trunk has no rows of a table that the branch has created.
            let Some(then) = self.base.then.table_by_id(id).cloned() else {
                continue;
            };
            if self.base.rules.unvalidated.contains(&id) {
                continue;
            }
            let Some(target) = self.target(id, Writes::default())? else {
                continue;
            };
            let is_indexed = |table| has_indexes(table, &reads);
            if !is_indexed(&then)
                || !self
                    .trunk
                    .table_by_id(id)
                    .is_some_and(|now| is_indexed(now))
            {
                reads.widen();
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
        let table = &target.rules.table;
        // For a rebase, one stale read is enough.
        let is_decided =
            |merge: &Self| matches!(merge.goal, Goal::Rebase(_)) && merge.conflicts.count > 0;
        if is_decided(self) {
            return Ok(());
        }
        let bounds = span.bounds(table.id);
        self.each_difference(bounds, slot_of(table, span), ctx, |merge, found, ctx| {
            merge.compare_read(target, span, &found, ctx)?;
            Ok(if is_decided(merge) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })
    }

    fn compare_read(
        &mut self,
        target: &Target,
        span: &Span,
        found: &Difference,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let table = &target.rules.table;
        let base = found.base.as_ref();
        let current = found.current.as_ref();
        if !span.is_of_rows() {
            if base.is_some() == current.is_some() {
                return Ok(());
            }
            let reason = "the trunk has changed the result of a search that the branch has made";
            return self.add_conflict(table, Subject::NO_ROW, reason);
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
        let row = target.decode(base.or(current))?;
        self.add_conflict(table, target.subject(row.as_deref()), &reason)
    }
}
