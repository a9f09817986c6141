//! The lengths and precisions of types, as `information_schema` reports them.

use super::rows::Rows;
use kernel_base::error::Result;
use kernel_sql_engine::functions::overload::{Overload, f};
use kernel_sql_types::DataType::{self, Int4, Oid};
use kernel_sql_types::Value;

/// What PostgreSQL reports as the byte length of a string without a declared length.
const STRING_BYTES_MAX: i32 = 1 << 30;
const BYTES_PER_CHARACTER_MAX: i32 = 4;
/// A type modifier of a string or a number is offset by PostgreSQL's header size.
const MODIFIER_OFFSET: i32 = 4;

/// The helpers of PostgreSQL's views, which code generators call too.
#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("information_schema._pg_char_max_length", &[Oid, Int4], Int4, |a, _| limit(a, |of| of.characters)),
    f("information_schema._pg_char_octet_length", &[Oid, Int4], Int4, |a, _| limit(a, |of| of.bytes)),
    f("information_schema._pg_numeric_precision", &[Oid, Int4], Int4, |a, _| limit(a, |of| of.precision)),
    f("information_schema._pg_numeric_precision_radix", &[Oid, Int4], Int4, |a, _| limit(a, |of| of.radix)),
    f("information_schema._pg_numeric_scale", &[Oid, Int4], Int4, |a, _| limit(a, |of| of.scale)),
    f("information_schema._pg_datetime_precision", &[Oid, Int4], Int4, |a, _| limit(a, |of| of.time_precision)),
];

#[derive(Default)]
struct Limits {
    characters: Option<i32>,
    bytes: Option<i32>,
    precision: Option<i32>,
    radix: Option<i32>,
    scale: Option<i32>,
    time_precision: Option<i32>,
}

impl Limits {
    /// `modifier` is an `atttypmod`.
    fn of(data_type: DataType, modifier: i32) -> Self {
        let declared = (modifier >= 0).then_some(modifier);
        let size = declared.map(|modifier| modifier - MODIFIER_OFFSET);
        let mut limits = Self::default();
        match data_type {
            DataType::Text => limits.bytes = Some(STRING_BYTES_MAX),
            DataType::Varchar | DataType::Bpchar => {
                let bytes = size.map(|size| size.saturating_mul(BYTES_PER_CHARACTER_MAX));
                limits.characters = size;
                limits.bytes = bytes.or(Some(STRING_BYTES_MAX));
            }
            DataType::Bit | DataType::Varbit => limits.characters = declared,
            DataType::Int2 | DataType::Int4 | DataType::Int8 => {
                limits.precision = Some(i32::from(data_type.typlen()) * 8);
                limits.radix = Some(2);
                limits.scale = Some(0);
            }
            DataType::Float4 | DataType::Float8 => {
                let is_single = data_type == DataType::Float4;
                limits.precision = Some(if is_single { 24 } else { 53 });
                limits.radix = Some(2);
            }
            DataType::Numeric => {
                limits.precision = size.map(|size| size >> 16);
                limits.radix = Some(10);
                limits.scale = size.map(|size| size & 0xffff);
            }
            DataType::Date => limits.time_precision = Some(0),
            DataType::Time
            | DataType::Timetz
            | DataType::Timestamp
            | DataType::Timestamptz
            | DataType::Interval => {
                let precision = declared.map_or(6, |modifier| (modifier & 0xffff).min(6));
                limits.time_precision = Some(precision);
            }
            _ => {}
        }
        limits
    }
}

fn limit(args: &[Value], wanted: fn(Limits) -> Option<i32>) -> Result<Value> {
    let data_type = DataType::from_oid(args[0].as_int().unwrap_or(0) as u32);
    let modifier = args[1].as_int().unwrap_or(-1) as i32;
    let found = data_type.and_then(|data_type| wanted(Limits::of(data_type, modifier)));
    Ok(found.map_or(Value::Null, Value::Int4))
}

/// Sets the lengths and precisions that a type has with this `atttypmod`.
pub(super) fn type_limits(rows: &mut Rows<'_>, data_type: DataType, modifier: i32) {
    let limits = Limits::of(data_type, modifier);
    let columns = [
        ("character_maximum_length", limits.characters),
        ("character_octet_length", limits.bytes),
        ("numeric_precision", limits.precision),
        ("numeric_precision_radix", limits.radix),
        ("numeric_scale", limits.scale),
        ("datetime_precision", limits.time_precision),
    ];
    // A view lacks the columns that none of its types have.
    for (column, limit) in columns {
        if let Some(limit) = limit {
            rows.set(column, limit);
        }
    }
}
