//! Rewrites the expressions for which DataFusion would silently give another result than the kernel.
//!
//! Each then gives the kernel's result, or fails.

mod functions;
mod pattern;

use datafusion::arrow::datatypes::{DECIMAL256_MAX_PRECISION, DataType};
use datafusion::common::DFSchema;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast};

use functions::Kind;

#[derive(Debug)]
pub struct Corrections;

impl FunctionRewrite for Corrections {
    fn name(&self) -> &str {
        "corrections"
    }

    fn rewrite(
        &self,
        mut expr: Expr,
        schema: &DFSchema,
        _: &ConfigOptions,
    ) -> Result<Transformed<Expr>> {
        // If a type is unknown, DataFusion's own analysis reports the cause.
        let type_of = |expr: &Expr| expr.get_type(schema).unwrap_or(DataType::Null);
        if let Expr::BinaryExpr(binary) = &expr
            && let Operator::Plus | Operator::Minus | Operator::Multiply = binary.op
            && type_of(&binary.left).is_integer()
            && type_of(&binary.right).is_integer()
            && type_of(&expr).is_signed_integer()
        {
            let (kind, result) = (Kind::Checked(binary.op), type_of(&expr));
            let sides = [&binary.left, &binary.right].map(|side| Expr::clone(side));
            return Ok(Transformed::yes(kind.call(result, sides.into())));
        }
        if let Expr::ScalarFunction(call) = &mut expr
            && call.name() == "timezone"
            && let [Expr::Literal(zone, _), time] = &mut call.args[..]
            && let Some(Some(zone)) = zone.try_as_str()
        {
            // The check needs the side that has a time zone: the argument, or else the result.
            if let DataType::Timestamp(unit, Some(_)) = type_of(time) {
                let in_zone = DataType::Timestamp(unit, Some(zone.into()));
                *time = Kind::CheckZone.call(in_zone, vec![std::mem::take(time)]);
            } else if let result @ DataType::Timestamp(..) = type_of(&expr) {
                expr = Kind::CheckZone.call(result, vec![expr]);
            }
            return Ok(Transformed::yes(expr));
        }
        let value = match &mut expr {
            Expr::Cast(own) if own.field.data_type().is_integer() => &mut own.expr,
            Expr::TryCast(own) if own.field.data_type().is_integer() => &mut own.expr,
            Expr::ScalarFunction(call) if call.name() == "to_char" => {
                if let [time, pattern] = &mut call.args[..]
                    && !matches!(type_of(time), DataType::Duration(_))
                {
                    *pattern = Kind::Pattern.call(DataType::Utf8, vec![std::mem::take(pattern)]);
                }
                return Ok(Transformed::yes(expr));
            }
            _ => return Ok(Transformed::no(expr)),
        };
        let source = type_of(value);
        **value = rounded(std::mem::take(&mut **value), &source);
        Ok(Transformed::yes(expr))
    }
}

/// A cast to an integer would cut the fraction off. The kernel rounds a half to the even number for
/// floating-point numbers, and away from zero for `numeric`, which includes literals.
fn rounded(value: Expr, source: &DataType) -> Expr {
    if source.is_floating() {
        let halves_to_even = !matches!(value, Expr::Literal(..));
        Kind::Round { halves_to_even }.call(DataType::Float64, vec![value])
    } else if source.is_decimal() {
        cast(value, DataType::Decimal256(DECIMAL256_MAX_PRECISION, 0))
    } else {
        value
    }
}
