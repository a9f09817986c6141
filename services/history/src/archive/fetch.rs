//! Turns the kernel's rows into Arrow batches.

use anyhow::Result;
use chrono::{DateTime, Utc};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use tokio_postgres::Row;
use tokio_postgres::types::FromSql;

use super::columns::{bools, int4s, int8s, texts, times};

pub fn column<'a, T: FromSql<'a>>(rows: &'a [Row], index: usize) -> Result<Vec<T>> {
    rows.iter().map(|row| Ok(row.try_get(index)?)).collect()
}

pub fn to_batch(schema: &SchemaRef, rows: &[Row]) -> Result<RecordBatch> {
    let mut columns = Vec::new();
    for (index, field) in schema.fields().iter().enumerate() {
        columns.push(match field.data_type() {
            DataType::Boolean => bools(column(rows, index)?),
            DataType::Int32 => int4s(column(rows, index)?),
            DataType::Int64 => int8s(column(rows, index)?),
            DataType::Timestamp(..) => {
                let values = column::<Option<DateTime<Utc>>>(rows, index)?;
                times(values.iter().map(|at| at.map(|at| at.timestamp_micros())))
            }
            _ => texts(column::<Option<&str>>(rows, index)?),
        });
    }
    Ok(RecordBatch::try_new(schema.clone(), columns)?)
}
