//! Splits lines into CSV records.
//!
//! The `csv` crate reads an unclosed quotation mark as a field that holds the rest of the file, and
//! splits a quoted field that follows a space. Both would give wrong rows without an error.

use anyhow::Result;

use super::lines::{Line, RECORD_BYTES_MAX};
use crate::file_tables::{bad_file, excerpt, over_limit};

/// Spreadsheets pad rows up to this width.
const FIELDS_MAX: usize = 16_384;
const QUOTE_HINT: &str = "correct the file, or pass --no-quotes if its fields are never quoted";

#[derive(Clone, Copy)]
pub struct Dialect {
    pub delimiter: char,
    pub has_quotes: bool,
}

pub struct Record {
    /// The number of its first line.
    pub line: u64,
    text: String,
    /// Where each field ends in `text`.
    ends: Vec<usize>,
}

impl Record {
    /// The number of fields.
    pub fn width(&self) -> usize {
        self.ends.len()
    }

    /// The number of fields without the empty ones at the end.
    pub fn used_width(&self) -> usize {
        self.ends.partition_point(|end| *end < self.text.len()) + usize::from(!self.text.is_empty())
    }

    /// Empty beyond the last field.
    pub fn field(&self, index: usize) -> &str {
        let Some(end) = self.ends.get(index) else {
            return "";
        };
        &self.text[index.checked_sub(1).map_or(0, |before| self.ends[before])..*end]
    }

    pub fn fields(&self) -> impl Iterator<Item = &str> {
        (0..self.used_width()).map(|index| self.field(index))
    }

    /// The fields that are not empty.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.fields().filter(|field| !field.is_empty())
    }

    /// Whether no empty row lies between the two.
    pub fn is_followed_by(&self, next: &Self) -> bool {
        next.line <= self.line + 1 + self.text.matches('\n').count() as u64
    }

    pub fn excerpt(&self) -> String {
        excerpt(&self.fields().collect::<Vec<_>>().join(" | "))
    }
}

impl Dialect {
    /// The next record that has a value.
    pub fn next_record(
        self,
        lines: &mut impl Iterator<Item = Result<Line>>,
    ) -> Result<Option<Record>> {
        while let Some(line) = lines.next() {
            let record = self.split(line?, lines)?;
            if !record.text.is_empty() {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    fn split(
        self,
        mut line: Line,
        lines: &mut impl Iterator<Item = Result<Line>>,
    ) -> Result<Record> {
        let is_padding = |c: char| c.is_whitespace() && c != self.delimiter;
        let mut record = Record {
            line: line.number,
            text: String::with_capacity(line.text.len()),
            ends: Vec::with_capacity(16),
        };
        let mut start = 0;
        while record.width() < FIELDS_MAX {
            let rest = line.text[start..].trim_start_matches(is_padding);
            start = line.text.len() - rest.len();
            let is_quoted = self.has_quotes && rest.starts_with('"');
            if is_quoted {
                start = unquote(&mut line, start + 1, lines, &mut record.text)?;
            }
            let rest = &line.text[start..];
            let end = rest.find(self.delimiter);
            let bare = rest[..end.unwrap_or(rest.len())].trim_end();
            if is_quoted && !bare.is_empty() {
                let message = format!(
                    "line {}: {} follows a closing quotation mark",
                    line.number,
                    excerpt(bare)
                );
                return Err(bad_file(message, QUOTE_HINT));
            }
            record.text.push_str(bare);
            record.ends.push(record.text.len());
            match end {
                Some(end) => start += end + self.delimiter.len_utf8(),
                None => return Ok(record),
            }
        }
        Err(over_limit(format!(
            "line {} has more than {FIELDS_MAX} fields",
            record.line
        )))
    }
}

/// Appends a quoted field to `out`. Returns the offset after it in `line`, which may be a later one.
fn unquote(
    line: &mut Line,
    mut start: usize,
    lines: &mut impl Iterator<Item = Result<Line>>,
    out: &mut String,
) -> Result<usize> {
    let (first_line, first_byte) = (line.number, out.len());
    loop {
        if let Some((text, after)) = line.text[start..].split_once('"') {
            out.push_str(text);
            start += text.len() + 1;
            if !after.starts_with('"') {
                return Ok(start);
            }
            out.push('"');
            start += 1;
            continue;
        }
        out.push_str(&line.text[start..]);
        let Some(next) = lines.next().filter(|_| out.len() <= RECORD_BYTES_MAX) else {
            let message = format!(
                "line {first_line}: the quotation mark before {} is not closed within the file \
                 or within {RECORD_BYTES_MAX} bytes",
                excerpt(&out[first_byte..])
            );
            return Err(bad_file(message, QUOTE_HINT));
        };
        out.push('\n');
        (*line, start) = (next?, 0);
    }
}
