//! Corrects or refuses the functions and operators that DataFusion defines differently.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Operator, cast, lit};

use super::functions::Kind;
use super::type_of;
use crate::error::{SqlError, external};

fn text(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

fn refuse(what: &str, hint: &str) -> Result<bool> {
    let error = SqlError::unsupported(format!("{what} is not supported"));
    Err(external(error.hint(hint)))
}

/// Returns true if it has changed the expression.
pub fn correct(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    match expr {
        // The sum would be a date, without the interval's hours.
        Expr::BinaryExpr(own) if matches!(own.op, Operator::Plus | Operator::Minus) => {
            let date = match (type_of(&own.left, schema), type_of(&own.right, schema)) {
                (DataType::Date32, DataType::Interval(_)) => &mut *own.left,
                (DataType::Interval(_), DataType::Date32) => &mut *own.right,
                _ => return Ok(false),
            };
            let timestamp = DataType::Timestamp(TimeUnit::Microsecond, None);
            *date = cast(std::mem::take(date), timestamp);
            Ok(true)
        }
        Expr::Cast(own)
            if own.field.data_type().is_binary()
                && text(&own.expr).is_some_and(|own| own.contains('\\')) =>
        {
            refuse("an escape in a bytea", "write the bytes as X'00ff'")
        }
        Expr::ScalarFunction(_) => correct_call(expr, schema),
        _ => Ok(false),
    }
}

fn correct_call(expr: &mut Expr, schema: &DFSchema) -> Result<bool> {
    let Expr::ScalarFunction(call) = expr else {
        return Ok(false);
    };
    match (call.func.name(), &mut call.args[..]) {
        ("round", [value]) if type_of(value, schema).is_floating() => {
            *expr = Kind::Round.call(DataType::Float64, vec![value.clone()]);
            Ok(true)
        }
        // PostgreSQL counts such an offset westwards, and DataFusion eastwards.
        ("timezone", [zone, _]) if text(zone).is_some_and(|own| own.starts_with(['+', '-'])) => {
            refuse(
                "an offset as a time zone",
                "name the zone, or add an interval",
            )
        }
        ("regexp_replace", [_, _, new, ..])
            if text(new).is_some_and(|own| own.contains('$') || own.contains(r"\&")) =>
        {
            refuse(r"$ or \& in a replacement", r"name a group as \1")
        }
        ("date_part", [field, value]) => {
            let name = text(field).unwrap_or_default().to_lowercase();
            if name != "epoch" && matches!(type_of(value, schema), DataType::Duration(_)) {
                let hint = "use extract(epoch FROM ...)";
                return refuse("this field of a difference of timestamps", hint);
            }
            // DataFusion would drop the fraction.
            let micros: f64 = match name.trim_end_matches('s') {
                "second" => 1e6,
                "millisecond" => 1e3,
                _ => return Ok(false),
            };
            *field = lit("microsecond");
            *expr = cast(std::mem::take(expr), DataType::Float64) / lit(micros);
            Ok(true)
        }
        _ => Ok(false),
    }
}
