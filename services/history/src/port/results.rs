//! Sends the rows of a query while it runs.

use std::ops::Range;

use anyhow::{Result, bail};
use bytes::{BufMut, BytesMut};
use datafusion::arrow::datatypes::Schema;
use futures::TryStreamExt;
use pgwire::messages::PgWireBackendMessage as Backend;
use pgwire::messages::data::{DataRow, FieldDescription, RowDescription};
use tokio_postgres::types::Type;

use super::binary;
use super::wire::{Writer, violation, without_nul};
use crate::query::{Column, Rows, pg_type};

/// The format codes of a Bind message: none for text, one for all values, or one for each.
#[derive(Clone, Default)]
pub struct Formats(Vec<i16>);

impl Formats {
    pub fn new(codes: &[[u8; 2]], values: usize) -> Result<Self> {
        let codes: Vec<i16> = codes.iter().copied().map(i16::from_be_bytes).collect();
        if ![0, 1, values].contains(&codes.len()) || codes.iter().any(|code| !matches!(code, 0 | 1))
        {
            bail!(violation(format!(
                "invalid format codes for {values} values"
            )));
        }
        Ok(Self(codes))
    }

    pub fn is_binary(&self, index: usize) -> bool {
        self.0.get(index).or(self.0.first()) == Some(&1)
    }
}

pub fn column_types(schema: &Schema) -> Vec<Type> {
    schema
        .fields()
        .iter()
        .map(|field| pg_type(field.data_type()))
        .collect()
}

pub fn row_description(schema: &Schema, formats: &Formats) -> Backend {
    let fields = schema.fields().iter().enumerate().map(|(index, field)| {
        let (name, oid) = (without_nul(field.name()), pg_type(field.data_type()).oid());
        FieldDescription::new(name, 0, 0, oid, -1, -1, formats.is_binary(index).into())
    });
    Backend::RowDescription(RowDescription::new(fields.collect()))
}

pub struct Cursor {
    rows: Rows,
    formats: Formats,
    /// The current batch, and its rows that are not sent yet.
    columns: Vec<Column>,
    unsent: Range<usize>,
}

impl Cursor {
    pub fn new(rows: Rows, formats: Formats) -> Self {
        Self {
            rows,
            formats,
            columns: Vec::new(),
            unsent: 0..0,
        }
    }

    /// Returns the number of rows sent. It is below `rows_max` if the result has ended.
    pub async fn send(&mut self, writer: &mut Writer, rows_max: u64) -> Result<u64> {
        let mut sent = 0;
        while sent < rows_max {
            if let Some(row) = self.unsent.next() {
                writer.put(Backend::DataRow(self.encode(row)?))?;
                writer.flush_if_full().await?;
                sent += 1;
            } else if let Some(batch) = self.rows.batches.try_next().await? {
                self.columns = Column::all(&batch)?;
                self.unsent = 0..batch.num_rows();
            } else {
                break;
            }
        }
        Ok(sent)
    }

    fn encode(&self, row: usize) -> Result<DataRow> {
        let (mut data, mut value) = (BytesMut::new(), BytesMut::new());
        for (index, column) in self.columns.iter().enumerate() {
            if column.array.is_null(row) {
                data.put_i32(-1);
                continue;
            }
            value.clear();
            match self.formats.is_binary(index) {
                true => binary::encode(column, row, &mut value)?,
                false => value.put_slice(column.text(row)?.unwrap_or_default().as_bytes()),
            }
            data.put_i32(value.len().try_into()?);
            data.put_slice(&value);
        }
        Ok(DataRow::new(data, self.columns.len().try_into()?))
    }
}
