//! Splits a cursor's query into its input and the work for each fetched row.
//!
//! A row of the input is a *candidate*: the select list with NULL for the late columns, followed
//! by the values of the row of FROM that the remaining work reads.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::recheck::Recheck;
use crate::exec::eval::eval;
use crate::exec::truth::all_hold;
use crate::exec::{ExecCtx, Frame, query, row_locks};
use crate::plan::{Access, Expr, JoinKind, Query, QueryBody, SetKind, Source, Step, TableLock};
use crate::prepare::Column;
use crate::{DataType, Value};
use kernel_base::error::Result;
use kernel_base::locks::WaitPolicy;
use kernel_base::transaction::{Property, RowLock};

/// How long a cursor may stay open.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Span {
    Statement,
    /// Other transactions may change its rows between two fetches.
    Transaction,
}

/// Where the candidates come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// The query is not split: they are its result.
    Whole,
    /// FROM, WHERE, the grouping and the sort.
    Select,
    /// As `Select`, but FROM begins with a subquery that has a reader of its own.
    OverSubquery,
    /// As `Select`, but so many first steps have a reader of their own. The next calls a function.
    OverSteps(usize),
    /// The two sides of UNION ALL, each with a reader of its own.
    Union,
}

pub(super) struct Stage {
    pub shape: Shape,
    pub span: Span,
    /// The query without the parts below.
    pub input: Query,
    /// Conditions of WHERE that have effects.
    filter: Vec<Expr>,
    /// Columns by their places in the select list.
    late: Vec<(usize, Expr)>,
    pub locks: Vec<TableLock>,
    recheck: Option<Recheck>,
    /// The places of the row of FROM that a candidate keeps, ascending.
    places: Vec<usize>,
    pub input_has_effects: bool,
    /// The input can stop early, and a second run can tell which of its rows the first has given.
    pub is_repeatable: bool,
}

/// The queries that get readers of their own.
pub(super) fn inner_queries(query: &Query, shape: Shape) -> Vec<Cow<'_, Query>> {
    match (shape, &query.body) {
        (Shape::Union, QueryBody::SetOperation { left, right, .. }) => {
            vec![Cow::Borrowed(left), Cow::Borrowed(right)]
        }
        (Shape::OverSubquery, QueryBody::Select { steps, .. }) => {
            Vec::from_iter(leading_subquery(steps).map(Cow::Borrowed))
        }
        (Shape::OverSteps(count), QueryBody::Select { steps, .. }) => {
            vec![Cow::Owned(rows_of_steps(query, &steps[..count]))]
        }
        _ => Vec::new(),
    }
}

/// A query for the whole rows of the first `steps` of `query`.
fn rows_of_steps(query: &Query, steps: &[Step]) -> Query {
    let width = steps.last().map_or(0, |step| step.offset + step.width);
    let column = Column {
        name: String::new(),
        data_type: DataType::Unknown,
    };
    Query {
        body: QueryBody::Select {
            steps: steps.to_vec(),
            filter: None,
            grouping: None,
            windows: Vec::new(),
            project: (0..width).map(Expr::Column).collect(),
            known: Vec::new(),
        },
        columns: vec![column; width],
        presorted: Vec::new(),
        late: Vec::new(),
        limit: None,
        offset: None,
        locks: Vec::new(),
        as_written: None,
        ..query.clone()
    }
}

/// The number of steps before the first with effects, if the others can run for one of their rows.
fn steps_before_effects(steps: &[Step]) -> Option<usize> {
    let count = steps.iter().position(Step::has_effects)?;
    (count > 0 && steps[count..].iter().all(Step::is_lookup)).then_some(count)
}

/// The first step's subquery, if it has effects and the other steps can run for one of its rows.
fn leading_subquery(steps: &[Step]) -> Option<&Query> {
    let (first, later) = steps.split_first()?;
    let Source::Query(inner) = &first.source else {
        return None;
    };
    (inner.has_effects() && later.iter().all(Step::is_lookup)).then_some(inner)
}

