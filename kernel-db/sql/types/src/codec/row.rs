//! Rows as bytes: one tag byte per column, then the value in as few bytes as its type and size need.
//!
//! The tag says how many bytes an integer takes, so small numbers are small and the column's type is needed only to give
//! the value its width back. A row shorter than its table ends in NULLs: columns added later need no rewrite.
//!
//! The most common types have these compact forms. Any other value is stored in the general
//! format of [`super::value`], behind a length.

use bytes::Bytes;

use super::value as general;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};

mod tag {
    pub const NULL: u8 = 0;
    pub const FALSE: u8 = 1;
    pub const TRUE: u8 = 2;
    /// Integers, oids, dates and times, little-endian, in 0, 1, 2, 4 or 8 bytes.
    pub const ZERO: u8 = 3;
    pub const INT1: u8 = 4;
    pub const INT2: u8 = 5;
    pub const INT4: u8 = 6;
    pub const INT8: u8 = 7;
    pub const FLOAT8: u8 = 8;
    /// Texts, byte strings and general values: a length of 1 or 4 bytes, then the bytes.
    pub const SHORT: u8 = 9;
    pub const LONG: u8 = 10;
    pub const UUID: u8 = 11;
}

/// The bytes of a row.
pub fn encode(values: &[Value]) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(values.len() * 6 + 8);
    encode_into(&mut out, values)?;
    Ok(out)
}

pub fn encode_into(out: &mut Vec<u8>, values: &[Value]) -> Result<()> {
    for value in values {
        match value {
            Value::Null => out.push(tag::NULL),
            Value::Bool(false) => out.push(tag::FALSE),
            Value::Bool(true) => out.push(tag::TRUE),
            Value::Int2(int) => put_int(out, i64::from(*int)),
            Value::Int4(int) | Value::Date(int) => put_int(out, i64::from(*int)),
            Value::Int8(int)
            | Value::Time(int)
            | Value::Timestamp(int)
            | Value::Timestamptz(int) => put_int(out, *int),
            Value::Oid(oid) => put_int(out, i64::from(*oid)),
            Value::Float8(number) => {
                out.push(tag::FLOAT8);
                out.extend_from_slice(&number.to_le_bytes());
            }
            Value::Text(text) | Value::Bpchar(text) => put_bytes(out, text.as_bytes())?,
            Value::Bytea(bytes) => put_bytes(out, bytes)?,
            Value::Uuid(bytes) => {
                out.push(tag::UUID);
                out.extend_from_slice(bytes);
            }
            other => put_general(out, other)?,
        }
    }
    Ok(())
}

/// Appends the row `stored`, with the fields in `changed` (ascending) taken from `values`.
pub fn patch(out: &mut Vec<u8>, stored: &[u8], changed: &[usize], values: &[Value]) -> Result<()> {
    let (mut rest, mut next) = (stored, 0);
    for &column in changed {
        let (kept, mut missing) = (rest, 0);
        for _ in next..column {
            match rest.is_empty() {
                true => missing += 1,
                false => skip_field(&mut rest)?,
            }
        }
        out.extend_from_slice(&kept[..kept.len() - rest.len()]);
        out.resize(out.len() + missing, tag::NULL);
        if !rest.is_empty() {
            skip_field(&mut rest)?;
        }
        encode_into(out, &values[column..=column])?;
        next = column + 1;
    }
    out.extend_from_slice(rest);
    Ok(())
}

/// Most bytes that these values take as a row.
#[inline]
pub fn length_max(values: &[Value]) -> usize {
    let one = |value: &Value| match value {
        Value::Text(text) | Value::Bpchar(text) => text.len() + 5,
        Value::Bytea(bytes) => bytes.len() + 5,
        Value::Uuid(_) => 17,
        Value::Null
        | Value::Bool(_)
        | Value::Int2(_)
        | Value::Int4(_)
        | Value::Int8(_)
        | Value::Float8(_)
        | Value::Timestamptz(_) => 9,
        other => general::length_max(other) + 5,
    };
    values.iter().map(one).sum()
}

#[inline(always)]
fn put_int(out: &mut Vec<u8>, int: i64) {
    let (tag, length) = match int {
        0 => (tag::ZERO, 0),
        -0x80..0x80 => (tag::INT1, 1),
        -0x8000..0x8000 => (tag::INT2, 2),
        -0x8000_0000..0x8000_0000 => (tag::INT4, 4),
        _ => (tag::INT8, 8),
    };
    // One store of the longest form costs less than a copy of varying length.
    let mut bytes = [tag; 9];
    bytes[1..].copy_from_slice(&int.to_le_bytes());
    let end = out.len() + 1 + length;
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) -> Result<()> {
    put_length(out, bytes.len())?;
    out.extend_from_slice(bytes);
    Ok(())
}

