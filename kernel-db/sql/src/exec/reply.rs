//! Outcomes as bytes: what a transaction replies, keeps for its session, and sends between nodes.
//!
//! `[count]` outcomes of `[tag][rows changed][rows][notices]`. Lengths, counts and values have the
//! format of [`crate::codec::value`].

use bytes::Bytes;

use super::arena::Pooled;
use super::compiled::Rows;
use super::{Notice, Outcome, put_tag};
use crate::codec::value::{put_all, put_bytes, put_len, take_all, take_count, take_len, take_text};
use kernel_base::error::{Error, Result};
use kernel_base::shared;

pub fn encode(outcomes: &[Outcome]) -> Bytes {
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

/// The reply of a transaction of one statement.
pub fn encode_one(mut rows: Rows, notices: &[Notice]) -> Bytes {
    let mut out = Pooled::new();
    let value_bytes: usize = rows.values().iter().map(|value| value.bytes() + 4).sum();
    let is_short = value_bytes <= shared::INLINE_BYTES_MAX;
    if !is_short {
        // The reply keeps this buffer.
        out = Vec::with_capacity(32 + rows.len() + value_bytes).into();
    }
    // One outcome. The length of its tag takes one byte.
    out.extend_from_slice(&[1, 0]);
    put_tag(&mut out, rows.verb, rows.count);
    out[1] = (out.len() - 2) as u8;
    put_len(&mut out, rows.count);
    put_len(&mut out, rows.len() as u64);
    for n in 0..rows.len() {
        put_all(&mut out, rows.row(n));
    }
    put_notices(&mut out, notices);
    match is_short {
        true => shared::copy(&out),
        false => out.into_vec().into(),
    }
}

fn put_notices(out: &mut Vec<u8>, notices: &[Notice]) {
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

pub fn decode(reply: &Bytes) -> Result<Vec<Outcome>> {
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

fn outcome(reply: &Bytes, rest: &mut &[u8]) -> Option<Outcome> {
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
    Some(Outcome {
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
