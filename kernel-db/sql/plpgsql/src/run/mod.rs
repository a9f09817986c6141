//! Runs a program: a walk over its tree with one frame of values.
//!
//! Each statement and each round of a loop is a step of the transaction's budget, so that no body runs forever on the
//! partition's event loop.

mod arrays;
mod cursors;
mod errors;
mod execute;
mod loops;
mod store;

use std::sync::Arc;

use super::assignments::shape_of;
use super::code::{Code, IntoCode, Item, NextRow, Place, Program, ResultShape, Target, Value1};
use super::compile::LateCompiler;
use super::extra_checks::Severity;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;
use kernel_sql_engine::catalog::{Procedure, Returned};
use kernel_sql_engine::exec::arena::Pooled;
use kernel_sql_engine::exec::compiled::{Rows, push_copy};
use kernel_sql_engine::exec::replay::{Site, traced};
use kernel_sql_engine::exec::{ExecCtx, row_bytes};
use kernel_sql_engine::prepare::{Kind, Prepared, PreparedExpr};
use kernel_sql_types::Value;

/// Most rows a call may return.
const ROWS_MAX: usize = 1 << 20;

/// How a statement ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flow {
    Next,
    Exit(Target),
    Continue(Target),
    Return,
}

/// One call under way.
struct Run<'p> {
    program: &'p Program,
    frame: Pooled<Value>,
    result: Option<Value>,
    /// The error of a RETURN, which no handler of this call may catch.
    mismatch: Option<Error>,
    /// As in `Returned::Set`.
    parts: Vec<Rows>,
    /// The rows and the bytes of `parts`.
    rows: usize,
    bytes: u64,
    row_count: i64,
    /// Errors being handled, innermost last.
    handling: Vec<Error>,
    late: Option<Box<LateCompiler<'p>>>,
    cursors: cursors::Cursors,
}

impl Procedure for Program {
    fn call(&self, ctx: &mut ExecCtx<'_>, args: Vec<Value>) -> Result<Returned> {
        if args.len() != self.inputs {
            return Err(Error::internal(format!(
                "{} arguments for {}",
                args.len(),
                self.name
            )));
        }
        let mut frame = Pooled::from(args);
        for value in &self.frame[self.inputs..] {
            push_copy(&mut frame, value);
        }
        let mut run = Run {
            program: self,
            frame,
            result: None,
            mismatch: None,
            parts: Vec::new(),
            rows: 0,
            bytes: 0,
            row_count: 0,
            handling: Vec::new(),
            late: None,
            cursors: Default::default(),
        };
        match &self.late {
            None => run.statements(ctx, &self.body)?,
            Some(program) => {
                let (mut compiler, body) = LateCompiler::new(program);
                compiler.unpack_arguments(&mut run.frame)?;
                run.late = Some(Box::new(compiler));
                let flow = run.late(ctx, &body)?;
                ctx.state.close_cursors_of_call(ctx.depth());
                flow
            }
        };
        run.finish()
    }

    fn slots(&self) -> usize {
        self.frame.len()
    }

    fn partition_param(&self) -> Option<usize> {
        self.partition_param
    }

    fn home_slots(&self) -> Option<&[Slot]> {
        self.home_slots.get()
    }

    fn may_leave(&self) -> bool {
        self.may_leave
    }

    fn touches_no_table(&self) -> bool {
        !self.touches_tables
    }

    fn writes(&self) -> bool {
        self.writes
    }
}

