//! The position in a cursor's query, with the candidates that were read ahead.
//!
//! A repeatable input is read only as far as needed. For more rows it runs again from its start,
//! and four times as far. The cost therefore follows the rows that are fetched.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use rpds::RedBlackTreeSetSync;

use super::is_error_of_row;
use super::stage::{Shape, Span, Stage, inner_queries};
use crate::Value;
use crate::exec::spill::OrderBy;
use crate::exec::truth::all_hold;
use crate::exec::{ExecCtx, Frame, limit, query, row_bytes, row_locks, steps};
use crate::plan::{Expr, Query, QueryBody};
use kernel_base::error::{Error, Result};

type Row = Vec<Value>;

/// Each run of the input adds so many times the candidates of the runs before it.
const GROWTH: usize = 3;
/// The candidates beyond a LIMIT that a client's cursor reads ahead, for those that it will skip.
const SPARE_CANDIDATES: usize = 1024;

#[derive(Clone)]
pub(super) struct Reader {
    stage: Arc<Stage>,
    /// The readers of the stage's inner queries that have not ended.
    inner: Vec<Self>,
    candidates: Arc<Vec<Row>>,
    /// The first of `candidates` that is not finished.
    next: usize,
    bytes: u64,
    /// How many candidates the input has given so far.
    count: usize,
    /// Their keys, if the stage has an identifying lock.
    seen: RedBlackTreeSetSync<Bytes>,
    is_exhausted: bool,
    /// What the input has met behind its last candidate.
    error: Option<Error>,
    /// What remains of OFFSET and of LIMIT.
    skip: usize,
    left: usize,
}

impl Reader {
    pub fn new(
        query: &Query,
        span: Span,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        if !query.locks.is_empty() {
            ctx.require_present("lock rows")?;
        }
        let stage = Stage::new(query, span);
        let mut inner = Vec::new();
        for query in inner_queries(query, stage.shape) {
            inner.push(Self::new(&query, span, frame, ctx)?);
        }
        let mut count = |expr: &Option<Expr>, what: &str, code: &str| {
            let expr = expr.as_ref().filter(|_| stage.shape != Shape::Whole);
            let count = limit::count(expr, what, code, frame, ctx)?;
            Ok::<_, Error>(count.map(|count| usize::try_from(count).unwrap_or(usize::MAX)))
        };
        let negative = sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE;
        let left = count(&query.limit, "LIMIT", negative)?;
        let negative = sqlstate::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE;
        let skip = count(&query.offset, "OFFSET", negative)?;
        Ok(Self {
            stage: Arc::new(stage),
            inner,
            candidates: Arc::default(),
            next: 0,
            bytes: 0,
            count: 0,
            seen: RedBlackTreeSetSync::default(),
            is_exhausted: left == Some(0),
            error: None,
            skip: skip.unwrap_or(0),
            left: left.unwrap_or(usize::MAX),
        })
    }

    /// Of the candidates that it keeps.
    pub fn bytes(&self) -> u64 {
        self.bytes + self.inner.iter().map(Self::bytes).sum::<u64>()
    }

    fn has_inner_readers(&self) -> bool {
        !matches!(self.stage.shape, Shape::Whole | Shape::Select)
    }

    /// Reads the inputs that cannot be read in parts. One with effects waits for the first fetch,
    /// unless it `is_urgent`.
    pub fn start(
        &mut self,
        is_urgent: bool,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        if self.is_exhausted {
            return Ok(());
        }
        if self.has_inner_readers() {
            let mut inner = self.inner.iter_mut();
            return inner.try_for_each(|reader| reader.start(is_urgent, frame, ctx));
        }
        if !self.stage.is_repeatable && (is_urgent || !self.stage.input_has_effects) {
            self.read_input(self.candidates_max(), frame, ctx)?;
        }
        Ok(())
    }

    /// Reads what remains of the repeatable inputs.
    pub fn read_ahead(&mut self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.is_exhausted || self.left == 0 {
            return Ok(());
        }
        if self.has_inner_readers() {
            let mut inner = self.inner.iter_mut();
            return inner.try_for_each(|reader| reader.read_ahead(frame, ctx));
        }
        if !self.stage.is_repeatable {
            return Ok(());
        }
        let wanted = match self.stage.identifying_lock() {
            Some(_) => self
                .left
                .saturating_add(self.skip)
                .saturating_add(SPARE_CANDIDATES),
            None => self.candidates_max(),
        };
        self.read_input(wanted, frame, ctx)
    }

    /// No more candidates than these can be needed.
    fn candidates_max(&self) -> usize {
        if self.stage.may_drop_rows() {
            usize::MAX
        } else {
            self.left.saturating_add(self.skip)
        }
    }

    /// The next rows of the result. Fewer than `count` mean that it has ended.
    pub fn fetch(
        &mut self,
        count: usize,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        while rows.len() < count && self.left > 0 {
            let wanted = (count - rows.len())
                .min(self.left)
                .saturating_add(self.skip);
            while self.next == self.candidates.len() && !self.is_exhausted {
                self.read_more(wanted, frame, ctx)?;
            }
            let at_once = if self.stage.has_calls() { 1 } else { wanted };
            let remaining = self.candidates[self.next..].iter();
            let candidates: Vec<Row> = remaining.take(at_once).cloned().collect();
            if candidates.is_empty() {
                return self.error.clone().map_or(Ok(rows), Err);
            }
            self.next += candidates.len();
            ctx.batch.may_stop = false;
            for row in self.stage.finish(candidates, frame, ctx)? {
                if self.skip > 0 {
                    self.skip -= 1;
                    continue;
                }
                self.left -= 1;
                bytes += row_bytes(&row);
                rows.push(row);
            }
            ctx.env.budget.check_result(bytes)?;
        }
        Ok(rows)
    }

