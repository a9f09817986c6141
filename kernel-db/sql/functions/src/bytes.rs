//! Functions between texts, byte strings and digits.

use super::overload::{Overload, f};
use super::{Args, FnCtx, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bytea, Int4, Int8, Text};
use kernel_sql_types::{Value, text};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("md5", &[Text], Text, md5),
    f("md5", &[Bytea], Text, md5),
    f("to_hex", &[Int4], Text, to_hex),
    f("to_hex", &[Int8], Text, to_hex),
    f("encode", &[Bytea, Text], Text, encode),
    f("decode", &[Text, Text], Bytea, decode),
    f("get_byte", &[Bytea, Int4], Int4, get_byte),
    f("set_byte", &[Bytea, Int4, Int4], Bytea, set_byte),
    f("get_bit", &[Bytea, Int8], Int4, get_bit),
    f("set_bit", &[Bytea, Int8, Int4], Bytea, set_bit),
    f("bit_count", &[Bytea], Int8, bit_count),
    f("btrim", &[Bytea, Bytea], Bytea, |args, _| trim(args, true, true)),
    f("ltrim", &[Bytea, Bytea], Bytea, |args, _| trim(args, true, false)),
    f("rtrim", &[Bytea, Bytea], Bytea, |args, _| trim(args, false, true)),
    f("strpos", &[Bytea, Bytea], Int4, position),
];

fn md5(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let digest = match args {
        [Value::Text(text)] => md5::compute(text.as_bytes()),
        [Value::Bytea(bytes)] => md5::compute(bytes),
        _ => return Err(mismatch(args)),
    };
    Ok(format!("{digest:x}").into())
}

fn to_hex(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Int4(number)] => Ok(format!("{number:x}").into()),
        [Value::Int8(number)] => Ok(format!("{number:x}").into()),
        _ => Err(mismatch(args)),
    }
}

/// The second argument as an index from 0, below `length`.
fn index(args: &[Value], length: usize) -> Result<usize> {
    let index = args.int(1)?;
    usize::try_from(index)
        .ok()
        .filter(|index| *index < length)
        .ok_or_else(|| {
            let last = length as i64 - 1;
            Error::new(
                sqlstate::ARRAY_SUBSCRIPT_ERROR,
                format!("index {index} out of valid range, 0..{last}"),
            )
        })
}

fn get_byte(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let bytes = args.bytes(0)?;
    Ok(Value::Int4(bytes[index(args, bytes.len())?].into()))
}

fn set_byte(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut bytes = args.bytes(0)?.to_vec();
    let index = index(args, bytes.len())?;
    bytes[index] = args.int(2)? as u8;
    Ok(bytes.into())
}

/// Within a byte, bits count from the least significant one.
fn get_bit(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let bytes = args.bytes(0)?;
    let index = index(args, 8 * bytes.len())?;
    Ok(Value::Int4((bytes[index / 8] >> (index % 8) & 1).into()))
}

fn set_bit(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut bytes = args.bytes(0)?.to_vec();
    let index = index(args, 8 * bytes.len())?;
    match args.int(2)? {
        0 => bytes[index / 8] &= !(1 << (index % 8)),
        1 => bytes[index / 8] |= 1 << (index % 8),
        _ => {
            return Err(Error::invalid_parameter("new bit must be 0 or 1"));
        }
    }
    Ok(bytes.into())
}

fn bit_count(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int8(
        args.bytes(0)?
            .iter()
            .map(|byte| i64::from(byte.count_ones()))
            .sum(),
    ))
}

fn trim(args: &[Value], left: bool, right: bool) -> Result<Value> {
    let mut unwanted = [false; 256];
    args.bytes(1)?
        .iter()
        .for_each(|byte| unwanted[usize::from(*byte)] = true);
    let is_unwanted = |byte: &&u8| unwanted[usize::from(**byte)];
    let bytes = args.bytes(0)?;
    let bytes = &bytes[bytes
        .iter()
        .take_while(|byte| left && is_unwanted(byte))
        .count()..];
    let trailing = bytes
        .iter()
        .rev()
        .take_while(|byte| right && is_unwanted(byte))
        .count();
    Ok(bytes[..bytes.len() - trailing].to_vec().into())
}

