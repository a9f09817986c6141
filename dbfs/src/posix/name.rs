//! Names are arbitrary bytes to programs, and text in the tables.
//!
//! Valid UTF-8 is stored as it is. Any other byte `b` is stored as the private-use character
//! U+10FF00 + `b`. A name that contains such a character has that character's bytes escaped.

const ESCAPE_BASE: u32 = 0x10_FF00;

/// The byte that an escape character stands for.
fn escaped_byte(c: char) -> Option<u8> {
    let byte = u8::try_from(u32::from(c).checked_sub(ESCAPE_BASE)?).ok()?;
    (!byte.is_ascii()).then_some(byte)
}

/// The stored form of a name or a path.
pub fn encode(bytes: &[u8]) -> String {
    let escape = |byte: u8| char::from_u32(ESCAPE_BASE + u32::from(byte));
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match escaped_byte(c) {
                Some(_) => text.extend(c.to_string().bytes().filter_map(escape)),
                None => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().copied().filter_map(escape));
    }
    text
}

/// The bytes of a stored name or path.
pub fn decode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        match escaped_byte(c) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_survives_and_text_is_stored_unchanged() {
        let escape = encode(b"\xe9");
        let names = [
            b"R\xe9sa",
            &b"\xff\xc3"[..],
            escape.as_bytes(),
            "é".as_bytes(),
        ];
        for name in names {
            assert_eq!(decode(&encode(name)), name);
        }
        assert_eq!(encode("Résa 100%\\".as_bytes()), "Résa 100%\\");
        assert_ne!(encode(escape.as_bytes()), escape);
    }
}
