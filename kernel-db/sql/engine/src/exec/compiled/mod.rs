//! Compiled statements and expressions: what procedures and prepared statements run at a partition's
//! leader.
//!
//! At its first use, a plan is lowered to closures over fixed slots. Rows and keys live in the
//! [arena](super::arena). An UPDATE decodes only the columns that it needs, and copies the other
//! fields of the stored row.
//!
//! Statements over at most one source are compiled. The general executor runs the others: joins,
//! grouping, sorting without a small LIMIT, WITH, and writes with triggers or subqueries. It also
//! runs every statement of a gateway transaction, whose cost is in its round trips. Both executors
//! share the access paths, the index maintenance and the step budget, and give the same results and
//! errors.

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
use crate::plan::{Expr, Plan};
use kernel_base::error::{Error, Result};
pub use rows::{Rows, take};
pub(crate) use scalar::push_copy;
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

    /// False if this run on an overlay needs the general executor.
    #[inline]
    pub fn can_run(&self, ctx: &ExecCtx<'_>) -> bool {
        match &self.shape {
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
            (Shape::Select(code), Plan::Query(plan)) => code.run(plan, frame, ctx, rows_max),
            (Shape::Insert(code), Plan::Insert(plan)) => code.run(plan, frame, ctx),
            (Shape::Update(code), Plan::Update(plan)) => code.run(plan, frame, ctx),
            (Shape::Delete(code), Plan::Delete(plan)) => code.run(plan, frame, ctx),
            _ => Err(Error::internal(
                "a statement was compiled from another plan",
            )),
        }
    }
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