fn shape_of(query: &Query, span: Span) -> Shape {
    let mut is_plain = query.has_effects()
        && !query.distinct
        && query.distinct_on.is_empty()
        && query.sets.is_empty()
        && !query.with_ties;
    // The rows of a shared WITH query last for one fetch only.
    query.walk(&mut |query| is_plain &= query.shared.is_none());
    let may_change = span == Span::Transaction && !query.locks.is_empty();
    if !is_plain || may_change && Recheck::of(query).is_none() {
        return Shape::Whole;
    }
    match &query.body {
        QueryBody::Select { steps, filter, .. } => {
            let is_driven = query.may_stop(true)
                && filter.is_none()
                && (span == Span::Statement || steps.len() == 1);
            if is_driven && leading_subquery(steps).is_some() {
                Shape::OverSubquery
            } else if is_driven && let Some(count) = steps_before_effects(steps) {
                Shape::OverSteps(count)
            } else {
                Shape::Select
            }
        }
        QueryBody::SetOperation {
            kind: SetKind::Union,
            all: true,
            ..
        } if query.sort.is_empty() => Shape::Union,
        _ => Shape::Whole,
    }
}

/// True if a second run gives the same rows in the same order, and calls no stored function.
fn has_fixed_order(input: &Query) -> bool {
    // The executor may change the method of a hashed join or of a search while it runs.
    let is_fixed = |step: &Step| match &step.source {
        Source::System { .. } => false,
        Source::Table {
            access: Access::Range(range),
            ..
        } if range.search.is_some() => false,
        _ => step.hash.is_none(),
    };
    let mut found = true;
    input.walk(&mut |query| {
        query.expressions(&mut |expr| found &= !expr.is_volatile());
        if let QueryBody::Select { steps, .. } = &query.body {
            found &= steps.iter().all(is_fixed);
        }
    });
    found
}

/// Removes the conditions with effects that can as well be tested behind all joins.
fn take_filter(steps: &mut [Step]) -> Vec<Expr> {
    let mut filter = Vec::new();
    if steps.iter().any(|step| step.kind.keeps_right()) {
        return filter;
    }
    for step in steps {
        let condition = match step.kind {
            JoinKind::Inner => &mut step.on,
            _ => &mut step.after,
        };
        let all = condition.take().map(Expr::conjuncts).unwrap_or_default();
        let (moved, staying): (Vec<_>, Vec<_>) = all.into_iter().partition(Expr::has_effects);
        *condition = Expr::all(staying);
        filter.extend(moved);
    }
    filter
}

impl Stage {
    pub fn new(query: &Query, span: Span) -> Self {
        let stage = Self::of_shape(shape_of(query, span), query, span);
        let reads_in_parts =
            stage.is_repeatable && (span == Span::Statement || stage.identifying_lock().is_some());
        // The split must not turn a scan that ends at its LIMIT into one of all rows.
        if stage.shape == Shape::Select
            && query.limit.is_some()
            && query.may_stop(true)
            && stage.may_drop_rows()
            && !reads_in_parts
        {
            return Self::of_shape(Shape::Whole, query, span);
        }
        stage
    }

    fn of_shape(shape: Shape, query: &Query, span: Span) -> Self {
        let mut stage = Self {
            shape,
            span,
            input: query.clone(),
            filter: Vec::new(),
            late: Vec::new(),
            locks: Vec::new(),
            recheck: None,
            places: Vec::new(),
            input_has_effects: false,
            is_repeatable: false,
        };
        if shape != Shape::Whole {
            stage.split(query);
        }
        let input = &stage.input;
        stage.input_has_effects = input.has_effects();
        stage.is_repeatable = input.may_stop(true)
            && !input.calls_volatile()
            && (stage.identifying_lock().is_some() || has_fixed_order(input));
        stage
    }

