//! `pg_lsn`: a 64-bit position that is written as two hexadecimal halves, such as `16/B374D848`.
//!
//! The stored bytes are the position in big-endian order, which is also the binary format.

use bytes::BytesMut;
use kernel_base::error::{Error, Result};

use super::Format;
use crate::{DataType, Value, text};

pub(super) struct Lsn;

pub fn value(position: u64) -> Value {
    Value::packed(DataType::PgLsn, position.to_be_bytes())
}

/// The position in stored bytes; 0 if they are damaged.
pub fn position(stored: &[u8]) -> u64 {
    stored.try_into().map_or(0, u64::from_be_bytes)
}

fn half(digits: &str) -> Option<u64> {
    let is_valid = digits.len() <= 8 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    u64::from_str_radix(digits, 16).ok().filter(|_| is_valid)
}

impl Format for Lsn {
    fn parse(&self, written: &str, to: DataType) -> Result<Vec<u8>> {
        let halves = written.split_once('/');
        let position = halves.and_then(|(high, low)| Some(half(high)? << 32 | half(low)?));
        let position = position.ok_or_else(|| text::invalid(written, to))?;
        Ok(position.to_be_bytes().to_vec())
    }

    fn receive(&self, sent: &[u8], _: DataType) -> Result<Vec<u8>> {
        if sent.len() != size_of::<u64>() {
            let message = "incorrect binary data format for type pg_lsn";
            return Err(Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message));
        }
        Ok(sent.to_vec())
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        let position = position(stored);
        out.push_str(&format!("{:X}/{:X}", position >> 32, position as u32));
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        out.extend_from_slice(stored);
    }
}