    /// Replaces the finished candidates. The reader needs `wanted` more, if none is dropped.
    fn read_more(&mut self, wanted: usize, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.has_inner_readers() {
            return self.read_inner(wanted, frame, ctx);
        }
        let wanted = if self.stage.is_repeatable {
            wanted.max(self.count.saturating_mul(GROWTH))
        } else {
            usize::MAX
        };
        self.read_input(wanted.min(self.candidates_max()), frame, ctx)
    }

    fn read_inner(
        &mut self,
        wanted: usize,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let stage = &*self.stage;
        let steps = match &stage.input.body {
            QueryBody::Select { steps, .. } => &steps[..],
            _ => &[],
        };
        // A join may make all wanted rows of one.
        let count = if steps.len() > 1 || stage.has_calls() {
            1
        } else {
            wanted
        };
        let mut rows = self.inner[0].fetch(count, frame, ctx)?;
        if rows.len() < count {
            self.inner.remove(0);
            self.is_exhausted = self.inner.is_empty();
        }
        if let Some((first, later)) = steps.split_first() {
            // The reader of the first steps has tested their conditions.
            let (untested, later) = match stage.shape {
                Shape::OverSteps(count) => (None, &steps[count..]),
                _ => (Some(first), later),
            };
            for row in std::mem::take(&mut rows) {
                let conditions = untested
                    .iter()
                    .flat_map(|step| step.on.iter().chain(&step.after));
                if !all_hold(conditions, &frame.with_row(&row), ctx)? {
                    continue;
                }
                let _ = steps::extend(later, &row, frame, ctx, &mut |ctx, row| {
                    rows.push(stage.candidate(row, frame, ctx)?);
                    Ok(ControlFlow::Continue(()))
                })?;
            }
        }
        self.candidates = Arc::new(rows);
        self.next = 0;
        Ok(())
    }

    /// Runs the input, and adds up to `wanted` candidates that no earlier run has given.
    fn read_input(
        &mut self,
        wanted: usize,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let stage = Arc::clone(&self.stage);
        let mut candidates = self.candidates[self.next..].to_vec();
        let before = candidates.len();
        let mut bytes: u64 = candidates.iter().map(|row| row_bytes(row)).sum();
        let may_stop = wanted < usize::MAX;
        let lock = stage.identifying_lock().filter(|_| stage.is_repeatable);
        let mut known = self.count;
        let seen = &mut self.seen;
        let mut is_new = |row: &[Value]| match lock.and_then(|lock| row_locks::behind(lock, row)) {
            Some((key, _)) if seen.contains(&key) => false,
            Some((key, _)) => {
                if may_stop {
                    seen.insert_mut(key);
                }
                true
            }
            None if known > 0 => {
                known -= 1;
                false
            }
            None => true,
        };
        let mut add = |ctx: &mut ExecCtx<'_>, candidate: Row| -> Result<bool> {
            bytes += row_bytes(&candidate);
            ctx.env.budget.check_result(bytes)?;
            candidates.push(candidate);
            Ok(candidates.len() - before < wanted)
        };
        ctx.batch.may_stop = may_stop;
        let result = if stage.shape == Shape::Whole {
            query::run(&stage.input, frame, ctx, &mut |ctx, row| {
                if is_new(&row) {
                    add(ctx, row)
                } else {
                    Ok(true)
                }
            })
        } else {
            run_select(&stage, wanted, &mut is_new, frame, ctx, &mut add)
        };
        let added = candidates.len() - before;
        self.is_exhausted = added < wanted || !stage.is_repeatable;
        self.count += added;
        self.candidates = Arc::new(candidates);
        self.next = 0;
        self.bytes = bytes;
        let Err(error) = result else { return Ok(()) };
        // A client can still stream a result that is too large to keep.
        let is_too_large =
            stage.span == Span::Transaction && error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED;
        if stage.input_has_effects || is_too_large || !is_error_of_row(&error) {
            return Err(error);
        }
        self.error = Some(error);
        Ok(())
    }
}

/// Passes candidates to `sink`, in their order, for the rows of FROM of which `is_new` holds.
fn run_select(
    stage: &Stage,
    wanted: usize,
    is_new: &mut dyn FnMut(&[Value]) -> bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut query::Sink<'_>,
) -> Result<()> {
    let input = &stage.input;
    let limit = (wanted < usize::MAX).then_some(wanted);
    let mut sort = (!input.sort.is_empty()).then(|| OrderBy::new(&input.sort, limit));
    ctx.batch.may_stop = input.may_stop(limit.is_some());
    ctx.batch.is_sparing = ctx.batch.may_stop;
    ctx.store.will_lock(stage.intent());
    let result = query::input_rows(input, frame, ctx, &mut |ctx, row| {
        if !is_new(row) {
            return Ok(ControlFlow::Continue(()));
        }
        let candidate = stage.candidate(row, frame, ctx)?;
        if let Some(sort) = &mut sort {
            sort.push(candidate, ctx)?;
        } else if !sink(ctx, candidate)? {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    });
    ctx.store.will_lock(None);
    ctx.batch.is_sparing = false;
    result?;
    sort.map_or(Ok(()), |sort| sort.finish(ctx, sink))
}
