//! Conversions between text and bytes in a character encoding, and Unicode escapes.

use super::overload::{Overload, f};
use super::{Args, FnCtx};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bytea, Name, Text};
use kernel_sql_types::{DataType, Value, binary};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("boolsend", &[DataType::Bool], Bytea, send),
    f("int2send", &[DataType::Int2], Bytea, send),
    f("int4send", &[DataType::Int4], Bytea, send),
    f("int8send", &[DataType::Int8], Bytea, send),
    f("float4send", &[DataType::Float4], Bytea, send),
    f("float8send", &[DataType::Float8], Bytea, send),
    f("numeric_send", &[DataType::Numeric], Bytea, send),
    f("textsend", &[DataType::Text], Bytea, send),
    f("uuid_send", &[DataType::Uuid], Bytea, send),
    f("date_send", &[DataType::Date], Bytea, send),
    f("timestamp_send", &[DataType::Timestamp], Bytea, send),
    f("timestamptz_send", &[DataType::Timestamptz], Bytea, send),
    f("bit_send", &[DataType::Bit], Bytea, send),
    f("varbit_send", &[DataType::Varbit], Bytea, send),
    f("inet_send", &[DataType::Inet], Bytea, send),
    f("cidr_send", &[DataType::Cidr], Bytea, send),
    f("convert_from", &[Bytea, Name], Text, convert_from).stable(),
    f("convert_to", &[Text, Name], Bytea, |args, _| encode(args.text(0)?, args.text(1)?)).stable(),
    f("convert", &[Bytea, Name, Name], Bytea, convert).stable(),
    f("getdatabaseencoding", &[], Name, |_, _| Ok("UTF8".into())).stable(),
    f("unistr", &[Text], Text, unistr),
];

/// The characters of the bytes from 0x80 to 0x9f in Windows-1252. NUL marks an unused byte.
const WINDOWS_1252: &str = "€\0‚ƒ„…†‡ˆ‰Š‹Œ\0Ž\0\0‘’“”•–—˜™š›œ\0žŸ";
/// How the names of PostgreSQL's other encodings begin.
const OTHER_ENCODINGS: [&str; 12] = [
    "latin", "iso8859", "win", "euc", "koi8", "sjis", "shiftjis", "big5", "gb", "uhc", "johab",
    "mule",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Latin1,
    Windows1252,
}

impl Encoding {
    fn named(name: &str) -> Result<Self> {
        let plain = name
            .replace(|c: char| !c.is_ascii_alphanumeric(), "")
            .to_ascii_lowercase();
        match plain.as_str() {
            "utf8" | "unicode" | "sqlascii" => Ok(Self::Utf8),
            "latin1" | "iso88591" => Ok(Self::Latin1),
            "win1252" | "windows1252" => Ok(Self::Windows1252),
            _ if OTHER_ENCODINGS.iter().any(|start| plain.starts_with(start)) => {
                Err(Error::unsupported(format!("encoding {name}"))
                    .hint("use UTF8, LATIN1 or WIN1252"))
            }
            _ => Err(Error::invalid_parameter(format!(
                "invalid encoding name \"{name}\""
            ))),
        }
    }

    /// The character of a byte in a single-byte encoding.
    fn character(self, byte: u8) -> Option<char> {
        match (self, byte) {
            (Self::Windows1252, 0x80..0xa0) => WINDOWS_1252
                .chars()
                .nth(usize::from(byte - 0x80))
                .filter(|c| *c != '\0'),
            _ => Some(char::from(byte)),
        }
    }
}

fn decode(bytes: &[u8], name: &str) -> Result<String> {
    let invalid = |byte: u8| {
        Error::new(
            sqlstate::CHARACTER_NOT_IN_REPERTOIRE,
            format!("invalid byte sequence for encoding \"{name}\": 0x{byte:02x}"),
        )
    };
    let untranslatable = |byte: u8| {
        let message = format!(
            "byte 0x{byte:02x} in encoding \"{name}\" has no equivalent in encoding \"UTF8\""
        );
        Error::new(sqlstate::UNTRANSLATABLE_CHARACTER, message)
    };
    match Encoding::named(name)? {
        _ if bytes.contains(&0) => Err(invalid(0)),
        Encoding::Utf8 => match std::str::from_utf8(bytes) {
            Ok(text) => Ok(text.to_string()),
            Err(error) => Err(invalid(bytes[error.valid_up_to()])),
        },
        single => bytes
            .iter()
            .map(|byte| single.character(*byte).ok_or_else(|| untranslatable(*byte)))
            .collect(),
    }
}

fn encode(text: &str, name: &str) -> Result<Value> {
    let encoding = Encoding::named(name)?;
    if encoding == Encoding::Utf8 {
        return Ok(Value::bytea(text.as_bytes().to_vec()));
    }
    let byte = |c: char| {
        let mut candidates = u8::try_from(c).into_iter().chain(0x80..0xa0);
        candidates
            .find(|byte| encoding.character(*byte) == Some(c))
            .ok_or_else(|| {
                Error::new(
                    sqlstate::UNTRANSLATABLE_CHARACTER,
                    format!("character \"{c}\" has no equivalent in encoding \"{name}\""),
                )
            })
    };
    text.chars()
        .map(byte)
        .collect::<Result<Vec<u8>>>()
        .map(Value::bytea)
}

fn convert_from(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    decode(args.bytes(0)?, args.text(1)?).map(Value::from)
}

fn convert(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    encode(&decode(args.bytes(0)?, args.text(1)?)?, args.text(2)?)
}

/// Replaces `\XXXX`, `\+XXXXXX`, `\uXXXX` and `\UXXXXXXXX`. Surrogates must come in pairs.
fn unistr(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let invalid = || Error::syntax("invalid Unicode escape");
    let (mut units, mut rest) = (Vec::<u16>::new(), args.text(0)?);
    while let Some((before, after)) = rest.split_once('\\') {
        units.extend(before.encode_utf16());
        let (start, end) = match after.as_bytes().first() {
            Some(b'\\') => (1, 1),
            Some(b'u') => (1, 5),
            Some(b'+') => (1, 7),
            Some(b'U') => (1, 9),
            _ => (0, 4),
        };
        let digits = after
            .get(start..end)
            .filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let code = u32::from_str_radix(digits.ok_or_else(invalid)?, 16).unwrap_or('\\'.into());
        match (u16::try_from(code), char::from_u32(code)) {
            (Ok(unit @ 1..), _) => units.push(unit),
            (Err(_), Some(c)) => units.extend_from_slice(c.encode_utf16(&mut [0; 2])),
            _ => {
                return Err(Error::invalid_parameter(format!(
                    "invalid Unicode code point: {code:04X}"
                )));
            }
        }
        rest = &after[end..];
    }
    units.extend(rest.encode_utf16());
    let text = String::from_utf16(&units);
    text.map(Value::from)
        .map_err(|_| Error::syntax("invalid Unicode surrogate pair"))
}

/// A value in the protocol's binary format.
fn send(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut out = Default::default();
    binary::to_binary(&args[0], &mut out);
    Ok(Value::Bytea(out.freeze()))
}
