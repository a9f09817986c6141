//! Reads the timestamps, puts, deletes, replaced rows and stored responses of a log payload without
//! an intermediate message.
//!
//! They are most of an entry, and `encode` writes them in one run and in one form. Everything else,
//! and any of them in another form, is left to the generated decoder.

use bytes::Bytes;
use prost::encoding::decode_varint;
use prost::{DecodeError, Message as _};

use super::apply::payload::LogPayload;
use super::encode::{
    OP_DELETE, OP_PUT, PAYLOAD_CEILING, PAYLOAD_FLOOR, PAYLOAD_OP, PAYLOAD_REPLACED,
    PAYLOAD_SECTION, PAYLOAD_SESSION, PAYLOAD_TS, PUT_FRESH, PUT_KEY, PUT_VALUE, REPLACED_KEY,
    REPLACED_TS, REPLACED_VALUE, SECTION_OP, SECTION_TS, SESSION_AWAITS_FROM, SESSION_ID,
    SESSION_NUMBER, SESSION_REPLY,
};
use kernel_base::head::LARGE_BYTES_MIN;
use kernel_storage::{AppliedEntry, Op, Section, SessionRecord, Versioned};

/// Room for the changes of a typical section.
const SECTION_OPS_RESERVED: usize = 4;

/// What [`payload`] does not add to its entry.
pub struct Remainder {
    pub floor: u64,
    /// None if the payload has no other fields.
    pub rare: Option<Box<LogPayload>>,
}

/// Adds the timestamps of `data`, and its first changes and responses, to `entry`.
pub fn payload(data: &Bytes, entry: &mut AppliedEntry) -> Result<Remainder, DecodeError> {
    let mut rest = &data[..];
    let mut take_number = |key| {
        let (number, after) = number_field(rest, key).unwrap_or((0, rest));
        rest = after;
        number
    };
    entry.ts = take_number(PAYLOAD_TS);
    entry.ceiling = take_number(PAYLOAD_CEILING);
    let mut floor = take_number(PAYLOAD_FLOOR);
    while let Some((section, after)) = section(data, rest) {
        entry.sections.push(section);
        rest = after;
    }
    while let Some((row, after)) = replaced_row(data, rest) {
        entry.replaced.push(row);
        rest = after;
    }
    let mut before = rest;
    while let Some(after) = skip_other_field(rest) {
        rest = after;
    }
    before = &before[..before.len() - rest.len()];
    entry.ops.reserve(count_fields(rest, PAYLOAD_OP));
    while let Some((op, after)) = row_change(data, rest, PAYLOAD_OP) {
        entry.ops.push(op);
        rest = after;
    }
    entry.sessions.reserve(count_fields(rest, PAYLOAD_SESSION));
    while let Some(after) = add_response(data, rest, entry) {
        rest = after;
    }
    if before.is_empty() && rest.is_empty() {
        return Ok(Remainder { floor, rare: None });
    }
    let mut rare = Box::new(LogPayload {
        ts: entry.ts,
        ceiling: entry.ceiling,
        floor,
        ..LogPayload::default()
    });
    rare.merge(data.slice_ref(before))?;
    rare.merge(data.slice_ref(rest))?;
    entry.ts = rare.ts;
    entry.ceiling = rare.ceiling;
    floor = rare.floor;
    Ok(Remainder {
        floor,
        rare: Some(rare),
    })
}

/// Where the large values of a payload's puts begin and end. The log hashes each of them by itself.
pub fn large_value_bounds(data: &[u8]) -> Vec<u32> {
    let mut bounds = Vec::new();
    let mut rest = data;
    while let Some(after) = skip_other_field(rest) {
        rest = after;
    }
    while let Some((op, after)) = field(rest, PAYLOAD_OP) {
        if let Some(value) = value_of_put(op).filter(|value| value.len() >= LARGE_BYTES_MIN) {
            let start = value.as_ptr().addr() - data.as_ptr().addr();
            let both = [start, start + value.len()];
            bounds.extend(both.into_iter().flat_map(u32::try_from));
        }
        rest = after;
    }
    bounds
}

fn value_of_put(op: &[u8]) -> Option<&[u8]> {
    let (put, _) = field(op, OP_PUT)?;
    let (_, put) = field(put, PUT_KEY)?;
    field(put, PUT_VALUE).map(|(value, _)| value)
}

