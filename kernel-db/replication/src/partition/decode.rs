//! Reads the puts and deletes of a log payload without an intermediate message.
//!
//! They are most of an entry, and `encode` writes them in one run and in one form. Everything else,
//! and any change in another form, is left to the generated decoder.

use bytes::Bytes;
use prost::encoding::decode_varint;
use prost::{DecodeError, Message as _};

use super::apply::payload::LogPayload;
use super::encode::{OP_DELETE, OP_PUT, PAYLOAD_OP, PUT_FRESH, PUT_KEY, PUT_VALUE};
use kernel_storage::Op;

/// Room for the changes of a typical small entry.
const OPS_RESERVED: usize = 8;

/// The first changes of `data`, and the payload without them. Its `ops` follow those changes.
pub fn payload(data: &Bytes) -> Result<(Vec<Op>, LogPayload), DecodeError> {
    let mut rest = &data[..];
    while let Some(after) = skip_other_field(rest) {
        rest = after;
    }
    let mut payload = LogPayload::decode(data.slice(..data.len() - rest.len()))?;
    let mut ops = Vec::with_capacity(OPS_RESERVED);
    while let Some((op, after)) = row_change(data, rest) {
        ops.push(op);
        rest = after;
    }
    payload.merge(data.slice(data.len() - rest.len()..))?;
    Ok((ops, payload))
}

/// The bytes after the first field, if that has a one-byte key and is not a change.
fn skip_other_field(bytes: &[u8]) -> Option<&[u8]> {
    let (&key, mut rest) = bytes.split_first()?;
    if key == PAYLOAD_OP || key >= 0x80 {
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
#[inline]
pub fn field(bytes: &[u8], key: u8) -> Option<(&[u8], &[u8])> {
    let mut rest = bytes.strip_prefix(&[key])?;
    let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
    rest.split_at_checked(length)
}

fn row_change<'a>(data: &Bytes, bytes: &'a [u8]) -> Option<(Op, &'a [u8])> {
    let (op, after) = field(bytes, PAYLOAD_OP)?;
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
