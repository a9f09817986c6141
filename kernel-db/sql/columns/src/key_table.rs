//! A hash table that numbers the distinct keys of rows, for joins and groupings.
//!
//! Each value of a key becomes one word, which is the same exactly for values that are not distinct. An
//! integer is its own word. A short text or numeric is packed into one. Any other value gets a number from
//! a dictionary, with the highest bit set.

use std::hash::{BuildHasher, RandomState};

use arrow_buffer::BooleanBuffer;

use crate::{KeyIndex, Kind, Vector, kernels, mix};
use kernel_sql_types::Value;
use kernel_sql_types::compare::{GroupKey, unpadded};
use kernel_sql_types::numeric::small::Small;

/// The number of a key that is not in the table, or that has a NULL and so equals none.
pub const NO_KEY: u32 = u32::MAX;

const SLOTS_MIN: usize = 16;
const ANY_WIDTH: usize = usize::MAX;
const NUMBERED: u64 = 1 << 63;
/// The word of a value that the dictionary lacks.
const UNKNOWN: u64 = u64::MAX;
const PACKED_BYTES_MAX: usize = 7;
const SCALE_BITS: u32 = 6;
const PACKED_DIGITS_MAX: u64 = 1 << 55;

pub struct KeyTable {
    /// The words of one key. If NULLs are equal, it ends with a bit for each column that is NULL.
    width: usize,
    nulls_are_equal: bool,
    seed: u64,
    /// Open addressing. A slot has the number of a key.
    slots: Vec<u32>,
    words: Vec<u64>,
    count: usize,
    dictionary: KeyIndex,
}

pub struct Inserted {
    /// The number of each row's key.
    pub keys: Vec<u32>,
    /// The first row of each new key.
    pub new: Vec<u32>,
}

/// Gives the number of a value that no word can hold.
type Dictionary<'d> = dyn FnMut(&[u8]) -> u64 + 'd;

/// The words of some rows' keys, one row after another.
struct Words {
    words: Vec<u64>,
    /// Empty if no key has a NULL.
    has_null: Vec<bool>,
}

impl KeyTable {
    /// For GROUP BY, in which NULLs are equal.
    pub fn for_groups(columns: usize) -> Self {
        Self::new(columns + columns.div_ceil(64), true)
    }

    pub fn for_joins(columns: usize) -> Self {
        Self::new(columns, false)
    }

