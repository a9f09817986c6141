//! Splits one record of COPY FROM into fields, and removes quotes and escapes.

use std::borrow::Cow;

use bytes::Buf;

use kernel_sql_syntax::utility::copy::{Format, Options};

/// The memory that a quoted field starts with.
const QUOTED_BYTES_GUESS: usize = 128;

#[derive(Debug, PartialEq, Eq)]
pub struct Field<'r> {
    pub bytes: Cow<'r, [u8]>,
    /// The record has the NULL marker here, without quotes.
    pub is_null: bool,
}

/// The first `count_max` fields of a record from `Records`.
pub fn split<'r>(record: &'r [u8], options: &Options, count_max: usize) -> Vec<Field<'r>> {
    let mut out = Vec::with_capacity(count_max);
    if options.format == Format::Binary {
        binary(record, count_max, &mut out);
        return out;
    }
    let mut start = 0;
    while start <= record.len() && out.len() < count_max {
        let rest = &record[start..];
        let (length, bytes) = match options.format {
            Format::Csv => csv(rest, options),
            _ => text(rest, options.delimiter),
        };
        out.push(Field {
            is_null: &rest[..length] == options.null.as_bytes(),
            bytes,
        });
        start += length + 1;
    }
    out
}

fn binary<'r>(mut tuple: &'r [u8], count_max: usize, out: &mut Vec<Field<'r>>) {
    for _ in 0..count_max.min(tuple.get_u16().into()) {
        let length = usize::try_from(tuple.get_i32()).ok();
        let bytes;
        (bytes, tuple) = tuple.split_at(length.unwrap_or(0));
        out.push(Field {
            bytes: bytes.into(),
            is_null: length.is_none(),
        });
    }
}

/// The length of the plain bytes at the start of `data`, and whether `special` follows them.
fn plain(data: &[u8], delimiter: u8, special: u8) -> (usize, bool) {
    match data.iter().position(|&b| b == delimiter || b == special) {
        Some(at) => (at, data[at] == special),
        None => (data.len(), false),
    }
}

/// The length of the first field, and its value.
#[inline]
fn text(data: &[u8], delimiter: u8) -> (usize, Cow<'_, [u8]>) {
    let (mut at, has_escapes) = plain(data, delimiter, b'\\');
    if !has_escapes {
        return (at, data[..at].into());
    }
    let mut value = data[..at].to_vec();
    while let Some(&byte) = data.get(at).filter(|&&byte| byte != delimiter) {
        at += 1;
        if byte != b'\\' {
            value.push(byte);
        } else if at < data.len() {
            let (byte, length) = unescape(&data[at..]);
            value.push(byte);
            at += length;
        }
    }
    (at, value.into())
}

/// The byte that the sequence after a backslash stands for, and the length of the sequence.
fn unescape(data: &[u8]) -> (u8, usize) {
    let number = |digits: &[u8], radix: u32, count_max: usize| {
        let digits = digits.iter().take(count_max);
        let digits = digits.map_while(|&b| char::from(b).to_digit(radix));
        digits.fold((0u8, 0), |(value, count), digit| {
            ((u32::from(value) * radix + digit) as u8, count + 1)
        })
    };
    match data[0] {
        b'0'..=b'7' => number(data, 8, 3),
        b'x' => match number(&data[1..], 16, 2) {
            (_, 0) => (b'x', 1),
            (value, count) => (value, count + 1),
        },
        b'b' => (8, 1),
        b'f' => (12, 1),
        b'n' => (b'\n', 1),
        b'r' => (b'\r', 1),
        b't' => (b'\t', 1),
        b'v' => (11, 1),
        other => (other, 1),
    }
}

/// As `text`, for CSV. As in PostgreSQL, a quote may open anywhere in a field.
#[inline]
fn csv<'r>(data: &'r [u8], options: &Options) -> (usize, Cow<'r, [u8]>) {
    let Options { quote, escape, .. } = *options;
    let (mut at, has_quotes) = plain(data, options.delimiter, quote);
    if !has_quotes {
        return (at, data[..at].into());
    }
    // Mostly the quotes enclose the whole field, and it has no escape.
    if at == 0
        && let Some(length) = memchr::memchr2(quote, escape, &data[1..])
        && data[length + 1] == quote
        && (data.get(length + 2)).is_none_or(|&next| next == options.delimiter && next != escape)
    {
        return (length + 2, data[1..=length].into());
    }
    let mut value = Vec::with_capacity(data.len().min(QUOTED_BYTES_GUESS));
    value.extend_from_slice(&data[..at]);
    let mut in_quotes = false;
    while let Some(&byte) = data.get(at) {
        let escaped = data.get(at + 1).filter(|&&b| b == quote || b == escape);
        match escaped {
            Some(&escaped) if in_quotes && byte == escape => {
                value.push(escaped);
                at += 1;
            }
            _ if byte == quote => in_quotes = !in_quotes,
            _ if byte == options.delimiter && !in_quotes => break,
            _ => value.push(byte),
        }
        at += 1;
    }
    (at, value.into())
}
