//! Converts the cells of one column to an array. Only the floating-point types round a number.

use std::borrow::Cow;
use std::sync::Arc;

use chrono::NaiveTime;
use datafusion::arrow::array::{
    ArrayRef, Decimal128Builder, Float64Builder, Int64Builder, StringBuilder,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::Date32Type;

use super::date::{self, Moment};
use super::problem::Problem;
use super::{Cell, Origin, boolean, number};
use crate::file_tables::description::{Column, DateOrder, Decimal, Options, Type};
use crate::zone::Zone;

/// The values so far, in the representation that [`Builder::finish`] casts to the column's type.
enum Values {
    Integers(Int64Builder),
    Floats(Float64Builder),
    Decimals(Decimal128Builder, u8, u8),
    Texts(StringBuilder),
}

pub struct Builder<'a> {
    pub column: &'a Column,
    parser: Parser<'a>,
    values: Values,
}

impl<'a> Builder<'a> {
    pub fn new(column: &'a Column, options: &'a Options) -> anyhow::Result<Self> {
        let values = match column.kind {
            Type::Text | Type::Bytea => Values::Texts(StringBuilder::new()),
            Type::Real | Type::Double => Values::Floats(Float64Builder::new()),
            Type::Numeric(precision, scale) => Values::Decimals(
                Decimal128Builder::new().with_data_type(column.kind.arrow()),
                precision,
                scale,
            ),
            _ => Values::Integers(Int64Builder::new()),
        };
        let parser = Parser {
            column,
            options,
            zone: options.time_zone()?,
        };
        Ok(Self {
            column,
            parser,
            values,
        })
    }

    pub fn push(&mut self, cell: Cell<'_>) -> Result<(), Problem> {
        let parser = &self.parser;
        let cell = Some(cell).filter(|cell| !cell.is_null(parser.options));
        let typed = cell.filter(|cell| !cell.is_missing());
        match &mut self.values {
            Values::Texts(values) => values.append_option(cell.map(|cell| cell.text)),
            Values::Integers(values) => {
                values.append_option(typed.map(|cell| parser.integer(cell)).transpose()?)
            }
            Values::Floats(values) => {
                values.append_option(typed.map(|cell| parser.float(cell)).transpose()?)
            }
            Values::Decimals(values, precision, scale) => {
                let value = typed.map(|cell| parser.decimal(cell, *precision, *scale));
                values.append_option(value.transpose()?);
            }
        }
        Ok(())
    }

    /// Takes the values that were pushed since the last call.
    pub fn finish(&mut self) -> anyhow::Result<ArrayRef> {
        let array: ArrayRef = match &mut self.values {
            Values::Integers(values) => Arc::new(values.finish()),
            Values::Floats(values) => Arc::new(values.finish()),
            Values::Decimals(values, ..) => Arc::new(values.finish()),
            Values::Texts(values) => Arc::new(values.finish()),
        };
        Ok(cast(&array, &self.column.kind.arrow())?)
    }
}

struct Parser<'a> {
    column: &'a Column,
    options: &'a Options,
    zone: Option<Zone>,
}

/// Parses with the known spelling. If it is unknown, the value must have only one meaning.
fn unambiguous<S: Copy, T: PartialEq>(
    known: Option<S>,
    spellings: [S; 2],
    parse: impl Fn(S) -> Option<T>,
) -> Result<T, Problem> {
    if let Some(value) = known.and_then(&parse) {
        return Ok(value);
    }
    match spellings.map(parse) {
        [None, None] => Err(Problem::Invalid),
        _ if known.is_some() => Err(Problem::OtherSpelling),
        [Some(one), Some(other)] if one != other => Err(Problem::Ambiguous),
        [Some(value), _] | [_, Some(value)] => Ok(value),
    }
}

impl Parser<'_> {
    fn number<'c>(&self, cell: Cell<'c>) -> Result<Cow<'c, str>, Problem> {
        let known = match cell.origin {
            Origin::JsonLiteral => Some(Decimal::Point),
            _ => self.options.decimal.or(self.column.decimal),
        };
        unambiguous(known, [Decimal::Point, Decimal::Comma], |mark| {
            number::parse(cell.text.trim(), mark, &self.options.unit)
        })
    }

    fn float(&self, cell: Cell<'_>) -> Result<f64, Problem> {
        let fits = |value: &f64| {
            self.column.kind == Type::Double || (*value as f32).is_finite() == value.is_finite()
        };
        number::float(&self.number(cell)?)
            .filter(fits)
            .ok_or(Problem::Inexact)
    }

    fn decimal(&self, cell: Cell<'_>, precision: u8, scale: u8) -> Result<i128, Problem> {
        let fits = |value: &i128| value.unsigned_abs() < 10_u128.pow(precision.into());
        number::scaled(&self.number(cell)?, scale)
            .filter(fits)
            .ok_or(Problem::Inexact)
    }

    /// A value of a type that Arrow can cast from an integer.
    fn integer(&self, cell: Cell<'_>) -> Result<i64, Problem> {
        let text = cell.text.trim();
        match self.column.kind {
            Type::Bigint => self
                .decimal(cell, 19, 0)?
                .try_into()
                .map_err(|_| Problem::Inexact),
            Type::Boolean => boolean(text)
                .or_else(|| flag(text))
                .map(i64::from)
                .ok_or(Problem::Invalid),
            Type::Time => match date::time(text) {
                Some((time, None)) => (time - NaiveTime::MIN)
                    .num_microseconds()
                    .ok_or(Problem::Inexact),
                _ => Err(Problem::Invalid),
            },
            _ => self.since_epoch(self.moment(text)?),
        }
    }

    fn moment(&self, text: &str) -> Result<Moment, Problem> {
        let patterns = &self.options.date_format;
        if patterns.iter().any(|pattern| pattern == "excel")
            && let Some(moment) = date::serial(text)
        {
            return Ok(moment);
        }
        let known = self.options.date_order.or(self.column.date_order);
        unambiguous(known, [DateOrder::Dmy, DateOrder::Mdy], |order| {
            date::parse(text, order, patterns)
        })
    }

    /// Days for a date, and microseconds for a timestamp.
    fn since_epoch(&self, moment: Moment) -> Result<i64, Problem> {
        let local = moment.local();
        let local_us = local.and_utc().timestamp_micros();
        match (self.column.kind, moment.offset) {
            (Type::Date, None) if local.time() == NaiveTime::MIN => {
                Ok(Date32Type::from_naive_date(moment.date).into())
            }
            (Type::Timestamp, None) => Ok(local_us),
            (Type::Timestamptz, Some(offset)) => {
                Ok(local_us - i64::from(offset.local_minus_utc()) * 1_000_000)
            }
            (Type::Timestamptz, None) => {
                let zone = self.zone.as_ref().ok_or(Problem::NoOffset)?;
                let offset = zone.offset_of_local(local).ok_or(Problem::ClockChange)?;
                Ok(local_us - i64::from(offset) * 1_000_000)
            }
            _ => Err(Problem::Inexact),
        }
    }
}

/// PostgreSQL's other spellings of a boolean. Inference does not take them for one.
fn flag(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "t" | "yes" | "y" | "on" | "1" => Some(true),
        "f" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}
