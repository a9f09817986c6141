//! What the kernel stores about a table. Owners can write it with SQL, so loading validates it.

use std::collections::HashSet;
use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use chrono::format::StrftimeItems;
use clap::{Args, ValueEnum};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use dbos_text::decode::Encoding;
use serde::{Deserialize, Serialize};

use super::excerpt;
use crate::zone::Zone;

/// As for a table of the kernel.
pub const COLUMNS_MAX: usize = 1600;
pub const NAME_BYTES_MAX: usize = 255;
pub const PRECISION_MAX: u8 = 38;
const FOOTER_ROWS_MAX: usize = 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Description {
    pub format: Format,
    pub columns: Vec<Column>,
    #[serde(default)]
    pub options: Options,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    Csv,
    Jsonl,
    Parquet,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Column {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: Type,
    /// Inferred. `None` if no value has shown it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decimal: Option<Decimal>,
    /// Inferred. `None` if no value has shown it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_order: Option<DateOrder>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Decimal {
    Point,
    Comma,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum DateOrder {
    Dmy,
    Mdy,
}

#[derive(Args, Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// In a directory, read only the files whose names end with this text
    #[arg(long, value_name = "TEXT")]
    pub suffix: Option<String>,
    /// The encoding of text without a byte-order mark, such as windows-1252 [default: UTF-8]
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// The decimal mark; the other one separates thousands [default: inferred]
    #[arg(long, value_name = "MARK")]
    pub decimal: Option<Decimal>,
    /// The order of day and month in dates such as 01/02/2024 [default: inferred]
    #[arg(long, value_name = "ORDER")]
    pub date_order: Option<DateOrder>,
    /// A strftime pattern such as %d/%m/%y, or `excel` for serial numbers; may be repeated
    #[arg(long, value_name = "PATTERN")]
    pub date_format: Vec<String>,
    /// The zone of timestamps without an offset, such as Europe/Berlin
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    pub time_zone: Option<String>,
    /// A value that means NULL; may be repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// A unit or currency sign to ignore beside numbers; may be repeated
    #[arg(long, value_name = "TEXT")]
    pub unit: Vec<String>,
    /// CSV: the character between fields, or `tab` [default: detected]
    #[arg(long, value_name = "CHAR", value_parser = delimiter)]
    pub delimiter: Option<char>,
    /// CSV: read quotation marks as ordinary characters
    #[arg(long)]
    pub no_quotes: bool,
    /// CSV: the line with the column names, counted from 1 [default: detected]
    #[arg(long, value_name = "N")]
    pub header_line: Option<NonZeroU64>,
    /// CSV: the column names of a file without a header, or in place of those in --header-line
    #[arg(long, value_name = "A,B,...", value_delimiter = ',')]
    pub names: Vec<String>,
    /// CSV: leave out the first N rows below the header, such as a row of units
    #[arg(long, value_name = "N")]
    pub skip_rows: Option<usize>,
    /// CSV: leave out the last N rows, such as a row of totals
    #[arg(long, value_name = "N")]
    pub footer_rows: Option<usize>,
    /// Read the fields that a CSV row lacks, and the columns that a file lacks, as NULL
    #[arg(long)]
    pub fill_missing: bool,
}

fn delimiter(text: &str) -> Result<char> {
    match text {
        "tab" | r"\t" => Ok('\t'),
        _ => text.parse().context("expected one character, or `tab`"),
    }
}

impl Options {
    pub fn encoding(&self) -> Result<Option<&'static Encoding>> {
        let find = |label: &str| {
            Encoding::for_label_no_replacement(label.as_bytes())
                .with_context(|| format!("--encoding: unknown encoding {}", excerpt(label)))
        };
        self.encoding.as_deref().map(find).transpose()
    }

    pub fn time_zone(&self) -> Result<Option<Zone>> {
        let find = |name: &str| {
            let zone = Zone::named(name);
            zone.with_context(|| format!("--time-zone: unknown zone {}", excerpt(name)))
        };
        self.time_zone.as_deref().map(find).transpose()
    }

    pub fn check(&self) -> Result<()> {
        self.encoding()?;
        self.time_zone()?;
        for pattern in &self.date_format {
            let is_pattern = pattern.contains('%') && StrftimeItems::new(pattern).parse().is_ok();
            ensure!(
                is_pattern || pattern == "excel",
                "--date-format: {} is not a pattern such as %d/%m/%y",
                excerpt(pattern)
            );
        }
        ensure!(
            !matches!(self.delimiter, Some('"' | '\r' | '\n')),
            "--delimiter cannot be a quotation mark or a line break"
        );
        ensure!(
            self.footer_rows <= Some(FOOTER_ROWS_MAX),
            "--footer-rows is at most {FOOTER_ROWS_MAX}"
        );
        Ok(())
    }
}

