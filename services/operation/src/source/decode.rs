//! Turns the bytes of a script into text.
//!
//! Scripts are UTF-8 or UTF-16. A single-byte encoding cannot be recognised reliably, so it is an
//! error that names the line. Line ends are left as they are, because they may be inside a string.

use super::Source;
use crate::Result;

const CONVERT: &str = "save the script as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8";

/// Decodes a script. `file` is its name in error messages.
pub fn decode(bytes: &[u8], file: Option<String>) -> Result<Source> {
    let (text, problem) = match bytes {
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => {
            let hint = "convert it: iconv -f UTF-32 -t UTF-8";
            (String::new(), Some(("the script is UTF-32".into(), hint)))
        }
        // Without a byte-order mark, UTF-16 shows by the zero byte of its first ASCII character.
        [0xFF, 0xFE, ..] | [1..0x80, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xFE, 0xFF, ..] | [0, 1..0x80, ..] => utf16(bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    };
    let source = Source::new(text, file);
    if let Some(at) = source.text.find('\0') {
        return Err(source.error(at, "the script contains a NUL character"));
    }
    match problem {
        Some((message, hint)) => Err(source.error(source.text.len(), message).hint(hint)),
        None => Ok(source),
    }
}

/// The text up to the first invalid byte, and the message and hint for that byte.
type Decoded = (String, Option<(String, &'static str)>);

fn utf8(bytes: &[u8]) -> Decoded {
    let Some(chunk) = bytes.utf8_chunks().next() else {
        return (String::new(), None);
    };
    let problem = |byte| (format!("byte 0x{byte:02X} is not valid UTF-8"), CONVERT);
    (chunk.valid().into(), chunk.invalid().first().map(problem))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Decoded {
    let (pairs, odd_byte) = bytes.as_chunks();
    let chars = char::decode_utf16(pairs.iter().copied().map(unit));
    let text: String = chars.map_while(|c| c.ok()).collect();
    let valid = odd_byte.is_empty() && text.encode_utf16().count() == pairs.len();
    let hint = "the file may be truncated, or may mix encodings";
    let problem = (!valid).then(|| ("the script is not valid UTF-16".into(), hint));
    (text, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(bytes: &[u8]) -> String {
        decode(bytes, Some("a.sql".into())).unwrap_err().message
    }

    #[test]
    fn utf8_and_utf16_are_read_with_and_without_a_byte_order_mark() {
        let script = "SELECT 'é😀';\r\n";
        for text in [script.to_owned(), format!("\u{feff}{script}")] {
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [little, big, text.into_bytes()] {
                assert_eq!(decode(&bytes, None).unwrap().text, script);
            }
        }
        assert_eq!(decode(b"", None).unwrap().text, "");
    }

    #[test]
    fn undecodable_input_is_an_error_with_its_line() {
        let latin1 = message(b"SELECT 1;\r\nSELECT 'caf\xe9';");
        assert!(latin1.starts_with("a.sql:2: byte 0xE9 is not"), "{latin1}");
        assert!(message(b"--\n\nx\0").starts_with("a.sql:3: the script contains a NUL"));
        assert!(message(b"a\0\n\0b").starts_with("a.sql:2: the script is not valid UTF-16"));
        assert!(message(b"a\0\0\xd8b\0").contains("not valid UTF-16"));
        assert!(message(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
    }
}
