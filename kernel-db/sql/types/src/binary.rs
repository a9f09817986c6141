//! PostgreSQL's binary representation of values, in and out (the `*send` and `*recv` functions).

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};
use bigdecimal::num_traits::Signed;
use bytes::{BufMut, Bytes, BytesMut};

use super::types::temporal;
use super::{DataType, Value, array, numeric, text};
use crate::errors::invalid_utf8;
use kernel_base::error::{Error, Result};

/// The sign word of a numeric.
const POSITIVE: u16 = 0;
const NEGATIVE: u16 = 0x4000;
const NAN: u16 = 0xc000;
const INFINITY: u16 = 0xd000;
const MINUS_INFINITY: u16 = 0xf000;

/// 0A000 for a value that PostgreSQL's binary form of its type cannot hold.
#[inline]
pub fn check_sendable(value: &Value) -> Result<()> {
    match value {
        Value::Packed(packed) if packed.data_type == DataType::Tid => {
            crate::packed::tid::check_sendable(&packed.bytes)
        }
        Value::Record(fields) => fields.iter().try_for_each(check_sendable),
        Value::Array { element, items, .. } if *element == DataType::Tid || element.is_row() => {
            items.iter().try_for_each(check_sendable)
        }
        _ => Ok(()),
    }
}

/// Appends the binary form without its length; nothing for NULL.
pub fn to_binary(value: &Value, out: &mut BytesMut) {
    match value {
        Value::Null => {}
        Value::Bool(value) => out.put_u8(u8::from(*value)),
        Value::Int2(value) => out.put_i16(*value),
        Value::Int4(value) => out.put_i32(*value),
        Value::Int8(value) => out.put_i64(*value),
        Value::Float4(value) => out.put_f32(*value),
        Value::Float8(value) => out.put_f64(*value),
        Value::Numeric(number) => put_numeric(&number.big(), out),
        Value::NonFinite(number) => {
            out.put_u32(0);
            out.put_u16(match *number {
                f64::INFINITY => INFINITY,
                f64::NEG_INFINITY => MINUS_INFINITY,
                _ => NAN,
            });
            out.put_u16(0);
        }
        Value::Text(text)
        | Value::Bpchar(text)
        | Value::Json(text)
        | Value::Enum { label: text, .. } => out.put_slice(text.as_bytes()),
        Value::Jsonb(text) => {
            out.put_u8(super::types::json::JSONB_VERSION);
            out.put_slice(text.as_bytes());
        }
        Value::Bytea(bytes) => out.put_slice(bytes),
        Value::Date(_)
        | Value::Time(_)
        | Value::Timetz { .. }
        | Value::Timestamp(_)
        | Value::Timestamptz(_)
        | Value::Interval { .. } => temporal::send(value, out),
        Value::Uuid(bytes) => out.put_slice(bytes),
        Value::Oid(oid) | Value::Reg { oid, .. } => out.put_u32(*oid),
        Value::Record(fields) => {
            out.put_i32(fields.len() as i32);
            for (index, field) in fields.iter().enumerate() {
                out.put_u32(fields.type_of(index).oid());
                put_with_length(field, out);
            }
        }
        Value::Packed(packed) => packed.send(out),
        Value::Array { .. } => array::send(value, out),
    }
}

/// Appends the length, which is -1 for NULL, and the binary form.
#[inline]
pub fn put_with_length(value: &Value, out: &mut BytesMut) {
    match value {
        Value::Null => out.extend_from_slice(&[0xff; 4]),
        Value::Int4(int) => out.extend_from_slice([4, *int].map(i32::to_be_bytes).as_flattened()),
        Value::Int8(int) => {
            let mut bytes = [0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0];
            bytes[4..].copy_from_slice(&int.to_be_bytes());
            out.extend_from_slice(&bytes);
        }
        _ => put_any_with_length(value, out),
    }
}