    fn new(width: usize, nulls_are_equal: bool) -> Self {
        Self {
            width,
            nulls_are_equal,
            seed: RandomState::new().hash_one(0),
            slots: vec![NO_KEY; SLOTS_MIN],
            words: Vec::new(),
            count: 0,
            dictionary: KeyIndex::default(),
        }
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.slots[..]) + size_of_val(&self.words[..]) + self.dictionary.bytes()
    }

    pub fn insert(&mut self, columns: &[Vector], rows: usize) -> Inserted {
        if rows > 1 && are_constant(columns) {
            let Inserted { keys, new } = self.insert(columns, 1);
            let keys = vec![keys[0]; rows];
            return Inserted { keys, new };
        }
        let (shape, dictionary) = ((self.width, self.nulls_are_equal), &mut self.dictionary);
        let words = Words::of(columns, rows, shape, &mut |bytes| {
            let known = dictionary.get(bytes);
            NUMBERED | known.unwrap_or_else(|| dictionary.insert(bytes)) as u64
        });
        let mut new = Vec::new();
        let keys = match self.width {
            1 => self.insert_words::<1>(&words, rows, &mut new),
            2 => self.insert_words::<2>(&words, rows, &mut new),
            3 => self.insert_words::<3>(&words, rows, &mut new),
            4 => self.insert_words::<4>(&words, rows, &mut new),
            _ => self.insert_words::<ANY_WIDTH>(&words, rows, &mut new),
        };
        Inserted { keys, new }
    }

    /// With a constant width, the compiler unrolls the loops over a key's words.
    fn insert_words<const WIDTH: usize>(
        &mut self,
        words: &Words,
        rows: usize,
        new: &mut Vec<u32>,
    ) -> Vec<u32> {
        let width = if WIDTH == ANY_WIDTH {
            self.width
        } else {
            WIDTH
        };
        words.map(rows, width, |row, key| {
            let (slot, number) = self.locate(key);
            if number != NO_KEY {
                return number;
            }
            new.push(row as u32);
            self.add(slot, key)
        })
    }

    /// The number of each row's key.
    pub fn find(&self, columns: &[Vector], rows: usize) -> Vec<u32> {
        let shape = (self.width, self.nulls_are_equal);
        let words = Words::of(columns, rows, shape, &mut |bytes| {
            let known = self.dictionary.get(bytes);
            known.map_or(UNKNOWN, |number| NUMBERED | number as u64)
        });
        words.map(rows, self.width, |_, key| self.locate(key).1)
    }

    /// `width` is that of the table. The caller may know it as a constant.
    #[inline]
    fn key(&self, number: u32, width: usize) -> &[u64] {
        &self.words[number as usize * width..][..width]
    }

    /// The key's slot and number, or a free slot and `NO_KEY`.
    #[inline(always)]
    fn locate(&self, key: &[u64]) -> (usize, u32) {
        let mask = self.slots.len() - 1;
        let hash = key.iter().fold(self.seed, |hash, word| mix(hash ^ word));
        let mut slot = mix(hash) as usize & mask;
        loop {
            let number = self.slots[slot];
            if number == NO_KEY || is_same(self.key(number, key.len()), key) {
                return (slot, number);
            }
            slot = (slot + 1) & mask;
        }
    }

    fn add(&mut self, slot: usize, key: &[u64]) -> u32 {
        let number = self.count as u32;
        self.words.extend_from_slice(key);
        (self.slots[slot], self.count) = (number, self.count + 1);
        if 2 * self.count > self.slots.len() {
            self.slots = vec![NO_KEY; 4 * self.slots.len()];
            for number in 0..self.count as u32 {
                let (slot, _) = self.locate(self.key(number, self.width));
                self.slots[slot] = number;
            }
        }
        number
    }
}

fn are_constant(columns: &[Vector]) -> bool {
    let is_constant = |column| matches!(column, &Vector::Constant(_));
    columns.iter().all(is_constant)
}

/// Keys have few words, for which this is faster than a call of `memcmp`.
#[inline]
fn is_same(a: &[u64], b: &[u64]) -> bool {
    a.iter().zip(b).all(|(a, b)| a == b)
}

impl Words {
    fn of(
        columns: &[Vector],
        rows: usize,
        (width, nulls_are_equal): (usize, bool),
        dictionary: &mut Dictionary<'_>,
    ) -> Self {
        let (mut words, mut has_null) = (vec![0; rows * width], Vec::new());
        for (at, column) in columns.iter().enumerate().filter(|_| rows > 0) {
            fill(words[at..].iter_mut().step_by(width), column, dictionary);
            if !column.may_have_nulls() {
                continue;
            }
            let nulls = match kernels::not_null(column, rows) {
                Some(has_value) => !&has_value,
                None => BooleanBuffer::collect_bool(rows, |row| column.is_null(row)),
            };
            for row in nulls.set_indices() {
                words[row * width + at] = 0;
                if nulls_are_equal {
                    words[row * width + columns.len() + at / 64] |= 1 << (at % 64);
                } else {
                    has_null.resize(rows, false);
                    has_null[row] = true;
                }
            }
        }
        Self { words, has_null }
    }

    /// Calls `number` for each row whose key differs from that of the row before.
    #[inline(always)]
    fn map(
        &self,
        rows: usize,
        width: usize,
        mut number: impl FnMut(usize, &[u64]) -> u32,
    ) -> Vec<u32> {
        let mut numbers = vec![NO_KEY; rows];
        let mut last: Option<(&[u64], u32)> = None;
        for (row, found) in numbers.iter_mut().enumerate() {
            if self.has_null.get(row) == Some(&true) {
                continue;
            }
            let key = &self.words[row * width..][..width];
            *found = match last {
                Some((before, number)) if is_same(key, before) => number,
                _ => last.insert((key, number(row, key))).1,
            };
        }
        numbers
    }
}