impl Run<'_> {
    #[inline(always)]
    fn finish(mut self) -> Result<Returned> {
        match &self.program.result {
            // As in PostgreSQL, void is a value, and no NULL.
            ResultShape::Void => Ok(Returned::One(Value::Text(Arc::default()))),
            ResultShape::Set => Ok(Returned::Set(self.parts)),
            ResultShape::Out(slots) => {
                let mut values: Vec<Value> = slots.iter().map(|s| self.frame[*s].clone()).collect();
                match values.len() {
                    1 => Ok(Returned::One(values.pop().unwrap_or(Value::Null))),
                    _ => Ok(Returned::One(Value::Record(values.into()))),
                }
            }
            ResultShape::Scalar(_) => match self.result.take() {
                Some(value) => Ok(Returned::One(value)),
                None => Err(self.mismatch.take().unwrap_or_else(|| {
                    Error::new(
                        sqlstate::FUNCTION_EXECUTED_NO_RETURN_STATEMENT,
                        "control reached end of function without RETURN",
                    )
                })),
            },
        }
    }

    #[inline(always)]
    fn statements(&mut self, ctx: &mut ExecCtx<'_>, codes: &[Code]) -> Result<Flow> {
        match codes {
            [] => Ok(Flow::Next),
            _ => self.perform_all(ctx, codes),
        }
    }

    fn perform_all(&mut self, ctx: &mut ExecCtx<'_>, codes: &[Code]) -> Result<Flow> {
        for code in codes {
            ctx.step()?;
            let flow = self.perform(ctx, code)?;
            if flow != Flow::Next {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    /// It takes no step of its own, because plans adapt to the steps that were used.
    fn traced(&mut self, ctx: &mut ExecCtx<'_>, (site, code): &(Site, Code)) -> Result<Flow> {
        traced(site, (self, |run| &run.frame[..]), ctx, |run, ctx| {
            run.perform(ctx, code)
        })
    }

    #[inline(always)]
    fn perform(&mut self, ctx: &mut ExecCtx<'_>, code: &Code) -> Result<Flow> {
        match code {
            Code::Traced(inner) => return self.traced(ctx, inner),
            Code::Block(block) => return self.block(ctx, block),
            Code::Assign(place, value) => {
                let value = self.value(ctx, value)?;
                self.store(ctx, place, value)?;
            }
            Code::AssignRow(value, into) => {
                let value = self.value(ctx, value)?;
                self.store_record(ctx, into, &value)?;
            }
            Code::ByShape { mark, variants } => {
                let shape = shape_of(&self.frame[*mark]);
                let variant = variants.iter().find(|(known, _)| *known == shape);
                let missing = || Error::internal("a record has an unforeseen shape");
                return self.statements(ctx, &variant.ok_or_else(missing)?.1);
            }
            Code::AssignElement(code) => self.assign_element(ctx, code)?,
            Code::Cursor(slot, code) => return self.cursor(ctx, *slot, code),
            Code::Execute(code) => return self.execute(ctx, code),
            Code::Foreach(code) => return self.foreach(ctx, code),
            Code::Late(body) => return self.late(ctx, body),
            Code::If { arms, otherwise } => {
                for (condition, body) in arms {
                    if self.test(ctx, condition)? {
                        return self.statements(ctx, body);
                    }
                }
                return self.statements(ctx, otherwise);
            }
            Code::Case {
                operand,
                arms,
                otherwise,
            } => return self.case(ctx, operand.as_ref(), arms, otherwise),
            Code::Loop {
                target,
                condition,
                body,
            } => return self.plain_loop(ctx, *target, condition.as_ref(), body),
            Code::ForRange(range) => return self.for_range(ctx, range),
            Code::ForQuery {
                target,
                query,
                into,
                body,
            } => return self.for_query(ctx, *target, query, into, body),
            Code::Leave {
                again,
                target,
                when,
            } => {
                if when.as_ref().map_or(Ok(true), |c| self.test(ctx, c))? {
                    let flow = if *again { Flow::Continue } else { Flow::Exit };
                    return Ok(flow(*target));
                }
            }
            Code::Return(value) => {
                self.result = value.as_ref().map(|v| self.value(ctx, v)).transpose()?;
                return Ok(Flow::Return);
            }
            Code::ReturnMismatch(value, error) => {
                self.result = Some(self.value(ctx, value)?).filter(Value::is_null);
                self.mismatch = Some(error.clone());
                return Ok(Flow::Return);
            }
            Code::ReturnNext(row) => self.return_next(ctx, row)?,
            Code::ReturnQuery(query) => self.return_query(ctx, query)?,
            Code::Raise(raise) => self.raise(ctx, raise)?,
            Code::Assert { condition, message } => self.assert(ctx, condition, message.as_ref())?,
            Code::Sql { statement, into } => self.sql(ctx, statement, into.as_ref())?,
            Code::Diagnostics(items) => self.diagnostics(ctx, items)?,
            Code::Fail(error) => return Err(error.clone()),
        }
        Ok(Flow::Next)
    }

    /// True only for true: NULL counts as false.
    #[inline(always)]
    fn test(&mut self, ctx: &mut ExecCtx<'_>, condition: &PreparedExpr) -> Result<bool> {
        condition.holds(ctx, &self.frame)
    }

    fn value(&mut self, ctx: &mut ExecCtx<'_>, value: &Value1) -> Result<Value> {
        let result = value.expr.eval(ctx, &self.frame)?;
        match value.convert {
            None => Ok(result),
            Some(to) => store::convert(ctx, &result, to),
        }
    }

    fn set_found(&mut self, found: bool) {
        self.set(self.program.found, Value::Bool(found));
    }

    fn sql(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        statement: &Prepared,
        into: Option<&IntoCode>,
    ) -> Result<()> {
        // A second row is an error if there must be one only.
        let too_many = into.and_then(|into| {
            if into.strict || into.single {
                return Some(Severity::Error);
            }
            if statement.plan.has_limit_of_one() {
                return None;
            }
            Severity::of("too_many_rows", ctx.env.context.as_deref())
        });
        let rows_max = into.map_or(usize::MAX, |into| {
            1 + usize::from(into.strict || !into.single && too_many.is_some())
        });
        let mut outcome: Rows = statement.run_first(rows_max, ctx, &self.frame)?;
        let returned = outcome.len();
        self.row_count = match statement.kind {
            Kind::Select => i64::try_from(returned).unwrap_or(i64::MAX),
            _ => i64::try_from(outcome.count).unwrap_or(i64::MAX),
        };
        // A handler sees FOUND even if the assignment fails.
        if !matches!(statement.kind, Kind::Ddl(_) | Kind::Do) {
            self.set_found(self.row_count > 0);
        }
        if let Some(into) = into {
            if let (2.., Some(severity)) = (returned, too_many) {
                let error = Error::new(sqlstate::TOO_MANY_ROWS, "query returned more than one row");
                let error = error.hint("Make sure the query returns a single row, or use LIMIT 1.");
                ctx.notify(severity.report(error)?)?;
            }
            if returned == 0 && into.strict {
                return Err(Error::new(
                    sqlstate::NO_DATA_FOUND,
                    "query returned no rows",
                ));
            }
            if !into.single {
                self.row_count = self.row_count.min(1);
            }
            self.store_result(ctx, &into.places, outcome.first())?;
        }
        Ok(())
    }

    fn return_next(&mut self, ctx: &mut ExecCtx<'_>, row: &NextRow) -> Result<()> {
        let computed;
        let (values, slots) = match row {
            NextRow::Value(value) => {
                computed = [self.value(ctx, value)?];
                (&computed[..], &[0][..])
            }
            NextRow::Slots(slots) => (&self.frame[..], &slots[..]),
        };
        let row = slots.iter().map(|slot| &values[*slot]);
        self.bytes += row.clone().map(|value| value.bytes() as u64).sum::<u64>();
        self.rows += 1;
        part_for(&mut self.parts, slots.len()).add(row.cloned());
        self.check_rows(ctx)
    }

    fn return_query(&mut self, ctx: &mut ExecCtx<'_>, query: &Prepared) -> Result<()> {
        let rows = query.run_first(usize::MAX, ctx, &self.frame)?;
        self.return_rows(ctx, rows)
    }

    fn return_rows(&mut self, ctx: &ExecCtx<'_>, mut rows: Rows) -> Result<()> {
        self.row_count = i64::try_from(rows.len()).unwrap_or(i64::MAX);
        self.set_found(self.row_count > 0);
        self.rows += rows.len();
        self.bytes += row_bytes(rows.values());
        if !rows.is_empty() {
            part_for(&mut self.parts, rows.width()).append(&mut rows);
        }
        self.check_rows(ctx)
    }

    fn check_rows(&self, ctx: &ExecCtx<'_>) -> Result<()> {
        ctx.env.budget.check_result(self.bytes)?;
        if self.rows <= ROWS_MAX {
            return Ok(());
        }
        Err(Error::limit_exceeded(format!(
            "{} returned more than {ROWS_MAX} rows",
            self.program.name
        )))
    }

    fn diagnostics(&mut self, ctx: &mut ExecCtx<'_>, items: &[(Place, Item)]) -> Result<()> {
        for (place, item) in items {
            let text = |t: Option<&str>| Value::text(t.unwrap_or_default());
            let error = self.handling.last();
            let subject = error.and_then(Error::subject);
            let of_table = subject.filter(|s| !s.table.is_empty());
            let value = match item {
                Item::RowCount => Value::Int8(self.row_count),
                Item::State => text(error.map(Error::sqlstate)),
                Item::Message => text(error.map(Error::message)),
                Item::Detail => text(error.and_then(Error::get_detail)),
                Item::Hint => text(error.and_then(Error::get_hint)),
                Item::Schema => text(of_table.map(|_| "public")),
                Item::Table => text(of_table.map(|s| s.table.as_str())),
                Item::Column => text(subject.and_then(|s| s.column.as_deref())),
                Item::Constraint => text(subject.and_then(|s| s.constraint.as_deref())),
            };
            self.store(ctx, place, value)?;
        }
        Ok(())
    }
}

/// The part of a result that takes further rows of this width.
fn part_for(parts: &mut Vec<Rows>, width: usize) -> &mut Rows {
    if parts.last().is_none_or(|last| last.width() != width) {
        parts.push(Rows::none());
    }
    let last = parts.len() - 1;
    &mut parts[last]
}
