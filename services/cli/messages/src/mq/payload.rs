//! Reads payloads from an argument, a file or standard input.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Cursor, IsTerminal, Read};
use std::path::Path;

use cli_console::exit::tell;
use dbos_operation::{Failure, Result};
use dbos_text::decode::{Decoder, UTF_8};
use ipc::mq::PAYLOAD_BYTES_MAX;

const CHUNK_BYTES: usize = 256 << 10;

pub type Source = Box<dyn Read + Send>;

/// `text`, or else `file`. A dash, or neither, is standard input.
pub fn open(text: Option<&OsStr>, file: Option<&Path>) -> Result<Source> {
    if let Some(text) = text.filter(|text| *text != "-") {
        return Ok(Box::new(Cursor::new(text.as_encoded_bytes().to_vec())));
    }
    if let Some(path) = file.filter(|path| *path != Path::new("-")) {
        let file = File::open(path).map_err(|error| Failure::of_file(path, &error))?;
        return Ok(Box::new(file));
    }
    if io::stdin().is_terminal() {
        tell("reading standard input; end it with Ctrl-D");
    }
    Ok(Box::new(io::stdin()))
}

/// All bytes of a source that has at most `most`.
pub fn whole(source: Source, most: usize) -> Result<Vec<u8>> {
    let mut payload = Vec::new();
    source
        .take(most as u64 + 1)
        .read_to_end(&mut payload)
        .map_err(unreadable)?;
    match payload.len() > most {
        true => Err(Failure::new(format!(
            "the payload has more than {most} bytes, which is the limit"
        ))
        .hint("store the data with `dbos fs put`, and send its path")),
        false => Ok(payload),
    }
}

fn unreadable(error: io::Error) -> Failure {
    Failure::new(format!("cannot read the payload: {error}"))
}

/// Splits text at LF, CRLF or CR into lines of UTF-8, and skips empty lines.
pub struct Lines {
    source: Source,
    decoder: Decoder,
    line: Vec<u8>,
    is_over: bool,
}

impl Lines {
    pub fn new(source: Source) -> Self {
        Self {
            source,
            decoder: Decoder::new(UTF_8),
            line: Vec::new(),
            is_over: false,
        }
    }

    /// The lines that one read completes, so that a slow writer's lines are not held back. `None` at
    /// the end.
    pub fn read(&mut self) -> Result<Option<Vec<Vec<u8>>>> {
        if self.is_over {
            return Ok(None);
        }
        let mut chunk = vec![0; CHUNK_BYTES];
        let length = self.source.read(&mut chunk).map_err(unreadable)?;
        self.is_over = length == 0;
        let mut text = String::new();
        self.decoder
            .push(&chunk[..length], self.is_over, &mut text)
            .map_err(|error| Failure::new(&error).hint(error.hint()))?;
        let mut lines = Vec::new();
        let end = self.is_over.then_some(b'\n');
        for byte in text.bytes().chain(end) {
            match byte {
                b'\n' | b'\r' if self.line.is_empty() => {}
                b'\n' | b'\r' => lines.push(std::mem::take(&mut self.line)),
                _ if self.line.len() == PAYLOAD_BYTES_MAX => {
                    return Err(Failure::new(format!(
                        "a line has more than {PAYLOAD_BYTES_MAX} bytes, which is the limit"
                    )));
                }
                _ => self.line.push(byte),
            }
        }
        Ok(Some(lines))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one byte per read.
    struct Slow(std::vec::IntoIter<u8>);

    impl Read for Slow {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            Ok(self.0.next().map(|byte| buffer[0] = byte).map_or(0, |()| 1))
        }
    }

    fn split(source: Source) -> Result<Vec<Vec<u8>>> {
        let (mut lines, mut all) = (Lines::new(source), Vec::new());
        while let Some(some) = lines.read()? {
            all.extend(some);
        }
        Ok(all)
    }

    #[test]
    fn line_ends_and_encodings_give_the_same_messages() {
        let utf16 = |bytes: fn(u16) -> [u8; 2]| {
            "\u{feff}é\r\n😀 b".encode_utf16().flat_map(bytes).collect()
        };
        let texts = ["é\n😀 b\n", "é\r\n\r\n😀 b", "é\r😀 b\r", "\u{feff}é\n😀 b"];
        let inputs = texts.map(Vec::from).into_iter();
        for input in inputs.chain([utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]) {
            let expected = ["é".as_bytes(), "😀 b".as_bytes()];
            assert_eq!(
                split(Box::new(Cursor::new(input.clone()))).unwrap(),
                expected
            );
            assert_eq!(split(Box::new(Slow(input.into_iter()))).unwrap(), expected);
        }
    }

    #[test]
    fn an_endless_line_and_invalid_text_are_refused() {
        assert!(
            split(Box::new(io::repeat(b'x')))
                .unwrap_err()
                .message
                .contains("limit")
        );
        for (input, cause) in [
            (&b"\xff\xfea"[..], "not valid UTF-16"),
            (b"a\0\n\0b\0\n\0", "NUL"),
            (b"caf\xe9\n", "not valid UTF-8"),
        ] {
            let message = split(Box::new(Cursor::new(input))).unwrap_err().message;
            assert!(message.contains(cause), "{message}");
        }
    }
}
