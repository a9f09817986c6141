//! Guards the values that DataFusion holds as text, but that are not text in the kernel.
//!
//! Each operation on one gives the kernel's result, or is refused. See [`crate::query::textual`].

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr::Sort;
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, Operator};

use super::{intervals, type_of};
use crate::error::{SqlError, external};
use crate::query::textual::{self, OPAQUE};

/// The functions that neither compare their arguments nor look into them.
const PASSING: [&str; 8] = [
    "coalesce",
    "concat",
    "count",
    "first_value",
    "lag",
    "last_value",
    "lead",
    "nth_value",
];

#[derive(Clone, Copy, PartialEq)]
enum Use {
    Passed,
    /// Tested for equality, or joined to a text.
    Equated,
    Other,
}

impl Use {
    fn of_arguments(function: &str, is_distinct: bool) -> Self {
        match (PASSING.contains(&function), is_distinct) {
            (true, false) => Self::Passed,
            (true, true) => Self::Equated,
            (false, _) => Self::Other,
        }
    }

    fn check_field(self, field: &FieldRef) -> Result<()> {
        let is_allowed = self == Self::Passed || self == Self::Equated && textual::is_enum(field);
        if is_allowed || *field.data_type() != OPAQUE {
            return Ok(());
        }
        Err(refusal(field))
    }

    fn check<'a>(self, all: impl IntoIterator<Item = &'a Expr>, schema: &DFSchema) -> Result<()> {
        let mut fields = all.into_iter().filter_map(|expr| field_of(expr, schema));
        fields.try_for_each(|field| self.check_field(&field))
    }
}

fn refusal(field: &FieldRef) -> datafusion::error::DataFusionError {
    let name = field.name();
    let message = format!("{name} is not text, and this operation on its type is not supported");
    let hint = "do it in a view of the kernel; to treat the value as text, cast it with ::text, \
                or read JSON with ->>";
    external(SqlError::unsupported(message).hint(hint))
}

fn field_of(expr: &Expr, schema: &DFSchema) -> Option<FieldRef> {
    expr.to_field(schema).ok().map(|(_, field)| field)
}

fn keys(order: &[Sort]) -> impl Iterator<Item = &Expr> {
    order.iter().map(|key| &key.expr)
}

pub fn check_expression(expr: &Expr, schema: &DFSchema) -> Result<()> {
    use Operator::{Eq, IsDistinctFrom, IsNotDistinctFrom, NotEq, StringConcat};
    let of_children = match expr {
        Expr::Alias(_) | Expr::IsNull(_) | Expr::IsNotNull(_) => return Ok(()),
        Expr::Cast(own) => return check_cast(&own.expr, own.field.data_type(), schema),
        Expr::TryCast(own) => return check_cast(&own.expr, own.field.data_type(), schema),
        Expr::Case(case) => return Use::Equated.check(case.expr.as_deref(), schema),
        Expr::AggregateFunction(call) => {
            let params = &call.params;
            Use::Other.check(keys(&params.order_by), schema)?;
            let usage = Use::of_arguments(call.func.name(), params.distinct);
            return usage.check(&params.args, schema);
        }
        Expr::WindowFunction(call) => {
            let params = &call.params;
            Use::Other.check(keys(&params.order_by), schema)?;
            Use::Equated.check(&params.partition_by, schema)?;
            let usage = Use::of_arguments(call.fun.name(), params.distinct);
            return usage.check(&params.args, schema);
        }
        Expr::InSubquery(test) => {
            check_columns(Use::Equated, test.subquery.subquery.schema())?;
            Use::Equated
        }
        Expr::SetComparison(test) => {
            check_columns(Use::Other, test.subquery.subquery.schema())?;
            Use::Other
        }
        Expr::ScalarFunction(call) => Use::of_arguments(call.name(), false),
        Expr::BinaryExpr(binary) => match binary.op {
            Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom | StringConcat => Use::Equated,
            _ => Use::Other,
        },
        Expr::InList(_) | Expr::GroupingSet(_) => Use::Equated,
        _ => Use::Other,
    };
    expr.apply_children(|child| {
        of_children.check([child], schema)?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

/// The bits `101` are the integer 5.
fn check_cast(value: &Expr, to: &DataType, schema: &DFSchema) -> Result<()> {
    match field_of(value, schema) {
        Some(field) if to.is_numeric() && textual::is_bits(&field) => Err(refusal(&field)),
        _ => Ok(()),
    }
}

fn check_columns(usage: Use, schema: &DFSchema) -> Result<()> {
    let mut fields = schema.fields().iter();
    fields.try_for_each(|field| usage.check_field(field))
}

/// `schema` is that of the node's inputs.
pub fn check_node(plan: &LogicalPlan, schema: &DFSchema) -> Result<()> {
    match plan {
        LogicalPlan::Sort(own) => Use::Other.check(keys(&own.expr), schema),
        LogicalPlan::Aggregate(own) => Use::Equated.check(&own.group_expr, schema),
        LogicalPlan::Join(own) => {
            Use::Equated.check(own.on.iter().flat_map(|(a, b)| [a, b]), schema)
        }
        LogicalPlan::Distinct(Distinct::All(_)) => check_columns(Use::Equated, schema),
        LogicalPlan::Distinct(Distinct::On(own)) => {
            Use::Other.check(keys(own.sort_expr.as_deref().unwrap_or_default()), schema)?;
            Use::Equated.check(&own.on_expr, schema)
        }
        // The union's column has the type of its first input, so later nodes would take it for text.
        LogicalPlan::Union(own) => {
            let inputs = own.inputs.iter();
            let columns = inputs.flat_map(|input| input.schema().fields().iter().enumerate());
            let mut hidden =
                columns.filter(|(index, _)| *own.schema.field(*index).data_type() != OPAQUE);
            hidden.try_for_each(|(_, field)| Use::Other.check_field(field))
        }
        _ => Ok(()),
    }
}

/// Spells the constants of a comparison as the column's values are spelt. Returns true if it has
/// changed one.
pub fn respell(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    let operands = match expr {
        Expr::Case(case) if case.expr.is_some() => {
            let tests = case.when_then_expr.iter_mut().map(|(test, _)| &mut **test);
            tests.chain(case.expr.as_deref_mut()).collect()
        }
        _ => intervals::compared(expr),
    };
    let mut fields = operands.iter().filter_map(|own| field_of(own, schema));
    let Some(column) = fields.find(|field| field.extension_type_name().is_some()) else {
        return Ok(false);
    };
    let mut is_changed = false;
    for operand in operands {
        if let Some(text) = constant(operand, schema) {
            let spelt = textual::spell(&column, text).map_err(external)?;
            if spelt != text {
                *operand = Expr::Literal(ScalarValue::Utf8(Some(spelt)), None);
                is_changed = true;
            }
        }
    }
    Ok(is_changed)
}

/// A parameter is a literal with a cast.
fn constant<'a>(expr: &'a Expr, schema: &DFSchema) -> Option<&'a str> {
    match expr {
        Expr::Literal(value, _) => value.try_as_str().flatten(),
        Expr::Cast(own) if type_of(expr, schema).is_string() => constant(&own.expr, schema),
        _ => None,
    }
}
