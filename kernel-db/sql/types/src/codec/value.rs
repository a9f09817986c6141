//! The general format of a value: a tag byte, then the value's bytes. It needs no type to be read.
//!
//! Responses, the peer protocol and rows share it. Responses and rows are stored, so a tag never
//! changes its meaning. Numbers are little-endian; lengths and counts are LEB128. The readers
//! return `None` for bytes that are damaged.

use std::sync::Arc;

use bytes::Bytes;

use crate::array::{self, Dimension, Elements, Layout, Shape};
use crate::numeric::small::Small;
use crate::record::{Field, Record, RowKind, RowType};
use crate::{DataType, Value};

/// How deeply records and arrays may nest, so that damaged bytes cannot exhaust the stack.
const DEPTH_MAX: usize = 256;

mod tag {
    pub const NULL: u8 = 0;
    pub const FALSE: u8 = 1;
    pub const TRUE: u8 = 2;
    pub const INT2: u8 = 3;
    pub const INT4: u8 = 4;
    pub const INT8: u8 = 5;
    pub const FLOAT8: u8 = 6;
    pub const TEXT: u8 = 7;
    pub const BYTEA: u8 = 8;
    pub const TIMESTAMPTZ: u8 = 9;
    pub const UUID: u8 = 10;
    /// As decimal digits.
    pub const NUMERIC: u8 = 11;
    pub const INTERVAL: u8 = 12;
    pub const RECORD: u8 = 13;
    /// The oid of the element type, then the elements.
    pub const ARRAY: u8 = 14;
    /// As `ARRAY`, followed by the vector flag and the dimensions.
    pub const SHAPED_ARRAY: u8 = 15;
    pub const FLOAT4: u8 = 16;
    pub const NON_FINITE: u8 = 17;
    pub const BPCHAR: u8 = 18;
    pub const DATE: u8 = 19;
    pub const TIME: u8 = 20;
    pub const TIMETZ: u8 = 21;
    pub const TIMESTAMP: u8 = 22;
    pub const JSON: u8 = 23;
    pub const JSONB: u8 = 24;
    pub const OID: u8 = 25;
    pub const REG: u8 = 26;
    pub const ENUM: u8 = 27;
    /// The oid of the type, then the bytes.
    pub const PACKED: u8 = 28;
    /// As `RECORD`, followed by the type's id, and the number, type and name of each field.
    pub const COMPOSITE: u8 = 29;
}

pub fn encode(value: &Value) -> Vec<u8> {
    let mut out = Vec::with_capacity(32);
    put(&mut out, value);
    out
}

/// An upper bound for the length of [`encode`]'s result.
pub fn length_max(value: &Value) -> usize {
    let list = |items: &[Value]| 64 + items.iter().map(length_max).sum::<usize>();
    match value {
        Value::Record(record) => {
            let fields = record
                .composite()
                .into_iter()
                .flat_map(|(_, fields)| fields);
            list(record) + fields.map(|field| 16 + field.name.len()).sum::<usize>()
        }
        Value::Array { items, .. } => items
            .encoded_size()
            .map_or_else(|| list(items), |size| 64 + size),
        other => 20 + other.bytes(),
    }
}

