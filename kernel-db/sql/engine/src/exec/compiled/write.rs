//! Compiled UPDATE and DELETE of one table. Both find all their rows before they write one.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::rewrite::{Rewrite, Wanted};
use super::scalar::{Scalar, all_hold};
use super::select::direct;
use super::{Compiler, Rows};
use crate::exec::arena::Pooled;
use crate::exec::heads::{self, Fields};
use crate::exec::write::{WRITE_LOCK, lock_row, update_lock};
use crate::exec::writer::RowWriter;
use crate::exec::{ExecCtx, Frame, capture, scan};
use crate::plan::{self, Expr, RowRules, Step};
use crate::{DataType, Value, codec};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::RowLock;

pub(super) struct Update {
    search: Search,
    rewrite: Rewrite,
}

pub(super) struct Delete {
    search: Search,
}

/// Finds the rows of a statement, and computes what it returns.
struct Search {
    /// Conditions that read no row.
    filter: Vec<Scalar>,
    conditions: Vec<Scalar>,
    wanted: Vec<Option<DataType>>,
    fields: Fields,
    returning: Option<Vec<Scalar>>,
}

/// The rows that a search has found.
struct Found {
    stored: Pooled<Bytes>,
    /// Their wanted columns, one row after another.
    values: Pooled<Value>,
}

impl Compiler {
    pub(super) fn update(&mut self, plan: &plan::Update) -> Option<Update> {
        let mut wanted = self.wanted(&plan.rules, plan.subqueries)?;
        let rewrite = self.rewrite(&plan.assignments, &mut wanted)?;
        let search = self.search(&plan.steps, &plan.filter, &plan.returning, wanted)?;
        Some(Update { search, rewrite })
    }

    pub(super) fn delete(&mut self, plan: &plan::Delete) -> Option<Delete> {
        let mut wanted = self.wanted(&plan.rules, plan.subqueries)?;
        (plan.rules.table.all_indexes()).for_each(|index| wanted.index(index));
        let search = self.search(&plan.steps, &plan.filter, &plan.returning, wanted)?;
        Some(Delete { search })
    }

    /// Begins a write. None if its rules, or subqueries that must not see its own rows, need the
    /// general executor.
    pub(super) fn wanted<'r>(
        &mut self,
        rules: &'r RowRules,
        subqueries: bool,
    ) -> Option<Wanted<'r>> {
        rules.expressions().for_each(|expr| self.note(expr));
        let needs = RowWriter::new(rules).needs();
        (!subqueries && !needs.general_executor).then(|| Wanted::new(rules))
    }

    fn search(
        &mut self,
        steps: &[Step],
        filter: &Option<Expr>,
        returning: &Option<Vec<Expr>>,
        mut wanted: Wanted<'_>,
    ) -> Option<Search> {
        let [step] = steps else { return None };
        direct(step).filter(|(table, ..)| table.columns.len() == step.width)?;
        wanted.read_by(step.on.iter().chain(&step.after));
        wanted.read_by(returning.iter().flatten());
        Some(Search {
            filter: self.scalars(filter),
            conditions: self.conditions(step)?,
            wanted: wanted.finish(),
            fields: heads::fields_of(step),
            returning: returning.as_ref().map(|list| self.scalars(list)),
        })
    }
}

impl Search {
    /// Finds the rows and locks them.
    #[inline]
    fn run(
        &self,
        steps: &[Step],
        lock: RowLock,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Found> {
        let Some((table, access, _)) = steps.first().and_then(direct) else {
            return Err(Error::internal("a compiled write without its table"));
        };
        let (mut stored, mut values) = (Pooled::new(), Pooled::new());
        if all_hold(&self.filter, frame, ctx)? {
            let _ = scan::rows((table, self.fields), access, frame, ctx, &mut |ctx, row| {
                let begin = values.len();
                codec::row::decode_wanted(row, &self.wanted, &mut values)?;
                match all_hold(&self.conditions, &frame.with_row(&values[begin..]), ctx)? {
                    true => stored.push(row.clone()),
                    false => values.truncate(begin),
                }
                Ok(ControlFlow::Continue(()))
            })?;
        }
        for row in values.chunks_exact(self.wanted.len()) {
            lock_row(table, row, lock, ctx)?;
            capture::read(table, row, false, ctx)?;
        }
        Ok(Found { stored, values })
    }

    /// Counts a written row, and computes RETURNING.
    #[inline]
    fn written(&self, rows: &mut Rows, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        rows.count += 1;
        (self.returning.as_ref()).map_or(Ok(()), |list| rows.push(list, frame, ctx))
    }
}

impl Update {
    pub fn run(
        &self,
        plan: &plan::Update,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Rows> {
        let (rules, search) = (&plan.rules, &self.search);
        let mut found = search.run(&plan.steps, update_lock(rules), frame, ctx)?;
        let mut rows = Rows::new("UPDATE");
        let values = found.values.chunks_exact_mut(search.wanted.len());
        for (stored, row) in found.stored.iter().zip(values) {
            self.rewrite.apply(rules, stored, row, frame, ctx)?;
            search.written(&mut rows, &frame.with_row(row), ctx)?;
        }
        Ok(rows)
    }
}

impl Delete {
    pub fn run(
        &self,
        plan: &plan::Delete,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Rows> {
        let found = self.search.run(&plan.steps, WRITE_LOCK, frame, ctx)?;
        let mut rows = Rows::new("DELETE");
        for row in found.values.chunks_exact(self.search.wanted.len()) {
            RowWriter::new(&plan.rules).delete(row, ctx)?;
            self.search.written(&mut rows, &frame.with_row(row), ctx)?;
        }
        Ok(rows)
    }
}
