//! Arrow's types and values as those of PostgreSQL.

use std::fmt::{Display, LowerExp};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use chrono::{NaiveTime, Timelike};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Float32Type, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
    IntervalUnit, Time64MicrosecondType, TimeUnit, TimestampMicrosecondType,
};
use datafusion::arrow::util::display::array_value_to_string;
use tokio_postgres::types::Type;

use crate::error::{SqlError, SqlState};

/// DataFusion's type for a `numeric` without a precision.
pub const NUMERIC: DataType = DataType::Decimal128(38, 10);
pub const TIME_ZONE: &str = "UTC";
pub const DAY_MICROS: i64 = 86_400_000_000;
/// PostgreSQL counts from the year 2000, and Arrow from 1970.
pub const EPOCH_DAYS: i32 = 10_957;
pub const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY_MICROS;

/// Lists and structures are text.
pub fn pg_type(data_type: &DataType) -> Type {
    use DataType as Arrow;
    match data_type {
        Arrow::Boolean => Type::BOOL,
        Arrow::Int8 | Arrow::UInt8 | Arrow::Int16 => Type::INT2,
        Arrow::UInt16 | Arrow::Int32 => Type::INT4,
        Arrow::UInt32 | Arrow::Int64 | Arrow::UInt64 => Type::INT8,
        Arrow::Float16 | Arrow::Float32 => Type::FLOAT4,
        Arrow::Float64 => Type::FLOAT8,
        Arrow::Decimal32(..)
        | Arrow::Decimal64(..)
        | Arrow::Decimal128(..)
        | Arrow::Decimal256(..) => Type::NUMERIC,
        Arrow::Binary | Arrow::LargeBinary | Arrow::BinaryView | Arrow::FixedSizeBinary(_) => {
            Type::BYTEA
        }
        Arrow::Date32 | Arrow::Date64 => Type::DATE,
        Arrow::Time32(_) | Arrow::Time64(_) => Type::TIME,
        Arrow::Timestamp(_, None) => Type::TIMESTAMP,
        Arrow::Timestamp(_, Some(_)) => Type::TIMESTAMPTZ,
        Arrow::Interval(_) | Arrow::Duration(_) => Type::INTERVAL,
        Arrow::Dictionary(_, values) => pg_type(values),
        _ => Type::TEXT,
    }
}

/// Text for a type without one exact counterpart.
pub fn arrow_type(ty: &Type) -> DataType {
    match *ty {
        Type::BOOL => DataType::Boolean,
        Type::INT2 => DataType::Int16,
        Type::INT4 => DataType::Int32,
        Type::INT8 | Type::OID => DataType::Int64,
        Type::FLOAT4 => DataType::Float32,
        Type::FLOAT8 => DataType::Float64,
        Type::BYTEA => DataType::Binary,
        Type::DATE => DataType::Date32,
        Type::TIME => DataType::Time64(TimeUnit::Microsecond),
        Type::TIMESTAMP => DataType::Timestamp(TimeUnit::Microsecond, None),
        Type::TIMESTAMPTZ => DataType::Timestamp(TimeUnit::Microsecond, Some(TIME_ZONE.into())),
        Type::INTERVAL => DataType::Interval(IntervalUnit::MonthDayNano),
        _ => DataType::Utf8,
    }
}

/// A value that does not fit is an error. Arrow's default would make it NULL.
pub fn cast(array: &dyn Array, to: &DataType) -> Result<ArrayRef> {
    let options = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    Ok(cast_with_options(array, to, &options)?)
}

/// Casts numbers to a decimal type. One that would be rounded is an error.
pub fn exact_decimals(numbers: &StringArray, to: &DataType) -> Result<ArrayRef> {
    let (DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale)) = *to else {
        bail!("{to} is not a decimal type");
    };
    let places = |text: &str| {
        let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (_, fraction) = digits.split_once('.').unwrap_or_default();
        let exponent = exponent.parse::<i32>().unwrap_or(0);
        fraction.trim_end_matches('0').len() as i64 - i64::from(exponent)
    };
    let mut texts = numbers.iter().flatten();
    if texts.any(|text| places(text.trim()) > scale.into()) {
        let message = format!("a numeric without a precision has more than {scale} decimal places");
        let hint = "cast it to a type such as numeric(38, 20); for a column of a live table, do that in a view of the kernel";
        bail!(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message).hint(hint));
    }
    cast(numbers, to)
}

/// Rewrites an interval such as `1 day -02:30:00` for Arrow, which needs a unit after each number.
pub fn interval_with_units(text: &str) -> String {
    let rewrite = |word: &str| {
        if !word.contains(':') || word.matches(':').count() > 2 {
            return word.trim_start_matches('+').to_owned();
        }
        let sign = if word.starts_with('-') { "-" } else { "" };
        let parts = word
            .trim_start_matches(['+', '-'])
            .split(':')
            .zip(["hours", "minutes", "seconds"]);
        parts
            .map(|(count, unit)| format!("{sign}{count} {unit}"))
            .collect::<Vec<_>>()
            .join(" ")
    };
    text.split(' ').map(rewrite).collect::<Vec<_>>().join(" ")
}