#[inline]
pub fn put_len(out: &mut Vec<u8>, mut n: u64) {
    while n >= 0x80 {
        out.push((n & 0x7f) as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}

#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends a count and the values.
#[inline]
pub fn put_all(out: &mut Vec<u8>, values: &[Value]) {
    put_len(out, values.len() as u64);
    for value in values {
        match value {
            Value::Null => out.push(tag::NULL),
            Value::Int8(word) => put_word(out, tag::INT8, *word),
            Value::Timestamptz(word) => put_word(out, tag::TIMESTAMPTZ, *word),
            _ => put(out, value),
        }
    }
}

#[inline(always)]
fn put_word(out: &mut Vec<u8>, tag: u8, word: i64) {
    let mut bytes = [tag; 9];
    bytes[1..].copy_from_slice(&word.to_le_bytes());
    out.extend_from_slice(&bytes);
}

fn put_fixed(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    out.push(tag);
    out.extend_from_slice(bytes);
}

#[inline(always)]
fn put_varying(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    if let Ok(length @ ..0x80) = u8::try_from(bytes.len()) {
        out.extend_from_slice(&[tag, length]);
    } else {
        out.push(tag);
        put_len(out, bytes.len() as u64);
    }
    out.extend_from_slice(bytes);
}

pub(super) fn put(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Null => out.push(tag::NULL),
        Value::Bool(false) => out.push(tag::FALSE),
        Value::Bool(true) => out.push(tag::TRUE),
        Value::Int2(v) => put_fixed(out, tag::INT2, &v.to_le_bytes()),
        Value::Int4(v) => put_fixed(out, tag::INT4, &v.to_le_bytes()),
        Value::Int8(v) => put_word(out, tag::INT8, *v),
        Value::Float4(v) => put_fixed(out, tag::FLOAT4, &v.to_le_bytes()),
        Value::Float8(v) => put_fixed(out, tag::FLOAT8, &v.to_le_bytes()),
        Value::Numeric(v) => v.with_text(|text| put_varying(out, tag::NUMERIC, text.as_bytes())),
        Value::NonFinite(v) => put_fixed(out, tag::NON_FINITE, &v.to_le_bytes()),
        Value::Text(v) => put_varying(out, tag::TEXT, v.as_bytes()),
        Value::Bpchar(v) => put_varying(out, tag::BPCHAR, v.as_bytes()),
        Value::Bytea(v) => put_varying(out, tag::BYTEA, v),
        Value::Date(v) => put_fixed(out, tag::DATE, &v.to_le_bytes()),
        Value::Time(v) => put_fixed(out, tag::TIME, &v.to_le_bytes()),
        Value::Timetz { micros, offset } => {
            put_fixed(out, tag::TIMETZ, &micros.to_le_bytes());
            out.extend_from_slice(&offset.to_le_bytes());
        }
        Value::Timestamp(v) => put_fixed(out, tag::TIMESTAMP, &v.to_le_bytes()),
        Value::Timestamptz(v) => put_word(out, tag::TIMESTAMPTZ, *v),
        Value::Interval {
            months,
            days,
            micros,
        } => {
            put_fixed(out, tag::INTERVAL, &months.to_le_bytes());
            out.extend_from_slice(&days.to_le_bytes());
            out.extend_from_slice(&micros.to_le_bytes());
        }
        Value::Uuid(v) => put_fixed(out, tag::UUID, v),
        Value::Json(v) => put_varying(out, tag::JSON, v.as_bytes()),
        Value::Jsonb(v) => put_varying(out, tag::JSONB, v.as_bytes()),
        Value::Oid(v) => put_fixed(out, tag::OID, &v.to_le_bytes()),
        Value::Reg { kind, oid, name } => {
            put_fixed(out, tag::REG, &kind.oid().to_le_bytes());
            out.extend_from_slice(&oid.to_le_bytes());
            put_bytes(out, name.as_bytes());
        }
        Value::Enum {
            type_id,
            rank,
            label,
        } => {
            put_fixed(out, tag::ENUM, &type_id.to_le_bytes());
            out.extend_from_slice(&rank.to_le_bytes());
            put_bytes(out, label.as_bytes());
        }
        Value::Record(record) => put_record(out, record),
        Value::Packed(packed) => {
            put_fixed(out, tag::PACKED, &packed.data_type.oid().to_le_bytes());
            put_bytes(out, &packed.bytes);
        }
        Value::Array {
            element,
            items,
            shape,
        } => put_array(out, *element, items, shape.as_deref()),
    }
}

fn put_record(out: &mut Vec<u8>, record: &Record) {
    out.push(record.composite().map_or(tag::RECORD, |_| tag::COMPOSITE));
    put_all(out, record);
    if let Some((id, fields)) = record.composite() {
        out.extend_from_slice(&id.to_le_bytes());
        for field in fields {
            out.extend_from_slice(&field.number.to_le_bytes());
            out.extend_from_slice(&field.data_type.oid().to_le_bytes());
            put_bytes(out, field.name.as_bytes());
        }
    }
}

fn take_composite(values: Vec<Value>, rest: &mut &[u8]) -> Option<Value> {
    let kind = RowKind::Composite(u32::from_le_bytes(fixed(rest)?));
    let field = |_| {
        Some(Field {
            number: u16::from_le_bytes(fixed(rest)?),
            data_type: take_type(rest)?,
            name: take_text(rest)?.into(),
            modifier: None,
        })
    };
    let fields = values.iter().map(field).collect::<Option<_>>()?;
    Some(Value::Record(Record::new(
        values,
        Arc::new(RowType { kind, fields }),
    )))
}

fn put_array(out: &mut Vec<u8>, element: DataType, items: &Elements, shape: Option<&Shape>) {
    let tag = if shape.is_some() {
        tag::SHAPED_ARRAY
    } else {
        tag::ARRAY
    };
    put_fixed(out, tag, &element.oid().to_le_bytes());
    put_len(out, items.len() as u64);
    if let Some(encoded) = items.encoded_as(Layout::General) {
        out.extend_from_slice(encoded);
    } else if let Some(strings) = items.strings() {
        let tag = string_tag(strings.is_text);
        for string in strings {
            match string {
                Some(string) => put_varying(out, tag, string),
                None => out.push(tag::NULL),
            }
        }
    } else {
        items.iter().for_each(|item| put(out, item));
    }
    if let Some(shape) = shape {
        out.extend([u8::from(shape.is_vector), shape.dimensions.len() as u8]);
        for dimension in &shape.dimensions {
            out.extend_from_slice(&dimension.length.to_le_bytes());
            out.extend_from_slice(&dimension.lower.to_le_bytes());
        }
    }
}

fn fixed<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, tail) = rest.split_first_chunk::<N>()?;
    *rest = tail;
    Some(*head)
}

