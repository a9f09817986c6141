//! The uses of parameters that decide whether a plan can serve as a template for literals.

use super::Expr;
use crate::DataType;

/// What a plan does with its parameters.
#[derive(Default)]
pub struct ParamUses {
    pub casts: Vec<Expr>,
    /// An operand is computed from parameters alone. As a constant, it might have been folded.
    pub has_foldable: bool,
}

impl ParamUses {
    /// Looks at one node of the plan.
    pub fn note(&mut self, expr: &Expr) {
        if matches!(expr, Expr::Cast { .. }) && is_parameter(expr) {
            self.casts.push(expr.clone());
        }
        // A literal is read with the fields of its interval, and a parameter is only cut to them.
        let has_fields = matches!(expr, Expr::Cast { to, max_len: Some(_), .. } if to.scalar() == DataType::Interval);
        self.has_foldable |= has_fields && is_parameter(expr);
        if !expr.is_pure() {
            expr.children(&mut |operand| {
                let mut has_parameter = false;
                operand.walk(&mut |node| has_parameter |= matches!(node, Expr::Param(_)));
                self.has_foldable |= has_parameter && operand.is_pure() && !is_parameter(operand);
            });
        }
    }
}

/// True for a parameter, also under casts.
fn is_parameter(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { expr, .. } => is_parameter(expr),
        other => matches!(other, Expr::Param(_)),
    }
}