/// Appends what precedes the bytes of a text or a byte string.
#[inline(always)]
pub fn put_length(out: &mut Vec<u8>, length: usize) -> Result<()> {
    if let Ok(length) = u8::try_from(length) {
        out.extend_from_slice(&[tag::SHORT, length]);
    } else {
        let length = u32::try_from(length)
            .map_err(|_| Error::limit_exceeded("a value is longer than 4 GiB"))?;
        out.push(tag::LONG);
        out.extend_from_slice(&length.to_le_bytes());
    }
    Ok(())
}

/// As `put_bytes` with the value's general format, which is written in place: an array may be large.
fn put_general(out: &mut Vec<u8>, value: &Value) -> Result<()> {
    let start = out.len();
    out.extend_from_slice(&[tag::LONG, 0, 0, 0, 0]);
    general::put(out, value);
    let length = u32::try_from(out.len() - start - 5)
        .map_err(|_| Error::limit_exceeded("a value is longer than 4 GiB"))?;
    out[start + 1..start + 5].copy_from_slice(&length.to_le_bytes());
    if u8::try_from(length).is_ok() {
        out[start] = tag::SHORT;
        out.drain(start + 2..start + 5);
    }
    Ok(())
}

/// The values of a row whose columns have these types; byte strings share the row's memory. XX001 if the bytes are no
/// such row.
pub fn decode(row: &Bytes, types: &[DataType]) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(types.len());
    decode_into(row, types, &mut values)?;
    Ok(values)
}

/// Appends the values of a row to `values`.
pub fn decode_into(row: &Bytes, types: &[DataType], values: &mut Vec<Value>) -> Result<()> {
    let mut rest: &[u8] = row;
    for data_type in types {
        values.push(if rest.is_empty() {
            Value::Null
        } else {
            decode_column(row, &mut rest, *data_type)?
        });
    }
    Ok(())
}

/// Appends the values of a row to `values`, NULL for columns without a type: nobody wants those.
pub fn decode_wanted(
    row: &Bytes,
    wanted: &[Option<DataType>],
    values: &mut Vec<Value>,
) -> Result<()> {
    let mut rest: &[u8] = row;
    let start = values.len();
    values.extend(wanted.iter().map(|_| Value::Null));
    // The fields after the last wanted one are not parsed.
    let parsed = wanted.iter().rposition(Option::is_some);
    let wanted = &wanted[..parsed.map_or(0, |last| last + 1)];
    for (place, data_type) in values[start..].iter_mut().zip(wanted) {
        // The place holds a NULL, which needs no destructor.
        let mut fill = |value| std::mem::forget(std::mem::replace(place, value));
        let mut tail = rest;
        match data_type {
            _ if rest.is_empty() => break,
            None => skip_field(&mut tail)?,
            Some(data_type) => match (take_field(&mut tail)?, *data_type) {
                (Field::Int(int), DataType::Int8) => fill(Value::Int8(int)),
                (Field::Int(int), DataType::Timestamptz) => fill(Value::Timestamptz(int)),
                (Field::Int(int), DataType::Int4) => {
                    fill(Value::Int4(int.try_into().map_err(|_| corrupt())?));
                }
                (Field::Varying(bytes), DataType::Bytea) => {
                    fill(Value::Bytea(row.slice_ref(bytes)))
                }
                _ if rest[0] == tag::NULL => {}
                _ => fill(decode_column(row, &mut { rest }, *data_type)?),
            },
        }
        rest = tail;
    }
    Ok(())
}

/// The length of the first `fields` fields of a row that begins with `bytes`. None if these end
/// earlier.
pub fn length_of_fields(bytes: &[u8], fields: usize) -> Option<usize> {
    let mut rest = bytes;
    (0..fields).try_for_each(|_| skip_field(&mut rest)).ok()?;
    Some(bytes.len() - rest.len())
}

/// Removes one stored field from the front, whatever its type.
#[inline(always)]
pub fn skip_field(rest: &mut &[u8]) -> Result<()> {
    let [tag] = take::<1>(rest)?;
    let length = match tag {
        tag::NULL | tag::FALSE | tag::TRUE | tag::ZERO => 0,
        tag::INT1 => 1,
        tag::INT2 => 2,
        tag::INT4 => 4,
        tag::INT8 | tag::FLOAT8 => 8,
        tag::UUID => 16,
        tag::SHORT | tag::LONG => return take_bytes(rest, tag).map(drop),
        _ => return Err(corrupt()),
    };
    *rest = rest.get(length..).ok_or_else(corrupt)?;
    Ok(())
}

