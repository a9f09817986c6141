//! Compares intervals by their length. DataFusion compares months, days and nanoseconds one after
//! another, so `1 day` would exceed `25 hours`.
//!
//! Comparisons and ORDER BY get the length. Whatever else would compare intervals is refused.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, Operator};

use super::functions::Kind;
use super::type_of;
use crate::error::{SqlError, external};

fn is_interval(expr: &Expr, schema: &DFSchema) -> bool {
    matches!(type_of(expr, schema), DataType::Interval(_))
}

/// Replaces the operands by their lengths if one is an interval, and returns true then.
pub fn measure(mut operands: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    if !operands.iter().any(|own| is_interval(own, schema)) {
        return false;
    }
    for operand in &mut operands {
        let interval = DataType::Interval(IntervalUnit::MonthDayNano);
        **operand = Kind::Length.call(interval, vec![std::mem::take(*operand)]);
    }
    true
}

/// The operands of a comparison.
pub fn compared(expr: &mut Expr) -> Vec<&mut Expr> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    match expr {
        Expr::BinaryExpr(binary) => match binary.op {
            Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom => {
                vec![&mut *binary.left, &mut *binary.right]
            }
            _ => Vec::new(),
        },
        Expr::Between(own) => vec![&mut *own.expr, &mut *own.low, &mut *own.high],
        Expr::InList(own) => own.list.iter_mut().chain([&mut *own.expr]).collect(),
        _ => Vec::new(),
    }
}

pub fn check_expression(expr: &Expr, schema: &DFSchema) -> Result<()> {
    // The hours of a sum would wrap around after 292 years.
    let compares =
        |name: &str| ["min", "max", "sum", "greatest", "least", "nullif"].contains(&name);
    let mut operands: Vec<&Expr> = Vec::new();
    match expr {
        Expr::ScalarFunction(call) if compares(call.name()) => operands.extend(&call.args),
        Expr::AggregateFunction(call) => {
            let params = &call.params;
            operands.extend(params.order_by.iter().map(|key| &key.expr));
            if params.distinct || compares(call.func.name()) {
                operands.extend(&params.args);
            }
        }
        Expr::WindowFunction(call) => {
            let params = &call.params;
            operands.extend(params.order_by.iter().map(|key| &key.expr));
            operands.extend(&params.partition_by);
            if params.distinct || compares(call.fun.name()) {
                operands.extend(&params.args);
            }
        }
        Expr::Case(case) => operands.extend(case.expr.as_deref()),
        Expr::InSubquery(test) => operands.push(&test.expr),
        Expr::SetComparison(test) => operands.push(&test.expr),
        _ => {}
    }
    refuse_if(operands.iter().any(|own| is_interval(own, schema)))
}

/// `schema` is that of the node's inputs.
pub fn check_node(plan: &LogicalPlan, schema: &DFSchema) -> Result<()> {
    let mut keys: Vec<&Expr> = Vec::new();
    match plan {
        LogicalPlan::Aggregate(own) => {
            for key in &own.group_expr {
                match key {
                    Expr::GroupingSet(set) => keys.extend(set.distinct_expr()),
                    key => keys.push(key),
                }
            }
        }
        LogicalPlan::Join(own) => keys.extend(own.on.iter().flat_map(|(a, b)| [a, b])),
        LogicalPlan::Distinct(Distinct::On(own)) => {
            keys.extend(&own.on_expr);
            keys.extend(own.sort_expr.iter().flatten().map(|key| &key.expr));
        }
        LogicalPlan::Distinct(Distinct::All(_)) => {
            let mut types = schema.fields().iter().map(|field| field.data_type());
            return refuse_if(types.any(|own| matches!(own, DataType::Interval(_))));
        }
        _ => {}
    }
    refuse_if(keys.iter().any(|own| is_interval(own, schema)))
}

fn refuse_if(has_interval: bool) -> Result<()> {
    if !has_interval {
        return Ok(());
    }
    let message = "only comparisons and ORDER BY can compare intervals, and sum cannot add them";
    let hint = "use extract(epoch FROM ...), or a view in the kernel";
    Err(external(SqlError::unsupported(message).hint(hint)))
}
