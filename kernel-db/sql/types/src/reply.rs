//! What a statement returns, and its encoding. A transaction replies with these bytes, keeps them
//! for its session, and sends them between nodes.
//!
//! `[count]` outcomes of `[tag][rows changed][rows][notices]`. Lengths, counts and values have the
//! format of [`crate::codec::value`].

use bytes::Bytes;

use crate::Value;
use crate::codec::value::{put_all, put_bytes, put_len, take_all, take_count, take_len, take_text};
use kernel_base::error::{Error, Notice, Result};

/// What a statement gave.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatementResult {
    pub rows: Vec<Vec<Value>>,
    /// Command tag, such as `INSERT 0 1`.
    pub tag: String,
    /// Rows returned or changed.
    pub count: u64,
    pub notices: Vec<Notice>,
}

/// A table's column, identified as in `pg_attribute`. For a cast to a type with a modifier, table
/// and column are 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// `attrelid`.
    pub table: i32,
    /// `attnum`, from 1.
    pub column: i16,
    /// `atttypmod`.
    pub type_modifier: i32,
    /// The column is computed from others, so COPY leaves it out.
    pub is_generated: bool,
    /// The column's domain, or array of a domain.
    pub domain: Option<crate::DataType>,
}

/// Bytes of a row's values, roughly.
#[inline]
pub fn row_bytes(row: &[Value]) -> u64 {
    row.iter().map(|value| value.bytes() as u64).sum()
}

pub fn encode(outcomes: &[StatementResult]) -> Bytes {
    // Growing the buffer would copy large values again.
    let rows = outcomes.iter().flat_map(|outcome| &outcome.rows);
    let value_bytes: usize = rows.flatten().map(|value| value.bytes() + 4).sum();
    let mut out = Vec::with_capacity(32 + value_bytes);
    put_len(&mut out, outcomes.len() as u64);
    for outcome in outcomes {
        put_bytes(&mut out, outcome.tag.as_bytes());
        put_len(&mut out, outcome.count);
        put_len(&mut out, outcome.rows.len() as u64);
        for row in &outcome.rows {
            put_all(&mut out, row);
        }
        put_notices(&mut out, &outcome.notices);
    }
    out.into()
}

#[inline]
pub fn put_notices(out: &mut Vec<u8>, notices: &[Notice]) {
    put_len(out, notices.len() as u64);
    for notice in notices {
        for part in [&notice.severity, &notice.sqlstate, &notice.message] {
            put_bytes(out, part.as_bytes());
        }
        for part in [&notice.detail, &notice.hint] {
            out.push(u8::from(part.is_some()));
            put_bytes(out, part.as_deref().unwrap_or_default().as_bytes());
        }
    }
}

pub fn decode(reply: &Bytes) -> Result<Vec<StatementResult>> {
    let rest = &mut &reply[..];
    let outcomes = take_count(rest).and_then(|count| {
        let mut outcomes = Vec::with_capacity(count);
        for _ in 0..count {
            outcomes.push(outcome(reply, rest)?);
        }
        Some(outcomes)
    });
    outcomes.ok_or_else(|| Error::internal("a reply is damaged"))
}

fn outcome(reply: &Bytes, rest: &mut &[u8]) -> Option<StatementResult> {
    let tag = string(rest)?;
    let count = take_len(rest)?;
    let row_count = take_count(rest)?;
    let mut rows = Vec::with_capacity(row_count);
    for _ in 0..row_count {
        rows.push(take_all(reply, rest)?);
    }
    let mut notices = Vec::new();
    for _ in 0..take_count(rest)? {
        notices.push(Notice {
            severity: string(rest)?,
            sqlstate: string(rest)?,
            message: string(rest)?,
            detail: optional(rest)?,
            hint: optional(rest)?,
        });
    }
    Some(StatementResult {
        rows,
        tag,
        count,
        notices,
    })
}

fn string(rest: &mut &[u8]) -> Option<String> {
    take_text(rest).map(str::to_owned)
}

fn optional(rest: &mut &[u8]) -> Option<Option<String>> {
    let is_present = *rest.split_off_first()? == 1;
    let text = string(rest)?;
    Some(is_present.then_some(text))
}
