//! How vectors and queries spell a lexeme, in text and in binary form.

use kernel_base::error::{Error, Result};

use super::LEXEME_BYTES_MAX;
use crate::DataType;

/// Bytes of the text form of a vector or a query.
const TEXT_BYTES_MAX: usize = 8 << 20;

/// White space as the C library defines it, without the spaces that do not break a line.
pub fn is_space(c: char) -> bool {
    c.is_whitespace() && !matches!(c, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}')
}

/// Reads the text form of a vector or a query.
pub(super) struct Cursor<'a> {
    whole: &'a str,
    of: DataType,
    pub rest: &'a str,
}

impl<'a> Cursor<'a> {
    pub fn new(whole: &'a str, of: DataType) -> Result<Self> {
        if whole.len() > TEXT_BYTES_MAX {
            let message = format!("the text of a {of} has more than {TEXT_BYTES_MAX} bytes");
            return Err(Error::limit_exceeded(message));
        }
        Ok(Self {
            whole,
            of,
            rest: whole,
        })
    }

    pub fn error(&self) -> Error {
        Error::syntax(format!("syntax error in {}: \"{}\"", self.of, self.whole))
    }

    pub fn take_while(&mut self, accepts: impl Fn(char) -> bool) -> &'a str {
        let length = self.rest.find(|c| !accepts(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }

    /// Skips white space, and returns whether anything follows.
    pub fn has_more(&mut self) -> bool {
        self.take_while(is_space);
        !self.rest.is_empty()
    }

    pub fn eat(&mut self, expected: char) -> bool {
        let rest = self.rest.strip_prefix(expected);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn character(&mut self) -> Result<char> {
        let c = self.rest.chars().next().ok_or_else(|| self.error())?;
        self.rest = &self.rest[c.len_utf8()..];
        Ok(c)
    }

    /// A number that saturates.
    pub fn number(&mut self) -> Result<u32> {
        match self.take_while(|c| c.is_ascii_digit()) {
            "" => Err(self.error()),
            digits => Ok(digits.parse().unwrap_or(u32::MAX)),
        }
    }

    /// A quoted word, or a bare one up to white space, a colon or a delimiter.
    pub fn word(&mut self, is_delimiter: fn(char) -> bool) -> Result<String> {
        let is_quoted = self.eat('\'');
        let mut word = String::new();
        loop {
            let ends = |c| is_space(c) || is_delimiter(c) || c == ':' && !word.is_empty();
            if !is_quoted && self.rest.chars().next().is_none_or(ends) {
                break;
            }
            match self.character()? {
                '\\' => word.push(self.character()?),
                '\'' if is_quoted && !self.eat('\'') => break,
                c => word.push(c),
            }
        }
        if word.is_empty() {
            Err(self.error())
        } else {
            Ok(word)
        }
    }
}

pub(super) fn check_lexeme(lexeme: &[u8]) -> Result<()> {
    let bytes = lexeme.len();
    if bytes > LEXEME_BYTES_MAX {
        let message = format!("word is too long ({bytes} bytes, max {LEXEME_BYTES_MAX} bytes)");
        return Err(Error::limit_exceeded(message));
    }
    // A zero ends a stored lexeme.
    if lexeme.contains(&0) {
        return Err(crate::errors::invalid_utf8());
    }
    Ok(())
}

pub(super) fn write_quoted(lexeme: &str, out: &mut String) {
    out.push('\'');
    for c in lexeme.chars() {
        if matches!(c, '\'' | '\\') {
            out.push(c);
        }
        out.push(c);
    }
    out.push('\'');
}

pub(super) fn malformed(of: DataType) -> Error {
    let message = format!("incorrect binary data format of type {of}");
    Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message)
}

pub(super) fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

/// A lexeme that ends with a zero.
pub(super) fn take_lexeme<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    let length = rest.iter().position(|byte| *byte == 0)?;
    let text = str::from_utf8(&rest.split_off(..=length)?[..length]).ok()?;
    (1..=LEXEME_BYTES_MAX).contains(&length).then_some(text)
}

/// The variant of CRC-32 by which PostgreSQL orders queries and abbreviates trigrams. It uses the
/// reflected polynomial, but shifts the sum to the left.
pub fn checksum(bytes: &[u8]) -> u32 {
    let divide = |byte: u32| (0..8).fold(byte, |rest, _| (rest >> 1) ^ ((rest & 1) * 0xedb8_8320));
    !bytes.iter().fold(u32::MAX, |sum, byte| {
        divide((sum >> 24) ^ u32::from(*byte)) ^ (sum << 8)
    })
}