/// The bytes after the first field, if that has a one-byte key and is no change or response.
fn skip_other_field(bytes: &[u8]) -> Option<&[u8]> {
    let (&key, mut rest) = bytes.split_first()?;
    if key == PAYLOAD_OP || key == PAYLOAD_SESSION || key >= 0x80 {
        return None;
    }
    // The low bits are the wire type: a number, or bytes.
    match key & 7 {
        0 => decode_varint(&mut rest).ok().map(|_| rest),
        2 => field(bytes, key).map(|(_, after)| after),
        _ => None,
    }
}

/// The contents of the first field and the bytes after it, if that field has `key`.
#[inline(always)]
pub fn field(bytes: &[u8], key: u8) -> Option<(&[u8], &[u8])> {
    match bytes {
        [first, ..] if *first != key => None,
        [_, length @ ..0x80, rest @ ..] => rest.split_at_checked(usize::from(*length)),
        _ => long_field(bytes.get(1..)?),
    }
}

/// How many fields with `key` start `bytes`. Counting costs less than growing a vector.
fn count_fields(mut bytes: &[u8], key: u8) -> usize {
    let mut count = 0;
    while let Some((_, after)) = field(bytes, key) {
        count += 1;
        bytes = after;
    }
    count
}

/// As [`field`], from the length on.
fn long_field(mut rest: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
    rest.split_at_checked(length)
}

/// A section that has only puts and deletes.
#[inline]
fn section<'a>(data: &Bytes, bytes: &'a [u8]) -> Option<(Section, &'a [u8])> {
    let (body, after) = field(bytes, PAYLOAD_SECTION)?;
    let (ts, mut rest) = number_field(body, SECTION_TS).unwrap_or((0, body));
    let mut ops = Vec::with_capacity(SECTION_OPS_RESERVED);
    while !rest.is_empty() {
        let op;
        (op, rest) = row_change(data, rest, SECTION_OP)?;
        ops.push(op);
    }
    Some((Section { ts, ops }, after))
}

#[inline]
fn replaced_row<'a>(data: &Bytes, bytes: &'a [u8]) -> Option<((Bytes, Versioned), &'a [u8])> {
    let (body, after) = field(bytes, PAYLOAD_REPLACED)?;
    let (key, body) = field(body, REPLACED_KEY)?;
    let (value, body) = field(body, REPLACED_VALUE)?;
    let (ts, []) = number_field(body, REPLACED_TS).unwrap_or((0, body)) else {
        return None;
    };
    let value = data.slice_ref(value);
    Some(((data.slice_ref(key), Versioned { ts, value }), after))
}

#[inline(always)]
fn row_change<'a>(data: &Bytes, bytes: &'a [u8], key: u8) -> Option<(Op, &'a [u8])> {
    let (op, after) = field(bytes, key)?;
    if let Some((key, [])) = field(op, OP_DELETE) {
        let key = data.slice_ref(key);
        return Some((Op::Delete { key }, after));
    }
    let (put, []) = field(op, OP_PUT)? else {
        return None;
    };
    let (key, put) = field(put, PUT_KEY)?;
    let (value, put) = field(put, PUT_VALUE)?;
    let fresh = match put {
        [] => false,
        [PUT_FRESH, 1] => true,
        _ => return None,
    };
    let (key, value) = (data.slice_ref(key), data.slice_ref(value));
    Some((Op::Put { key, value, fresh }, after))
}

/// The value of the first field and the bytes after it, if that field has `key`.
#[inline]
fn number_field(bytes: &[u8], key: u8) -> Option<(u64, &[u8])> {
    let mut rest = bytes.strip_prefix(&[key])?;
    Some((decode_varint(&mut rest).ok()?, rest))
}

/// Returns the bytes after the first field, if that is a stored response.
fn add_response<'a>(data: &Bytes, bytes: &'a [u8], entry: &mut AppliedEntry) -> Option<&'a [u8]> {
    let (record, after) = field(bytes, PAYLOAD_SESSION)?;
    let (id, record) = field(record, SESSION_ID)?;
    let session = u128::from_be_bytes(id.try_into().ok()?);
    let (number, record) = number_field(record, SESSION_NUMBER)?;
    let (reply, record) = field(record, SESSION_REPLY)?;
    if !record.is_empty() {
        let (awaits_from @ 1.., []) = number_field(record, SESSION_AWAITS_FROM)? else {
            return None;
        };
        entry.released.push((session, awaits_from));
    }
    entry.sessions.push(SessionRecord {
        session,
        number,
        reply: data.slice_ref(reply),
    });
    Some(after)
}