/// Removes one field from the front of `rest`, which is a part of `row`.
#[inline]
pub fn decode_column(row: &Bytes, rest: &mut &[u8], data_type: DataType) -> Result<Value> {
    let [tag] = take::<1>(rest)?;
    let int = match tag {
        tag::NULL => return Ok(Value::Null),
        tag::ZERO => 0,
        tag::INT1 => i64::from(i8::from_le_bytes(take(rest)?)),
        tag::INT2 => i64::from(i16::from_le_bytes(take(rest)?)),
        tag::INT4 => i64::from(i32::from_le_bytes(take(rest)?)),
        tag::INT8 => i64::from_le_bytes(take(rest)?),
        other => return decode_other(row, rest, other, data_type),
    };
    match data_type {
        DataType::Int4 => i32::try_from(int).map(Value::Int4).map_err(|_| corrupt()),
        DataType::Int8 => Ok(Value::Int8(int)),
        DataType::Int2 => i16::try_from(int).map(Value::Int2).map_err(|_| corrupt()),
        DataType::Timestamptz => Ok(Value::Timestamptz(int)),
        DataType::Timestamp => Ok(Value::Timestamp(int)),
        DataType::Time => Ok(Value::Time(int)),
        DataType::Date => i32::try_from(int).map(Value::Date).map_err(|_| corrupt()),
        DataType::Oid | DataType::Xid => u32::try_from(int).map(Value::Oid).map_err(|_| corrupt()),
        _ => Err(corrupt()),
    }
}

/// A stored field, as far as it can be read without its type.
pub enum Field<'a> {
    Int(i64),
    /// A text, a byte string, or a value in the general format.
    Varying(&'a [u8]),
    Other,
}

/// Removes one field from the front of `rest`.
#[inline(always)]
pub fn take_field<'a>(rest: &mut &'a [u8]) -> Result<Field<'a>> {
    let start = *rest;
    let [tag] = take::<1>(rest)?;
    Ok(match tag {
        tag::ZERO => Field::Int(0),
        tag::INT1 => Field::Int(i8::from_le_bytes(take(rest)?).into()),
        tag::INT2 => Field::Int(i16::from_le_bytes(take(rest)?).into()),
        tag::INT4 => Field::Int(i32::from_le_bytes(take(rest)?).into()),
        tag::INT8 => Field::Int(i64::from_le_bytes(take(rest)?)),
        tag::SHORT | tag::LONG => Field::Varying(take_bytes(rest, tag)?),
        _ => {
            *rest = start;
            skip_field(rest).map(|()| Field::Other)?
        }
    })
}

fn decode_other(row: &Bytes, rest: &mut &[u8], tag: u8, data_type: DataType) -> Result<Value> {
    match (tag, data_type) {
        (tag::FALSE, DataType::Bool) => Ok(Value::Bool(false)),
        (tag::TRUE, DataType::Bool) => Ok(Value::Bool(true)),
        (tag::FLOAT8, DataType::Float8) => Ok(Value::Float8(f64::from_le_bytes(take(rest)?))),
        (tag::UUID, DataType::Uuid) => Ok(Value::Uuid(take(rest)?)),
        (tag::SHORT | tag::LONG, _) => {
            let mut bytes = take_bytes(rest, tag)?;
            let text = || std::str::from_utf8(bytes).map_err(|_| corrupt());
            match data_type {
                DataType::Text | DataType::Varchar | DataType::Name | DataType::Char => {
                    Ok(Value::Text(text()?.into()))
                }
                DataType::Bpchar => Ok(Value::Bpchar(text()?.into())),
                DataType::Bytea => Ok(Value::Bytea(row.slice_ref(bytes))),
                _ => match general::take(row, &mut bytes) {
                    Some(value) if bytes.is_empty() && value.is_of(data_type) => Ok(value),
                    _ => Err(corrupt()),
                },
            }
        }
        _ => Err(corrupt()),
    }
}

#[cold]
fn corrupt() -> Error {
    Error::new(sqlstate::DATA_CORRUPTED, "a stored row is damaged")
}

#[inline(always)]
fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N]> {
    let (head, tail) = rest.split_first_chunk::<N>().ok_or_else(corrupt)?;
    *rest = tail;
    Ok(*head)
}