fn fill<'w>(
    words: impl Iterator<Item = &'w mut u64>,
    column: &Vector,
    dictionary: &mut Dictionary<'_>,
) {
    match (column.ints(), column.byte_strings(), column) {
        (Some((Kind::Decimal(scale), ints)), ..) => {
            for (word, &digits) in words.zip(ints.values()) {
                let small = Small { digits, scale };
                *word = packed_numeric(small.trimmed())
                    .unwrap_or_else(|| word_of(&Value::numeric(small.into()), dictionary));
            }
        }
        // An interval must get the same word as in a list of values.
        (Some((kind, ints)), ..) if kind != Kind::Elapsed => {
            (words.zip(ints.values())).for_each(|(word, int)| *word = *int as u64);
        }
        (_, Some((_, strings)), _) => {
            for (row, (word, view)) in words.zip(strings.views()).enumerate() {
                // A view has its length in the first four bytes, and a short string behind it.
                *word = match *view as u32 as usize {
                    length @ ..=PACKED_BYTES_MAX => (*view >> 32) as u64 | (length as u64) << 56,
                    _ => dictionary(strings.value(row)),
                };
            }
        }
        (.., Vector::Constant(value)) => {
            let same = word_of(value, dictionary);
            words.for_each(|word| *word = same);
        }
        _ => words
            .enumerate()
            .for_each(|(row, word)| *word = word_of(&column.get(row), dictionary)),
    }
}

fn packed_numeric(Small { digits, scale }: Small) -> Option<u64> {
    let word = (digits as u64) << SCALE_BITS | u64::from(scale);
    (digits.unsigned_abs() < PACKED_DIGITS_MAX).then_some(word & !NUMBERED)
}

fn word_of_bytes(bytes: &[u8], dictionary: &mut Dictionary<'_>) -> u64 {
    if bytes.len() > PACKED_BYTES_MAX {
        return dictionary(bytes);
    }
    let mut word = [0; 8];
    word[..bytes.len()].copy_from_slice(bytes);
    u64::from_le_bytes(word) | (bytes.len() as u64) << 56
}

fn word_of(value: &Value, dictionary: &mut Dictionary<'_>) -> u64 {
    let packed = match value {
        Value::Null => Some(0),
        Value::Bool(truth) => Some((*truth).into()),
        Value::Date(days) => Some(i64::from(*days) as u64),
        Value::Time(micros) | Value::Timestamp(micros) | Value::Timestamptz(micros) => {
            Some(*micros as u64)
        }
        Value::Float8(number) if number.is_nan() => Some(f64::NAN.to_bits()),
        // The sum makes 0 of -0.
        Value::Float8(number) => Some((number + 0.0).to_bits()),
        Value::Numeric(number) => Small::trimmed_of(number).and_then(packed_numeric),
        Value::Text(text) => Some(word_of_bytes(text.as_bytes(), dictionary)),
        Value::Bpchar(text) => Some(word_of_bytes(unpadded(text).as_bytes(), dictionary)),
        Value::Bytea(bytes) => Some(word_of_bytes(bytes, dictionary)),
        other => other.as_int().map(i64::cast_unsigned),
    };
    packed.unwrap_or_else(|| {
        let mut bytes = Vec::new();
        GroupKey::write(&mut bytes, [value]);
        dictionary(&bytes)
    })
}

/// A hash of each row's value that is the same in every process and batch.
pub(crate) fn hashes(column: &Vector, rows: usize) -> Vec<u64> {
    let mut words = vec![0; rows];
    fill(words.iter_mut(), column, &mut xxhash_rust::xxh3::xxh3_64);
    words.iter_mut().for_each(|word| *word = mix(mix(*word)));
    words
}
