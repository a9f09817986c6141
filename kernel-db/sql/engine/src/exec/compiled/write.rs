//! Compiled UPDATE and DELETE of one table. Both find all their rows before they write one.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::first_rows::{FirstRows, Window};
use super::rewrite::{Rewrite, StoredRow, Wanted};
use super::scalar::{Scalar, all_hold};
use super::select::direct;
use super::{Compiler, Rows};
use crate::exec::arena::Pooled;
use crate::exec::heads::{self, Fields};
use crate::exec::scan::PointRow;
use crate::exec::write::{WRITE_LOCK, lock_row, update_lock};
use crate::exec::writer::RowWriter;
use crate::exec::{ExecCtx, Frame, capture, keys, limit, scan};
use crate::plan::{self, Access, Expr, JoinKind, KeyPart, RowRules, Source, Step};
use crate::{DataType, Value, codec};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::RowLock;

pub(super) struct Update {
    pub search: Search,
    rewrite: Rewrite,
}

pub(super) struct Delete {
    pub search: Search,
    /// The columns of RETURNING, if it has nothing else and they ascend. The result then takes the
    /// values of the rows found.
    returned_columns: Option<Vec<usize>>,
}

/// Finds the rows of a statement, and computes what it returns.
pub(super) struct Search {
    path: Path,
    /// Conditions that read no row.
    filter: Vec<Scalar>,
    conditions: Vec<Scalar>,
    wanted: Vec<Option<DataType>>,
    fields: Fields,
    returning: Option<Vec<Scalar>>,
}

/// The way to the rows of a search.
enum Path {
    /// The access path of its step.
    Planned,
    Counted(Box<Counted>),
    Window(Box<Window>),
}

/// The first rows of a range that pass `conditions`.
struct Counted {
    access: Access,
    conditions: Vec<Scalar>,
    limit: Expr,
    locks_rows: bool,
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
        plan.rules
            .table
            .all_indexes()
            .for_each(|index| wanted.index(index));
        let search = self.search(&plan.steps, &plan.filter, &plan.returning, wanted)?;
        let column = |expr: &Expr| match expr {
            Expr::Column(column) if *column < search.wanted.len() => Some(*column),
            _ => None,
        };
        let returned_columns = plan
            .returning
            .as_ref()
            .and_then(|list| list.iter().map(column).collect::<Option<Vec<_>>>())
            .filter(|columns| columns.is_sorted_by(|a, b| a < b));
        Some(Delete {
            search,
            returned_columns,
        })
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
        let Source::Table { table, .. } = &step.source else {
            return None;
        };
        let is_single = step.kind == JoinKind::Inner && step.hash.is_none() && !step.keep;
        if !is_single || step.offset > 0 || table.columns.len() != step.width {
            return None;
        }
        let mut fields = heads::fields_of(step);
        let path = if let Some(first) = FirstRows::named_by(step).filter(|_| !self.is_taped) {
            let conditions = || first.step.on.iter().chain(&first.step.after);
            wanted.read_by(conditions());
            fields = fields
                .zip(heads::fields_of(first.step))
                .map(|(a, b)| a.max(b));
            first.step.expressions(&mut |expr| self.note(expr));
            self.note(first.limit);
            Path::Counted(Box::new(Counted {
                access: Access::Range(first.range.clone()),
                conditions: self.scalars(conditions()),
                limit: first.limit.clone(),
                locks_rows: first.locks_rows,
            }))
        } else if let Some(window) = Window::of(step).filter(|_| !self.is_taped) {
            window.expressions(&mut |expr| self.note(expr));
            Path::Window(Box::new(window))
        } else {
            direct(step)?;
            step.expressions(&mut |expr| self.note(expr));
            Path::Planned
        };
        wanted.read_by(step.on.iter().chain(&step.after));
        wanted.read_by(returning.iter().flatten());
        Some(Search {
            path,
            filter: self.scalars(filter),
            conditions: self.scalars(step.on.iter().chain(&step.after)),
            wanted: wanted.finish(),
            fields,
            returning: returning.as_ref().map(|list| self.scalars(list)),
        })
    }
}

impl Search {
    /// A subquery that locks its rows may have to skip some, which only the general executor does.
    /// Only an overlay has the other paths than the planned one.
    #[inline]
    pub fn can_run(&self, ctx: &ExecCtx<'_>) -> bool {
        match &self.path {
            Path::Planned => true,
            Path::Counted(counted) if counted.locks_rows => {
                ctx.is_overlay && ctx.may_skip_row_locks()
            }
            Path::Counted(_) | Path::Window(_) => ctx.is_overlay,
        }
    }

