//! `tsvector`: sorted, distinct lexemes with their positions.
//!
//! The stored form has the number of entries, the end offset of each entry (4 bytes each), and the
//! entries. An entry is a lexeme, a zero, and its positions (2 bytes each). Numbers are big-endian.
//! A lookup is a binary search in these bytes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write;

use bytes::{BufMut, BytesMut};
use kernel_base::error::{Error, Result};

use super::words::{Cursor, check_lexeme, is_space, malformed, take, take_lexeme, write_quoted};
use super::{POSITION_MAX, POSITIONS_MAX, VECTOR_BYTES_MAX};
use crate::packed::Format;
use crate::{DataType, Value};

/// The weight that a letter stands for: from 0 for D to 3 for A.
pub fn weight_of(letter: char) -> Option<u8> {
    "DCBA".find(letter.to_ascii_uppercase()).map(|at| at as u8)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The number of the word in its document, from 1.
    pub at: u16,
    /// See [`weight_of`].
    pub weight: u8,
}

impl Position {
    pub fn new(at: u32, weight: u8) -> Self {
        let at = at.min(POSITION_MAX.into()) as u16;
        Self { at, weight }
    }

    pub fn letter(self) -> char {
        char::from(b'D' - self.weight)
    }

    fn decode(bytes: [u8; 2]) -> Self {
        Self {
            at: u16::from_be_bytes(bytes) & POSITION_MAX,
            weight: bytes[0] >> 6,
        }
    }
}

#[derive(Clone, Copy, Default)]
pub struct Entry<'a> {
    pub lexeme: &'a [u8],
    positions: &'a [[u8; 2]],
}

impl<'a> Entry<'a> {
    pub fn text(self) -> Cow<'a, str> {
        String::from_utf8_lossy(self.lexeme)
    }

    /// In ascending order.
    pub fn positions(self) -> impl ExactSizeIterator<Item = Position> {
        self.positions.iter().copied().map(Position::decode)
    }

    /// Whether the lexeme has no positions.
    pub fn is_stripped(self) -> bool {
        self.positions.is_empty()
    }
}

/// A view of a stored vector. Damaged parts read as empty.
#[derive(Clone, Copy)]
pub struct Vector<'a> {
    ends: &'a [[u8; 4]],
    entries: &'a [u8],
}

/// The lexemes of a stored vector, in ascending order.
pub fn lexemes(vector: &[u8]) -> impl Iterator<Item = &[u8]> {
    Vector::new(vector).entries().map(|entry| entry.lexeme)
}

impl<'a> Vector<'a> {
    pub fn new(mut stored: &'a [u8]) -> Self {
        let count = take(&mut stored).map_or(0, u32::from_be_bytes) as usize;
        let (ends, entries) = stored.split_at_checked(4 * count).unwrap_or_default();
        Self {
            ends: ends.as_chunks().0,
            entries,
        }
    }

    /// Panics unless the vector has so many entries.
    pub fn entry(self, index: usize) -> Entry<'a> {
        let end = |index: usize| u32::from_be_bytes(self.ends[index]) as usize;
        let bytes = self
            .entries
            .get(index.checked_sub(1).map_or(0, end)..end(index));
        let mut parts = bytes.unwrap_or_default().splitn(2, |byte| *byte == 0);
        Entry {
            lexeme: parts.next().unwrap_or_default(),
            positions: parts.next().unwrap_or_default().as_chunks().0,
        }
    }

    pub fn entries(self) -> impl ExactSizeIterator<Item = Entry<'a>> {
        (0..self.ends.len()).map(move |index| self.entry(index))
    }

    /// The entry of a lexeme, or all entries with a prefix.
    pub fn find(self, text: &str, is_prefix: bool) -> impl Iterator<Item = Entry<'a>> {
        let text = text.as_bytes();
        let (mut low, mut high) = (0, self.ends.len());
        while low < high {
            let middle = low.midpoint(high);
            if self.entry(middle).lexeme < text {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        let later = (low..self.ends.len()).map(move |index| self.entry(index));
        later.take_while(move |own| own.lexeme == text || is_prefix && own.lexeme.starts_with(text))
    }

    /// The size of the lexemes and positions in PostgreSQL, which limits and orders vectors by it.
    fn nominal_bytes(self) -> usize {
        self.entries()
            .fold(0, |bytes, entry| match entry.positions.len() {
                0 => bytes + entry.lexeme.len(),
                count => (bytes + entry.lexeme.len()).next_multiple_of(2) + 2 + 2 * count,
            })
    }
}

/// Collects lexemes and positions in any order.
#[derive(Default)]
pub struct VectorBuilder {
    entries: BTreeMap<Vec<u8>, Vec<Position>>,
    lexeme_bytes: usize,
}

impl VectorBuilder {
    /// Adds a lexeme if it is new, and returns its positions so far. 54000 above a limit.
    pub fn entry(&mut self, lexeme: impl Into<Vec<u8>>) -> Result<&mut Vec<Position>> {
        let lexeme = lexeme.into();
        check_lexeme(&lexeme)?;
        check_bytes(self.lexeme_bytes)?;
        Ok(self.entries.entry(lexeme).or_insert_with_key(|new| {
            self.lexeme_bytes += new.len();
            Vec::new()
        }))
    }

