//! Interval literals and casts with fields or a precision: `interval '5' hour to minute`,
//! `x::interval(0)`.

use std::sync::Arc;

use sqlparser::ast::{self, DateTimeField, IntervalFields};

use super::{Binder, Typed};
use crate::cast::CastContext;
use crate::interval::{self, Fields, Modifier};
use crate::plan::Expr;
use crate::{DataType, Value, functions};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    pub(super) fn interval_literal(&mut self, literal: &ast::Interval) -> Result<Typed> {
        let text = match literal.value.as_ref() {
            ast::Expr::Value(v) => self.literal(v)?,
            other => return Err(Error::new("42601", format!("invalid interval {other}"))),
        };
        let Expr::Const(Value::Text(text)) = text.expr else {
            return Err(Error::new("42601", "an interval is written as a string"));
        };
        let value = match (&literal.leading_field, literal_modifier(literal)) {
            (_, Some(modifier)) => interval::parse_as(&text, modifier)?,
            // An extension: `interval '3' days` and `interval '2' week` name the number's unit.
            (Some(unit), None)
                if literal.last_field.is_none() && literal.leading_precision.is_none() =>
            {
                interval::parse(&format!("{text} {unit}"))?
            }
            _ => return Err(Error::new("42601", format!("invalid fields in {literal}"))),
        };
        Ok(Typed::new(Expr::Const(value), DataType::Interval))
    }

    /// As in PostgreSQL, the fields give the unit of a bare number only in a literal.
    pub(super) fn interval_cast(&mut self, inner: &ast::Expr, modifier: Modifier) -> Result<Typed> {
        let bound = self.expr(inner)?;
        let from = bound.data_type;
        if let (DataType::Unknown, Expr::Const(Value::Text(text))) = (from, &bound.expr) {
            let value = interval::parse_as(text, modifier)?;
            return Ok(Typed::new(Expr::Const(value), DataType::Interval));
        }
        let Some(value) = self.coerce(bound, DataType::Interval, CastContext::Explicit)? else {
            let message = format!("cannot cast type {from} to interval");
            return Err(Error::new("42846", message));
        };
        let expr = Expr::Function {
            function: Arc::new(functions::restrict_interval()),
            args: vec![
                value,
                Expr::Const(Value::Int8(modifier.fields as i64)),
                Expr::Const(Value::Int8(modifier.precision.into())),
            ],
        };
        Ok(Typed::new(expr, DataType::Interval))
    }
}

/// The fields and precision of an interval type that has any.
pub(super) fn modifier_of(data_type: &ast::DataType) -> Result<Option<Modifier>> {
    use IntervalFields as F;
    let (fields, precision) = match data_type {
        ast::DataType::Interval { fields, precision }
            if fields.is_some() || precision.is_some() =>
        {
            (fields, *precision)
        }
        _ => return Ok(None),
    };
    let fields = match fields {
        Some(F::Year) => Fields::Year,
        Some(F::Month | F::YearToMonth) => Fields::ToMonth,
        Some(F::Day) => Fields::Day,
        Some(F::Hour | F::DayToHour) => Fields::ToHour,
        Some(F::Minute | F::DayToMinute | F::HourToMinute) => Fields::ToMinute,
        Some(F::MinuteToSecond) => Fields::MinuteToSecond,
        Some(F::Second | F::DayToSecond | F::HourToSecond) | None => Fields::ToSecond,
    };
    let invalid = || Error::new("42601", format!("invalid fields in {data_type}"));
    Modifier::new(fields, precision)
        .map(Some)
        .ok_or_else(invalid)
}

/// None for fields that PostgreSQL's grammar does not have.
fn literal_modifier(literal: &ast::Interval) -> Option<Modifier> {
    use DateTimeField::{Day, Hour, Minute, Month, Second, Year};
    let fields = match (&literal.leading_field, &literal.last_field) {
        (Some(Year), None) => Fields::Year,
        (Some(Month), None) | (Some(Year), Some(Month)) => Fields::ToMonth,
        (Some(Day), None) => Fields::Day,
        (Some(Hour), None) | (Some(Day), Some(Hour)) => Fields::ToHour,
        (Some(Minute), None) | (Some(Day | Hour), Some(Minute)) => Fields::ToMinute,
        (Some(Minute), Some(Second)) => Fields::MinuteToSecond,
        (None | Some(Second), None) | (Some(Day | Hour), Some(Second)) => Fields::ToSecond,
        _ => return None,
    };
    // The parser reports the precision of a lone SECOND as the leading one.
    let precision = match (
        literal.leading_precision,
        literal.fractional_seconds_precision,
    ) {
        (None, precision) => precision,
        (precision, None) if literal.last_field.is_none() => precision,
        _ => return None,
    };
    Modifier::new(fields, precision)
}
