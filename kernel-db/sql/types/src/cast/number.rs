//! Casts among numbers, oids and booleans.

use super::cannot_cast;
use crate::errors::{float_overflow, float_underflow};
use crate::{DataType, Value, numeric, text};
use kernel_base::error::{Error, Result};

pub(super) fn cast(value: &Value, to: DataType) -> Result<Value> {
    let narrow = |_| out_of_range(to);
    Ok(match (value, to) {
        // These two reinterpret the bits.
        (Value::Oid(oid) | Value::Reg { oid, .. }, DataType::Int4) => {
            Value::Int4(oid.cast_signed())
        }
        (Value::Int2(_) | Value::Int4(_), DataType::Oid) => Value::Oid(to_int(value, to)? as u32),
        (_, DataType::Oid) => Value::Oid(to_int(value, to)?.try_into().map_err(narrow)?),
        (_, DataType::Int2) => Value::Int2(to_int(value, to)?.try_into().map_err(narrow)?),
        (_, DataType::Int4) => Value::Int4(to_int(value, to)?.try_into().map_err(narrow)?),
        (_, DataType::Int8) => Value::Int8(to_int(value, to)?),
        (_, DataType::Bool) => Value::Bool(to_int(value, to)? != 0),
        (_, DataType::Char) => {
            let byte: i8 = to_int(value, to)?.try_into().map_err(narrow)?;
            text::char_value(byte.cast_unsigned())
        }
        // Through the digits, which rounds once and reports overflow and underflow.
        (Value::Numeric(number), DataType::Float4 | DataType::Float8) => {
            number.with_text(|text| to.parse(text))?
        }
        (Value::Int8(int), DataType::Float4) => Value::Float4(*int as f32),
        (_, DataType::Float4) => to_float4(float(value, to)?)?,
        (_, DataType::Float8) => Value::Float8(float(value, to)?),
        (Value::Float4(_) | Value::Float8(_), DataType::Numeric) => match float(value, to)? {
            number if !number.is_finite() => Value::NonFinite(number),
            // PostgreSQL keeps 6 significant digits of a real.
            number if matches!(value, Value::Float4(_)) => {
                Value::numeric(numeric::from_digits(&format!("{number:.5e}"))?)
            }
            number => Value::numeric(numeric::from_f64(number)?),
        },
        (_, DataType::Numeric) => Value::numeric(to_int(value, to)?.into()),
        _ => return Err(cannot_cast(value.data_type(), to)),
    })
}

fn out_of_range(to: DataType) -> Error {
    let name = if to == DataType::Oid {
        "OID"
    } else {
        to.name()
    };
    Error::new(
        sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
        format!("{name} out of range"),
    )
}

/// Floats round to even, numerics away from zero.
fn to_int(value: &Value, to: DataType) -> Result<i64> {
    match value {
        Value::Float4(_) | Value::Float8(_) => {
            let rounded = float(value, to)?.round_ties_even();
            // Both bounds are powers of two and exact; NaN fails both.
            if (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&rounded) {
                Ok(rounded as i64)
            } else {
                Err(out_of_range(to))
            }
        }
        Value::Numeric(number) => numeric::to_i64(number).ok_or_else(|| out_of_range(to)),
        Value::NonFinite(number) => {
            let what = if number.is_nan() { "NaN" } else { "infinity" };
            Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                format!("cannot convert {what} to {to}"),
            ))
        }
        Value::Bool(truth) => Ok(i64::from(*truth)),
        other => other
            .as_int()
            .ok_or_else(|| cannot_cast(other.data_type(), to)),
    }
}

fn float(value: &Value, to: DataType) -> Result<f64> {
    to_float(value).ok_or_else(|| cannot_cast(value.data_type(), to))
}

/// The nearest double to any number.
pub fn to_float(value: &Value) -> Option<f64> {
    match value {
        Value::Float4(number) => Some(f64::from(*number)),
        Value::Float8(number) | Value::NonFinite(number) => Some(*number),
        Value::Numeric(number) => Some(numeric::to_f64(number)),
        other => other.as_int().map(|int| int as f64),
    }
}

fn to_float4(wide: f64) -> Result<Value> {
    let narrow = wide as f32;
    if narrow.is_infinite() && wide.is_finite() {
        return Err(float_overflow());
    }
    if narrow == 0.0 && wide != 0.0 {
        return Err(float_underflow());
    }
    Ok(Value::Float4(narrow))
}