fn put_any_with_length(value: &Value, out: &mut BytesMut) {
    let start = out.len();
    out.put_i32(0);
    to_binary(value, out);
    let length = (out.len() - start - 4) as i32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

/// Digits of base 10,000, aligned at the point.
fn put_numeric(number: &BigDecimal, out: &mut BytesMut) {
    let (digits, scale) = number.as_bigint_and_exponent();
    let shown_scale = scale.max(0);
    let size = digits.abs().to_string();
    let whole_zeros = usize::try_from(-scale).unwrap_or(0);
    let mut text = size + &"0".repeat(whole_zeros);
    let fraction = shown_scale as usize;
    if text.len() <= fraction {
        text.insert_str(0, &"0".repeat(fraction + 1 - text.len()));
    }
    let whole = text.len() - fraction;
    text.insert_str(0, &"0".repeat((4 - whole % 4) % 4));
    text.push_str(&"0".repeat((4 - fraction % 4) % 4));
    let groups: Vec<i16> = text
        .as_bytes()
        .chunks(4)
        .map(|group| {
            group
                .iter()
                .fold(0, |sum, byte| sum * 10 + i16::from(byte - b'0'))
        })
        .collect();
    let first = groups
        .iter()
        .position(|group| *group != 0)
        .unwrap_or(groups.len());
    let last = groups
        .iter()
        .rposition(|group| *group != 0)
        .map_or(first, |at| at + 1);
    let weight = whole.div_ceil(4) as i64 - 1 - first as i64;
    out.put_u16((last - first) as u16);
    out.put_i16(if first == last { 0 } else { weight as i16 });
    out.put_u16(if digits.is_negative() {
        NEGATIVE
    } else {
        POSITIVE
    });
    out.put_i16(shown_scale as i16);
    for group in &groups[first..last] {
        out.put_i16(*group);
    }
}

/// Reads the binary form; 22P03 when the bytes are none, 22021 for text that is not UTF-8. The
/// label of an enum stays text and a `regclass` stays an oid: see [`crate::cast::cast_in`].
pub fn from_binary(bytes: &[u8], data_type: DataType) -> Result<Value> {
    data_type.receive(bytes)
}

macro_rules! big_endian {
    ($($name:ident: $number:ty => $variant:ident),*) => {
        $(pub(crate) fn $name(bytes: &[u8], _: DataType) -> Result<Value> {
            Ok(Value::$variant(<$number>::from_be_bytes(fixed(bytes)?)))
        })*
    };
}

big_endian! {
    int2: i16 => Int2,
    int4: i32 => Int4,
    int8: i64 => Int8,
    float4: f32 => Float4,
    float8: f64 => Float8,
    oid: u32 => Oid
}

pub(crate) fn boolean(bytes: &[u8], _: DataType) -> Result<Value> {
    Ok(Value::Bool(fixed::<1>(bytes)? != [0]))
}

pub(crate) fn one_byte(bytes: &[u8], _: DataType) -> Result<Value> {
    match bytes {
        [] => Ok(text::char_value(0)),
        [byte] => Ok(text::char_value(*byte)),
        _ => Err(malformed()),
    }
}

pub(crate) fn bytea(bytes: &[u8], _: DataType) -> Result<Value> {
    Ok(Value::Bytea(Bytes::copy_from_slice(bytes)))
}

pub(crate) fn uuid(bytes: &[u8], _: DataType) -> Result<Value> {
    fixed(bytes).map(Value::Uuid)
}

/// For types whose binary form is their text.
pub(crate) fn as_text(bytes: &[u8], data_type: DataType) -> Result<Value> {
    let invalid = |_| invalid_utf8();
    text::from_text(std::str::from_utf8(bytes).map_err(invalid)?, data_type)
}

pub(crate) fn no_input(_: &[u8], data_type: DataType) -> Result<Value> {
    text::no_input("", data_type)
}

pub(crate) fn malformed() -> Error {
    Error::new(
        sqlstate::INVALID_BINARY_REPRESENTATION,
        "incorrect binary data format",
    )
}

pub(crate) fn fixed<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| malformed())
}

