//! Makes users' text safe to print: a control character must not act on the terminal, begin a
//! line, or reorder the text around it.
//!
//! The notation is psql's: `\r`, `\x1B`, `\u009B`. JSON output and `dbos fs cat` are exact and do
//! not pass through here.

use std::path::Path;

use unicode_width::UnicodeWidthChar;

const TAB_WIDTH: usize = 8;

/// Escapes every control character except tab, so that the result is one line.
pub fn line(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\t' => escaped.push(c),
            '\n' => escaped.push_str(r"\n"),
            '\r' => escaped.push_str(r"\r"),
            _ if c.is_ascii_control() => escaped.push_str(&format!(r"\x{:02X}", c as u32)),
            _ if c.is_control() || is_layout_control(c) => {
                escaped.push_str(&format!(r"\u{:04X}", c as u32))
            }
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Unicode's `Bidi_Control` characters, and its separators of lines and paragraphs.
fn is_layout_control(c: char) -> bool {
    matches!(c, '\u{61C}' | '\u{200E}' | '\u{200F}' | '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
}

/// Like [`line()`], for the name of a local file.
pub fn path(path: &Path) -> String {
    bytes(path.as_os_str().as_encoded_bytes()).replace('\n', r"\n")
}

/// Like [`line()`], but keeps line feeds.
pub fn lines(text: &str) -> String {
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Like [`lines`], for bytes that may not be UTF-8. An invalid byte is written as `\xFF`.
pub fn bytes(bytes: &[u8]) -> String {
    let mut escaped = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        escaped += &lines(chunk.valid());
        escaped.extend(chunk.invalid().iter().map(|byte| format!(r"\x{byte:02X}")));
    }
    escaped
}

/// Like [`lines`], but also expands tabs to spaces, for text whose width matters.
pub fn aligned(text: &str) -> String {
    let mut expanded = String::with_capacity(text.len());
    let mut column = 0;
    for c in lines(text).chars() {
        if c == '\t' {
            let spaces = TAB_WIDTH - column % TAB_WIDTH;
            expanded.extend(std::iter::repeat_n(' ', spaces));
            column += spaces;
            continue;
        }
        expanded.push(c);
        column = match c {
            '\n' => 0,
            _ => column + c.width().unwrap_or(0),
        };
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_written_as_psql_writes_them() {
        let text = "\x1b[31m\x07\r\x7f\u{9b}é\\\n\0";
        assert_eq!(line(text), r"\x1B[31m\x07\r\x7F\u009Bé\\n\x00");
        assert_eq!(line("a\u{202e}\u{2066}\u{2028}א"), r"a\u202E\u2066\u2028א");
        assert_eq!(lines("a\r\nb\tc"), "a\\r\nb\tc");
        assert_eq!(bytes(b"\x1b\x9b\xc3\xa9\n"), "\\x1B\\x9Bé\n");
        assert_eq!(aligned("日本\tx\n\ty"), "日本    x\n        y");
    }
}
