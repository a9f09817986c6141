//! BETWEEN: two comparisons, each with the value bound for itself, as PostgreSQL has it.

use sqlparser::ast;

use super::{Binder, Typed};
use crate::DataType;
use crate::plan::{CompareOp, Expr};
use kernel_base::error::Result;
use kernel_sql_syntax::clauses::symmetric_bound;

impl Binder<'_> {
    pub(super) fn between(
        &mut self,
        x: &ast::Expr,
        negated: bool,
        low: &ast::Expr,
        high: &ast::Expr,
    ) -> Result<Typed> {
        let first_inner = self.next_working;
        let mut expr = match symmetric_bound(low) {
            Some(value) => {
                let upwards = self.within(x, value, high)?;
                Expr::Or(vec![upwards, self.within(x, high, value)?])
            }
            None => self.within(x, low, high)?,
        };
        super::run_once::share_marked_in(&mut expr, first_inner)?;
        let expr = if negated {
            Expr::Not(Box::new(expr))
        } else {
            expr
        };
        Ok(Typed::new(expr, DataType::Bool))
    }

    fn within(&mut self, x: &ast::Expr, low: &ast::Expr, high: &ast::Expr) -> Result<Expr> {
        let above = self.comparison(CompareOp::Ge, x, low)?;
        let below = self.comparison(CompareOp::Le, x, high)?;
        Ok(Expr::And(vec![above, below]))
    }
}