#[inline(always)]
pub fn take_len(rest: &mut &[u8]) -> Option<u64> {
    if let [length @ ..0x80, tail @ ..] = *rest {
        *rest = tail;
        return Some(u64::from(*length));
    }
    let (n, length) = long_len(rest)?;
    *rest = &rest[length..];
    Some(n)
}

/// The number at the start of `bytes`, and its length.
fn long_len(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut n = 0;
    for (at, byte) in bytes.iter().take(10).enumerate() {
        n |= u64::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Some((n, at + 1));
        }
    }
    None
}

/// A count of things that take at least a byte each, so that a damaged one cannot ask for memory.
#[inline(always)]
pub fn take_count(rest: &mut &[u8]) -> Option<usize> {
    usize::try_from(take_len(rest)?)
        .ok()
        .filter(|count| *count <= rest.len())
}

#[inline(always)]
pub fn take_bytes<'r>(rest: &mut &'r [u8]) -> Option<&'r [u8]> {
    let length = take_count(rest)?;
    rest.split_off(..length)
}

pub fn take_text<'r>(rest: &mut &'r [u8]) -> Option<&'r str> {
    std::str::from_utf8(take_bytes(rest)?).ok()
}

/// Takes one value. `rest` is a part of `whole`, whose memory byte strings share.
#[inline]
pub fn take(whole: &Bytes, rest: &mut &[u8]) -> Option<Value> {
    let (&tag, mut tail) = rest.split_first()?;
    let value = match tag {
        tag::NULL => Value::Null,
        tag::INT4 => Value::Int4(i32::from_le_bytes(fixed(&mut tail)?)),
        tag::INT8 => Value::Int8(i64::from_le_bytes(fixed(&mut tail)?)),
        tag::TIMESTAMPTZ => Value::Timestamptz(i64::from_le_bytes(fixed(&mut tail)?)),
        _ => return take_nested(whole, rest, 0),
    };
    *rest = tail;
    Some(value)
}

