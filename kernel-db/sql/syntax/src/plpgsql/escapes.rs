//! The backslash escapes of a string such as `E'\x41\n'`.

use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::invalid_utf8;

/// Appends the value of the escape at the start of `text`, which follows a backslash. Returns the
/// escape's length.
pub fn unescape(text: &str, out: &mut Vec<u8>) -> Result<usize> {
    let Some(first) = text.chars().next() else {
        return Ok(0);
    };
    let (value, length) = match first {
        '0'..='7' | 'x' => {
            let (skipped, radix, most) = if first == 'x' { (1, 16, 2) } else { (0, 8, 3) };
            let (byte, digits) = number(&text[skipped..], radix, most);
            out.push(if digits == 0 { b'x' } else { byte as u8 });
            return Ok(skipped + digits);
        }
        'u' | 'U' => unicode(text)?,
        'b' => ('\u{8}', 1),
        'f' => ('\u{c}', 1),
        'n' => ('\n', 1),
        'r' => ('\r', 1),
        't' => ('\t', 1),
        other => (other, other.len_utf8()),
    };
    out.extend_from_slice(value.encode_utf8(&mut [0; 4]).as_bytes());
    Ok(length)
}

/// The text of a string whose escapes may have given any bytes.
pub fn checked(bytes: Vec<u8>) -> Result<String> {
    let text = String::from_utf8(bytes).ok().filter(|t| !t.contains('\0'));
    text.ok_or_else(invalid_utf8)
}

/// The value and the count of the first digits of `text`.
fn number(text: &str, radix: u32, most: usize) -> (u32, usize) {
    let digits = text.chars().take(most).map_while(|c| c.to_digit(radix));
    digits.fold((0, 0), |(value, count), digit| {
        (value * radix + digit, count + 1)
    })
}

/// One Unicode escape, or the two of a surrogate pair, and their length.
fn unicode(text: &str) -> Result<(char, usize)> {
    let (mut code, mut length) = code_point(text)?;
    if (0xd800..0xdc00).contains(&code)
        && let Some(rest) = text[length..].strip_prefix('\\')
        && let Ok((low @ 0xdc00..0xe000, more)) = code_point(rest)
    {
        code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
        length += 1 + more;
    }
    let value = char::from_u32(code).filter(|c| *c != '\0');
    let value = value.ok_or_else(|| Error::syntax("invalid Unicode escape value"))?;
    Ok((value, length))
}

fn code_point(text: &str) -> Result<(u32, usize)> {
    let wanted = if text.starts_with('u') { 4 } else { 8 };
    match text
        .strip_prefix(['u', 'U'])
        .map(|rest| number(rest, 16, wanted))
    {
        Some((code, digits)) if digits == wanted => Ok((code, 1 + digits)),
        _ => Err(
            Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid Unicode escape")
                .hint("Unicode escapes must be \\uXXXX or \\UXXXXXXXX."),
        ),
    }
}
