//! Corrects or refuses the functions and operators of numbers and times that DataFusion defines
//! differently.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::functions::math::log10;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, Operator, cast, lit};
use tokio_postgres::types::Type;

use super::functions::Kind;
use super::numbers::is_int4;
use super::{constant_text, refusal, type_of};
use crate::query::values::arrow_type;

/// They return an infinity or NaN where the kernel fails.
const BOUNDED: [&str; 9] = [
    "acos", "acosh", "asin", "atanh", "exp", "ln", "log", "log10", "power",
];
/// They would compute with the precision of a `float4` argument.
const UNBOUNDED: [&str; 14] = [
    "asinh", "atan", "atan2", "cbrt", "cos", "cosh", "cot", "degrees", "radians", "sin", "sinh",
    "sqrt", "tan", "tanh",
];
/// An interval's year has 365.25 days in the kernel, and 360 in DataFusion.
const SECONDS_MISSING_IN_A_YEAR: f64 = 5.25 * 86_400.0;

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
        }
        Expr::ScalarFunction(call) => {
            let Some(corrected) = corrected_call(call, schema)? else {
                return Ok(false);
            };
            *expr = corrected;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn corrected_call(call: &ScalarFunction, schema: &DFSchema) -> Result<Option<Expr>> {
    let type_of = |expr: &Expr| type_of(expr, schema);
    Ok(Some(match (call.name(), &call.args[..]) {
        ("round", [value]) if type_of(value).is_floating() || type_of(value).is_integer() => {
            Kind::Round.call(DataType::Float64, vec![value.clone()])
        }
        ("log", [_, _]) => return Err(refusal("log with a base", "use log(x) or ln(x)")),
        (name, _) if BOUNDED.contains(&name) => {
            Kind::CheckFinite.call(DataType::Float64, vec![of_doubles(call)])
        }
        (name, _) if UNBOUNDED.contains(&name) => of_doubles(call),
        ("to_hex", [value]) if is_int4(value, schema) => {
            let bits = cast(value.clone(), DataType::Int64) & lit(i64::from(u32::MAX));
            call.func.call(vec![bits])
        }
        // PostgreSQL counts such an offset westwards, and DataFusion eastwards.
        ("timezone", [zone, _])
            if constant_text(zone).is_some_and(|own| own.starts_with(['+', '-'])) =>
        {
            let hint = "name the zone, or add an interval";
            return Err(refusal("an offset as a time zone", hint));
        }
        ("to_char", [value, _]) if matches!(type_of(value), DataType::Duration(_)) => {
            let hint = "use extract(epoch FROM ...)";
            return Err(refusal("to_char of a difference of timestamps", hint));
        }
        ("date_trunc", [field, value]) if type_of(value) == DataType::Date32 => {
            let time = cast(value.clone(), arrow_type(&Type::TIMESTAMPTZ));
            call.func.call(vec![field.clone(), time])
        }
        ("date_part", [field, value]) => match constant_text(field) {
            Some(field) => date_part(call, &field.to_lowercase(), value, &type_of(value))?,
            None => return Ok(None),
        },
        _ => return Ok(None),
    }))
}

/// DataFusion's `log(1000)` is less than 3.
fn of_doubles(call: &ScalarFunction) -> Expr {
    let function = match call.name() {
        "log" => log10(),
        _ => call.func.clone(),
    };
    let double = |own: &Expr| cast(own.clone(), DataType::Float64);
    function.call(call.args.iter().map(double).collect())
}

fn date_part(call: &ScalarFunction, field: &str, value: &Expr, of: &DataType) -> Result<Expr> {
    let part = |field: &str| call.func.call(vec![lit(field), value.clone()]);
    let double = |field: &str| cast(part(field), DataType::Float64);
    Ok(match (field.trim_end_matches('s'), of) {
        ("epoch", DataType::Interval(_)) => {
            part("epoch") + double("year") * lit(SECONDS_MISSING_IN_A_YEAR)
        }
        ("epoch", _) => part("epoch"),
        (_, DataType::Duration(_)) => {
            let hint = "use extract(epoch FROM ...)";
            return Err(refusal("this field of a difference of timestamps", hint));
        }
        // DataFusion would drop the fraction.
        ("second", _) => double("microsecond") / lit(1e6),
        ("millisecond", _) => double("microsecond") / lit(1e3),
        // An integer's quotient would have no fraction.
        _ => cast(part(field), DataType::Decimal128(20, 0)),
    })
}
