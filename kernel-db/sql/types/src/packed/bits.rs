//! Bit strings.
//!
//! Each stored byte holds up to seven bits and has its lowest bit set. The last of them is padded
//! with zeros. A zero byte and the count of the padding follow. The bytes sort as the strings do.

use bytes::{BufMut, BytesMut};
use kernel_base::error::{Error, Result};

use crate::binary::malformed;
use crate::cast::CastContext;
use crate::packed::{Format, Packed};
use crate::{DataType, Value};

/// Bounds the time that one operation takes.
const BITS_MAX: usize = 1 << 20;
const BITS_PER_BYTE: usize = 7;

pub(crate) struct Bits;

fn check_length(bits: usize) -> Result<()> {
    if bits > BITS_MAX {
        return Err(Error::limit_exceeded(format!(
            "a bit string has at most {BITS_MAX} bits"
        )));
    }
    Ok(())
}

/// Up to eight bits, from the highest down.
fn to_byte(bits: &[bool]) -> u8 {
    bits.iter()
        .enumerate()
        .fold(0, |byte, (at, bit)| byte | u8::from(*bit) << (7 - at))
}

/// The highest `count` bits of a byte.
fn from_byte(byte: u8, count: usize) -> impl Iterator<Item = bool> {
    (0..count).map(move |at| byte << at >= 0x80)
}

fn pack(bits: &[bool]) -> Vec<u8> {
    let padding = bits.len().next_multiple_of(BITS_PER_BYTE) - bits.len();
    let bytes = bits.chunks(BITS_PER_BYTE).map(|chunk| to_byte(chunk) | 1);
    // Inverted, because less padding means a longer string.
    bytes.chain([0, !(padding as u8)]).collect()
}

pub fn length(stored: &[u8]) -> usize {
    match stored {
        [bytes @ .., _, padding] => {
            (bytes.len() * BITS_PER_BYTE).saturating_sub(usize::from(!padding))
        }
        _ => 0,
    }
}

pub fn unpack(stored: &[u8]) -> Vec<bool> {
    stored
        .iter()
        .flat_map(|byte| from_byte(*byte, BITS_PER_BYTE))
        .take(length(stored))
        .collect()
}

/// 54000 if there are too many bits.
pub fn value(data_type: DataType, bits: &[bool]) -> Result<Value> {
    check_length(bits.len())?;
    Ok(Value::packed(data_type, pack(bits)))
}

/// The lowest `count` bits of an integer, extended by its sign.
pub fn from_int(int: i64, count: usize) -> Result<Value> {
    check_length(count)?;
    value(
        DataType::Bit,
        &Vec::from_iter((0..count).rev().map(|at| int >> at.min(63) & 1 == 1)),
    )
}

pub(super) fn to_int(stored: &[u8], to: DataType) -> Result<Value> {
    let int = || {
        unpack(stored)
            .into_iter()
            .fold(0, |int, bit| int << 1 | i64::from(bit))
    };
    match (to, length(stored)) {
        (DataType::Int4, ..=32) => Ok(Value::Int4(int() as i32)),
        (DataType::Int8, ..=64) => Ok(Value::Int8(int())),
        _ => Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("{to} out of range"),
        )),
    }
}

/// Only an explicit cast cuts or pads a string.
pub(crate) fn fit(packed: &Packed, wanted: usize, context: CastContext) -> Result<Value> {
    let (given, is_varying) = (length(&packed.bytes), packed.data_type == DataType::Varbit);
    if given == wanted || is_varying && given < wanted {
        Ok(Value::Packed(packed.clone()))
    } else if context == CastContext::Explicit {
        check_length(wanted)?;
        let mut bits = unpack(&packed.bytes);
        bits.resize(wanted, false);
        value(packed.data_type, &bits)
    } else if is_varying {
        let message = format!("bit string too long for type bit varying({wanted})");
        Err(Error::new(sqlstate::STRING_DATA_RIGHT_TRUNCATION, message))
    } else {
        let message = format!("bit string length {given} does not match type bit({wanted})");
        Err(Error::new(sqlstate::STRING_DATA_LENGTH_MISMATCH, message))
    }
}

impl Format for Bits {
    fn parse(&self, text: &str, _: DataType) -> Result<Vec<u8>> {
        let (digits, width, kind) = match text.strip_prefix(['x', 'X']) {
            Some(digits) => (digits, 4, "hexadecimal"),
            None => (text.strip_prefix(['b', 'B']).unwrap_or(text), 1, "binary"),
        };
        check_length(digits.len() * width)?;
        let mut bits = Vec::with_capacity(digits.len() * width);
        for c in digits.chars() {
            let digit = c.to_digit(1 << width).ok_or_else(|| {
                Error::new(
                    sqlstate::INVALID_TEXT_REPRESENTATION,
                    format!("\"{c}\" is not a valid {kind} digit"),
                )
            })?;
            bits.extend(from_byte((digit as u8) << (8 - width), width));
        }
        Ok(pack(&bits))
    }

    fn receive(&self, sent: &[u8], _: DataType) -> Result<Vec<u8>> {
        let (count, bytes) = sent.split_first_chunk().ok_or_else(malformed)?;
        let count = u32::from_be_bytes(*count) as usize;
        if count.div_ceil(8) != bytes.len() {
            return Err(malformed());
        }
        check_length(count)?;
        Ok(pack(&Vec::from_iter(
            bytes
                .iter()
                .flat_map(|byte| from_byte(*byte, 8))
                .take(count),
        )))
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        out.extend(
            unpack(stored)
                .into_iter()
                .map(|bit| if bit { '1' } else { '0' }),
        );
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        out.put_u32(length(stored) as u32);
        out.extend(unpack(stored).chunks(8).map(to_byte));
    }
}