#[inline(always)]
fn take_bytes<'a>(rest: &mut &'a [u8], tag: u8) -> Result<&'a [u8]> {
    let length = if tag == tag::SHORT {
        usize::from(take::<1>(rest)?[0])
    } else {
        u32::from_le_bytes(take(rest)?) as usize
    };
    let (head, tail) = rest.split_at_checked(length).ok_or_else(corrupt)?;
    *rest = tail;
    Ok(head)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn column() -> impl Strategy<Value = (DataType, Value)> {
        prop_oneof![
            any::<bool>().prop_map(|v| (DataType::Bool, v.into())),
            any::<i16>().prop_map(|v| (DataType::Int2, v.into())),
            prop_oneof![any::<i32>(), -200..200].prop_map(|v| (DataType::Int4, v.into())),
            any::<i64>().prop_map(|v| (DataType::Int8, v.into())),
            any::<i64>().prop_map(|v| (DataType::Timestamptz, Value::Timestamptz(v))),
            any::<i32>().prop_map(|v| (DataType::Float8, f64::from(v).into())),
            ".{0,8}".prop_map(|v| (DataType::Text, v.into())),
            prop::collection::vec(any::<u8>(), 0..300).prop_map(|v| (DataType::Bytea, v.into())),
            any::<[u8; 16]>().prop_map(|v| (DataType::Uuid, v.into())),
            Just((DataType::Int4, Value::Null)),
        ]
    }

    proptest! {
        #[test]
        fn rows_round_trip(columns in prop::collection::vec(column(), 0..8)) {
            let (types, values): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
            let row = Bytes::from(encode(&values).unwrap());
            prop_assert!(row.len() <= length_max(&values));
            prop_assert_eq!(decode(&row, &types).unwrap(), &values[..]);
            for wanted in 0..=types.len() {
                // All but one, and all but those from one on.
                for more in [false, true] {
                    let is = |i| i < wanted || more && i > wanted;
                    let some = types.iter().enumerate().map(|(i, t)| is(i).then_some(*t));
                    let mut found = Vec::new();
                    decode_wanted(&row, &some.collect::<Vec<_>>(), &mut found).unwrap();
                    let expected = values.iter().enumerate();
                    let expected = expected.map(|(i, v)| if is(i) { v.clone() } else { Value::Null });
                    prop_assert_eq!(found, expected.collect::<Vec<_>>());
                }
            }
        }

        #[test]
        fn a_patched_row_has_the_changed_fields_and_keeps_the_others(
            columns in prop::collection::vec((column(), any::<bool>()), 1..8),
            length in 0..8_usize,
        ) {
            let types: Vec<_> = columns.iter().map(|((data_type, _), _)| *data_type).collect();
            let values: Vec<_> = columns.iter().map(|((_, value), _)| value.clone()).collect();
            let changed: Vec<_> = (0..columns.len()).filter(|at| columns[*at].1).collect();
            // The stored row is shorter than its table, and has a text in each changed field.
            let mut expected = values.clone();
            expected.truncate(length);
            let mut old = expected.clone();
            changed.iter().filter(|at| **at < length).for_each(|at| old[*at] = "old".into());
            expected.resize(values.len(), Value::Null);
            changed.iter().for_each(|at| expected[*at] = values[*at].clone());
            let mut new = Vec::new();
            patch(&mut new, &encode(&old).unwrap(), &changed, &values).unwrap();
            prop_assert_eq!(decode(&new.into(), &types).unwrap(), expected);
        }

        #[test]
        fn damaged_rows_do_not_panic(bytes in prop::collection::vec(0..12_u8, 0..20), at in 0..40_usize) {
            let row = Bytes::from(bytes);
            let data_type = DataType::built_in().nth(at).unwrap();
            let _ = decode(&row, &[data_type; 4]);
            let _ = decode_wanted(&row, &[None, None, Some(data_type)], &mut Vec::new());
        }
    }

    #[test]
    fn missing_columns_are_null() {
        let row = Bytes::from(encode(&[Value::Int4(7)]).unwrap());
        let types = [DataType::Int4, DataType::Text];
        assert_eq!(decode(&row, &types).unwrap(), [Value::Int4(7), Value::Null]);
    }

    #[test]
    fn small_rows_are_small() {
        let row = encode(&[1_i32.into(), 0_i32.into(), 300_i64.into(), true.into()]).unwrap();
        assert_eq!(row.len(), 2 + 1 + 3 + 1);
    }
}
