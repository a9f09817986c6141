//! Cuts the data of COPY FROM into records. The client may split the data anywhere.
//!
//! Each byte is scanned once. Unlike PostgreSQL, the reader accepts LF and CRLF in one file, and
//! drops a byte-order mark at the start of CSV.

use std::rc::Rc;

use bytes::{Buf, Bytes, BytesMut};
use kernel_base::error::{Error, Result};

use super::{SIGNATURE, bad_format};
use kernel_sql_syntax::utility::copy::{Format, Options};

/// Bytes of one record. A row of the largest size fits, also with its `bytea` values in hex.
pub const RECORD_BYTES_MAX: usize = 32 << 20;
pub const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

pub struct Records {
    options: Rc<Options>,
    pending: BytesMut,
    /// Bytes of `pending` that contain no end of a record.
    scanned: usize,
    in_quotes: bool,
    /// The file header or byte-order mark has been read.
    started: bool,
    /// The end marker has been read.
    ended: bool,
    /// Whether lines end with a carriage return alone. The first line decides.
    bare_returns: Option<bool>,
    /// The line on which the next record starts. In the binary format, its number.
    pub line: u64,
    /// Line ends inside the scanned part of the next record.
    inner_lines: u64,
}

impl Records {
    pub fn new(options: Rc<Options>) -> Self {
        Self {
            options,
            pending: BytesMut::new(),
            scanned: 0,
            in_quotes: false,
            started: false,
            ended: false,
            bare_returns: None,
            line: 1,
            inner_lines: 0,
        }
    }

    pub fn push(&mut self, data: &[u8]) {
        self.pending.extend_from_slice(data);
    }

    pub fn buffered_bytes(&self) -> usize {
        self.pending.len()
    }

    /// The next record without its line end, or `None` if it is incomplete. `is_last` says that no
    /// more data follows.
    pub fn next(&mut self, is_last: bool) -> Result<Option<Bytes>> {
        let record = match self.options.format {
            Format::Binary => self.next_tuple(is_last)?,
            Format::Text | Format::Csv => self.next_line(is_last)?,
        };
        if record.as_ref().map_or(self.pending.len(), Bytes::len) > RECORD_BYTES_MAX {
            return Err(too_long());
        }
        Ok(record)
    }

    fn next_line(&mut self, is_last: bool) -> Result<Option<Bytes>> {
        if self.ended {
            self.pending.clear();
        }
        if self.pending.is_empty() || !self.started && !self.start_text(is_last)? {
            return Ok(None);
        }
        let (length, line_end) = match self.find_line_end(is_last)? {
            Some(found) => found,
            None if !is_last || self.pending.is_empty() => return Ok(None),
            None if self.in_quotes => return Err(bad_format("unterminated CSV quoted field")),
            None => (self.pending.len(), 0),
        };
        let record = self.pending.split_to(length).freeze();
        self.pending.advance(line_end);
        self.scanned = 0;
        if record == b"\\."[..] {
            self.ended = true;
            self.pending.clear();
            return Ok(None);
        }
        self.line += 1 + std::mem::take(&mut self.inner_lines);
        Ok(Some(record))
    }

    /// Handles a byte-order mark. Returns false if more data is needed to recognise one.
    fn start_text(&mut self, is_last: bool) -> Result<bool> {
        if self.pending.len() < BYTE_ORDER_MARK.len() && !is_last {
            return Ok(false);
        }
        if self.pending.starts_with(b"\xff\xfe") || self.pending.starts_with(b"\xfe\xff") {
            let message = "invalid byte sequence for encoding \"UTF8\": the data is UTF-16";
            return Err(Error::new(sqlstate::CHARACTER_NOT_IN_REPERTOIRE, message)
                .hint("save the file as UTF-8"));
        }
        // In the text format the mark may be the start of a value that COPY TO wrote.
        if self.options.format == Format::Csv && self.pending.starts_with(BYTE_ORDER_MARK) {
            self.pending.advance(BYTE_ORDER_MARK.len());
        }
        self.started = true;
        Ok(true)
    }