/// As [`take`], and appends the value to `out`. The most common values are written in place.
#[inline(always)]
pub fn take_into(whole: &Bytes, rest: &mut &[u8], out: &mut Vec<Value>) -> Option<()> {
    let (&tag, mut tail) = rest.split_first()?;
    match tag {
        tag::NULL => out.push(Value::Null),
        tag::INT4 => out.push(Value::Int4(i32::from_le_bytes(fixed(&mut tail)?))),
        tag::INT8 => out.push(Value::Int8(i64::from_le_bytes(fixed(&mut tail)?))),
        _ => return take_nested(whole, rest, 0).map(|value| out.push(value)),
    }
    *rest = tail;
    Some(())
}

/// Takes a `text`, or a `bytea` if `or_bytea`, without copying it. Any other value stays in `rest`.
#[inline]
pub fn take_borrowed<'r>(rest: &mut &'r [u8], or_bytea: bool) -> Option<&'r [u8]> {
    let (&tag, mut tail) = rest.split_first()?;
    if tag != tag::TEXT && !(or_bytea && tag == tag::BYTEA) {
        return None;
    }
    let bytes = take_bytes(&mut tail)?;
    *rest = tail;
    Some(bytes)
}

/// Takes a `bigint`. Any other value stays in `rest`.
#[inline]
pub fn take_int8(rest: &mut &[u8]) -> Option<i64> {
    let (&[tag::INT8, ref word @ ..], tail) = rest.split_first_chunk::<9>()? else {
        return None;
    };
    *rest = tail;
    Some(i64::from_le_bytes(*word))
}

/// The number that `encoded` holds, if that is a numeric with few digits.
#[inline]
pub fn small_numeric(encoded: &[u8]) -> Option<Small> {
    match encoded {
        [tag::NUMERIC, length, text @ ..] if usize::from(*length) == text.len() => {
            Small::parse(text)
        }
        _ => None,
    }
}

/// Takes what [`put_all`] wrote.
pub fn take_all(whole: &Bytes, rest: &mut &[u8]) -> Option<Vec<Value>> {
    take_list(whole, rest, 0)
}

fn take_list(whole: &Bytes, rest: &mut &[u8], depth: usize) -> Option<Vec<Value>> {
    let count = take_count(rest).filter(|_| depth < DEPTH_MAX)?;
    let mut values = Vec::with_capacity(count.min(64));
    for _ in 0..count {
        values.push(take_nested(whole, rest, depth + 1)?);
    }
    Some(values)
}

fn take_elements(
    whole: &Bytes,
    rest: &mut &[u8],
    element: DataType,
    depth: usize,
) -> Option<Elements> {
    let mut after = *rest;
    let count = take_count(&mut after)?;
    let Some(encoded) = Elements::take_encoded(whole, &mut after, Layout::General, element, count)
    else {
        return take_list(whole, rest, depth).map(Elements::from);
    };
    *rest = after;
    Some(encoded)
}

fn string_tag(is_text: bool) -> u8 {
    if is_text { tag::TEXT } else { tag::BYTEA }
}

/// Takes a `text` or a `bytea`, without copying or validating it. The inner None is NULL.
#[inline(always)]
pub(crate) fn take_string<'r>(rest: &mut &'r [u8], is_text: bool) -> Option<Option<&'r [u8]>> {
    match *rest.split_off_first()? {
        tag::NULL => Some(None),
        tag if tag == string_tag(is_text) => take_bytes(rest).map(Some),
        _ => None,
    }
}

fn take_type(rest: &mut &[u8]) -> Option<DataType> {
    DataType::from_oid(u32::from_le_bytes(fixed(rest)?))
}

