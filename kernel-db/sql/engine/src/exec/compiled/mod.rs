//! Compiled statements and expressions: what procedures and prepared statements run at a partition's
//! leader.
//!
//! At its first use, a plan is lowered to closures over fixed slots. Rows and keys live in the
//! [arena](super::arena). An UPDATE decodes only the columns that it needs, and copies the other
//! fields of the stored row.
//!
//! Statements over at most one source are compiled. The general executor runs the others: joins,
//! grouping, sorting without a small LIMIT, WITH, and writes with triggers or subqueries. In a
//! gateway's transaction only a SELECT or an UPDATE by primary key is compiled, because the general
//! executor batches the requests of the others. Both executors share the access paths, the index
//! maintenance and the step budget, and give the same results and errors.

mod first_rows;
mod insert;
mod integer;
mod rewrite;
mod rows;
mod scalar;
mod select;
mod top;
mod write;

use std::fmt;

use super::{ExecCtx, Frame, as_statement, with_events};
use crate::Value;
use crate::plan::{Access, Expr, Plan, QueryBody};
use kernel_base::error::{Error, Result};
pub use rows::{Rows, take};
pub use scalar::push_copy;
use scalar::{Scalar, keeps_state};

/// The compiled form of a plan. It runs together with that plan.
pub struct Statement {
    shape: Shape,
    /// The statement caches results in the context, so it needs a state of its own.
    keeps_state: bool,
}

enum Shape {
    Select(select::Select),
    Insert(insert::Insert),
    Update(write::Update),
    Delete(write::Delete),
}

impl Statement {
    /// None for a plan that only the general executor runs.
    pub fn compile(plan: &Plan, is_taped: bool) -> Option<Self> {
        let mut compiler = Compiler {
            keeps_state: false,
            is_taped,
        };
        let shape = match plan {
            Plan::Query(query) => Shape::Select(compiler.select(query)?),
            Plan::Insert(insert) => Shape::Insert(compiler.insert(insert)?),
            Plan::Update(update) => Shape::Update(compiler.update(update)?),
            Plan::Delete(delete) => Shape::Delete(compiler.delete(delete)?),
            _ => return None,
        };
        Some(Self {
            shape,
            keeps_state: compiler.keeps_state,
        })
    }

    /// True if this run may use a compiled form of `plan`, should it have one.
    #[inline]
    pub fn suits(plan: &Plan, ctx: &ExecCtx<'_>) -> bool {
        ctx.is_overlay || is_point_statement_of_transaction(plan, ctx)
    }

    /// False if this run needs the general executor after all.
    #[inline]
    pub fn can_run(&self, ctx: &ExecCtx<'_>) -> bool {
        match &self.shape {
            Shape::Select(_) if !ctx.is_overlay => true,
            Shape::Select(select) => select.can_run(ctx),
            Shape::Update(update) => update.search.can_run(ctx),
            Shape::Delete(delete) => delete.search.can_run(ctx),
            Shape::Insert(_) => true,
        }
    }

    /// Runs the statement that `plan` was compiled to. A query ends after `rows_max` rows.
    #[inline]
    pub fn run(
        &self,
        plan: &Plan,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
        rows_max: usize,
    ) -> Result<Rows> {
        let frame = &Frame::new(params);
        let run = |ctx: &mut ExecCtx<'_>| self.run_shape(plan, frame, ctx, rows_max);
        with_events(ctx, |ctx| isolated(self.keeps_state, ctx, run))
    }

    #[inline(always)]
    fn run_shape(
        &self,
        plan: &Plan,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        rows_max: usize,
    ) -> Result<Rows> {
        match (&self.shape, plan) {
            (Shape::Select(code), Plan::Query(plan)) => {
                // A function that a locking statement calls only reads.
                let outer = (!ctx.is_overlay).then(|| ctx.store.will_lock(None));
                let rows = code.run(plan, frame, ctx, rows_max);
                if let Some(outer) = outer {
                    ctx.store.will_lock(outer);
                }
                rows
            }
            (Shape::Insert(code), Plan::Insert(plan)) => code.run(plan, frame, ctx),
            (Shape::Update(code), Plan::Update(plan)) => code.run(plan, frame, ctx),
            (Shape::Delete(code), Plan::Delete(plan)) => code.run(plan, frame, ctx),
            _ => Err(Error::internal(
                "a statement was compiled from another plan",
            )),
        }
    }
}

/// The order of a recorded call's reads is a stored format, so such a call stays as it is.
#[inline(never)]
fn is_point_statement_of_transaction(plan: &Plan, ctx: &ExecCtx<'_>) -> bool {
    let steps = match plan {
        Plan::Update(update) => &update.steps,
        Plan::Query(query) => match &query.body {
            QueryBody::Select { steps, .. } if query.locks.is_empty() => steps,
            _ => return false,
        },
        _ => return false,
    };
    let [step] = &steps[..] else { return false };
    matches!(select::direct(step), Some((_, Access::Point { .. }, _)))
        && !ctx.is_taped
        && ctx.store.kind().takes_locks()
}

/// The compiled form of an expression of a procedure.
pub struct Expression {
    scalar: Scalar,
    keeps_state: bool,
}

impl Expression {
    pub fn compile(expr: &Expr) -> Self {
        Self {
            scalar: Scalar::compile(expr),
            keeps_state: keeps_state(expr),
        }
    }

    #[inline]
    pub fn eval(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Value> {
        let value = |ctx: &mut ExecCtx<'_>| self.scalar.value(&Frame::new(params), ctx);
        isolated(self.keeps_state, ctx, value)
    }

    /// True only for true: NULL counts as false.
    #[inline(always)]
    pub fn holds(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<bool> {
        match &self.scalar {
            Scalar::Test(test) => {
                let test = |ctx: &mut ExecCtx<'_>| test(&Frame::new(params), ctx);
                Ok(isolated(self.keeps_state, ctx, test)? == Some(true))
            }
            _ => Ok(matches!(self.eval(ctx, params)?, Value::Bool(true))),
        }
    }
}

/// Hides the calling statement's state from `run`, if either has any.
#[inline]
fn isolated<'c, T>(
    keeps_state: bool,
    ctx: &mut ExecCtx<'c>,
    run: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
) -> Result<T> {
    match keeps_state || ctx.statement.is_some() {
        true => as_statement(ctx, run),
        false => run(ctx),
    }
}

/// Lowers one statement.
#[derive(Default)]
struct Compiler {
    keeps_state: bool,
    /// The order of a recorded call's reads is a stored format, so the statement must skip none.
    is_taped: bool,
}

impl Compiler {
    /// Notes an expression that the statement evaluates.
    fn note(&mut self, expr: &Expr) {
        self.keeps_state |= keeps_state(expr);
    }

    fn scalars<'e>(&mut self, list: impl IntoIterator<Item = &'e Expr>) -> Vec<Scalar> {
        let compile = |expr| {
            self.note(expr);
            Scalar::compile(expr)
        };
        list.into_iter().map(compile).collect()
    }
}

impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Statement").finish_non_exhaustive()
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Expression").finish_non_exhaustive()
    }
}