pub(crate) fn decimal(bytes: &[u8], _: DataType) -> Result<Value> {
    let mut words = bytes
        .chunks(2)
        .map(|pair| fixed::<2>(pair).map(i16::from_be_bytes));
    let mut next = || words.next().ok_or_else(malformed)?;
    let count = usize::from(next()? as u16);
    let weight = i64::from(next()?);
    let sign = next()? as u16;
    let scale = i64::from(next()?);
    match sign {
        POSITIVE | NEGATIVE => {}
        NAN if bytes.len() == 8 => return Ok(Value::NonFinite(f64::NAN)),
        INFINITY if bytes.len() == 8 => return Ok(Value::NonFinite(f64::INFINITY)),
        MINUS_INFINITY if bytes.len() == 8 => return Ok(Value::NonFinite(f64::NEG_INFINITY)),
        _ => return Err(malformed()),
    }
    if !(0..=16_383).contains(&scale) || bytes.len() != 8 + 2 * count {
        return Err(malformed());
    }
    let mut decimal = Vec::with_capacity(4 * count);
    for _ in 0..count {
        let group = next()?;
        if !(0..10_000).contains(&group) {
            return Err(malformed());
        }
        decimal.extend([1000, 100, 10, 1].map(|unit| (group / unit % 10) as u8));
    }
    let mut digits = BigInt::from_radix_be(Sign::Plus, &decimal, 10).ok_or_else(malformed)?;
    if sign == NEGATIVE {
        digits = -digits;
    }
    let exact = BigDecimal::new(digits, (count as i64 - 1 - weight) * 4);
    Ok(Value::numeric(numeric::truncate(&exact.into(), scale)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::from_text;

    fn binary(value: &Value) -> BytesMut {
        let mut out = BytesMut::new();
        to_binary(value, &mut out);
        out
    }

    #[test]
    fn round_trips() {
        use DataType::*;
        for (data_type, text) in [
            (Bool, "t"),
            (Int2, "-5"),
            (Int4, "77"),
            (Int8, "-9223372036854775808"),
            (Float8, "-1.5"),
            (Text, "héllo"),
            (Bytea, "\\x00ff"),
            (Uuid, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
            (Timestamptz, "2026-11-22 01:02:03.000004+00"),
            (Timestamptz, "infinity"),
            (Interval, "1 mon 2 days 03:00:00"),
            (Numeric, "0"),
            (Numeric, "0.00"),
            (Numeric, "-1.230"),
            (Numeric, "12345.6789"),
            (Numeric, "0.00001"),
            (Numeric, "100000000"),
            (Numeric, "-99999.5"),
        ] {
            let value = from_text(text, data_type).unwrap();
            let back = from_binary(&binary(&value), data_type).unwrap();
            assert_eq!(back, value, "{text}");
        }
    }

    #[test]
    fn known_bytes() {
        let numeric = from_text("12345.678", DataType::Numeric).unwrap();
        assert_eq!(
            binary(&numeric)[..],
            [0, 3, 0, 1, 0, 0, 0, 3, 0, 1, 0x09, 0x29, 0x1a, 0x7c]
        );
        let epoch = from_text("2000-01-01 00:00:00+00", DataType::Timestamptz).unwrap();
        assert_eq!(binary(&epoch)[..], [0; 8]);
    }

    #[test]
    fn wrong_bytes_are_refused() {
        for data_type in [
            DataType::Int4,
            DataType::Uuid,
            DataType::Numeric,
            DataType::Interval,
        ] {
            assert_eq!(
                from_binary(&[1, 2, 3], data_type).unwrap_err().sqlstate(),
                "22P03"
            );
        }
        assert_eq!(
            from_binary(&[0xff], DataType::Text).unwrap_err().sqlstate(),
            "22021"
        );
    }
}
