//! Rewrites the expressions for which DataFusion would silently give another result than the kernel.
//!
//! Each then gives the kernel's result, or fails.

mod calls;
mod conversions;
mod functions;
mod intervals;
mod known;
mod numbers;
mod pattern;
mod printing;
mod regex;
mod strings;
mod syntax;
mod textual;

use datafusion::arrow::datatypes::{DECIMAL256_MAX_PRECISION, DataType};
use datafusion::common::DFSchema;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::expr_rewriter::{FunctionRewrite, NamePreserver};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Operator, Union, cast};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::values::NUMERIC;
use crate::error::{SqlError, external};
use conversions::Conversion;
pub use conversions::Letters;
use functions::Kind;
pub use syntax::correct_statement;

/// The corrections that change types, or need to know the node of the plan. They run before
/// DataFusion's analysis, which applies [`Corrections`].
pub fn correct_plan(plan: LogicalPlan, letters: Letters) -> Result<LogicalPlan> {
    let mut is_changed = false;
    let corrected = plan.transform_up_with_subqueries(|node| {
        let node = correct_node(node, letters)?;
        is_changed |= node.transformed;
        if is_changed {
            return node.map_data(LogicalPlan::recompute_schema);
        }
        Ok(node)
    })?;
    Ok(corrected.data)
}

fn correct_node(node: LogicalPlan, letters: Letters) -> Result<Transformed<LogicalPlan>> {
    let schema = merge_schema(&node.inputs());
    intervals::check_node(&node, &schema)?;
    textual::check_node(&node, &schema)?;
    let node = match node {
        LogicalPlan::Union(union) if has_mixed_types(&union) => {
            return TypeCoercionRewriter::coerce_union(union).map(Transformed::yes);
        }
        node => node,
    };
    let names = NamePreserver::new(&node);
    let correct = |expr: Expr| {
        let name = names.save(&expr);
        let corrected = expr.transform_up(|part| correct_part(part, &schema, letters))?;
        Ok(corrected.update_data(|expr| name.restore(expr)))
    };
    let mut corrected = node.map_expressions(|expr| match expr {
        // Each of its keys is a column with a name.
        Expr::GroupingSet(_) => {
            textual::check_expression(&expr, &schema)?;
            expr.map_children(correct)
        }
        _ => correct(expr),
    })?;
    if let LogicalPlan::Sort(sort) = &mut corrected.data {
        for key in &mut sort.expr {
            intervals::measure(vec![&mut key.expr], &schema);
        }
    }
    Ok(corrected)
}

/// Until it is coerced, a union has the types of its first input, which would mislead later nodes.
fn has_mixed_types(union: &Union) -> bool {
    union.inputs.iter().any(|input| {
        let mut pairs = input.schema().fields().iter().zip(union.schema.fields());
        pairs.any(|(own, all)| own.data_type() != all.data_type() && !all.data_type().is_string())
    })
}

fn correct_part(mut part: Expr, schema: &DFSchema, letters: Letters) -> Result<Transformed<Expr>> {
    known::check(&part)?;
    intervals::check_expression(&part, schema)?;
    textual::check_expression(&part, schema)?;
    let is_promoted = numbers::promote(&mut part, schema);
    let is_changed = intervals::measure(intervals::compared(&mut part), schema)
        || textual::respell(&mut part, schema)?
        || strings::correct(&mut part, schema, letters)?
        || calls::correct(&mut part, schema)?
        || printing::print(&mut part, schema)
        || numbers::widen(&mut part, schema);
    Ok(Transformed::new_transformed(
        part,
        is_promoted || is_changed,
    ))
}

fn refusal(what: &str, hint: &str) -> DataFusionError {
    external(SqlError::unsupported(format!("{what} is not supported")).hint(hint))
}

fn constant_text(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

/// If a type is unknown, DataFusion's own analysis reports the cause.
fn type_of(expr: &Expr, schema: &DFSchema) -> DataType {
    expr.get_type(schema).unwrap_or(DataType::Null)
}

/// The name and the arguments of an aggregate, also over a window.
fn aggregate_mut(expr: &mut Expr) -> Option<(String, &mut [Expr])> {
    match expr {
        Expr::AggregateFunction(call) => Some((call.func.name().into(), &mut call.params.args)),
        Expr::WindowFunction(call) => Some((call.fun.name().into(), &mut call.params.args)),
        _ => None,
    }
}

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
        let type_of = |expr: &Expr| type_of(expr, schema);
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
            Expr::Cast(own) if *own.field.data_type() == NUMERIC => {
                let source = type_of(&own.expr);
                if source.is_integer() || source.is_null() {
                    return Ok(Transformed::no(expr));
                }
                let value = std::mem::take(&mut *own.expr);
                return Ok(Transformed::yes(
                    Kind::Numeric.call(DataType::Utf8, vec![value]),
                ));
            }
            Expr::Cast(own) if own.field.data_type().is_integer() => &mut own.expr,
            Expr::TryCast(own) if own.field.data_type().is_integer() => &mut own.expr,
            Expr::ScalarFunction(call) if call.name() == "to_char" => {
                if let [_, pattern] = &mut call.args[..] {
                    Conversion::Strftime.wrap(pattern);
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
/// floating-point numbers, and away from zero for `numeric`.
fn rounded(value: Expr, source: &DataType) -> Expr {
    if source.is_floating() {
        Kind::Round.call(DataType::Float64, vec![value])
    } else if source.is_decimal() {
        cast(value, DataType::Decimal256(DECIMAL256_MAX_PRECISION, 0))
    } else {
        value
    }
}
