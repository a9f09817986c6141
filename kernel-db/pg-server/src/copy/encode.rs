//! Encodes the messages of COPY TO.

use bytes::{BufMut, BytesMut};
use kernel_base::error::Result;
use kernel_sql_types::Value;

use super::SIGNATURE;
use super::records::BYTE_ORDER_MARK;
use crate::backend::Column;
use crate::format;
use crate::reply::patch;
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

/// Appends everything from CopyOutResponse to CopyDone, with one CopyData for each row.
pub fn copy_out(
    out: &mut BytesMut,
    options: &Options,
    columns: &[Column],
    rows: impl Iterator<Item = Vec<Value>>,
) -> Result<()> {
    response(out, b'H', options, columns.len())?;
    if options.format == Format::Binary {
        binary(out, rows)?;
        return message(out, b'c', |_| Ok(()));
    }
    let mut scratch = BytesMut::new();
    if options.header != Header::Absent {
        let names = columns.iter().map(|c| Value::Text(c.name.as_str().into()));
        let names: Vec<Value> = names.collect();
        line(out, options, &names, &[], &mut scratch)?;
    }
    let forced = columns
        .iter()
        .map(|c| options.force_quote.contains(&c.name));
    let forced: Vec<bool> = forced.collect();
    for row in rows {
        line(out, options, &row, &forced, &mut scratch)?;
    }
    message(out, b'c', |_| Ok(()))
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

fn binary(out: &mut BytesMut, rows: impl Iterator<Item = Vec<Value>>) -> Result<()> {
    // Drivers expect the file header in one message with the first tuple.
    let mut header = [SIGNATURE, &[0; 8]].concat();
    for row in rows {
        message(out, b'd', |out| {
            out.put_slice(&std::mem::take(&mut header));
            out.put_u16(row.len() as u16);
            for value in &row {
                let length_at = out.len();
                out.put_i32(-1);
                if !matches!(value, Value::Null) {
                    format::encode(out, value, true);
                    patch(out, length_at, out.len() - length_at - 4)?;
                }
            }
            Ok(())
        })?;
    }
    message(out, b'd', |out| {
        out.put_slice(&header);
        out.put_i16(-1);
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