    pub fn finish(self) -> Result<Value> {
        Ok(Value::packed(DataType::Tsvector, self.encode()?))
    }

    fn encode(self) -> Result<Vec<u8>> {
        let (mut stored, mut entries) = (Vec::new(), Vec::new());
        stored.put_u32(self.entries.len() as u32);
        for (lexeme, mut positions) in self.entries {
            // A repeated position keeps its highest weight.
            positions.sort_unstable_by_key(|own| (own.at, !own.weight));
            positions.dedup_by_key(|own| own.at);
            entries.extend(lexeme);
            entries.push(0);
            for own in positions.iter().take(POSITIONS_MAX) {
                entries.put_u16((u16::from(own.weight) << 14) | own.at);
            }
            stored.put_u32(entries.len() as u32);
        }
        stored.extend(entries);
        check_bytes(Vector::new(&stored).nominal_bytes())?;
        Ok(stored)
    }
}

fn check_bytes(bytes: usize) -> Result<()> {
    if bytes <= VECTOR_BYTES_MAX {
        return Ok(());
    }
    Err(Error::limit_exceeded(format!(
        "string is too long for tsvector (max {VECTOR_BYTES_MAX} bytes)"
    )))
}

fn parse_position(cursor: &mut Cursor<'_>) -> Result<Position> {
    let (at, mut weight) = (cursor.number()?, 0);
    for c in cursor.take_while(|c| c != ',' && !is_space(c)).chars() {
        match weight_of(if c == '*' { 'A' } else { c }) {
            Some(given) if weight == 0 => weight = given,
            None if c.is_ascii_digit() => {}
            _ => return Err(cursor.error()),
        }
    }
    (at > 0)
        .then(|| Position::new(at, weight))
        .ok_or_else(|| cursor.error())
}

fn take_entry<'a>(rest: &mut &'a [u8]) -> Option<Entry<'a>> {
    let lexeme = take_lexeme(rest)?.as_bytes();
    let count = usize::from(u16::from_be_bytes(take(rest)?));
    let positions = rest.split_off(..2 * count)?.as_chunks().0;
    let entry = Entry { lexeme, positions };
    let numbers = std::iter::once(0).chain(entry.positions().map(|own| own.at));
    (count <= POSITIONS_MAX && numbers.is_sorted_by(|a, b| a < b)).then_some(entry)
}

pub(crate) struct VectorFormat;

impl Format for VectorFormat {
    fn parse(&self, text: &str, to: DataType) -> Result<Vec<u8>> {
        let (mut cursor, mut builder) = (Cursor::new(text, to)?, VectorBuilder::default());
        while cursor.has_more() {
            let positions = builder.entry(cursor.word(|_| false)?)?;
            let mut separator = ':';
            while cursor.eat(separator) {
                positions.push(parse_position(&mut cursor)?);
                separator = ',';
            }
        }
        builder.encode()
    }

    fn receive(&self, mut sent: &[u8], to: DataType) -> Result<Vec<u8>> {
        let mut builder = VectorBuilder::default();
        for _ in 0..u32::from_be_bytes(take(&mut sent).ok_or_else(|| malformed(to))?) {
            let entry = take_entry(&mut sent).ok_or_else(|| malformed(to))?;
            builder.entry(entry.lexeme)?.extend(entry.positions());
        }
        if sent.is_empty() {
            builder.encode()
        } else {
            Err(malformed(to))
        }
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        for (index, entry) in Vector::new(stored).entries().enumerate() {
            out.extend((index > 0).then_some(' '));
            write_quoted(&entry.text(), out);
            for (index, position) in entry.positions().enumerate() {
                let _ = write!(out, "{}{}", if index == 0 { ':' } else { ',' }, position.at);
                out.extend((position.weight > 0).then(|| position.letter()));
            }
        }
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        let entries = Vector::new(stored).entries();
        out.put_u32(entries.len() as u32);
        for entry in entries {
            out.put_slice(entry.lexeme);
            out.put_u8(0);
            out.put_u16(entry.positions.len() as u16);
            out.put_slice(entry.positions.as_flattened());
        }
    }

    /// Smaller vectors come first. Lexemes ascend, and everything about positions descends.
    fn sort_key<'a>(&self, stored: &'a [u8]) -> Cow<'a, [u8]> {
        let (vector, mut key) = (Vector::new(stored), Vec::new());
        key.put_u32((4 * vector.ends.len() + vector.nominal_bytes()) as u32);
        key.put_u32(vector.ends.len() as u32);
        for entry in vector.entries() {
            key.push(entry.is_stripped().into());
            key.put_slice(entry.lexeme);
            key.push(0);
            key.put_u16(!(entry.positions.len() as u16));
            for own in entry.positions() {
                key.put_u16(!((own.at << 2) | u16::from(own.weight)));
            }
        }
        key.into()
    }
}
