//! Copies the left operand of an operator that the dialect parses itself.
//!
//! sqlparser only lends that operand to a dialect. A copy is recursive, and it is made before the
//! statement's depth has been checked.

use std::ops::ControlFlow;

use crate::walk;
use sqlparser::ast::{BinaryOperator, Expr, Visitor};
use sqlparser::parser::ParserError;

/// Enough for the longest chain that reaches the parser. Linux maps only the pages that are used.
const STACK_BYTES: usize = 64 << 20;
/// More than the binder accepts. Each link of a chain copies the earlier ones, so this bounds the work.
const DEPTH_MAX: usize = 512;

pub(super) fn copy(operand: &Expr) -> Result<Box<Expr>, ParserError> {
    stacker::grow(STACK_BYTES, || match walk::read(operand, &mut Depth(0)) {
        ControlFlow::Continue(()) => Ok(Box::new(operand.clone())),
        ControlFlow::Break(()) => Err(ParserError::RecursionLimitExceeded),
    })
}

/// Counts the levels of an expression. AND and OR do not count, because their chains may be long.
struct Depth(usize);

fn levels(expr: &Expr) -> usize {
    match expr {
        Expr::BinaryOp {
            op: BinaryOperator::And | BinaryOperator::Or,
            ..
        } => 0,
        _ => 1,
    }
}

impl Visitor for Depth {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.0 += levels(expr);
        match self.0 > DEPTH_MAX {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.0 -= levels(expr);
        ControlFlow::Continue(())
    }
}
