//! CASE and loops.

use super::super::code::{Code, ForRangeCode, RowTarget, Target, Value1};
use super::{Flow, Run};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::compiled::Rows;
use kernel_sql_engine::exec::cursor::{QueryCursor, ReadAhead, is_error_of_row};
use kernel_sql_engine::plan::Plan;
use kernel_sql_engine::prepare::{Prepared, PreparedExpr};
use kernel_sql_types::Value;
use kernel_sql_types::stream::Effects;

/// The rows that PostgreSQL fetches for a loop over a query: at first, and then each time.
const FIRST_BATCH_ROWS: usize = 10;
const BATCH_ROWS: usize = 50;

fn batch_rows(has_begun: bool, ctx: &ExecCtx<'_>) -> usize {
    if ctx.is_non_atomic() {
        1
    } else if has_begun {
        BATCH_ROWS
    } else {
        FIRST_BATCH_ROWS
    }
}

/// The rows of a loop over a query. They are those of the loop's start.
pub(super) enum LoopRows {
    All(Rows),
    Ahead(Rows, Box<ReadAhead>),
    InBatches(Box<QueryCursor>),
}

impl LoopRows {
    /// Runs the query at once, unless a loop that ends early could tell.
    #[inline]
    pub fn open(query: &Prepared, params: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Self> {
        let notices = ctx.notices.len();
        match query.effects {
            Effects::None | Effects::AtStart => match query.run_first(usize::MAX, ctx, params) {
                Ok(rows) => return Ok(Self::All(rows)),
                Err(error) if may_be_unreached(query, &error) => {}
                Err(error) => return Err(error),
            },
            Effects::Locks if ReadAhead::is_unnoticed(&query.plan, ctx) => {
                match query.run_first::<Rows>(usize::MAX, ctx, params) {
                    Ok(rows) if rows.len() <= batch_rows(false, ctx) => return Ok(Self::All(rows)),
                    Ok(rows) => {
                        if let Some(ahead) = ReadAhead::of(&query.plan, rows.width()) {
                            return Ok(Self::Ahead(rows, Box::new(ahead)));
                        }
                    }
                    Err(error) if is_error_of_row(&error) => {}
                    Err(error) => return Err(error),
                }
            }
            // Most such loops end within their first batch. The others take its locks again.
            Effects::Locks => {
                let count = batch_rows(false, ctx);
                let rows: Rows = query.run_first(count, ctx, params)?;
                if rows.len() < count {
                    return Ok(Self::All(rows));
                }
            }
            Effects::Calls => {}
        }
        ctx.notices.truncate(notices);
        let cursor = QueryCursor::open(query, params, ctx)?;
        Ok(Self::InBatches(Box::new(cursor)))
    }
}

/// True if the query can run again, and the loop may end before the row that has failed.
fn may_be_unreached(query: &Prepared, error: &Error) -> bool {
    matches!(query.plan, Plan::Query(_))
        && query.effects == Effects::None
        && !query.writes()
        && is_error_of_row(error)
}

impl Run<'_> {
    pub(super) fn case(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        operand: Option<&(usize, PreparedExpr)>,
        arms: &[(PreparedExpr, Vec<Code>)],
        otherwise: &Option<Vec<Code>>,
    ) -> Result<Flow> {
        if let Some((slot, expr)) = operand {
            self.frame[*slot] = expr.eval(ctx, &self.frame)?;
        }
        for (condition, body) in arms {
            if self.test(ctx, condition)? {
                return self.statements(ctx, body);
            }
        }
        match otherwise {
            Some(body) => self.statements(ctx, body),
            None => Err(Error::new(sqlstate::CASE_NOT_FOUND, "case not found")
                .hint("CASE statement is missing ELSE part.")),
        }
    }

    /// Runs a loop's body once. `None`: go on; otherwise the loop ends with this flow.
    pub(super) fn round(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        body: &[Code],
    ) -> Result<Option<Flow>> {
        ctx.step()?;
        Ok(match self.statements(ctx, body)? {
            Flow::Next => None,
            Flow::Continue(t) if t == target => None,
            Flow::Exit(t) if t == target => Some(Flow::Next),
            other => Some(other),
        })
    }

    pub(super) fn plain_loop(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        condition: Option<&PreparedExpr>,
        body: &[Code],
    ) -> Result<Flow> {
        loop {
            if let Some(condition) = condition
                && !self.test(ctx, condition)?
            {
                return Ok(Flow::Next);
            }
            if let Some(flow) = self.round(ctx, target, body)? {
                return Ok(flow);
            }
        }
    }

