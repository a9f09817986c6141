//! Decodes a file into numbered lines. A line ends with LF, CRLF or CR.

use anyhow::Result;
use dbos_text::decode::{DecodeError, Decoder, UTF_8};

use crate::file_tables::description::Options;
use crate::file_tables::source::{File, PIECE_BYTES};
use crate::file_tables::{bad_file, excerpt, over_limit};

/// The longest line, and the longest record of several lines.
pub const RECORD_BYTES_MAX: usize = 8 << 20;

/// How files start that are often mistaken for text.
const SIGNATURES: [(&[u8], &str); 7] = [
    (b"PK\x03\x04", "a spreadsheet or a ZIP archive"),
    (b"\xd0\xcf\x11\xe0", "a spreadsheet"),
    (b"\x1f\x8b", "compressed with gzip"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd"),
    (b"PAR1\x15", "Parquet"),
    (b"\xff\xfe\0\0", "UTF-32"),
    (b"\0\0\xfe\xff", "UTF-32"),
];

#[derive(Clone)]
pub struct Line {
    /// Counted from 1.
    pub number: u64,
    pub text: String,
}

pub struct Lines<'a> {
    file: &'a File,
    offset: u64,
    decoder: Decoder,
    decoded: String,
    /// Where the next line starts in `decoded`.
    start: usize,
    number: u64,
    /// Why the bytes that follow `decoded` are not text.
    invalid: Option<DecodeError>,
}

impl<'a> Lines<'a> {
    pub fn open(file: &'a File, options: &Options) -> Result<Self> {
        let head = file.read(0, PIECE_BYTES)?;
        if let Some((_, kind)) = SIGNATURES.iter().find(|(start, _)| head.starts_with(start)) {
            return Err(bad_file(
                format!("the file is {kind}"),
                "save CSV and JSON Lines as plain text in UTF-8; Parquet needs --format parquet",
            ));
        }
        let encoding = options.encoding()?.unwrap_or(UTF_8);
        let mut lines = Self {
            file,
            offset: 0,
            // A byte-order mark overrides the encoding.
            decoder: Decoder::new(encoding),
            decoded: String::new(),
            start: 0,
            number: 0,
            invalid: None,
        };
        lines.decode(&head);
        Ok(lines)
    }

    fn decode(&mut self, piece: &[u8]) {
        self.decoded.drain(..std::mem::take(&mut self.start));
        self.offset += piece.len() as u64;
        let is_last = self.offset == self.file.size;
        self.invalid = self.decoder.push(piece, is_last, &mut self.decoded).err();
    }

    fn read(&mut self) -> Result<Option<Line>> {
        let number = self.number + 1;
        loop {
            let rest = &self.decoded[self.start..];
            let end = memchr::memchr2(b'\n', b'\r', rest.as_bytes());
            let (text, after) = rest.split_at(end.unwrap_or(rest.len()));
            if text.len() > RECORD_BYTES_MAX {
                return Err(over_limit(format!(
                    "line {number} has more than {RECORD_BYTES_MAX} bytes"
                )));
            }
            let has_more = self.invalid.is_none() && self.offset < self.file.size;
            // A CR at the end of a piece may be the first half of a CRLF.
            if has_more && matches!(after, "" | "\r") {
                let piece = self.file.read(self.offset, PIECE_BYTES)?;
                self.decode(&piece);
                continue;
            }
            if let (Some(error), None) = (&self.invalid, end) {
                return Err(not_text(error, number, text));
            }
            if rest.is_empty() {
                return Ok(None);
            }
            let line_end = if after.starts_with("\r\n") {
                2
            } else {
                after.len().min(1)
            };
            self.start += text.len() + line_end;
            self.number = number;
            // Joined files have byte-order marks in the middle.
            let text = text.trim_start_matches('\u{feff}').to_owned();
            return Ok(Some(Line { number, text }));
        }
    }
}

impl Iterator for Lines<'_> {
    type Item = Result<Line>;

    fn next(&mut self) -> Option<Result<Line>> {
        self.read().transpose()
    }
}

/// `before` is the valid start of the line.
fn not_text(error: &DecodeError, number: u64, before: &str) -> anyhow::Error {
    let before = excerpt(before);
    match error {
        DecodeError::Malformed { encoding, bytes } => bad_file(
            format!(
                "line {number}: {} after {before} is not valid {}",
                bytes.escape_ascii(),
                encoding.name()
            ),
            "pass the file's encoding, such as --encoding windows-1252 for Western languages",
        ),
        DecodeError::Nul => bad_file(
            format!("line {number}: a NUL character follows {before}"),
            "UTF-16 without a byte-order mark needs --encoding utf-16le or --encoding utf-16be",
        ),
    }
}
