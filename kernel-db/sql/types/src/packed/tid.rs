//! Row identifiers: the type `tid`, and the value of a row's `ctid`.
//!
//! Rows have no physical address, so a `ctid` is the row's whole primary key and a checksum of its
//! values. The key makes it unique and finds the row. The checksum makes it stale when the row is
//! updated or replaced, as in PostgreSQL.
//!
//! | Key | Bytes, big-endian |
//! |---|---|
//! | one integer in `0..2^31` | the key as the block number, and 15 bits of checksum as the offset |
//! | a hidden row id in `2^31..2^42` | a block from 2^31 on; the offset has 11 bits of key and 4 of checksum |
//! | any other | [`LONG`], the key's values, and 64 bits of checksum |
//!
//! Clients read an offset as a signed number, so it is within 1 to 32,767. PostgreSQL's `tid` has six
//! bytes. A longer one has no binary form, and its text has the rest in a third, hex field.

use std::fmt::Write;

use bytes::{Bytes, BytesMut};
use kernel_base::error::{Error, Result};

use crate::codec::{key, value};
use crate::packed::Format;
use crate::{DataType, Value};

/// It sorts below block `u32::MAX`, with which programs end a range of all rows.
const LONG: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 1];
const SMALL_END: i64 = 1 << 31;
const LARGE_END: i64 = 1 << 42;
/// The bits of a large key that are part of the offset.
const OFFSET_KEY_BITS: u32 = 11;

pub(crate) struct Tid;

impl Format for Tid {
    fn parse(&self, text: &str, _: DataType) -> Result<Vec<u8>> {
        parse(text).filter(|bytes| is_valid(bytes)).ok_or_else(|| {
            let message = format!("invalid input syntax for type tid: \"{text}\"");
            Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message)
        })
    }

    fn receive(&self, sent: &[u8], _: DataType) -> Result<Vec<u8>> {
        if is_valid(sent) {
            return Ok(sent.to_vec());
        }
        let message = "incorrect binary data format for type tid";
        Err(Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message))
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        let (head, rest) = split(stored).unwrap_or_default();
        let _ = write!(out, "({},{}", head >> 16, head & 0xffff);
        out.extend(rest.first().map(|_| ','));
        for byte in rest {
            let _ = write!(out, "{byte:02x}");
        }
        out.push(')');
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        out.extend_from_slice(stored);
    }
}

fn is_valid(bytes: &[u8]) -> bool {
    bytes.len() == LONG.len() || bytes.starts_with(&LONG)
}

/// The first six bytes as a number, and the others.
fn split(bytes: &[u8]) -> Option<(i64, &[u8])> {
    let (head, rest) = bytes.split_first_chunk::<6>()?;
    Some((
        head.iter().fold(0, |n, byte| n << 8 | i64::from(*byte)),
        rest,
    ))
}

/// As in PostgreSQL, the text outside the parentheses does not count.
fn parse(text: &str) -> Option<Vec<u8>> {
    let inner = text.split_once('(')?.1.split_once(')')?.0;
    let mut fields = inner.splitn(3, ',').map(str::trim_start);
    let block = fields.next()?;
    let block = block
        .parse()
        .or_else(|_| block.parse().map(i32::cast_unsigned))
        .ok()?;
    let mut bytes = block.to_be_bytes().to_vec();
    bytes.extend(fields.next()?.parse::<u16>().ok()?.to_be_bytes());
    for pair in fields.next().unwrap_or_default().as_bytes().chunks(2) {
        let digit = |at: usize| char::from(*pair.get(at)?).to_digit(16);
        bytes.push((digit(0)? << 4 | digit(1)?) as u8);
    }
    Some(bytes)
}

/// The `ctid` of a row. It is NULL for the missing side of an outer join.
///
/// Every table without a key reaches large row ids in time. They keep the six bytes, so that
/// clients can go on reading them in binary.
pub fn of_row(key: &[Value], row: &[Value], is_row_id: bool) -> Value {
    let has_long_sums = kernel_base::format::Format::LongChecksums.is_active();
    let number = match key {
        [Value::Null, ..] => return Value::Null,
        [only] if only.data_type().is_int() => only.as_int(),
        _ => None,
    };
    let sum = checksum(row);
    // Zero is no valid offset.
    let wide = 1 + (sum % 0x7fff) as u16;
    let narrow = 1 + (sum % 0xf) as i64;
    let head = match number {
        Some(number @ 0..SMALL_END) => number << 16 | i64::from(wide),
        Some(number @ SMALL_END..LARGE_END) if is_row_id || !has_long_sums => {
            let block = SMALL_END + ((number - SMALL_END) >> OFFSET_KEY_BITS);
            block << 16 | (number % (1 << OFFSET_KEY_BITS)) << 4 | narrow
        }
        _ => {
            let mut bytes = LONG.to_vec();
            value::put_all(&mut bytes, key);
            if has_long_sums {
                bytes.extend(sum.to_be_bytes());
            } else {
                bytes.extend(wide.to_be_bytes());
            }
            return Value::packed(DataType::Tid, bytes);
        }
    };
    Value::packed(DataType::Tid, &head.to_be_bytes()[2..])
}

/// NULLs at the end do not count, so that ADD COLUMN changes nothing.
fn checksum(row: &[Value]) -> u64 {
    let length = row
        .iter()
        .rposition(|own| !own.is_null())
        .map_or(0, |at| at + 1);
    xxhash_rust::xxh3::xxh3_64(&key::encode(&row[..length], &[]))
}

/// 0A000 for a `tid` that has no binary form.
pub(crate) fn check_sendable(stored: &[u8]) -> Result<()> {
    if stored.len() == LONG.len() {
        return Ok(());
    }
    Err(
        Error::unsupported("the binary form of the ctid of a row with this key")
            .hint("read it as ctid::text, or name the row by its primary key"),
    )
}

/// Whether [`key_field`] reads this type. Clients can forge a `tid`, so any decoded value of the
/// type must be safe to use as a key.
pub fn is_readable(of: DataType) -> bool {
    use DataType::{Bool, Bpchar, Bytea, Date, Enum, Numeric, Timestamp, Timestamptz, Uuid};
    of.is_int()
        || of.is_string()
        || matches!(
            of,
            Bool | Bpchar | Bytea | Date | Enum(_) | Numeric | Timestamp | Timestamptz | Uuid
        )
}

/// One column of the primary key in a `tid`; NULL if it has no such column of this type.
pub fn key_field(tid: &Value, index: usize, of: DataType) -> Value {
    let read = || {
        let (head, rest) = split(tid.as_packed()?)?;
        if !rest.is_empty() {
            let whole = Bytes::copy_from_slice(rest);
            return value::take_all(&whole, &mut &whole[..])?
                .into_iter()
                .nth(index);
        }
        let block = head >> 16;
        let number = if block < SMALL_END {
            block
        } else {
            SMALL_END + ((block - SMALL_END) << OFFSET_KEY_BITS) + ((head & 0x7fff) >> 4)
        };
        Some(match of {
            DataType::Int2 => Value::Int2(number.try_into().ok()?),
            DataType::Int4 => Value::Int4(number.try_into().ok()?),
            _ => Value::Int8(number),
        })
    };
    read().filter(|own| own.is_of(of)).unwrap_or(Value::Null)
}