    pub(super) fn for_range(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        range: &ForRangeCode,
    ) -> Result<Flow> {
        let mut next = self.bound(ctx, &range.from, "lower bound of FOR loop")?;
        let last = self.bound(ctx, &range.to, "upper bound of FOR loop")?;
        let by = match &range.by {
            Some(by) => self.bound(ctx, by, "BY value of FOR loop")?,
            None => 1,
        };
        if by <= 0 {
            return Err(Error::invalid_parameter(
                "BY value of FOR loop must be greater than zero",
            ));
        }
        let step = if range.reverse { -by } else { by };
        let mut found = false;
        let mut flow = Flow::Next;
        while if range.reverse {
            next >= last
        } else {
            next <= last
        } {
            found = true;
            // The bounds are int4, so every value between them is.
            self.frame[range.slot] = Value::Int4(i32::try_from(next).unwrap_or(i32::MAX));
            if let Some(end) = self.round(ctx, range.target, &range.body)? {
                flow = end;
                break;
            }
            next += step;
        }
        self.set_found(found);
        Ok(flow)
    }

    fn bound(&mut self, ctx: &mut ExecCtx<'_>, value: &Value1, what: &str) -> Result<i64> {
        match self.value(ctx, value)? {
            Value::Int4(v) => Ok(i64::from(v)),
            Value::Null => Err(Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                format!("{what} cannot be null"),
            )),
            other => Err(Error::internal(format!("{what} is {other:?}"))),
        }
    }

    pub(super) fn for_query(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        query: &Prepared,
        into: &RowTarget,
        body: &[Code],
    ) -> Result<Flow> {
        let rows = LoopRows::open(query, &self.frame, ctx)?;
        self.for_loop_rows(ctx, target, rows, into, body)
    }

    #[inline]
    pub(super) fn for_loop_rows(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        rows: LoopRows,
        into: &RowTarget,
        body: &[Code],
    ) -> Result<Flow> {
        match rows {
            LoopRows::All(rows) => self.for_rows(ctx, target, rows, into, body),
            LoopRows::Ahead(rows, mut ahead) => ahead.watch(ctx, |ahead, ctx| {
                self.for_rows_ahead(ctx, target, rows, ahead, into, body)
            }),
            LoopRows::InBatches(cursor) => self.for_batches(ctx, target, *cursor, into, body),
        }
    }

    /// As `for_rows`. There is at least one row.
    #[inline(never)]
    fn for_rows_ahead(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        mut rows: Rows,
        ahead: &mut ReadAhead,
        into: &RowTarget,
        body: &[Code],
    ) -> Result<Flow> {
        let mut flow = Flow::Next;
        for n in 0..rows.len() {
            let row = rows.row(n);
            let current = row[ahead.column].clone();
            self.store_result(ctx, into, row)?;
            if let Some(end) = self.round(ctx, target, body)? {
                flow = end;
                break;
            }
            ahead.check_round(&rows, n, &current, ctx)?;
        }
        self.set_found(true);
        Ok(flow)
    }

    #[inline(never)]
    fn for_batches(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        mut cursor: QueryCursor,
        into: &RowTarget,
        body: &[Code],
    ) -> Result<Flow> {
        let mut found = false;
        let flow = 'batches: loop {
            let count = batch_rows(found, ctx);
            let rows = cursor.fetch(count, ctx)?;
            let is_last = rows.len() < count;
            for mut row in rows {
                found = true;
                self.store_result(ctx, into, &mut row)?;
                if let Some(flow) = self.round(ctx, target, body)? {
                    break 'batches flow;
                }
            }
            if is_last {
                break Flow::Next;
            }
        };
        cursor.close(ctx);
        if !found {
            self.store_row(ctx, into, &mut [])?;
        }
        self.set_found(found);
        Ok(flow)
    }

    fn for_rows(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        target: Target,
        mut rows: Rows,
        into: &RowTarget,
        body: &[Code],
    ) -> Result<Flow> {
        let found = !rows.is_empty();
        if !found {
            self.store_row(ctx, into, &mut [])?;
        }
        let mut flow = Flow::Next;
        for n in 0..rows.len() {
            self.store_result(ctx, into, rows.row(n))?;
            if let Some(end) = self.round(ctx, target, body)? {
                flow = end;
                break;
            }
        }
        self.set_found(found);
        Ok(flow)
    }
}
