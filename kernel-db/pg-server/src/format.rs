//! Formats of parameters and result columns: text and binary.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use super::errors::protocol;
use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::invalid_utf8;
use kernel_sql_types::{DataType, Value, array, binary, text};

/// Which values are binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formats {
    All(bool),
    Each(Rc<[bool]>),
}

impl Formats {
    pub const TEXT: Formats = Formats::All(false);

    /// From the format codes of a Bind, as they came: none (all text), one for all, or one for each of `count` values.
    pub fn from_codes(codes: &[[u8; 2]], count: usize, what: &str) -> Result<Self> {
        let one = |code: &[u8; 2]| match i16::from_be_bytes(*code) {
            0 => Ok(false),
            1 => Ok(true),
            code => Err(Error::invalid_parameter(format!(
                "unsupported format code: {code}"
            ))),
        };
        match codes {
            [] => Ok(Self::TEXT),
            [code] => Ok(Self::All(one(code)?)),
            [code, others @ ..] if codes.len() == count && others.iter().all(|c| c == code) => {
                Ok(Self::All(one(code)?))
            }
            codes if codes.len() == count => {
                Ok(Self::Each(codes.iter().map(one).collect::<Result<_>>()?))
            }
            codes => Err(protocol(format!(
                "bind message has {} {what} formats but {count} {what}s",
                codes.len()
            ))),
        }
    }

    pub fn binary(&self, n: usize) -> bool {
        match self {
            Formats::All(binary) => *binary,
            Formats::Each(each) => each.get(n).copied().unwrap_or(false),
        }
    }
}

/// Byte strings from here on, and arrays as long, share the memory of the message they came in, which
/// lives as long as the call. A shorter one costs less to copy than a new input buffer does.
pub(super) const SHARED_BYTES_MIN: usize = 4 << 10;

/// A parameter's value from its bytes.
pub fn decode(bytes: &Bytes, data_type: DataType, binary: bool) -> Result<Value> {
    let is_long = binary && bytes.len() >= SHARED_BYTES_MIN;
    match data_type {
        DataType::Bytea if is_long => Ok(Value::Bytea(bytes.clone())),
        DataType::Array(_) if is_long => array::from_shared_binary(bytes, data_type),
        _ => decode_copy(bytes, data_type, binary),
    }
}

/// As [`decode`], into memory of its own.
pub fn decode_copy(bytes: &[u8], data_type: DataType, binary: bool) -> Result<Value> {
    let character = matches!(
        data_type,
        DataType::Text | DataType::Varchar | DataType::Unknown
    );
    if (character || !binary) && bytes.contains(&0) {
        return Err(invalid_utf8());
    }
    if binary {
        return binary::from_binary(bytes, data_type);
    }
    text::from_text(
        std::str::from_utf8(bytes).map_err(|_| invalid_utf8())?,
        data_type,
    )
}

/// Appends a value that is not NULL.
pub fn encode(out: &mut BytesMut, value: &Value, binary: bool) {
    match value {
        Value::Text(text) => out.extend_from_slice(text.as_bytes()),
        value if binary => binary::to_binary(value, out),
        Value::Int4(number) => put_decimal(out, i64::from(*number)),
        Value::Int8(number) => put_decimal(out, *number),
        value => {
            let mut text = String::new();
            text::write_text(value, &mut text);
            out.extend_from_slice(text.as_bytes());
        }
    }
}

fn put_decimal(out: &mut BytesMut, number: i64) {
    out.extend_from_slice(text::int_digits(number, &mut [0; 20]));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_byte_strings_share_their_message() {
        for (length, shared) in [(SHARED_BYTES_MIN - 1, false), (SHARED_BYTES_MIN, true)] {
            let sent = Bytes::from(vec![7; length]);
            let Value::Bytea(value) = decode(&sent, DataType::Bytea, true).unwrap() else {
                panic!("another type");
            };
            assert_eq!(value, sent);
            assert_eq!(value.as_ptr() == sent.as_ptr(), shared);
        }
    }

    #[test]
    fn byte_strings_of_long_arrays_share_their_message() {
        for (blocks, shared) in [(3, false), (4, true)] {
            let items = vec![Value::bytea(vec![7_u8; 1 << 10]); blocks];
            let mut sent = BytesMut::new();
            let value = array::value(DataType::Bytea, items).unwrap();
            encode(&mut sent, &value, true);
            let sent = sent.freeze();
            let read = decode(&sent, DataType::Bytea.array_of(), true).unwrap();
            assert_eq!(read, value);
            let Some([Value::Bytea(first), ..]) = array::items(&read).map(|items| &items[..])
            else {
                panic!("other values");
            };
            assert_eq!(sent.as_ptr_range().contains(&first.as_ptr()), shared);
        }
    }
}
