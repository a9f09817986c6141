//! Turns the bytes of a user's file or stream into text.
//!
//! A byte-order mark selects UTF-8 or UTF-16, and is dropped. Without one, the text has the
//! encoding that the caller names. Nothing is guessed, and nothing is replaced. A NUL character is
//! an error, because UTF-32, and UTF-16 without a mark, would otherwise pass as text with NULs
//! between its letters. Line ends stay as they are.

use std::fmt;

use encoding_rs::DecoderResult;
pub use encoding_rs::{Encoding, UTF_8};

/// More than the longest character, and than what a decoder holds back between pieces.
const SPARE_BYTES: usize = 16;

/// Why the input is not text. Its message repeats nothing of the input, which may be a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecodeError {
    Malformed {
        encoding: &'static Encoding,
        /// The invalid sequence, as far as it is in the latest piece.
        bytes: Vec<u8>,
    },
    Nul,
}

impl DecodeError {
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Malformed { encoding, .. } if *encoding == UTF_8 => {
                "save the text as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8"
            }
            Self::Malformed { .. } => "the text may be truncated, or may mix encodings",
            Self::Nul => {
                "UTF-16 needs a byte-order mark, and UTF-32 is not supported; save the text as \
                 UTF-8, or convert it: iconv -f UTF-16LE -t UTF-8"
            }
        }
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed { encoding, .. } => {
                write!(f, "the text is not valid {}", encoding.name())
            }
            Self::Nul => f.write_str("the text contains a NUL character"),
        }
    }
}

impl std::error::Error for DecodeError {}

/// Decodes a stream. It holds back only an incomplete character or byte-order mark.
pub struct Decoder(encoding_rs::Decoder);

impl Decoder {
    /// `unmarked` is the encoding of input that has no byte-order mark.
    pub fn new(unmarked: &'static Encoding) -> Self {
        Self(unmarked.new_decoder())
    }

    /// Appends the text of the next piece. After an error, `text` ends where the input is invalid.
    ///
    /// The decoder must not be used again after an error, or after the last piece.
    pub fn push(
        &mut self,
        piece: &[u8],
        is_last: bool,
        text: &mut String,
    ) -> Result<(), DecodeError> {
        let start = text.len();
        let converted = self.convert(piece, is_last, text);
        if let Some(offset) = text[start..].find('\0') {
            text.truncate(start + offset);
            return Err(DecodeError::Nul);
        }
        converted
    }

    fn convert(
        &mut self,
        mut piece: &[u8],
        is_last: bool,
        text: &mut String,
    ) -> Result<(), DecodeError> {
        loop {
            text.reserve(piece.len() + SPARE_BYTES);
            let (result, read) = self
                .0
                .decode_to_string_without_replacement(piece, text, is_last);
            match result {
                DecoderResult::InputEmpty => return Ok(()),
                DecoderResult::OutputFull => piece = &piece[read..],
                DecoderResult::Malformed(length, after) => {
                    let end = read.saturating_sub(after.into());
                    return Err(DecodeError::Malformed {
                        encoding: self.0.encoding(),
                        bytes: piece[end.saturating_sub(length.into())..end].to_vec(),
                    });
                }
            }
        }
    }
}

/// Appends a whole input in UTF-8, or in UTF-16 with a byte-order mark. See [`Decoder::push`].
pub fn whole(bytes: &[u8], text: &mut String) -> Result<(), DecodeError> {
    Decoder::new(UTF_8).push(bytes, true, text)
}

#[cfg(test)]
mod tests {
    use encoding_rs::{UTF_16BE, WINDOWS_1252};

    use super::*;

    const TEXT: &str = "a é😀\r\n日本語";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    /// The text and the error's message, which must not depend on how the input is cut.
    fn decoded(bytes: &[u8]) -> (String, Option<String>) {
        let mut text = String::new();
        let message = whole(bytes, &mut text).err().map(|error| error.to_string());
        for size in 1..5 {
            let mut decoder = Decoder::new(UTF_8);
            let mut streamed = String::new();
            let mut pieces = bytes.chunks(size).chain([&[][..]]);
            let ended =
                pieces.try_for_each(|piece| decoder.push(piece, piece.is_empty(), &mut streamed));
            assert_eq!(ended.err().map(|error| error.to_string()), message);
            assert_eq!(streamed, text);
        }
        (text, message)
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        for text in ["", TEXT, &"日".repeat(1000)] {
            let marked = format!("\u{feff}{text}");
            let little = utf16(&marked, u16::to_le_bytes);
            let big = utf16(&marked, u16::to_be_bytes);
            for bytes in [text.into(), marked.into_bytes(), little, big] {
                assert_eq!(decoded(&bytes), (text.to_owned(), None));
            }
        }
    }

    #[test]
    fn invalid_input_ends_the_text_with_an_error() {
        for (bytes, text, cause) in [
            (&b"caf\xe9 au lait"[..], "caf", "not valid UTF-8"),
            (b"a\xc3", "a", "not valid UTF-8"),
            (b"\xef\xbb", "", "not valid UTF-8"),
            (b"\xff\xfea\0b", "a", "not valid UTF-16LE"),
            (b"\xfe\xff\0a\xd8\0\0b", "a", "not valid UTF-16BE"),
            (b"a\0\xe9\0", "a", "NUL"),
            (b"\0a\0b", "", "NUL"),
            (b"\xff\xfe\0\0a\0\0\0", "", "NUL"),
            (b"\0\0\xfe\xff\0\0\0a", "", "NUL"),
        ] {
            let (found, message) = decoded(bytes);
            assert_eq!(found, text, "{bytes:?}");
            assert!(message.unwrap().contains(cause), "{bytes:?}");
        }
    }

    #[test]
    fn a_named_encoding_holds_unless_there_is_a_mark() {
        for (encoding, bytes) in [
            (WINDOWS_1252, &b"\xe9"[..]),
            (WINDOWS_1252, b"\xef\xbb\xbf\xc3\xa9"),
            (UTF_16BE, b"\0\xe9"),
        ] {
            let mut text = String::new();
            Decoder::new(encoding).push(bytes, true, &mut text).unwrap();
            assert_eq!(text, "é");
        }
    }

    #[test]
    fn a_short_piece_is_not_held_back() {
        let mut text = String::new();
        Decoder::new(UTF_8).push(b"a\n", false, &mut text).unwrap();
        assert_eq!(text, "a\n");
    }
}
