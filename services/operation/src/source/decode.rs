//! Turns the bytes of a script into text, or into an error that names the line.

use dbos_text::decode::{self, DecodeError, UTF_8};

use super::Source;
use crate::Result;

/// Decodes a script. `file` is its name in error messages.
pub fn decode(bytes: &[u8], file: Option<String>) -> Result<Source> {
    let mut text = String::new();
    let decoded = decode::whole(bytes, &mut text);
    let source = Source::new(text, file);
    let Err(error) = decoded else {
        return Ok(source);
    };
    let message = match &error {
        DecodeError::Malformed { encoding, bytes } if *encoding == UTF_8 && !bytes.is_empty() => {
            format!("byte 0x{:02X} is not valid UTF-8", bytes[0])
        }
        _ => error.to_string(),
    };
    Err(source.error(source.text.len(), message).hint(error.hint()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(bytes: &[u8]) -> String {
        decode(bytes, Some("a.sql".into())).unwrap_err().message
    }

    #[test]
    fn utf16_needs_a_byte_order_mark() {
        assert_eq!(decode(b"\xff\xfea\0", None).unwrap().text, "a");
        let hint = decode(b"a\0b\0", None).unwrap_err().hint.unwrap();
        assert!(hint.contains("byte-order mark"), "{hint}");
        assert_eq!(decode(b"", None).unwrap().text, "");
    }

    #[test]
    fn undecodable_input_is_an_error_with_its_line() {
        let latin1 = message(b"SELECT 1;\r\nSELECT 'caf\xe9';");
        assert!(latin1.starts_with("a.sql:2: byte 0xE9 is not"), "{latin1}");
        assert!(message(b"--\n\nx\0").starts_with("a.sql:3: the text contains a NUL"));
        let cut = message(b"\xff\xfea\0\n\0b");
        assert!(
            cut.starts_with("a.sql:2: the text is not valid UTF-16"),
            "{cut}"
        );
    }
}