/// Counts from 1; 0 if the part does not occur. As texts of one character per byte, the two get the
/// standard library's linear search.
fn position(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let widen = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
    let whole = widen(args.bytes(0)?);
    let found = whole.find(&widen(args.bytes(1)?));
    Ok(Value::Int4(
        found.map_or(0, |at| whole[..at].chars().count() as i32 + 1),
    ))
}

fn encode(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let [Value::Bytea(bytes), Value::Text(format)] = args else {
        return Err(mismatch(args));
    };
    let mut out = String::new();
    match format.to_ascii_lowercase().as_str() {
        "hex" => text::write_hex(bytes, &mut out),
        "base64" => write_base64(bytes, &mut out),
        "escape" => {
            for byte in bytes {
                match byte {
                    0 | 0x80.. => out.push_str(&format!("\\{byte:03o}")),
                    b'\\' => out.push_str("\\\\"),
                    _ => out.push(char::from(*byte)),
                }
            }
        }
        _ => return Err(unknown_encoding(format)),
    }
    Ok(out.into())
}

fn decode(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (data, format) = (args.text(0)?, args.text(1)?);
    let bytes = match format.to_ascii_lowercase().as_str() {
        "hex" => text::parse_hex(data)?,
        "base64" => parse_base64(data)?,
        "escape" => text::parse_escaped(data).ok_or_else(|| {
            Error::new(
                sqlstate::INVALID_TEXT_REPRESENTATION,
                "invalid input syntax for type bytea",
            )
        })?,
        _ => return Err(unknown_encoding(format)),
    };
    Ok(Value::bytea(bytes))
}

fn unknown_encoding(format: &str) -> Error {
    Error::invalid_parameter(format!("unrecognized encoding: \"{format}\""))
}

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// Lines of 76 characters, as PostgreSQL writes them (RFC 2045).
fn write_base64(bytes: &[u8], out: &mut String) {
    for (at, group) in bytes.chunks(3).enumerate() {
        let bits = group
            .iter()
            .fold(0_u32, |bits, byte| bits << 8 | u32::from(*byte))
            << (8 * (3 - group.len()));
        for place in 0..4 {
            if place <= group.len() {
                out.push(char::from(BASE64[(bits >> (18 - 6 * place) & 63) as usize]));
            } else {
                out.push('=');
            }
        }
        // A full line is ended even if it is the last.
        if at % 19 == 18 && group.len() == 3 {
            out.push('\n');
        }
    }
}

fn parse_base64(data: &str) -> Result<Vec<u8>> {
    let invalid_end = || {
        Error::invalid_parameter("invalid base64 end sequence")
            .hint("Input data is missing padding, is truncated, or is otherwise corrupted.")
    };
    let mut out = Vec::with_capacity(data.len() / 4 * 3);
    let (mut bits, mut places, mut padding) = (0_u32, 0, 0);
    for c in data.bytes().filter(|c| !c.is_ascii_whitespace()) {
        if c == b'=' {
            padding += 1;
            continue;
        }
        let value = BASE64.iter().position(|known| *known == c).ok_or_else(|| {
            let message = format!(
                "invalid symbol \"{}\" found while decoding base64 sequence",
                char::from(c)
            );
            Error::invalid_parameter(message)
        })?;
        if padding > 0 {
            return Err(Error::invalid_parameter(
                "unexpected \"=\" while decoding base64 sequence",
            ));
        }
        bits = bits << 6 | value as u32;
        places += 1;
        if places == 4 {
            out.extend_from_slice(&bits.to_be_bytes()[1..]);
            (bits, places) = (0, 0);
        }
    }
    match (places, padding) {
        (0, 0) => {}
        (2, 2) => out.push((bits >> 4) as u8),
        (3, 1) => out.extend_from_slice(&[(bits >> 10) as u8, (bits >> 2) as u8]),
        _ => return Err(invalid_end()),
    }
    Ok(out)
}
