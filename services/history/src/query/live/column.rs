//! A column of a live table, and the conversion of its values to Arrow.
//!
//! Types with an exact counterpart in Arrow arrive in PostgreSQL's binary format, and go straight
//! into an array. The kernel casts all others to text.

use std::error::Error;
use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Buf;
use datafusion::arrow::array::{
    ArrayRef, ArrowPrimitiveType, BinaryArray, BooleanArray, PrimitiveArray, StringArray,
};
use datafusion::arrow::datatypes::{self as arrow, DataType, Field, IntervalMonthDayNano};
use tokio_postgres::Row;
use tokio_postgres::types::{FromSql, Type};

use crate::error::SqlError;
use crate::query::textual;
use crate::query::values::{
    DAY_MICROS, EPOCH_DAYS, EPOCH_MICROS, NUMERIC, arrow_type, cast, exact_decimals,
};

/// From 0001-01-01 to 9999-12-31, in days since 1970.
const DAYS: RangeInclusive<i32> = -719_162..=2_932_896;

#[derive(Clone, Debug)]
pub struct LiveColumn {
    pub field: Field,
    /// `unknown` for an enum.
    pub ty: Type,
    /// The quoted name.
    pub sql: String,
}

/// A value of any type, as the kernel has sent it.
struct Raw<'a>(&'a [u8]);

impl<'a> FromSql<'a> for Raw<'a> {
    fn from_sql(_: &Type, bytes: &'a [u8]) -> Result<Self, Box<dyn Error + Send + Sync>> {
        Ok(Self(bytes))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

impl LiveColumn {
    /// From a row of `columns.sql`.
    pub fn new(row: &Row) -> Result<Self> {
        let name: &str = row.try_get("name")?;
        let ty = Type::from_oid(row.try_get("type")?).unwrap_or(Type::UNKNOWN);
        let field = match arrow_type(&ty) {
            _ if ty == Type::NUMERIC => Field::new(name, decimal(row.try_get("modifier")?), true),
            DataType::Utf8 => textual::field(name, &ty, row.try_get("labels")?),
            data_type => Field::new(name, data_type, true),
        };
        let sql = postgres_protocol::escape::escape_identifier(name);
        Ok(Self { field, ty, sql })
    }

    /// The item of a select list whose values [`Self::decode`] reads.
    pub fn selected(&self) -> String {
        if self.ty == Type::TEXT || arrow_type(&self.ty) != DataType::Utf8 {
            self.sql.clone()
        } else {
            format!("{}::pg_catalog.text", self.sql)
        }
    }

    /// The values at `index` of each row.
    pub fn decode(&self, rows: &[Row], index: usize) -> Result<ArrayRef> {
        let values = rows
            .iter()
            .map(|row| Ok(row.try_get::<_, Option<Raw<'_>>>(index)?.map(|raw| raw.0)));
        let array = values
            .collect::<Result<Vec<_>>>()
            .and_then(|values| self.array(&values));
        array.with_context(|| format!("cannot read the column {}", self.sql))
    }

    fn array(&self, values: &[Option<&[u8]>]) -> Result<ArrayRef> {
        let ty = self.field.data_type();
        match self.ty {
            Type::INT2 => fixed::<arrow::Int16Type>(values, ty, |mut v| Ok(v.try_get_i16()?)),
            Type::INT4 => fixed::<arrow::Int32Type>(values, ty, |mut v| Ok(v.try_get_i32()?)),
            Type::INT8 => fixed::<arrow::Int64Type>(values, ty, |mut v| Ok(v.try_get_i64()?)),
            Type::OID => fixed::<arrow::Int64Type>(values, ty, |mut v| Ok(v.try_get_u32()?.into())),
            Type::FLOAT4 => fixed::<arrow::Float32Type>(values, ty, |mut v| Ok(v.try_get_f32()?)),
            Type::FLOAT8 => fixed::<arrow::Float64Type>(values, ty, |mut v| Ok(v.try_get_f64()?)),
            Type::DATE => fixed::<arrow::Date32Type>(values, ty, date),
            Type::TIME => fixed::<arrow::Time64MicrosecondType>(values, ty, time),
            Type::TIMESTAMP | Type::TIMESTAMPTZ => {
                fixed::<arrow::TimestampMicrosecondType>(values, ty, timestamp)
            }
            Type::INTERVAL => fixed::<arrow::IntervalMonthDayNanoType>(values, ty, interval),
            Type::BYTEA => Ok(Arc::new(BinaryArray::from_iter(values))),
            Type::BOOL => {
                let flags = values.iter().map(|value| value.map(|bytes| bytes != [0]));
                Ok(Arc::new(flags.collect::<BooleanArray>()))
            }
            Type::NUMERIC => exact_decimals(
                &StringArray::try_from_binary(BinaryArray::from_iter(values))?,
                ty,
            ),
            _ => cast(
                &StringArray::try_from_binary(BinaryArray::from_iter(values))?,
                ty,
            ),
        }
    }
}

fn fixed<T: ArrowPrimitiveType>(
    values: &[Option<&[u8]>],
    data_type: &DataType,
    read: impl Fn(&[u8]) -> Result<T::Native>,
) -> Result<ArrayRef> {
    let values = values.iter().map(|value| value.map(&read).transpose());
    let array = values.collect::<Result<PrimitiveArray<T>>>()?;
    Ok(Arc::new(array.with_data_type(data_type.clone())))
}

/// The infinities are beyond these days too.
fn checked_day(days: i64) -> Result<i32> {
    let day = i32::try_from(days).ok().filter(|day| DAYS.contains(day));
    let refusal = || {
        SqlError::unsupported("a time is infinite, or its year is not from 1 to 9999")
            .hint("leave the column out, or replace such values in a view of the kernel")
    };
    Ok(day.ok_or_else(refusal)?)
}

fn date(mut bytes: &[u8]) -> Result<i32> {
    checked_day(i64::from(bytes.try_get_i32()?) + i64::from(EPOCH_DAYS))
}

fn timestamp(mut bytes: &[u8]) -> Result<i64> {
    let micros = bytes.try_get_i64()?.saturating_add(EPOCH_MICROS);
    checked_day(micros.div_euclid(DAY_MICROS)).map(|_| micros)
}

fn time(mut bytes: &[u8]) -> Result<i64> {
    let micros = bytes.try_get_i64()?;
    ensure!(micros < DAY_MICROS, "Arrow has no time 24:00:00");
    Ok(micros)
}

fn interval(mut bytes: &[u8]) -> Result<IntervalMonthDayNano> {
    let nanos = bytes.try_get_i64()?.checked_mul(1000);
    let nanos = nanos.context("the hours of an interval exceed 292 years")?;
    let (days, months) = (bytes.try_get_i32()?, bytes.try_get_i32()?);
    Ok(IntervalMonthDayNano::new(months, days, nanos))
}

/// The modifier of `numeric(p, s)` is `(p << 16 | s) + 4`.
fn decimal(modifier: i32) -> DataType {
    match ((modifier - 4) >> 16, (modifier - 4) & 0xFFFF) {
        (precision @ 1..=38, scale) if scale <= precision => {
            DataType::Decimal128(precision as u8, scale as i8)
        }
        (precision @ 39..=76, scale) if scale <= precision => {
            DataType::Decimal256(precision as u8, scale as i8)
        }
        _ => NUMERIC,
    }
}
