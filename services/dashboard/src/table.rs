//! Query results as JSON, within a size limit, and parameters as text.

use bytes::BytesMut;
use chrono::{DateTime, SecondsFormat};
use futures::TryStreamExt;
use serde::Serialize;
use serde_json::Value;
use tokio_postgres::types::{Format, FromSql, IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, Statement};

use crate::error::{Error, Result};

/// JavaScript's numbers hold every integer below this. Larger ones are sent as strings.
const EXACT_INTEGER_MAX: u64 = 1 << 53;
/// PostgreSQL's timestamps count from the year 2000.
const POSTGRES_EPOCH_US: i64 = 946_684_800_000_000;

type BoxError = Box<dyn std::error::Error + Sync + Send>;

/// A table takes no more rows once it has reached either limit.
#[derive(Clone, Copy)]
pub struct Limits {
    pub rows: usize,
    pub bytes: usize,
}

#[derive(Clone, Debug, Serialize)]
pub struct Column {
    pub name: String,
    /// PostgreSQL's name of the type, such as `int8`.
    #[serde(rename = "type")]
    pub type_name: String,
}

impl Column {
    pub fn text(name: &str) -> Self {
        Self {
            name: name.into(),
            type_name: "text".into(),
        }
    }
}

#[derive(Debug, Default, Serialize)]
pub struct Table {
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Value>>,
    /// True if rows were left out.
    pub more: bool,
    /// The count that a statement without result columns has reported.
    pub affected: u64,
    #[serde(skip)]
    bytes: usize,
}

impl Table {
    pub fn new(columns: Vec<Column>) -> Self {
        Self {
            columns,
            ..Self::default()
        }
    }

    /// The result of a statement without columns.
    pub fn changed(affected: u64) -> Self {
        Self {
            affected,
            ..Self::default()
        }
    }

    pub fn truncate(&mut self, rows: usize) {
        self.more |= self.rows.len() > rows;
        self.rows.truncate(rows);
    }

    pub fn push(&mut self, row: Vec<Value>, limits: Limits) {
        self.more |= self.rows.len() >= limits.rows || self.bytes >= limits.bytes;
        if !self.more {
            let size = |cell: &Value| size_of::<Value>() + cell.as_str().map_or(0, str::len);
            self.bytes += row.iter().map(size).sum::<usize>();
            self.rows.push(row);
        }
    }
}

pub fn columns(statement: &Statement) -> Vec<Column> {
    let column = |column: &tokio_postgres::Column| Column {
        name: column.name().into(),
        type_name: column.type_().name().into(),
    };
    statement.columns().iter().map(column).collect()
}

pub fn check_parameters(statement: &Statement, params: &[Option<String>]) -> Result<()> {
    let needed = statement.params().len();
    let given = params.len();
    if needed != given {
        return Err(Error::refused(format!(
            "the query has {needed} parameters, but {given} were given"
        )));
    }
    Ok(())
}

/// Runs a prepared statement to its end. It is refused beforehand if a column cannot be decoded.
pub async fn query(
    client: &Client,
    statement: &Statement,
    params: &[Option<String>],
    limits: Limits,
) -> Result<Table> {
    check_parameters(statement, params)?;
    if let Some(column) = statement
        .columns()
        .iter()
        .find(|c| !Cell::accepts(c.type_()))
    {
        let message = format!(
            "the column {} has the type {}",
            column.name(),
            column.type_()
        );
        return Err(Error::refused(message).hint("cast it to text, or use no parameters"));
    }
    let params: Vec<Text> = params.iter().cloned().map(Text).collect();
    let mut rows = std::pin::pin!(client.query_raw(statement, params).await?);
    let mut table = Table::new(columns(statement));
    while let Some(row) = rows.try_next().await? {
        let cells = (0..row.len()).map(|index| row.try_get(index).map(|Cell(value)| value));
        table.push(cells.collect::<Result<_, _>>()?, limits);
    }
    if table.columns.is_empty() {
        table.affected = rows.rows_affected().unwrap_or(0);
    }
    Ok(table)
}

/// A parameter that the server parses as whatever type the statement needs.
#[derive(Debug)]
struct Text(Option<String>);

impl ToSql for Text {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, BoxError> {
        self.0.to_sql(&Type::TEXT, out)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        Format::Text
    }

    to_sql_checked!();
}

struct Cell(Value);

impl<'a> FromSql<'a> for Cell {
    fn from_sql(kind: &Type, raw: &'a [u8]) -> Result<Self, BoxError> {
        Ok(Self(match *kind {
            Type::BOOL => bool::from_sql(kind, raw)?.into(),
            Type::INT2 => i16::from_sql(kind, raw)?.into(),
            Type::INT4 => i32::from_sql(kind, raw)?.into(),
            Type::INT8 => match i64::from_sql(kind, raw)? {
                exact if exact.unsigned_abs() < EXACT_INTEGER_MAX => exact.into(),
                large => large.to_string().into(),
            },
            Type::FLOAT8 => match f64::from_sql(kind, raw)? {
                finite if finite.is_finite() => finite.into(),
                other => other.to_string().into(),
            },
            Type::TIMESTAMPTZ => timestamp(i64::from_sql(kind, raw)?).into(),
            // The first byte is the version of the format.
            Type::JSONB => str::from_utf8(raw.get(1..).unwrap_or_default())?.into(),
            _ => <&str>::from_sql(kind, raw)?.into(),
        }))
    }

    fn from_sql_null(_: &Type) -> Result<Self, BoxError> {
        Ok(Self(Value::Null))
    }

    fn accepts(kind: &Type) -> bool {
        let fixed = [Type::BOOL, Type::INT2, Type::INT4, Type::INT8, Type::FLOAT8];
        fixed.contains(kind)
            || matches!(*kind, Type::TIMESTAMPTZ | Type::JSONB | Type::VOID)
            || <&str as FromSql>::accepts(kind)
    }
}

fn timestamp(micros: i64) -> String {
    let unix = micros.checked_add(POSTGRES_EPOCH_US);
    match unix.and_then(DateTime::from_timestamp_micros) {
        Some(time) => time.to_rfc3339_opts(SecondsFormat::Micros, true),
        None if micros < 0 => "-infinity".into(),
        None => "infinity".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(kind: &Type, value: i64) -> Value {
        Cell::from_sql(kind, &value.to_be_bytes()).unwrap().0
    }

    #[test]
    fn values_survive_javascript() {
        assert_eq!(cell(&Type::INT8, (1 << 53) - 1), 9_007_199_254_740_991_i64);
        assert_eq!(cell(&Type::INT8, i64::MIN), "-9223372036854775808");
        assert_eq!(cell(&Type::TIMESTAMPTZ, 1), "2000-01-01T00:00:00.000001Z");
        assert_eq!(cell(&Type::TIMESTAMPTZ, i64::MAX), "infinity");
        assert_eq!(cell(&Type::TIMESTAMPTZ, i64::MIN), "-infinity");
    }

    #[test]
    fn a_full_table_reports_the_rows_that_it_left_out() {
        let limits = Limits {
            rows: 3,
            bytes: 1000,
        };
        let mut table = Table::default();
        table.push(vec!["x".repeat(2000).into()], limits);
        assert!(!table.more);
        table.push(vec![Value::Null], limits);
        assert!(table.more && table.rows.len() == 1);
    }
}
