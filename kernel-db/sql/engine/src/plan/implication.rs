//! Proves that conditions imply the predicate of a partial index.
//!
//! The proofs are PostgreSQL's: equal expressions, AND and OR on either side, IS NOT NULL from a
//! comparison, and comparisons of one expression with constants. Without a proof the index is not
//! used.

use std::cmp::Ordering;

use super::expr::{CompareOp, Expr};
use crate::Value;
use crate::compare::sql_compare;
use crate::exec::eval_pure;

/// Pairs of conditions that one proof may compare.
const STEPS_MAX: usize = 2_000;

/// True if `wanted` is true for every row for which all of `known` are true.
pub fn implies(known: &[Expr], wanted: &Expr) -> bool {
    Prover { steps: STEPS_MAX }.all_imply(known, wanted)
}

struct Prover {
    steps: usize,
}

impl Prover {
    fn all_imply(&mut self, known: &[Expr], wanted: &Expr) -> bool {
        match wanted {
            Expr::And(parts) => parts.iter().all(|part| self.all_imply(known, part)),
            Expr::Or(parts) if parts.iter().any(|part| self.all_imply(known, part)) => true,
            _ => wanted.is_const_true() || known.iter().any(|one| self.implies(one, wanted)),
        }
    }

    fn implies(&mut self, known: &Expr, wanted: &Expr) -> bool {
        let Some(steps) = self.steps.checked_sub(1) else {
            return false;
        };
        self.steps = steps;
        match known {
            Expr::And(parts) => self.all_imply(parts, wanted),
            Expr::Or(parts) => parts.chunks(1).all(|part| self.all_imply(part, wanted)),
            _ => known == wanted || excludes_null(known, wanted) || narrows(known, wanted),
        }
    }
}

/// True if `wanted` is `x IS NOT NULL`, and `known` is NULL when x is.
fn excludes_null(known: &Expr, wanted: &Expr) -> bool {
    let Expr::IsNull {
        expr,
        negated: true,
    } = wanted
    else {
        return false;
    };
    match known {
        Expr::Compare { left, right, .. } => **left == **expr || **right == **expr,
        Expr::In(list) => !list.list.is_empty() && list.expr == **expr,
        Expr::Any(any) => !any.all && any.expr == **expr,
        Expr::Like { expr: text, .. } => **text == **expr,
        other => *other == **expr,
    }
}

/// A condition that is true if `expr op value` is true for any of the values.
struct Test<'e> {
    expr: &'e Expr,
    op: CompareOp,
    values: Vec<Value>,
}

fn constant(expr: &Expr) -> Option<Value> {
    let mut is_constant = expr.is_pure();
    expr.walk(&mut |e| is_constant &= !matches!(e, Expr::Param(_) | Expr::Operand));
    is_constant.then(|| eval_pure(expr, &[]).ok()).flatten()
}

fn test(condition: &Expr) -> Option<Test<'_>> {
    let (expr, op, values): (&Expr, _, _) = match condition {
        Expr::Compare { op, left, right } => match constant(right) {
            Some(value) => (left, *op, vec![value]),
            None => (right, op.flip(), vec![constant(left)?]),
        },
        Expr::In(list) if !list.negated => {
            let values = list.list.iter().map(constant).collect::<Option<_>>()?;
            (&list.expr, CompareOp::Eq, values)
        }
        Expr::Any(any) if !any.all => match constant(&any.array)? {
            Value::Array { items, .. } => (&any.expr, any.op, items.to_vec()),
            _ => return None,
        },
        Expr::Column(_) => (condition, CompareOp::Eq, vec![Value::Bool(true)]),
        Expr::Not(inner) => (inner, CompareOp::Eq, vec![Value::Bool(false)]),
        Expr::IsBool {
            expr,
            want,
            negated: false,
        } => (expr, CompareOp::Eq, vec![(*want).into()]),
        _ => return None,
    };
    Some(Test { expr, op, values })
}

/// True if both compare one expression with constants, and `known` admits no value that `wanted`
/// rejects.
fn narrows(known: &Expr, wanted: &Expr) -> bool {
    let (Some(known), Some(wanted)) = (test(known), test(wanted)) else {
        return false;
    };
    let covered = |own: &Value| {
        let mut orders = wanted
            .values
            .iter()
            .filter_map(|other| sql_compare(own, other));
        orders.any(|order| is_within(known.op, wanted.op, order))
    };
    known.expr == wanted.expr && known.values.iter().all(covered)
}

/// True if `x known a` implies `x wanted b`, where a compares with b as `order`.
fn is_within(known: CompareOp, wanted: CompareOp, order: Ordering) -> bool {
    use CompareOp::{Eq, Ge, Gt, Le, Lt, Ne};
    match (known, wanted) {
        (Eq, Eq) | (Ne, Ne) => order.is_eq(),
        (Eq, Ne) => order.is_ne(),
        (Eq | Le, Lt) | (Le, Ne) => order.is_lt(),
        (Eq | Le, Le) | (Lt, Lt | Le | Ne) => order.is_le(),
        (Eq | Ge, Gt) | (Ge, Ne) => order.is_gt(),
        (Eq | Ge, Ge) | (Gt, Gt | Ge | Ne) => order.is_ge(),
        _ => false,
    }
}
