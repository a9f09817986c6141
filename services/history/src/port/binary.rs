//! PostgreSQL's binary format of parameters and results.

use std::error::Error;

use anyhow::{Context, Result};
use bytes::{Buf, BufMut, BytesMut};
use chrono::{NaiveDate, NaiveDateTime, NaiveTime};
use datafusion::arrow::array::{ArrowPrimitiveType, AsArray};
use datafusion::arrow::datatypes as arrow;
use tokio_postgres::types::{FromSql, Type};

use crate::query::{Column, EPOCH_DAYS, EPOCH_MICROS};

const NUMERIC_NEGATIVE: u16 = 0x4000;

type Decoded = Result<String, Box<dyn Error + Send + Sync>>;

/// Converts a parameter to text that DataFusion can cast to its type.
pub fn decode(ty: &Type, mut bytes: &[u8]) -> Decoded {
    fn text<'a, T: FromSql<'a> + ToString>(ty: &Type, bytes: &'a [u8]) -> Decoded {
        Ok(T::from_sql(ty, bytes)?.to_string())
    }
    match *ty {
        Type::BOOL => text::<bool>(ty, bytes),
        Type::INT2 => text::<i16>(ty, bytes),
        Type::INT4 => text::<i32>(ty, bytes),
        Type::INT8 => text::<i64>(ty, bytes),
        Type::OID => text::<u32>(ty, bytes),
        Type::FLOAT4 => text::<f32>(ty, bytes),
        Type::FLOAT8 => text::<f64>(ty, bytes),
        Type::DATE => text::<NaiveDate>(ty, bytes),
        Type::TIME => text::<NaiveTime>(ty, bytes),
        Type::TIMESTAMP | Type::TIMESTAMPTZ => text::<NaiveDateTime>(ty, bytes),
        Type::UUID => Ok(uuid::Uuid::from_slice(bytes)?.to_string()),
        Type::BYTEA => Ok(format!(r"\x{}", hex::encode(bytes))),
        Type::NUMERIC => decode_numeric(bytes),
        Type::INTERVAL => {
            let (micros, days, months) = (
                bytes.try_get_i64()?,
                bytes.try_get_i32()?,
                bytes.try_get_i32()?,
            );
            Ok(format!("{months} months {days} days {micros} microseconds"))
        }
        Type::JSONB => text::<&str>(ty, bytes.strip_prefix(&[1]).ok_or("unknown version")?),
        _ => text::<&str>(ty, bytes),
    }
}

/// The digits have the base 10,000. The weight is the exponent of the first.
fn decode_numeric(mut bytes: &[u8]) -> Decoded {
    const EXPONENT_MAX: i32 = 10;
    let (count, weight) = (bytes.try_get_u16()?, i32::from(bytes.try_get_i16()?));
    let (sign, _scale) = (bytes.try_get_u16()?, bytes.try_get_u16()?);
    let last = weight + 1 - i32::from(count);
    if weight > EXPONENT_MAX || last < -EXPONENT_MAX || ![0, NUMERIC_NEGATIVE].contains(&sign) {
        return Err("the number has too many digits, or is NaN".into());
    }
    let mut text = String::from(if sign == 0 { "" } else { "-" });
    for exponent in (-EXPONENT_MAX..=weight.max(0)).rev() {
        let is_stored = (0..count.into()).contains(&(weight - exponent));
        let digit = if is_stored { bytes.try_get_u16()? } else { 0 };
        text += &format!("{digit:04}{}", if exponent == 0 { "." } else { "" });
    }
    Ok(text)
}

/// Appends a value that is not NULL.
pub fn encode(column: &Column, row: usize, out: &mut BytesMut) -> Result<()> {
    fn value<T: ArrowPrimitiveType>(column: &Column, row: usize) -> T::Native {
        column.array.as_primitive::<T>().value(row)
    }
    match column.ty {
        Type::BOOL => out.put_u8(column.array.as_boolean().value(row).into()),
        Type::INT2 => out.put_i16(value::<arrow::Int16Type>(column, row)),
        Type::INT4 => out.put_i32(value::<arrow::Int32Type>(column, row)),
        Type::INT8 => out.put_i64(value::<arrow::Int64Type>(column, row)),
        Type::FLOAT4 => out.put_f32(value::<arrow::Float32Type>(column, row)),
        Type::FLOAT8 => out.put_f64(value::<arrow::Float64Type>(column, row)),
        Type::BYTEA => out.put_slice(column.array.as_binary::<i32>().value(row)),
        Type::TIME => out.put_i64(value::<arrow::Time64MicrosecondType>(column, row)),
        Type::DATE => {
            let days = value::<arrow::Date32Type>(column, row).checked_sub(EPOCH_DAYS);
            out.put_i32(days.context("a date is out of range")?);
        }
        Type::TIMESTAMP | Type::TIMESTAMPTZ => {
            let micros =
                value::<arrow::TimestampMicrosecondType>(column, row).checked_sub(EPOCH_MICROS);
            out.put_i64(micros.context("a timestamp is out of range")?);
        }
        Type::INTERVAL => {
            let interval = value::<arrow::IntervalMonthDayNanoType>(column, row);
            out.put_i64(interval.nanoseconds / 1000);
            out.put_i32(interval.days);
            out.put_i32(interval.months);
        }
        Type::NUMERIC => encode_numeric(&column.text(row)?.unwrap_or_default(), out)?,
        _ => out.put_slice(column.text(row)?.unwrap_or_default().as_bytes()),
    }
    Ok(())
}

fn encode_numeric(text: &str, out: &mut BytesMut) -> Result<()> {
    let magnitude = text.trim_start_matches('-');
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let [before, after] = [whole, fraction].map(|part| part.len().next_multiple_of(4));
    let digits = format!("{whole:0>before$}{fraction:0<after$}");
    out.put_u16((digits.len() / 4) as u16);
    out.put_i16((before / 4) as i16 - 1);
    out.put_u16(if text.starts_with('-') {
        NUMERIC_NEGATIVE
    } else {
        0
    });
    out.put_u16(fraction.len() as u16);
    for start in (0..digits.len()).step_by(4) {
        out.put_u16(digits[start..start + 4].parse()?);
    }
    Ok(())
}