fn take_nested(whole: &Bytes, rest: &mut &[u8], depth: usize) -> Option<Value> {
    let [tag] = fixed(rest)?;
    Some(match tag {
        tag::BYTEA => Value::Bytea(whole.slice_ref(take_bytes(rest)?)),
        tag::RECORD => Value::Record(take_list(whole, rest, depth)?.into()),
        tag::COMPOSITE => take_composite(take_list(whole, rest, depth)?, rest)?,
        tag::PACKED => Value::packed(
            take_type(rest).filter(|own| own.is_packed())?,
            take_bytes(rest)?,
        ),
        tag::ARRAY | tag::SHAPED_ARRAY => {
            let element = take_type(rest)?;
            let items = take_elements(whole, rest, element, depth)?;
            let shape = match tag {
                tag::ARRAY => None,
                _ => Some(Arc::new(take_shape(rest, items.len())?)),
            };
            Value::Array {
                element,
                items,
                shape,
            }
        }
        _ => take_scalar(tag, rest)?,
    })
}

fn take_scalar(tag: u8, rest: &mut &[u8]) -> Option<Value> {
    Some(match tag {
        tag::NULL => Value::Null,
        tag::FALSE => Value::Bool(false),
        tag::TRUE => Value::Bool(true),
        tag::INT2 => Value::Int2(i16::from_le_bytes(fixed(rest)?)),
        tag::INT4 => Value::Int4(i32::from_le_bytes(fixed(rest)?)),
        tag::INT8 => Value::Int8(i64::from_le_bytes(fixed(rest)?)),
        tag::FLOAT4 => Value::Float4(f32::from_le_bytes(fixed(rest)?)),
        tag::FLOAT8 => Value::Float8(f64::from_le_bytes(fixed(rest)?)),
        tag::NUMERIC => Value::numeric(crate::numeric::parse(take_text(rest)?).ok()?),
        tag::NON_FINITE => Value::NonFinite(f64::from_le_bytes(fixed(rest)?)),
        tag::TEXT => Value::Text(take_text(rest)?.into()),
        tag::BPCHAR => Value::Bpchar(take_text(rest)?.into()),
        tag::DATE => Value::Date(i32::from_le_bytes(fixed(rest)?)),
        tag::TIME => Value::Time(i64::from_le_bytes(fixed(rest)?)),
        tag::TIMETZ => Value::Timetz {
            micros: i64::from_le_bytes(fixed(rest)?),
            offset: i32::from_le_bytes(fixed(rest)?),
        },
        tag::TIMESTAMP => Value::Timestamp(i64::from_le_bytes(fixed(rest)?)),
        tag::TIMESTAMPTZ => Value::Timestamptz(i64::from_le_bytes(fixed(rest)?)),
        tag::INTERVAL => Value::Interval {
            months: i32::from_le_bytes(fixed(rest)?),
            days: i32::from_le_bytes(fixed(rest)?),
            micros: i64::from_le_bytes(fixed(rest)?),
        },
        tag::UUID => Value::Uuid(fixed(rest)?),
        tag::JSON => Value::Json(take_text(rest)?.into()),
        tag::JSONB => Value::Jsonb(take_text(rest)?.into()),
        tag::OID => Value::Oid(u32::from_le_bytes(fixed(rest)?)),
        tag::REG => Value::Reg {
            kind: take_type(rest)?,
            oid: u32::from_le_bytes(fixed(rest)?),
            name: take_text(rest)?.into(),
        },
        tag::ENUM => Value::Enum {
            type_id: u32::from_le_bytes(fixed(rest)?),
            rank: i64::from_le_bytes(fixed(rest)?),
            label: take_text(rest)?.into(),
        },
        _ => return None,
    })
}

fn take_shape(rest: &mut &[u8], items: usize) -> Option<Shape> {
    let [is_vector, count] = fixed(rest)?;
    let mut dimensions = Vec::new();
    for _ in 0..count {
        dimensions.push(Dimension {
            length: i32::from_le_bytes(fixed(rest)?),
            lower: i32::from_le_bytes(fixed(rest)?),
        });
    }
    let is_vector = is_vector != 0;
    (array::count(&dimensions).ok()? == items).then_some(Shape {
        dimensions,
        is_vector,
    })
}
