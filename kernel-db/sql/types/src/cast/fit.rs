//! Applies a type modifier to a value.

use super::CastContext;
use crate::types::{interval_modifier, precision_and_scale, temporal};
use crate::{DataType, Value, array, numeric};
use kernel_base::error::{Error, Result};

/// Fits a value to a modifier of its type. An explicit cast cuts a string that is too long; any
/// other fails with 22001, unless only blanks are cut. A numeric that is too large fails with 22003.
pub fn fit(value: Value, modifier: u32, context: CastContext) -> Result<Value> {
    let length = modifier as usize;
    match &value {
        // Bytes are never fewer than characters.
        Value::Text(text) if text.len() <= length => Ok(value),
        Value::Text(text) => cut(text, DataType::Varchar, length, context).map(Value::from),
        Value::Bpchar(text) if text.len() == length && text.is_ascii() => Ok(value),
        Value::Bpchar(text) => {
            let kept = cut(text, DataType::Bpchar, length, context)?;
            let blanks = length - kept.chars().count();
            let mut padded = String::with_capacity(kept.len() + blanks);
            padded.push_str(kept);
            padded.extend(std::iter::repeat_n(' ', blanks));
            Ok(Value::Bpchar(padded.into()))
        }
        Value::Packed(own) if matches!(own.data_type, DataType::Bit | DataType::Varbit) => {
            crate::packed::bits::fit(own, length, context)
        }
        Value::Numeric(number) => {
            let (precision, scale) = precision_and_scale(modifier);
            let rounded = numeric::round(number, scale)?;
            let whole_digits = rounded.length() - rounded.scale();
            if whole_digits > precision - scale && rounded.signum() != 0 {
                let limit = match precision - scale {
                    0 => "1".to_string(),
                    digits => format!("10^{digits}"),
                };
                let rule = format!("must round to an absolute value less than {limit}");
                return Err(overflow(modifier, &rule));
            }
            Ok(Value::numeric(rounded))
        }
        Value::NonFinite(number) if number.is_infinite() => {
            Err(overflow(modifier, "cannot hold an infinite value"))
        }
        Value::Time(_) | Value::Timetz { .. } | Value::Timestamp(_) | Value::Timestamptz(_) => {
            Ok(temporal::round(value, modifier))
        }
        &Value::Interval {
            months,
            days,
            micros,
        } => interval_modifier(modifier).apply((months, days, micros)),
        Value::Array { element, .. } => array::map(&value, *element, |item| {
            fit(item.clone(), modifier, context)
        }),
        _ => Ok(value),
    }
}

/// True if [`fit`] would return the value as it is.
pub fn is_fitted(value: &Value, modifier: u32) -> bool {
    let fitted = || fit(value.clone(), modifier, CastContext::Assignment);
    let length = modifier as usize;
    match value {
        Value::Null => true,
        Value::Text(text) => text.len() <= length || text.chars().count() <= length,
        Value::Bpchar(text) => text.chars().count() == length,
        Value::Numeric(number) => {
            let (precision, scale) = precision_and_scale(modifier);
            // Equality ignores the scale.
            number.scale() == scale && number.length() <= precision
                || number.scale().max(0) == scale.max(0)
                    && fitted().is_ok_and(|made| made == *value)
        }
        Value::NonFinite(number) => number.is_nan(),
        Value::Array { items, .. } => items.iter().all(|item| is_fitted(item, modifier)),
        _ => fitted().is_ok_and(|made| made == *value),
    }
}

/// Reads the text of an interval with fields, or of an array of them. The fields give the unit of a
/// bare number, so they must reach the parser. None for any other type.
pub fn read_with_fields(text: &str, to: DataType, modifier: Option<u32>) -> Option<Result<Value>> {
    let modifier = modifier.filter(|_| to.scalar() == DataType::Interval)?;
    let read = |item: &str| crate::interval::parse_as(item, interval_modifier(modifier));
    Some(match to {
        DataType::Interval => read(text),
        _ => array::parse_with(text, DataType::Interval, &read),
    })
}

fn cut(text: &str, data_type: DataType, length: usize, context: CastContext) -> Result<&str> {
    let Some((end, _)) = text.char_indices().nth(length) else {
        return Ok(text);
    };
    if context != CastContext::Explicit && text[end..].chars().any(|c| c != ' ') {
        let message = format!("value too long for type {data_type}({length})");
        return Err(Error::new(sqlstate::STRING_DATA_RIGHT_TRUNCATION, message));
    }
    Ok(&text[..end])
}

fn overflow(modifier: u32, rule: &str) -> Error {
    let (precision, scale) = precision_and_scale(modifier);
    Error::new(
        sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
        "numeric field overflow",
    )
    .detail(format!(
        "A field with precision {precision}, scale {scale} {rule}."
    ))
}
