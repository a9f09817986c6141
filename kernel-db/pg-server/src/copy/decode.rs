//! Turns a batch of COPY FROM into rows. This needs no connection, and runs on any thread.

use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::utility::copy::{Format, Header, Options};
use kernel_sql_types::time::style;
use kernel_sql_types::{DataType, Value, cast, text};

use super::bad_format;
use super::fields::{self, Field};
use crate::backend::{Column, RowEncoder};
use crate::format;

/// Characters of a bad line or value that an error shows.
const SHOWN_CHARS_MAX: usize = 100;

/// Consecutive records.
#[derive(Default)]
pub(super) struct Batch {
    pub records: Vec<Bytes>,
    /// The line on which each record starts.
    pub lines: Vec<u64>,
    pub bytes: usize,
}

pub(super) enum Rows {
    /// The result of [`RowEncoder::encode`].
    Encoded(Arc<dyn Any + Send + Sync>),
    /// The values, row by row, up to the first bad record; and the error of that record.
    Values(Vec<Value>, Result<()>),
}

pub(super) struct Decoder {
    pub table: Vec<String>,
    pub columns: Vec<Column>,
    options: Options,
    /// For each column, whether FORCE_NOT_NULL and FORCE_NULL apply.
    forced: Vec<(bool, bool)>,
}

impl Decoder {
    pub fn new(table: Vec<String>, columns: &[Column], options: &Options) -> Self {
        let forced = columns.iter().map(|column| {
            let not_null = options.force_not_null.contains(&column.name);
            (not_null, options.force_null.contains(&column.name))
        });
        Self {
            table,
            columns: columns.to_vec(),
            options: options.clone(),
            forced: forced.collect(),
        }
    }

    /// Returns values if there is no encoder, or if a record does not suit it.
    pub fn decode(
        &self,
        batch: &Batch,
        encoder: Option<&dyn RowEncoder>,
        session: &Context,
    ) -> Rows {
        let _style = style::enter(Some(session));
        let records = || batch.records.iter().zip(&batch.lines);
        let mut rest = records();
        let mut next = |row: &mut Vec<Value>| match rest.next() {
            Some((record, line)) => self.append(record, *line, row).map(|()| true),
            None => Ok(false),
        };
        if let Some(Ok(encoded)) = encoder.map(|encoder| encoder.encode(&mut next)) {
            return Rows::Encoded(encoded);
        }
        let mut values = Vec::new();
        let ended =
            records().try_for_each(|(record, line)| self.append(record, *line, &mut values));
        Rows::Values(values, ended)
    }

    /// Appends the values of one record, or none after an error.
    fn append(&self, record: &[u8], line: u64, values: &mut Vec<Value>) -> Result<()> {
        let fields = fields::split(record, &self.options, self.columns.len() + 1);
        (self.check_count(&fields)).map_err(|error| self.in_record(error, record, line))?;
        // One check of the whole record costs less than one of each field.
        let is_text = self.options.format != Format::Binary && memchr::memchr(0, record).is_none();
        let checked = is_text.then(|| str::from_utf8(record).ok()).flatten();
        let before = values.len();
        for (n, field) in fields.iter().enumerate() {
            match self.value(n, field, checked) {
                Ok(value) => values.push(value),
                Err(error) => {
                    values.truncate(before);
                    let context = self.column_context(line, n);
                    return Err(error.context(self.showing(context, &field.bytes)));
                }
            }
        }
        Ok(())
    }

    /// `record` is the field's record, if that is valid text.
    #[inline]
    fn value(&self, column: usize, field: &Field<'_>, record: Option<&str>) -> Result<Value> {
        let (never_null, null_in_quotes) = self.forced[column];
        let is_null = match field.is_null {
            true => !never_null,
            false => null_in_quotes && field.bytes == self.options.null.as_bytes(),
        };
        if is_null {
            return Ok(Value::Null);
        }
        let data_type = self.columns[column].data_type;
        if data_type.scalar() == DataType::Interval
            && let Some(interval) = self.interval_with_fields(column, field)
        {
            return interval;
        }
        if let (Cow::Borrowed(bytes), Some(record)) = (&field.bytes, record) {
            let start = bytes.as_ptr().addr() - record.as_ptr().addr();
            if let Some(text) = record.get(start..start + bytes.len()) {
                return text::from_text(text, data_type);
            }
        }
        format::decode_copy(
            &field.bytes,
            data_type,
            self.options.format == Format::Binary,
        )
    }

    fn interval_with_fields(&self, column: usize, field: &Field<'_>) -> Option<Result<Value>> {
        let column = &self.columns[column];
        let modifier = column.data_type.modifier_of(column.origin?.type_modifier);
        let is_text = self.options.format != Format::Binary;
        let text = str::from_utf8(&field.bytes).ok().filter(|_| is_text)?;
        cast::read_with_fields(text, column.data_type, modifier)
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

    pub fn check_header(&self, record: &[u8], line: u64) -> Result<()> {
        if self.options.header != Header::Match {
            return Ok(());
        }
        let fields = fields::split(record, &self.options, self.columns.len() + 1);
        let refuse = |message: String| Err(self.in_record(bad_format(message), record, line));
        if fields.len() != self.columns.len() {
            let expected = self.columns.len();
            return refuse(format!(
                "wrong number of fields in header line: expected {expected}"
            ));
        }
        for (n, (field, column)) in fields.iter().zip(&self.columns).enumerate() {
            if field.bytes != column.name.as_bytes() {
                return refuse(format!(
                    "column name mismatch in header line field {}: got \"{}\", expected \"{}\"",
                    n + 1,
                    shown(&field.bytes),
                    column.name
                ));
            }
        }
        Ok(())
    }

    pub fn context(&self, line: u64) -> String {
        let table = self.table.last().map_or("", String::as_str);
        format!("COPY {table}, line {line}")
    }

    pub fn column_context(&self, line: u64, column: usize) -> String {
        let name = &self.columns[column].name;
        format!("{}, column {name}", self.context(line))
    }

    fn in_record(&self, error: Error, record: &[u8], line: u64) -> Error {
        error.context(self.showing(self.context(line), record))
    }

    fn showing(&self, context: String, data: &[u8]) -> String {
        match self.options.format {
            Format::Binary => context,
            _ => format!("{context}: \"{}\"", shown(data)),
        }
    }
}

fn shown(data: &[u8]) -> String {
    let text = String::from_utf8_lossy(&data[..data.len().min(4 * SHOWN_CHARS_MAX + 1)]);
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((cut, _)) => format!("{}...", &text[..cut]),
        None => text.into_owned(),
    }
}
