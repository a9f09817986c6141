//! Turns values into the kernel's text. DataFusion would write a time as `2026-01-31T12:00:00Z`,
//! and the number 1 as `1.0`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, Operator};

use super::functions::Kind;
use super::type_of;

/// Returns true if it has changed the expression.
pub fn print(expr: &mut Expr, schema: &DFSchema) -> bool {
    let is_text = |own: &Expr| type_of(own, schema).is_string();
    // A cast of a boolean gives `true`, but `concat` gives `t`.
    let mut prints_booleans = false;
    let operands: Vec<&mut Expr> = match expr {
        Expr::Cast(own) if own.field.data_type().is_string() => vec![&mut *own.expr],
        Expr::BinaryExpr(own) if own.op == Operator::StringConcat => {
            let is_bytes = |side: &Expr| type_of(side, schema).is_binary();
            if is_bytes(&own.left) || is_bytes(&own.right) {
                return false;
            }
            if !is_text(&own.left) && !is_text(&own.right) {
                return false;
            }
            vec![&mut *own.left, &mut *own.right]
        }
        Expr::ScalarFunction(call) if ["concat", "concat_ws"].contains(&call.name()) => {
            prints_booleans = true;
            call.args.iter_mut().collect()
        }
        _ => return false,
    };
    let mut is_changed = false;
    for operand in operands {
        let own = type_of(operand, schema);
        let differs = own.is_temporal() || own.is_floating() || own.is_binary();
        if differs || prints_booleans && own == DataType::Boolean {
            *operand = Kind::Print.call(own, vec![std::mem::take(operand)]);
            is_changed = true;
        }
    }
    is_changed
}
