//! A column of a live table, and the conversion of its values from text to Arrow.

use std::sync::Arc;

use anyhow::{Context, Result};
use datafusion::arrow::array::{ArrayRef, BinaryArray, StringArray};
use datafusion::arrow::datatypes::{DataType, Field};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use crate::query::values::{arrow_type, cast, interval_with_units};

#[derive(Clone, Debug)]
pub struct LiveColumn {
    pub field: Field,
    /// `unknown` for an enum.
    pub ty: Type,
    /// The quoted name.
    pub sql: String,
}

impl LiveColumn {
    /// From a row of `columns.sql`.
    pub fn new(row: &Row) -> Result<Self> {
        let name: &str = row.try_get("name")?;
        let ty = Type::from_oid(row.try_get("type")?).unwrap_or(Type::UNKNOWN);
        let data_type = match ty {
            Type::NUMERIC => decimal(row.try_get("modifier")?),
            _ => arrow_type(&ty),
        };
        let sql = postgres_protocol::escape::escape_identifier(name);
        Ok(Self {
            field: Field::new(name, data_type, true),
            ty,
            sql,
        })
    }

    pub fn decode<'a>(&self, values: impl Iterator<Item = Option<&'a str>>) -> Result<ArrayRef> {
        let texts: StringArray = match self.ty {
            Type::BYTEA => {
                let bytes = |text: &str| hex::decode(text.trim_start_matches(r"\x"));
                let values = values.map(|value| value.map(bytes).transpose());
                return Ok(Arc::new(values.collect::<Result<BinaryArray, _>>()?));
            }
            Type::BPCHAR => values
                .map(|value| Some(value?.trim_end_matches(' ')))
                .collect(),
            Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ => {
                values.map(|value| value.map(finite)).collect()
            }
            Type::INTERVAL => values.map(|value| value.map(interval_with_units)).collect(),
            _ => values.collect(),
        };
        cast(&texts, self.field.data_type())
            .with_context(|| format!("cannot read the column {}", self.sql))
    }
}

/// Arrow has no infinite times.
fn finite(time: &str) -> &str {
    match time {
        "-infinity" => "0001-01-01",
        "infinity" => "9999-12-31",
        _ => time,
    }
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
        _ => DataType::Decimal128(38, 10),
    }
}
