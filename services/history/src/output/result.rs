//! Prints the result of a query while it arrives, in the formats of `dbos sql`.

use std::io::{BufWriter, IsTerminal, Stdout, Write};

use anyhow::Result;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use dbos_text::{csv_field, escape, json_keys};
use serde_json::Value;
use tokio_postgres::types::Type;

use super::print_rows;
use crate::query::Column;

/// A longer result becomes several tables, so that it need not fit into memory.
const TABLE_ROWS_MAX: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Table,
    Json,
    Csv { exact: bool },
}

pub struct Printer {
    format: Format,
    names: Vec<String>,
    out: BufWriter<Stdout>,
    is_terminal: bool,
    /// The rows of the next table.
    pending: Vec<Vec<Value>>,
    count: u64,
}

impl Printer {
    pub fn new(format: Format, schema: &Schema) -> Self {
        let mut names: Vec<_> = schema
            .fields()
            .iter()
            .map(|field| field.name().clone())
            .collect();
        if format == Format::Json {
            names = json_keys(&names);
        }
        let out = std::io::stdout();
        Self {
            format,
            names,
            is_terminal: out.is_terminal(),
            out: BufWriter::new(out),
            pending: Vec::new(),
            count: 0,
        }
    }

    pub fn print(&mut self, batch: &RecordBatch) -> Result<()> {
        let columns = Column::all(batch)?;
        for row in 0..batch.num_rows() {
            let cells = columns.iter().map(|column| column.text(row));
            let cells = cells.collect::<Result<Vec<_>>>()?;
            match self.format {
                Format::Table => {
                    if self.pending.len() == TABLE_ROWS_MAX {
                        self.table()?;
                    }
                    self.pending
                        .push(cells.into_iter().map(Value::from).collect());
                }
                Format::Json => self.json_line(&columns, cells)?,
                Format::Csv { exact } => {
                    self.csv_header(exact)?;
                    self.csv_line(&cells, exact)?;
                }
            }
            self.count += 1;
        }
        Ok(self.out.flush()?)
    }

    pub fn finish(mut self) -> Result<()> {
        match self.format {
            Format::Table => {
                self.table()?;
                let unit = if self.count == 1 { "row" } else { "rows" };
                writeln!(self.out, "({} {unit})", self.count)?;
            }
            Format::Json => {}
            Format::Csv { exact } => self.csv_header(exact)?,
        }
        Ok(self.out.flush()?)
    }

    fn table(&mut self) -> Result<()> {
        let names: Vec<_> = self.names.iter().map(String::as_str).collect();
        print_rows(false, &names, &std::mem::take(&mut self.pending))
    }

    fn json_line(&mut self, columns: &[Column], cells: Vec<Option<String>>) -> Result<()> {
        let mut members = Vec::new();
        for ((name, column), cell) in self.names.iter().zip(columns).zip(cells) {
            members.push(format!(
                "{}:{}",
                Value::from(name.as_str()),
                json(&column.ty, cell)
            ));
        }
        Ok(writeln!(self.out, "{{{}}}", members.join(","))?)
    }

    /// The header waits for the first row, so that a query that fails at once prints nothing.
    fn csv_header(&mut self, exact: bool) -> Result<()> {
        if self.count > 0 {
            return Ok(());
        }
        let names: Vec<_> = self.names.iter().cloned().map(Some).collect();
        self.csv_line(&names, exact)
    }

    fn csv_line(&mut self, cells: &[Option<String>], exact: bool) -> Result<()> {
        let fields: Vec<_> = cells
            .iter()
            .map(|cell| csv_field(cell.as_deref(), exact))
            .collect();
        let mut line = fields.join(",");
        if self.is_terminal {
            line = escape::lines(&line);
        }
        Ok(writeln!(self.out, "{line}")?)
    }
}

/// Numbers keep all their digits. NaN and the infinities are strings.
fn json(ty: &Type, cell: Option<String>) -> String {
    let is_number = matches!(
        *ty,
        Type::INT2 | Type::INT4 | Type::INT8 | Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC
    );
    match cell {
        Some(text) if *ty == Type::BOOL => (text == "t").to_string(),
        Some(text) if is_number && text.parse().is_ok_and(f64::is_finite) => text,
        other => Value::from(other).to_string(),
    }
}
