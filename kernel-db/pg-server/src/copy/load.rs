//! The state of one COPY FROM: turns the client's data into rows of values.

use std::rc::Rc;

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_sql_types::Value;

use super::bad_format;
use super::fields::{self, Field};
use super::records::Records;
use crate::backend::{Column, Notice, Statement};
use crate::budget::Held;
use crate::format;
use crate::simple::Suspended;
use kernel_sql_syntax::utility::copy::{Format, Header, Options};

/// Values in one batch. This bounds the time that a batch takes on the event loop.
const BATCH_VALUES_MAX: usize = 8192;
const BATCH_ROWS_MAX: usize = 1024;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// Further notices of triggers are dropped.
const NOTICES_MAX: usize = 1000;
/// Characters of a bad line or value that an error shows.
const SHOWN_CHARS_MAX: usize = 100;

/// Rows that are decoded but not inserted.
#[derive(Default)]
pub(super) struct Batch {
    /// The values of all rows, row by row.
    pub values: Vec<Value>,
    /// The line on which each row starts.
    pub lines: Vec<u64>,
    bytes: usize,
}

pub struct Load {
    pub(super) table: Vec<String>,
    pub(super) columns: Rc<[Column]>,
    options: Rc<Options>,
    pub(super) records: Records,
    /// For each column, whether FORCE_NOT_NULL and FORCE_NULL apply.
    forced: Vec<(bool, bool)>,
    expects_header: bool,
    /// The first of the empty lines since the last row. They are an error only if a row follows.
    empty_line: Option<u64>,
    pub(super) batch: Batch,
    /// Planned INSERT statements, by their number of rows.
    pub(super) inserts: Vec<(usize, Rc<Statement>)>,
    pub(super) rows_inserted: u64,
    /// The table's foreign keys to itself are checked when the load ends.
    pub(super) defers_checks: bool,
    pub(super) has_triggers: bool,
    /// What the triggers have reported.
    pub(super) notices: Vec<Notice>,
    /// Memory of an incomplete record.
    pub(super) held: Held,
    /// In a simple query, the statements that follow the COPY.
    pub(crate) query: Option<Suspended>,
}

impl Load {
    pub fn new(
        table: Vec<String>,
        columns: Rc<[Column]>,
        options: Rc<Options>,
        held: Held,
    ) -> Self {
        let forced = columns.iter().map(|column| {
            let not_null = options.force_not_null.contains(&column.name);
            (not_null, options.force_null.contains(&column.name))
        });
        Self {
            table,
            forced: forced.collect(),
            columns,
            records: Records::new(Rc::clone(&options)),
            expects_header: options.header != Header::Absent,
            options,
            empty_line: None,
            batch: Batch::default(),
            inserts: Vec::new(),
            rows_inserted: 0,
            defers_checks: false,
            has_triggers: false,
            notices: Vec::new(),
            held,
            query: None,
        }
    }

    /// Decodes records until the batch is full. Returns false if the data ran out first.
    pub(super) fn fill(&mut self, is_last: bool) -> Result<bool> {
        let rows_max = (BATCH_VALUES_MAX / self.columns.len()).clamp(1, BATCH_ROWS_MAX);
        let rows_max = 1 << rows_max.ilog2();
        while self.batch.lines.len() < rows_max && self.batch.bytes < BATCH_BYTES_MAX {
            let line = self.records.line;
            let record = self.records.next(is_last);
            match record.map_err(|error| error.context(self.context(line)))? {
                Some(record) => self.add(&record, line)?,
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    fn add(&mut self, record: &Bytes, line: u64) -> Result<()> {
        let count = self.columns.len();
        if record.is_empty() && count > 1 && !self.expects_header {
            self.empty_line.get_or_insert(line);
            return Ok(());
        }
        if let Some(line) = self.empty_line {
            let message = format!("missing data for column \"{}\"", self.columns[1].name);
            let error = bad_format(message).detail("The line is empty.");
            return Err(error.context(self.context(line)));
        }
        let fields = fields::split(record, &self.options, count + 1);
        let is_header = std::mem::take(&mut self.expects_header);
        let checked = match is_header {
            true => self.check_header(&fields),
            false => self.check_count(&fields),
        };
        checked.map_err(|error| error.context(self.showing(self.context(line), record)))?;
        if is_header {
            return Ok(());
        }
        for (n, field) in fields.iter().enumerate() {
            match self.value(n, field) {
                Ok(value) => self.batch.values.push(value),
                Err(error) => {
                    self.batch.values.truncate(self.batch.lines.len() * count);
                    let context = self.column_context(line, n);
                    return Err(error.context(self.showing(context, &field.bytes)));
                }
            }
        }
        self.batch.lines.push(line);
        self.batch.bytes += record.len();
        Ok(())
    }

    fn value(&self, column: usize, field: &Field<'_>) -> Result<Value> {
        let (never_null, null_in_quotes) = self.forced[column];
        let is_null = match field.is_null {
            true => !never_null,
            false => null_in_quotes && field.bytes == self.options.null.as_bytes(),
        };
        if is_null {
            return Ok(Value::Null);
        }
        let is_binary = self.options.format == Format::Binary;
        format::decode_copy(&field.bytes, self.columns[column].data_type, is_binary)
    }

    fn check_count(&self, fields: &[Field<'_>]) -> Result<()> {
        if let Some(missing) = self.columns.get(fields.len()) {
            let message = format!("missing data for column \"{}\"", missing.name);
            return Err(bad_format(message));
        }
        match fields.len() > self.columns.len() {
            true => Err(bad_format("extra data after last expected column")),
            false => Ok(()),
        }
    }

    fn check_header(&self, fields: &[Field<'_>]) -> Result<()> {
        if self.options.header != Header::Match {
            return Ok(());
        }
        if fields.len() != self.columns.len() {
            let expected = self.columns.len();
            let message = format!("wrong number of fields in header line: expected {expected}");
            return Err(bad_format(message));
        }
        for (n, (field, column)) in fields.iter().zip(&*self.columns).enumerate() {
            if field.bytes != column.name.as_bytes() {
                return Err(bad_format(format!(
                    "column name mismatch in header line field {}: got \"{}\", expected \"{}\"",
                    n + 1,
                    shown(&field.bytes),
                    column.name
                )));
            }
        }
        Ok(())
    }

    pub(super) fn keep_notices(&mut self, notices: Vec<Notice>) {
        let room = NOTICES_MAX - self.notices.len();
        self.notices.extend(notices.into_iter().take(room));
    }

    pub(super) fn context(&self, line: u64) -> String {
        let table = self.table.last().map_or("", String::as_str);
        format!("COPY {table}, line {line}")
    }

    pub(super) fn column_context(&self, line: u64, column: usize) -> String {
        format!(
            "{}, column {}",
            self.context(line),
            self.columns[column].name
        )
    }

    fn showing(&self, context: String, data: &[u8]) -> String {
        match self.options.format {
            Format::Binary => context,
            _ => format!("{context}: \"{}\"", shown(data)),
        }
    }

    /// The client gave up with CopyFail.
    pub fn aborted(&self, reason: &str) -> Error {
        Error::new(
            sqlstate::QUERY_CANCELED,
            format!("COPY from stdin failed: {reason}"),
        )
        .context(self.context(self.records.line))
    }
}

fn shown(data: &[u8]) -> String {
    let text = String::from_utf8_lossy(&data[..data.len().min(4 * SHOWN_CHARS_MAX + 1)]);
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((cut, _)) => format!("{}...", &text[..cut]),
        None => text.into_owned(),
    }
}
