//! FROM: steps extend the row one after another (nested loops; hashed or kept rows where the planner said so).

mod large_joins;
mod system_search;

use std::ops::ControlFlow;
use std::rc::Rc;

use super::hashed::{Cached, Hashed, Probe};
use super::source::{self, Consumer};
use super::truth::truth;
use super::{ExecCtx, Frame, capture, scan};
use crate::Value;
use crate::explain::Operator;
use crate::plan::{Each, Source, Step};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{LookAhead, Property, StoreMode};
use large_joins::{BATCHED_FROM_ROWS, Waiting};
pub use system_search::SystemSearch;

/// With more rows in a later step, the first table is scanned and not looked up by their keys.
const JOINED_KEYS_MAX: usize = 10_000;

/// Receives each complete row. It may take the row of a single step away.
pub type RowSink<'s> = dyn FnMut(&mut ExecCtx<'_>, &mut Vec<Value>) -> Result<ControlFlow<()>> + 's;

/// Runs all steps; `outer` brings parameters and outer rows.
pub fn run(
    steps: &[Step],
    outer: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut RowSink<'_>,
) -> Result<ControlFlow<()>> {
    extend(steps, &[], outer, ctx, sink)
}

/// Extends `prefix` by the rows of `steps`, the first of which begins behind it.
pub fn extend(
    steps: &[Step],
    prefix: &[Value],
    outer: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut RowSink<'_>,
) -> Result<ControlFlow<()>> {
    let keeps = steps.iter().any(|s| s.hash.is_some() || s.keep);
    let kept = if keeps { steps.len() } else { 0 };
    let width = steps.last().map_or(0, |s| s.offset + s.width);
    let mut row = Vec::with_capacity(width);
    row.extend_from_slice(prefix);
    let mut walk = Walk {
        steps,
        outer,
        cached: vec![Cached::default(); kept],
        matches: vec![Vec::new(); kept],
        arrivals: 0,
        waiting: Vec::new(),
        look_ahead: look_ahead(ctx),
    };
    if walk.step(0, &mut row, ctx, sink)?.is_break() {
        return Ok(ControlFlow::Break(()));
    }
    for (i, step) in steps.iter().enumerate() {
        if !walk.waiting.is_empty() && walk.join_waiting(i, ctx, sink)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
        if step.kind.keeps_right() && walk.unmatched(i, step, &mut row, ctx, sink)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Takes the LIMIT of the query that has just started, and tells the store what to expect.
#[inline]
fn look_ahead(ctx: &mut ExecCtx<'_>) -> LookAhead {
    let wanted = std::mem::take(&mut ctx.batch.rows_wanted);
    if wanted == 0 {
        return LookAhead::default();
    }
    let rows = scan::rows_read_for(wanted);
    ctx.store.set(StoreMode::ExpectRows(rows));
    LookAhead::new(wanted, ctx.store)
}

#[inline]
fn note_read(step: &Step, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    match step.captured_table() {
        Some(table) => capture::read(table, &row[step.offset..], step.offset > 0, ctx),
        None => Ok(()),
    }
}

struct Walk<'w> {
    steps: &'w [Step],
    outer: &'w Frame<'w>,
    cached: Vec<Cached>,
    /// For each right or full join, which of its kept rows have met a match.
    matches: Vec<Vec<bool>>,
    /// The rows that have come to any step but the first.
    arrivals: u64,
    /// For each step, or empty.
    waiting: Vec<Option<Waiting>>,
    look_ahead: LookAhead,
}

impl Walk<'_> {
    #[inline]
    fn step(
        &mut self,
        i: usize,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        if i == self.steps.len() {
            self.look_ahead.has_result = true;
            return sink(ctx, row);
        }
        self.arrivals += u64::from(i > 0);
        if self.arrivals == BATCHED_FROM_ROWS {
            self.waiting = Waiting::of_steps(self.steps, ctx);
        }
        let Some(Some(waiting)) = self.waiting.get_mut(i) else {
            return self.join(i, row, ctx, sink);
        };
        if waiting.push(row) {
            return self.join_waiting(i, ctx, sink);
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Joins the rows that wait for step `i`.
    fn join_waiting(
        &mut self,
        i: usize,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        let Some(batch) = self.waiting[i].take() else {
            return Ok(ControlFlow::Continue(()));
        };
        let is_hashed = self
            .cached
            .get(i)
            .is_some_and(|cached| cached.rows.is_some());
        if !is_hashed && !batch.rows.is_empty() {
            batch.announce(&self.steps[i], self.outer, ctx)?;
            self.waiting[i] = Some(Waiting::default());
        }
        for mut row in batch.rows {
            if self.join(i, &mut row, ctx, sink)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Extends `row` by each matching row of step `i`, and goes on to the next step.
    fn join(
        &mut self,
        i: usize,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        let step = &self.steps[i];
        ctx.count(step, Operator::Step, 1, 0);
        ctx.check_trial()?;
        let mut matched = false;
        let flow = if step.hash.is_none() && !step.keep {
            self.read_rows(i, step, row, ctx, &mut matched, sink)?
        } else if let Some(found) = self.search_system(i, row, ctx)? {
            self.found_rows(i, found, row, ctx, &mut matched, sink)?
        } else if let Some(kept) = self.kept_if_cheaper(i, step, ctx)? {
            self.kept_rows(i, &kept, row, ctx, &mut matched, sink)?
        } else {
            let before = ctx.env.budget.used();
            let flow = self.read_rows(i, step, row, ctx, &mut matched, sink)?;
            let steps = ctx.env.budget.used() - before;
            self.cache(i, ctx).looked_up(steps);
            flow
        };
        row.truncate(step.offset);
        if flow.is_break() || matched || !step.kind.keeps_left() {
            return Ok(flow);
        }
        row.resize(step.offset + step.width, Value::Null);
        let flow = self.after(i, step, row, ctx, sink)?;
        row.truncate(step.offset);
        Ok(flow)
    }

    /// Reads the step's source for the prefix in `row`.
    fn read_rows(
        &mut self,
        i: usize,
        step: &Step,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        matched: &mut bool,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        let joined = match &step.each {
            Some(Each::Joined {
                step,
                column,
                scan,
                tid_key,
            }) => Some((self.kept(*step, ctx)?, *column, scan, *tid_key)),
            _ => None,
        };
        let prefix = row.clone();
        let frame = self.outer.with_row(&prefix);
        let each: &mut Consumer<'_> = &mut |ctx, fill| {
            row.truncate(step.offset);
            fill(row)?;
            let flow = self.candidate(i, step, row, ctx, matched, sink)?;
            if i == 0 && self.look_ahead.ends_with_row(ctx.store) {
                return Ok(ControlFlow::Break(()));
            }
            Ok(flow)
        };
        let Some((later, column, scan, tid_key)) = joined else {
            return source::rows(step, &frame, ctx, each);
        };
        let Some(rows) = later
            .in_memory()
            .filter(|rows| rows.len() <= JOINED_KEYS_MAX)
        else {
            return source::table_rows(step, scan, &frame, ctx, each);
        };
        let values = rows.iter().map(|row| match tid_key {
            Some(of) => kernel_sql_types::packed::tid::key_field(&row[column], 0, of),
            None => row[column].clone(),
        });
        source::lookups(step, &source::distinct(values.collect()), &frame, ctx, each)
    }

    /// A row of this step beside the prefix: does it match, and then the next step.
    fn candidate(
        &mut self,
        i: usize,
        step: &Step,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        matched: &mut bool,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        ctx.check_trial()?;
        if let Some(on) = &step.on
            && truth(on, &self.outer.with_row(row), ctx)? != Some(true)
        {
            return Ok(ControlFlow::Continue(()));
        }
        *matched = true;
        note_read(step, row, ctx)?;
        self.after(i, step, row, ctx, sink)
    }

    fn after(
        &mut self,
        i: usize,
        step: &Step,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        if let Some(after) = &step.after
            && truth(after, &self.outer.with_row(row), ctx)? != Some(true)
        {
            return Ok(ControlFlow::Continue(()));
        }
        ctx.count(step, Operator::Step, 0, 1);
        self.step(i + 1, row, ctx, sink)
    }

    fn kept_rows(
        &mut self,
        i: usize,
        kept: &Hashed,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        matched: &mut bool,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        let step = &self.steps[i];
        let probe = kept.probe(step.hash.as_ref(), &self.outer.with_row(row), ctx)?;
        kept.each(&probe, ctx, &mut |ctx, n, own| {
            ctx.step()?;
            row.truncate(step.offset);
            row.extend_from_slice(own);
            let mut this = false;
            let flow = self.candidate(i, step, row, ctx, &mut this, sink)?;
            *matched |= this;
            if this && step.kind.keeps_right() {
                self.matches[i][n] = true;
            }
            Ok(flow)
        })
    }

    /// The cache of a lasting step belongs to the statement, any other to this run of the query.
    fn cache<'c>(&'c mut self, i: usize, ctx: &'c mut ExecCtx<'_>) -> &'c mut Cached {
        let step = &self.steps[i];
        if !step.lasting {
            return &mut self.cached[i];
        }
        let address = std::ptr::from_ref(step).addr();
        ctx.statement_state().steps.entry(address).or_default()
    }

    /// The step's rows, unless reading the source for each prefix is still the cheaper way.
    fn kept_if_cheaper(
        &mut self,
        i: usize,
        step: &Step,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Rc<Hashed>>> {
        let has_lookup = step.hash.as_ref().is_some_and(|hash| hash.scan.is_some());
        // The first step of a subquery may be needed once only, and then perhaps not to its end.
        let may_run_once = i == 0 && !matches!(step.source, Source::System { .. });
        if !(has_lookup || may_run_once) || self.cached[i].rows.is_some() {
            return self.kept(i, ctx).map(Some);
        }
        let outer = self.outer;
        if self.cache(i, ctx).rows.is_none() {
            let is_first_try = !self.cache(i, ctx).has_tried();
            let Some(mut rows_max) = self.cache(i, ctx).due() else {
                return Ok(None);
            };
            if has_lookup && ctx.store.has(Property::SharesLookups) {
                return Ok(None);
            }
            if is_first_try && large_joins::meets_whole_table(&self.steps[..=i], ctx)? {
                rows_max = u64::MAX;
            }
            let Some(loaded) = Hashed::load(step, Some(rows_max), outer, ctx)? else {
                return Ok(None);
            };
            self.cache(i, ctx).rows = Some(Rc::new(loaded));
        }
        self.kept(i, ctx).map(Some)
    }

    /// The step's rows, read at the first call.
    fn kept(&mut self, i: usize, ctx: &mut ExecCtx<'_>) -> Result<Rc<Hashed>> {
        if let Some(kept) = &self.cached[i].rows {
            return Ok(Rc::clone(kept));
        }
        let step = &self.steps[i];
        let kept = match self.cache(i, ctx).rows.clone() {
            Some(kept) => kept,
            None => {
                let loaded = Hashed::load(step, None, self.outer, ctx)?;
                Rc::new(loaded.ok_or_else(|| Error::internal("a join was read in part"))?)
            }
        };
        self.cache(i, ctx).rows = Some(Rc::clone(&kept));
        self.cached[i].rows = Some(Rc::clone(&kept));
        if step.kind.keeps_right() {
            self.matches[i] = vec![false; kept.count()];
        }
        Ok(kept)
    }

    /// Rows of a right or full join that met no match.
    fn unmatched(
        &mut self,
        i: usize,
        step: &Step,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        let kept = self.kept(i, ctx)?;
        let matches = std::mem::take(&mut self.matches[i]);
        kept.each(&Probe::All, ctx, &mut |ctx, n, own| {
            if matches[n] {
                return Ok(ControlFlow::Continue(()));
            }
            ctx.step()?;
            row.clear();
            row.resize(step.offset, Value::Null);
            row.extend_from_slice(own);
            note_read(step, row, ctx)?;
            self.after(i, step, row, ctx, sink)
        })
    }
}