impl Description {
    pub fn check(&self) -> Result<()> {
        ensure!(
            self.columns.len() <= COLUMNS_MAX,
            "a table has at most {COLUMNS_MAX} columns"
        );
        let mut seen = HashSet::new();
        for Column { name, .. } in &self.columns {
            ensure!(seen.insert(name), "column {} is given twice", excerpt(name));
            check_name(name)?;
        }
        self.options.check()
    }
}

pub fn check_name(name: &str) -> Result<()> {
    ensure!(
        (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains('\0'),
        "column name {} must have 1 to {NAME_BYTES_MAX} bytes, none of them zero",
        excerpt(name)
    );
    Ok(())
}

pub fn schema(columns: &[Column]) -> SchemaRef {
    let field = |column: &Column| Field::new(&column.name, column.kind.arrow(), true);
    Arc::new(Schema::new(columns.iter().map(field).collect::<Vec<_>>()))
}

impl Column {
    pub fn new(name: &str, kind: Type) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            decimal: None,
            date_order: None,
        }
    }
}

impl FromStr for Column {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let (name, kind) = text.rsplit_once(':').context("expected NAME:TYPE")?;
        Ok(Self::new(name, kind.to_owned().try_into()?))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Type {
    Boolean,
    Bigint,
    Real,
    Double,
    /// Precision and scale.
    Numeric(u8, u8),
    Date,
    Time,
    Timestamp,
    Timestamptz,
    Text,
    Bytea,
}

impl Type {
    pub fn arrow(self) -> DataType {
        match self {
            Self::Boolean => DataType::Boolean,
            Self::Bigint => DataType::Int64,
            Self::Real => DataType::Float32,
            Self::Double => DataType::Float64,
            Self::Numeric(precision, scale) => DataType::Decimal128(precision, scale as i8),
            Self::Date => DataType::Date32,
            Self::Time => DataType::Time64(TimeUnit::Microsecond),
            Self::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Timestamptz => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Self::Text => DataType::Utf8,
            Self::Bytea => DataType::Binary,
        }
    }

    pub fn is_number(self) -> bool {
        matches!(
            self,
            Self::Bigint | Self::Real | Self::Double | Self::Numeric(..)
        )
    }

    pub fn has_date(self) -> bool {
        matches!(self, Self::Date | Self::Timestamp | Self::Timestamptz)
    }

    fn numeric(name: &str) -> Option<Self> {
        let inner = name.strip_prefix("numeric(")?.strip_suffix(')')?;
        let (precision, scale) = inner.split_once(',').unwrap_or((inner, "0"));
        let (precision, scale): (u8, u8) =
            (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
        (scale.max(1)..=PRECISION_MAX)
            .contains(&precision)
            .then_some(Self::Numeric(precision, scale))
    }
}

impl TryFrom<String> for Type {
    type Error = anyhow::Error;

    fn try_from(name: String) -> Result<Self> {
        Ok(match name.trim().to_lowercase().as_str() {
            "boolean" | "bool" => Self::Boolean,
            "bigint" | "int8" | "integer" | "int" => Self::Bigint,
            "real" | "float4" => Self::Real,
            "double precision" | "double" | "float8" => Self::Double,
            "date" => Self::Date,
            "time" => Self::Time,
            "timestamp" => Self::Timestamp,
            "timestamptz" => Self::Timestamptz,
            "text" => Self::Text,
            "bytea" => Self::Bytea,
            other => match Self::numeric(other) {
                Some(numeric) => numeric,
                None => bail!(
                    "unknown type {}: use boolean, bigint, real, double, numeric(P,S) with P up \
                     to {PRECISION_MAX}, date, time, timestamp, timestamptz, text or bytea",
                    excerpt(other)
                ),
            },
        })
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Boolean => "boolean",
            Self::Bigint => "bigint",
            Self::Real => "real",
            Self::Double => "double precision",
            Self::Numeric(precision, scale) => return write!(f, "numeric({precision},{scale})"),
            Self::Date => "date",
            Self::Time => "time",
            Self::Timestamp => "timestamp",
            Self::Timestamptz => "timestamptz",
            Self::Text => "text",
            Self::Bytea => "bytea",
        })
    }
}

impl From<Type> for String {
    fn from(kind: Type) -> Self {
        kind.to_string()
    }
}
