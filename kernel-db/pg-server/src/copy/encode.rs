//! Encodes the messages of COPY TO.

use bytes::{BufMut, BytesMut};
use kernel_base::error::Result;
use kernel_sql_types::Value;

use super::SIGNATURE;
use super::records::BYTE_ORDER_MARK;
use crate::backend::Column;
use crate::format;
use crate::reply::{complete, patch};
use kernel_sql_syntax::utility::copy::{Format, Header, Options};

/// Appends CopyInResponse (`kind` G) or CopyOutResponse (`kind` H).
pub fn response(out: &mut BytesMut, kind: u8, options: &Options, columns: usize) -> Result<()> {
    let is_binary = options.format == Format::Binary;
    message(out, kind, |out| {
        out.put_u8(is_binary.into());
        out.put_u16(columns as u16);
        (0..columns).for_each(|_| out.put_u16(is_binary.into()));
        Ok(())
    })
}

/// Encodes the messages of one COPY TO, with one CopyData for each row.
pub struct Encoder {
    options: Options,
    names: Vec<Value>,
    /// For each column, whether FORCE_QUOTE applies.
    forced: Vec<bool>,
    /// Some once CopyOutResponse is encoded.
    rows: Option<u64>,
}

impl Encoder {
    pub fn new(options: &Options, columns: &[Column]) -> Self {
        let names = columns.iter().map(|c| Value::Text(c.name.as_str().into()));
        let forced = columns
            .iter()
            .map(|c| options.force_quote.contains(&c.name));
        Self {
            options: options.clone(),
            names: names.collect(),
            forced: forced.collect(),
            rows: None,
        }
    }

    pub fn has_begun(&self) -> bool {
        self.rows.is_some()
    }

    /// Appends rows, and before the first ones CopyOutResponse and the header.
    pub fn put(
        &mut self,
        out: &mut BytesMut,
        rows: impl Iterator<Item = Vec<Value>>,
    ) -> Result<()> {
        let (options, mut scratch) = (&self.options, BytesMut::new());
        if self.rows.is_none() {
            response(out, b'H', options, self.names.len())?;
            if options.header != Header::Absent && options.format != Format::Binary {
                line(out, options, &self.names, &[], &mut scratch)?;
            }
        }
        let count = self.rows.get_or_insert(0);
        for row in rows {
            match options.format {
                Format::Binary => tuple(out, Some(&row), *count == 0)?,
                _ => line(out, options, &row, &self.forced, &mut scratch)?,
            }
            *count += 1;
        }
        Ok(())
    }

    /// Appends the last rows, CopyDone and CommandComplete.
    pub fn finish(
        &mut self,
        out: &mut BytesMut,
        rows: impl Iterator<Item = Vec<Value>>,
    ) -> Result<()> {
        self.put(out, rows)?;
        let count = self.rows.unwrap_or(0);
        if self.options.format == Format::Binary {
            tuple(out, None, count == 0)?;
        }
        message(out, b'c', |_| Ok(()))?;
        complete(out, &format!("COPY {count}"))
    }
}

fn message(
    out: &mut BytesMut,
    kind: u8,
    body: impl FnOnce(&mut BytesMut) -> Result<()>,
) -> Result<()> {
    out.put_u8(kind);
    let length_at = out.len();
    out.put_i32(0);
    body(out)?;
    patch(out, length_at, out.len() - length_at)
}

/// A row of the binary format, or without one the trailer.
fn tuple(out: &mut BytesMut, row: Option<&[Value]>, is_first: bool) -> Result<()> {
    let mut values = row.into_iter().flatten();
    values.try_for_each(kernel_sql_types::binary::check_sendable)?;
    message(out, b'd', |out| {
        // Drivers expect the file header in one message with the first tuple.
        if is_first {
            out.put_slice(SIGNATURE);
            out.put_u64(0);
        }
        out.put_u16(row.map_or(u16::MAX, |row| row.len() as u16));
        for value in row.unwrap_or_default() {
            let length_at = out.len();
            out.put_i32(-1);
            if !matches!(value, Value::Null) {
                format::encode(out, value, true);
                patch(out, length_at, out.len() - length_at - 4)?;
            }
        }
        Ok(())
    })
}

fn line(
    out: &mut BytesMut,
    options: &Options,
    row: &[Value],
    forced: &[bool],
    scratch: &mut BytesMut,
) -> Result<()> {
    message(out, b'd', |out| {
        for (n, value) in row.iter().enumerate() {
            if n > 0 {
                out.put_u8(options.delimiter);
            }
            if matches!(value, Value::Null) {
                out.put_slice(options.null.as_bytes());
                continue;
            }
            scratch.clear();
            format::encode(scratch, value, false);
            let is_end_marker = row.len() == 1 && scratch[..] == *b"\\.";
            match options.format {
                Format::Csv => csv(
                    out,
                    options,
                    scratch,
                    is_end_marker || forced.get(n) == Some(&true),
                ),
                _ => text(out, options.delimiter, scratch),
            }
        }
        out.put_u8(b'\n');
        Ok(())
    })
}

fn text(out: &mut BytesMut, delimiter: u8, value: &[u8]) {
    for &byte in value {
        match byte {
            8..=13 => out.put_slice(&[b'\\', b"btnvfr"[usize::from(byte - 8)]]),
            _ if byte == b'\\' || byte == delimiter => out.put_slice(&[b'\\', byte]),
            _ => out.put_u8(byte),
        }
    }
}

fn csv(out: &mut BytesMut, options: &Options, value: &[u8], is_forced: bool) {
    let special = [options.delimiter, options.quote, b'\n', b'\r'];
    // COPY FROM drops an unquoted byte-order mark at the start of the data.
    let is_quoted = is_forced
        || value == options.null.as_bytes()
        || value.starts_with(BYTE_ORDER_MARK)
        || value.iter().any(|byte| special.contains(byte));
    if !is_quoted {
        return out.put_slice(value);
    }
    out.put_u8(options.quote);
    for &byte in value {
        if byte == options.quote || byte == options.escape {
            out.put_u8(options.escape);
        }
        out.put_u8(byte);
    }
    out.put_u8(options.quote);
}
