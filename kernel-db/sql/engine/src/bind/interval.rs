//! Interval literals, which may have fields or a precision: `interval '5' hour to minute`.
//! Also the predicate OVERLAPS.

use sqlparser::ast::{self, DateTimeField};

use super::{Binder, Typed};
use crate::interval::{self, Fields, Modifier};
use crate::plan::Expr;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// `(start, end) OVERLAPS (start, end)`.
    pub(super) fn overlaps(&mut self, left: &ast::Expr, right: &ast::Expr) -> Result<Typed> {
        let mut args = Vec::with_capacity(4);
        for side in [left, right] {
            let pair = super::rows::row_fields(side).filter(|fields| fields.len() == 2);
            let wrong = || Error::syntax("each side of OVERLAPS must be a pair");
            for field in pair.ok_or_else(wrong)? {
                args.push(self.expr(field)?);
            }
        }
        self.builtin("overlaps", args)
    }

    pub(super) fn interval_literal(&mut self, literal: &ast::Interval) -> Result<Typed> {
        let text = match literal.value.as_ref() {
            ast::Expr::Value(v) => self.literal(v)?,
            other => {
                return Err(Error::syntax(format!("invalid interval {other}")));
            }
        };
        let Expr::Const(Value::Text(text)) = text.expr else {
            return Err(Error::syntax("an interval is written as a string"));
        };
        let value = match (&literal.leading_field, literal_modifier(literal)) {
            (_, Some(modifier)) => interval::parse_as(&text, modifier)?,
            // An extension: `interval '3' days` and `interval '2' week` name the number's unit.
            (Some(unit), None)
                if literal.last_field.is_none() && literal.leading_precision.is_none() =>
            {
                interval::parse(&format!("{text} {unit}"))?
            }
            _ => {
                return Err(Error::syntax(format!("invalid fields in {literal}")));
            }
        };
        Ok(Typed::new(Expr::Const(value), DataType::Interval))
    }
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

/// 0A000 if an entry of a select list ends like `interval '3' days`. PostgreSQL reads three seconds
/// and a column alias there, which the author hardly means.
pub(super) fn refuse_unit_as_alias(mut entry: &ast::Expr) -> Result<()> {
    while let ast::Expr::BinaryOp { right: last, .. }
    | ast::Expr::UnaryOp { expr: last, .. }
    | ast::Expr::Between { high: last, .. }
    | ast::Expr::IsDistinctFrom(_, last)
    | ast::Expr::IsNotDistinctFrom(_, last) = entry
    {
        entry = last;
    }
    match entry {
        ast::Expr::Interval(literal)
            if literal.last_field.is_none()
                && literal.leading_precision.is_none()
                && literal_modifier(literal).is_none() =>
        {
            Err(
                Error::unsupported(format!("{literal} at the end of a result column"))
                    .hint("put the unit into the string, as in interval '3 days'"),
            )
        }
        _ => Ok(()),
    }
}
