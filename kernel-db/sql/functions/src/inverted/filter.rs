//! The terms that a row must have in order to satisfy a condition.

use super::{Class, EMPTY_ARRAY, element_term, elements, grams, json, packed, regex};
use crate::trigram::Measure;
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql_types::Value;
use kernel_sql_types::text_search::Query;

/// The parts of a conjunction that are searched. More would hardly narrow the result.
const CONJUNCTS_MAX: usize = 16;
/// The levels of a text search query that are analysed. A chain of one operator is one level.
const DEPTH_MAX: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filter {
    Term(Vec<u8>),
    /// Any term that starts with these bytes.
    Prefix(Vec<u8>),
    All(Vec<Filter>),
    AtLeast(usize, Vec<Filter>),
}

impl Filter {
    /// The index cannot exclude any row.
    pub const EVERYTHING: Self = Self::All(Vec::new());
    const NOTHING: Self = Self::AtLeast(1, Vec::new());

    pub(super) fn term(source: &[u8]) -> Self {
        Self::Term(super::encode(source))
    }

    pub(super) fn prefix(source: &[u8]) -> Self {
        Self::Prefix(super::encode_prefix(source))
    }

    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        let flat = parts.into_iter().flat_map(|part| match part {
            Self::All(inner) => inner,
            other => vec![other],
        });
        let mut parts = Vec::from_iter(flat);
        // The search stops at the first rare term, and long terms tend to be rare.
        parts.sort_by_key(|part| match part {
            Self::Term(term) | Self::Prefix(term) => std::cmp::Reverse(term.len()),
            _ => std::cmp::Reverse(0),
        });
        parts.dedup();
        parts.truncate(CONJUNCTS_MAX);
        Self::All(parts)
    }

    pub fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::at_least(1, parts)
    }

    pub(super) fn at_least(needed: usize, parts: impl IntoIterator<Item = Self>) -> Self {
        let (given, mut parts): (Vec<_>, Vec<_>) = parts
            .into_iter()
            .partition(|part| *part == Self::EVERYTHING);
        match needed.saturating_sub(given.len()) {
            0 => Self::EVERYTHING,
            1 if parts.len() == 1 => parts.remove(0),
            needed => Self::AtLeast(needed, parts),
        }
    }

    /// Puts `start` before each term, which makes it the start of its entries' keys.
    pub fn prepend(&mut self, start: &[u8]) {
        match self {
            Self::Term(term) | Self::Prefix(term) => *term = [start, term].concat(),
            Self::All(parts) | Self::AtLeast(_, parts) => {
                parts.iter_mut().for_each(|part| part.prepend(start))
            }
        }
    }

    pub(super) fn term_count(&self) -> usize {
        match self {
            Self::Term(_) | Self::Prefix(_) => 1,
            Self::All(parts) | Self::AtLeast(_, parts) => parts.iter().map(Self::term_count).sum(),
        }
    }
}

/// A test of an indexed value against an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    HasAllElements,
    HasAnyElement,
    HasOnlyElements,
    ContainsJson { with_keys: bool },
    HasAllKeys,
    HasAnyKey,
    Matches,
    Like { escape: Option<char> },
    Regex,
    Similar(Measure),
}

impl Operator {
    /// The built-in operator `symbol`, if `class` serves it with the indexed value on that side.
    pub fn of(class: Class, symbol: &str, is_left: bool) -> Option<Self> {
        Some(match (class, (symbol, is_left)) {
            (Class::Array, ("@>", true) | ("<@", false)) => Self::HasAllElements,
            (Class::Array, ("<@", true) | ("@>", false)) => Self::HasOnlyElements,
            (Class::Array, ("&&", _)) => Self::HasAnyElement,
            (Class::Jsonb | Class::JsonbPath, ("@>", true) | ("<@", false)) => Self::ContainsJson {
                with_keys: class == Class::Jsonb,
            },
            (Class::Jsonb, ("?" | "?|", true)) => Self::HasAnyKey,
            (Class::Jsonb, ("?&", true)) => Self::HasAllKeys,
            (Class::TextSearch, ("@@" | "@@@", _)) => Self::Matches,
            (Class::Trigram, ("~" | "~*", true)) => Self::Regex,
            (Class::Trigram, ("%", _)) => Self::Similar(Measure::Whole),
            (Class::Trigram, ("%>", true) | ("<%", false)) => Self::Similar(Measure::Word),
            (Class::Trigram, ("%>>", true) | ("<<%", false)) => Self::Similar(Measure::StrictWord),
            _ => return None,
        })
    }

    /// `context` has the settings of the connection.
    pub fn filter(self, operand: &Value, context: Option<&Context>) -> Result<Filter> {
        let items = || elements(operand).map(|item| Filter::term(&element_term(item)));
        let key = |value: &Value| match value {
            Value::Text(key) => Filter::term(&json::key_term(key)),
            _ => Filter::EVERYTHING,
        };
        Ok(match (self, operand) {
            (_, Value::Null) => Filter::NOTHING,
            (Self::HasAllElements, _) => Filter::all(items()),
            (Self::HasAnyElement, _) => Filter::any(items()),
            (Self::HasOnlyElements, _) => Filter::any(items().chain([Filter::term(EMPTY_ARRAY)])),
            (Self::ContainsJson { with_keys }, Value::Jsonb(text)) => {
                json::containing(text, with_keys)?
            }
            (Self::HasAnyKey, Value::Text(_)) => key(operand),
            (Self::HasAnyKey, _) => Filter::any(elements(operand).map(key)),
            (Self::HasAllKeys, _) => Filter::all(elements(operand).map(key)),
            (Self::Matches, _) => {
                Query::decode(packed(operand)?).map_or(Filter::NOTHING, |query| matching(&query, 0))
            }
            (Self::Like { escape }, Value::Text(pattern)) => grams::like(pattern, escape),
            (Self::Regex, Value::Text(pattern)) => regex::matching(pattern),
            (Self::Similar(measure), Value::Text(text)) => {
                grams::similar(text, measure.threshold(context))
            }
            _ => Filter::EVERYTHING,
        })
    }
}

/// The index has no positions or weights, and cannot list the rows that lack a lexeme.
fn matching(query: &Query, depth: usize) -> Filter {
    let is_or = matches!(query, Query::Or(..));
    let (mut pending, mut parts) = (vec![query], Vec::new());
    while let Some(next) = pending.pop() {
        match next {
            Query::Or(a, b) if is_or => pending.extend([&**b, &**a]),
            Query::And(a, b) | Query::Phrase(a, _, b) if !is_or => pending.extend([&**b, &**a]),
            Query::Lexeme {
                text,
                is_prefix: true,
                ..
            } => parts.push(Filter::prefix(text.as_bytes())),
            Query::Lexeme { text, .. } => parts.push(Filter::term(text.as_bytes())),
            _ if depth == DEPTH_MAX || matches!(next, Query::Not(_)) => {
                parts.push(Filter::EVERYTHING)
            }
            _ => parts.push(matching(next, depth + 1)),
        }
    }
    if is_or {
        Filter::any(parts)
    } else {
        Filter::all(parts)
    }
}