    fn split(&mut self, query: &Query) {
        self.input.limit = None;
        self.input.offset = None;
        self.input.late.clear();
        self.locks = std::mem::take(&mut self.input.locks);
        if self.span == Span::Transaction || self.skips_locked() {
            self.recheck = Recheck::of(query);
        }
        let QueryBody::Select { steps, project, .. } = &mut self.input.body else {
            return;
        };
        if query.may_stop(true) {
            self.filter = take_filter(steps);
        }
        // Within a statement, a stable function sees the same rows whenever it is called.
        let postpones_all = self.span == Span::Statement && query.sort.is_empty();
        for (place, expr) in project.iter_mut().enumerate() {
            let is_late = expr.has_effects() || postpones_all && expr.is_volatile();
            if is_late && query.sort.iter().all(|key| key.column != place) {
                let late = std::mem::replace(expr, Expr::Const(Value::Null));
                self.late.push((place, late));
            }
        }
        let mut places = BTreeSet::new();
        for expr in self.late.iter().map(|(_, expr)| expr).chain(&self.filter) {
            expr.columns(&mut |place| places.extend([place]));
        }
        places.extend(self.locks.iter().flat_map(|lock| &lock.key));
        if let Some(recheck) = &self.recheck {
            recheck.want_columns(steps, &mut places);
        }
        // A batch plan delivers only the columns that the select list reads.
        project.extend(places.iter().copied().map(Expr::Column));
        self.places = places.into_iter().collect();
    }

    /// The lock that each row which the input reads is about to get.
    pub fn intent(&self) -> Option<RowLock> {
        match &self.input.body {
            QueryBody::Select { steps, .. } => row_locks::intent(steps, &self.locks),
            _ => None,
        }
    }

    /// The search of SKIP LOCKED may read rows that no snapshot and no lock keeps from changing.
    fn skips_locked(&self) -> bool {
        self.intent()
            .is_some_and(|lock| lock.wait == WaitPolicy::SkipLocked)
    }

    /// The lock whose key tells the candidates apart, if FROM is one table.
    pub fn identifying_lock(&self) -> Option<&TableLock> {
        let QueryBody::Select { steps, .. } = &self.input.body else {
            return None;
        };
        match (&steps[..], &self.locks[..]) {
            ([step], [lock]) if matches!(step.source, Source::Table { .. }) => Some(lock),
            _ => None,
        }
    }

    /// True if each candidate must be finished before the next one is begun.
    pub fn has_calls(&self) -> bool {
        !self.late.is_empty() || !self.filter.is_empty()
    }

    /// False if every candidate becomes a row of the result.
    pub fn may_drop_rows(&self) -> bool {
        !self.locks.is_empty() || !self.filter.is_empty()
    }

    pub fn candidate(
        &self,
        row: &[Value],
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Value>> {
        query::projected(&self.input, row, frame, ctx)
    }

    /// Takes the row of FROM out of a candidate.
    fn take_row(&self, candidate: &mut Vec<Value>) -> Vec<Value> {
        let mut row = vec![Value::Null; self.places.last().map_or(0, |last| last + 1)];
        let kept = candidate.drain(candidate.len() - self.places.len()..);
        for (place, value) in self.places.iter().zip(kept) {
            row[*place] = value;
        }
        row
    }

    /// Filters, completes and locks candidates. Returns those that belong to the result.
    pub fn finish(
        &self,
        candidates: Vec<Vec<Value>>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Vec<Value>>> {
        let mut passed = Vec::with_capacity(candidates.len());
        let mut behind = Vec::with_capacity(candidates.len());
        for mut made in candidates {
            ctx.step()?;
            let row = self.take_row(&mut made);
            let frame = frame.with_row(&row);
            if !all_hold(&self.filter, &frame, ctx)? {
                continue;
            }
            for (place, expr) in &self.late {
                made[*place] = eval(expr, &frame, ctx)?;
            }
            behind.push(row_locks::rows_behind(&self.locks, &row));
            passed.push((made, row));
        }
        let locked = row_locks::lock(&self.locks, &behind, ctx)?;
        let recheck = self
            .recheck
            .as_ref()
            .filter(|_| ctx.store.kind().takes_locks() && !ctx.store.has(Property::SeesOneMoment));
        let mut rows = Vec::with_capacity(passed.len());
        for ((made, row), _) in passed.into_iter().zip(locked).filter(|(_, locked)| *locked) {
            match recheck {
                Some(recheck) => rows.extend(recheck.run(made, row, frame, ctx)?),
                None => rows.push(made),
            }
        }
        for row in &mut rows {
            row.truncate(self.input.columns.len());
        }
        Ok(rows)
    }
}