    /// Finds the rows and locks them.
    #[inline]
    fn run(
        &self,
        steps: &[Step],
        lock: RowLock,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Found> {
        let Some(Source::Table { table, access, .. }) = steps.first().map(|step| &step.source)
        else {
            return Err(Error::internal("a compiled write without its table"));
        };
        let (mut stored, mut values) = (Pooled::new(), Pooled::new());
        if !all_hold(&self.filter, frame, ctx)? {
            return Ok(Found { stored, values });
        }
        let (access, counted, mut left) = match &self.path {
            Path::Counted(counted) => {
                let negative = sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE;
                let limit = limit::count(Some(&counted.limit), "LIMIT", negative, frame, ctx)?;
                (
                    &counted.access,
                    &counted.conditions[..],
                    limit.unwrap_or(u64::MAX),
                )
            }
            _ => (access, &[][..], u64::MAX),
        };
        let is_empty = left == 0;
        let mut visit = |ctx: &mut ExecCtx<'_>, row: &Bytes| {
            let begin = values.len();
            codec::row::decode_wanted(row, &self.wanted, &mut values)?;
            let frame = frame.with_row(&values[begin..]);
            let counts = all_hold(counted, &frame, ctx)?;
            if counts && all_hold(&self.conditions, &frame, ctx)? {
                stored.push(row.clone());
            } else {
                values.truncate(begin);
            }
            left -= u64::from(counts);
            Ok(if left == 0 {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        };
        let _ = match &self.path {
            _ if is_empty => ControlFlow::Break(()),
            Path::Window(window) => window.rows(table, frame, ctx, &mut visit)?,
            _ => scan::rows((table, self.fields), access, frame, ctx, &mut visit)?,
        };
        for row in values.chunks_exact(self.wanted.len()) {
            lock_row(table, row, lock, ctx)?;
            capture::read(table, row, false, ctx)?;
        }
        Ok(Found { stored, values })
    }

    /// Counts a written row, and computes RETURNING.
    #[inline(always)]
    fn written(&self, rows: &mut Rows, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        rows.count += 1;
        self.returning
            .as_ref()
            .map_or(Ok(()), |list| rows.push(list, frame, ctx))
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
        let mut rows = Rows::new("UPDATE");
        if let (Path::Planned, [step]) = (&search.path, &plan.steps[..])
            && let Some((_, Access::Point { key }, _)) = direct(step)
        {
            return self
                .update_one(rules, key, &mut rows, frame, ctx)
                .map(|()| rows);
        }
        let mut found = search.run(&plan.steps, update_lock(rules), frame, ctx)?;
        let values = found.values.chunks_exact_mut(search.wanted.len());
        for (stored, row) in found.stored.iter().zip(values) {
            let key = keys::pooled_row_key(&rules.table, row);
            self.rewrite
                .apply(rules, StoredRow::of_overlay(&key, stored), row, frame, ctx)?;
            search.written(&mut rows, &frame.with_row(row), ctx)?;
        }
        Ok(rows)
    }

    /// Updates the row that a whole primary key names. It needs no list of the rows found.
    #[inline]
    fn update_one(
        &self,
        rules: &RowRules,
        parts: &[KeyPart],
        rows: &mut Rows,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let table = &*rules.table;
        let search = &self.search;
        if !all_hold(&search.filter, frame, ctx)? {
            return Ok(());
        }
        let lock = update_lock(rules);
        // In a gateway's transaction the row and its lock come in one request.
        let outer = (!ctx.is_overlay).then(|| ctx.store.will_lock(Some(lock)));
        let found = scan::point((table, search.fields), parts, frame, ctx);
        if let Some(outer) = outer {
            ctx.store.will_lock(outer);
        }
        let Some(PointRow {
            key,
            slot,
            row: stored,
        }) = found?
        else {
            return Ok(());
        };
        let stored = table.arranged(&stored)?;
        let mut row = Pooled::new();
        codec::row::decode_wanted(&stored, &search.wanted, &mut row)?;
        if !all_hold(&search.conditions, &frame.with_row(&row), ctx)? {
            return Ok(());
        }
        if ctx.is_overlay {
            lock_row(table, &row, lock, ctx)?;
        } else {
            ctx.store
                .lock_rows(&[(kernel_base::shared::copy(&key), slot)], lock)?;
        }
        capture::read(table, &row, false, ctx)?;
        let stored = StoredRow {
            key: &key,
            slot,
            stored: &stored,
        };
        self.rewrite.apply(rules, stored, &mut row, frame, ctx)?;
        search.written(rows, &frame.with_row(&row), ctx)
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
            if self.returned_columns.is_none() {
                self.search.written(&mut rows, &frame.with_row(row), ctx)?;
            }
        }
        if let Some(columns) = &self.returned_columns {
            rows.take_columns(found.values, found.stored.len(), columns);
        }
        Ok(rows)
    }
}