    /// The lengths of the next record and of its line end.
    fn find_line_end(&mut self, is_last: bool) -> Result<Option<(usize, usize)>> {
        let Options { quote, escape, .. } = *self.options;
        let is_csv = self.options.format == Format::Csv;
        let data = &self.pending[..];
        let special = if is_csv { quote } else { b'\\' };
        while self.scanned < data.len() {
            if !self.in_quotes || escape == quote {
                let plain = memchr::memchr3(b'\n', b'\r', special, &data[self.scanned..]);
                self.scanned = plain.map_or(data.len(), |plain| self.scanned + plain);
            }
            let Some(&byte) = data.get(self.scanned) else {
                break;
            };
            let (at, next) = (self.scanned, data.get(self.scanned + 1).copied());
            let escapes = match is_csv {
                true => self.in_quotes && byte == escape && escape != quote,
                false => byte == b'\\',
            };
            if (escapes || byte == b'\r') && next.is_none() && !is_last {
                return Ok(None);
            }
            if escapes && (!is_csv || next == Some(quote) || next == Some(escape)) {
                self.scanned += usize::from(next.is_some());
            } else if is_csv && byte == quote {
                self.in_quotes = !self.in_quotes;
            } else if self.in_quotes {
                self.inner_lines += u64::from(byte == b'\n');
            } else if byte == b'\n' || byte == b'\r' {
                let is_pair = byte == b'\r' && next == Some(b'\n');
                let is_bare = byte == b'\r' && !is_pair;
                if is_bare != *self.bare_returns.get_or_insert(is_bare) {
                    return Err(stray_line_end(is_csv, is_bare));
                }
                return Ok(Some((at, 1 + usize::from(is_pair))));
            }
            self.scanned += 1;
        }
        Ok(None)
    }

    /// A tuple of the binary format, with its field count.
    fn next_tuple(&mut self, is_last: bool) -> Result<Option<Bytes>> {
        if !self.started && !self.start_binary(is_last)? {
            return Ok(None);
        }
        if !self.ended && self.pending.starts_with(&[0xff, 0xff]) {
            self.pending.advance(2);
            self.ended = true;
        }
        if self.pending.is_empty() {
            return Ok(None);
        }
        if self.ended {
            return Err(bad_format("received copy data after EOF marker"));
        }
        match tuple_length(&self.pending)? {
            Some(length) => {
                self.line += 1;
                Ok(Some(self.pending.split_to(length).freeze()))
            }
            None if is_last => Err(bad_format("unexpected EOF in COPY data")),
            None => Ok(None),
        }
    }

    /// Reads the file header. Returns false if it is incomplete.
    fn start_binary(&mut self, is_last: bool) -> Result<bool> {
        let data = &self.pending[..];
        let compared = data.len().min(SIGNATURE.len());
        if data[..compared] != SIGNATURE[..compared] {
            return Err(bad_format("COPY file signature not recognized"));
        }
        let mut rest = &data[compared..];
        if let (Ok(flags), Ok(extension)) = (rest.try_get_u32(), rest.try_get_u32()) {
            if flags >> 16 != 0 {
                return Err(bad_format(
                    "unrecognized critical flags in COPY file header",
                ));
            }
            if let Some(tuples) = rest.len().checked_sub(extension as usize) {
                self.pending.advance(self.pending.len() - tuples);
                self.started = true;
            }
        }
        if is_last && !self.started {
            return Err(bad_format("invalid COPY file header"));
        }
        Ok(self.started)
    }
}

/// The length of the tuple at the start of `data`, or `None` if it is incomplete.
fn tuple_length(data: &[u8]) -> Result<Option<usize>> {
    let mut rest = data;
    let Ok(fields) = rest.try_get_u16() else {
        return Ok(None);
    };
    for _ in 0..fields {
        let length = match rest.try_get_i32() {
            Err(_) => return Ok(None),
            Ok(-1) => 0,
            Ok(length) => usize::try_from(length).map_err(|_| bad_format("invalid field size"))?,
        };
        if length > RECORD_BYTES_MAX {
            return Err(too_long());
        }
        if length > rest.len() {
            return Ok(None);
        }
        rest.advance(length);
    }
    Ok(Some(data.len() - rest.len()))
}

fn too_long() -> Error {
    let message = format!("a record of COPY exceeds {RECORD_BYTES_MAX} bytes");
    Error::limit_exceeded(message).hint("check for a quote that is never closed")
}

fn stray_line_end(is_csv: bool, is_return: bool) -> Error {
    let (name, escaped) = match is_return {
        true => ("carriage return", "\\r"),
        false => ("newline", "\\n"),
    };
    match is_csv {
        true => bad_format(format!("unquoted {name} found in data"))
            .hint(format!("Use quoted CSV field to represent {name}.")),
        false => bad_format(format!("literal {name} found in data"))
            .hint(format!("Use \"{escaped}\" to represent {name}.")),
    }
}
