//! Inverted indexes: the terms of a value, the terms that a condition needs, and the search.
//!
//! An index has one entry for each term of each row. A condition becomes a [`Filter`] over terms,
//! and a [`Search`] finds the primary keys that may pass it. Both may admit too many rows, and
//! never too few. The executor evaluates the condition again on each row.
//!
//! Terms are a stored format. The terms of a value must never change.

mod filter;
mod grams;
mod json;
mod postings;
mod regex;
mod search;

pub use filter::{Filter, Operator};
pub use postings::{Entries, FIRST_READ};
pub use search::{Progress, Search};

use std::collections::BTreeSet;

use kernel_base::error::{Error, Result};
use kernel_sql_types::codec::key;
use kernel_sql_types::{DataType, Value, array, text, text_search};

/// The distinct terms of one value.
const TERMS_MAX: usize = 1 << 20;
/// A term keeps this many bytes of its source. A hash stands for the rest.
const TERM_BYTES: usize = 64;

/// An operator class of GIN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Array,
    Jsonb,
    JsonbPath,
    TextSearch,
    Trigram,
}

impl Class {
    pub const ALL: [Self; 5] = [
        Self::Array,
        Self::Jsonb,
        Self::JsonbPath,
        Self::TextSearch,
        Self::Trigram,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Array => "array_ops",
            Self::Jsonb => "jsonb_ops",
            Self::JsonbPath => "jsonb_path_ops",
            Self::TextSearch => "tsvector_ops",
            Self::Trigram => "gin_trgm_ops",
        }
    }

    pub fn is_default(self) -> bool {
        !matches!(self, Self::JsonbPath | Self::Trigram)
    }

    pub fn accepts(self, data_type: DataType) -> bool {
        match self {
            Self::Array => data_type.element().is_some(),
            Self::Jsonb | Self::JsonbPath => data_type == DataType::Jsonb,
            Self::TextSearch => data_type == DataType::Tsvector,
            Self::Trigram => matches!(
                data_type,
                DataType::Text | DataType::Varchar | DataType::Citext
            ),
        }
    }

    /// The class with this name, or the type's default class.
    pub fn of(name: Option<&str>, data_type: DataType) -> Option<Self> {
        Self::ALL.into_iter().find(|class| match name {
            Some(name) => class.name() == name,
            None => class.is_default() && class.accepts(data_type),
        })
    }

    /// The encoded terms of a value. NULL has none. 54000 if there are too many.
    pub fn terms(self, value: &Value) -> Result<BTreeSet<Vec<u8>>> {
        let mut terms = BTreeSet::new();
        let add = &mut |source: &[u8]| {
            terms.insert(encode(source));
            if terms.len() <= TERMS_MAX {
                return Ok(());
            }
            let message = format!("a value in a GIN index has more than {TERMS_MAX} terms");
            Err(Error::limit_exceeded(message).hint("split the value over several rows"))
        };
        match (self, value) {
            (_, Value::Null) => {}
            (Self::Array, Value::Array { items, .. }) if items.is_empty() => add(EMPTY_ARRAY)?,
            (Self::Array, _) => elements(value).try_for_each(|item| add(&element_term(item)))?,
            (Self::Jsonb | Self::JsonbPath, Value::Jsonb(text)) => {
                json::terms(text, self == Self::Jsonb, add)?
            }
            (Self::TextSearch, _) => text_search::lexemes(packed(value)?).try_for_each(add)?,
            (Self::Trigram, _) => grams::terms(&text::to_text(value).unwrap_or_default(), add)?,
            _ => return Err(crate::mismatch(std::slice::from_ref(value))),
        }
        Ok(terms)
    }
}

/// Receives the source of a term.
type AddTerm<'a> = dyn FnMut(&[u8]) -> Result<()> + 'a;

/// The term by which `<@` finds an array without elements.
const EMPTY_ARRAY: &[u8] = b"";

/// The elements of an array that are not NULL.
fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    let items = array::items(value).into_iter().flat_map(|own| own.iter());
    items.filter(|item| !item.is_null())
}

fn element_term(element: &Value) -> Vec<u8> {
    key::encode(std::slice::from_ref(element), &[])
}

fn packed(value: &Value) -> Result<&[u8]> {
    value
        .as_packed()
        .ok_or_else(|| crate::mismatch(std::slice::from_ref(value)))
}

/// The start of all terms whose source starts with `source`. It has no zero byte. Two sources may
/// share an encoding, which only adds rows to check.
fn encode_prefix(source: &[u8]) -> Vec<u8> {
    let kept = &source[..source.len().min(TERM_BYTES)];
    let mut out = Vec::with_capacity(kept.len() + 8);
    for byte in kept {
        match byte {
            0 | 1 => out.extend([1, byte + 1]),
            _ => out.push(*byte),
        }
    }
    out
}

/// A zero byte ends a term, so no term is the start of another.
fn encode(source: &[u8]) -> Vec<u8> {
    let mut out = encode_prefix(source);
    if source.len() > TERM_BYTES {
        out.extend(encode_prefix(&hash(HASH_START, source).to_be_bytes()));
    }
    out.push(0);
    out
}

const HASH_START: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues a 64-bit FNV-1a hash.
fn hash(state: u64, bytes: &[u8]) -> u64 {
    let mix = |state: u64, byte: &u8| (state ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(state, mix)
}