/// One column of a batch of results.
pub struct Column {
    pub ty: Type,
    /// Of the [`arrow_type`] of `ty`, unless it is nested.
    pub array: ArrayRef,
}

impl Column {
    pub fn new(array: &ArrayRef) -> Result<Self> {
        let ty = pg_type(array.data_type());
        let array = match array.data_type() {
            own if own.is_nested() => array.clone(),
            DataType::Duration(_) => with_days(&cast(array, &arrow_type(&ty))?),
            _ => cast(array, &arrow_type(&ty))?,
        };
        Ok(Self { ty, array })
    }

    pub fn all(batch: &RecordBatch) -> Result<Vec<Self>> {
        batch.columns().iter().map(Self::new).collect()
    }

    /// A value in PostgreSQL's text format.
    pub fn text(&self, row: usize) -> Result<Option<String>> {
        const RANGE: &str = "a date or time is out of range";
        let array = &self.array;
        if array.is_null(row) {
            return Ok(None);
        }
        Ok(Some(match self.ty {
            Type::BOOL if array.as_boolean().value(row) => "t".to_owned(),
            Type::BOOL => "f".to_owned(),
            Type::BYTEA => format!(r"\x{}", hex::encode(array.as_binary::<i32>().value(row))),
            Type::FLOAT4 => float(array.as_primitive::<Float32Type>().value(row), f32::DIGITS),
            Type::FLOAT8 => float(array.as_primitive::<Float64Type>().value(row), f64::DIGITS),
            Type::DATE => array
                .as_primitive::<Date32Type>()
                .value_as_date(row)
                .context(RANGE)?
                .to_string(),
            Type::TIME => {
                let times = array.as_primitive::<Time64MicrosecondType>();
                time_of_day(times.value_as_time(row).context(RANGE)?)
            }
            Type::TIMESTAMP | Type::TIMESTAMPTZ => {
                let times = array.as_primitive::<TimestampMicrosecondType>();
                let at = times.value_as_datetime(row).context(RANGE)?;
                let zone = if self.ty == Type::TIMESTAMP {
                    ""
                } else {
                    "+00"
                };
                format!("{} {}{zone}", at.date(), time_of_day(at.time()))
            }
            Type::INTERVAL => interval(array.as_primitive::<IntervalMonthDayNanoType>().value(row)),
            _ => array_value_to_string(array, row)?,
        }))
    }
}

/// A difference of timestamps has a day for each 24 hours.
fn with_days(intervals: &ArrayRef) -> ArrayRef {
    const DAY: i64 = 1000 * DAY_MICROS;
    let intervals = intervals.as_primitive::<IntervalMonthDayNanoType>();
    Arc::new(intervals.unary::<_, IntervalMonthDayNanoType>(|own| {
        IntervalMonthDayNano::new(0, (own.nanoseconds / DAY) as i32, own.nanoseconds % DAY)
    }))
}

/// A number has an exponent if it is tiny, or has more than `digits` before its point.
fn float(value: impl Display + LowerExp, digits: u32) -> String {
    let scientific = format!("{value:e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else {
        return scientific.replace("inf", "Infinity");
    };
    match exponent.parse::<i64>() {
        Ok(exponent) if !(-4..digits.into()).contains(&exponent) => {
            format!("{mantissa}e{exponent:+03}")
        }
        _ => value.to_string(),
    }
}

fn time_of_day(time: NaiveTime) -> String {
    clock(
        time.num_seconds_from_midnight().into(),
        time.nanosecond().into(),
    )
}

fn clock(seconds: u64, nanoseconds: u64) -> String {
    let (hours, minutes, micros) = (seconds / 3600, seconds / 60 % 60, nanoseconds / 1000);
    let text = format!("{hours:02}:{minutes:02}:{:02}.{micros:06}", seconds % 60);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn interval(value: IntervalMonthDayNano) -> String {
    let mut parts: Vec<String> = Vec::new();
    let plus = |parts: &[String]| match parts.last() {
        Some(last) if last.starts_with('-') => "+",
        _ => "",
    };
    for (count, unit) in [
        (value.months / 12, "year"),
        (value.months % 12, "mon"),
        (value.days, "day"),
    ] {
        let sign = if count < 0 { "" } else { plus(&parts) };
        match count {
            0 => {}
            1 => parts.push(format!("{sign}1 {unit}")),
            _ => parts.push(format!("{sign}{count} {unit}s")),
        }
    }
    if value.nanoseconds != 0 || parts.is_empty() {
        let sign = if value.nanoseconds < 0 {
            "-"
        } else {
            plus(&parts)
        };
        let length = value.nanoseconds.unsigned_abs();
        parts.push(sign.to_owned() + &clock(length / 1_000_000_000, length % 1_000_000_000));
    }
    parts.join(" ")
}
