//! The text of a script, and error messages that point into it.

mod decode;

use std::fmt::Display;

use dbos_text::escape;
use unicode_width::UnicodeWidthStr;

use crate::Failure;
pub use decode::decode;

pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Characters of a long line that are shown on each side of the error.
const CONTEXT_CHARS: usize = 80;

#[derive(Debug)]
pub struct Source {
    pub text: String,
    /// The file's name, if the script came from a file.
    file: Option<String>,
}

impl Source {
    pub fn new(mut text: String, file: Option<String>) -> Self {
        if text.starts_with(BYTE_ORDER_MARK) {
            text.remove(0);
        }
        Self { text, file }
    }

    pub fn is_file(&self) -> bool {
        self.file.is_some()
    }

    /// CR alone ends lines only in a script without LF, so that numbers match those of editors.
    fn line_end(&self) -> char {
        if self.text.contains('\n') { '\n' } else { '\r' }
    }

    /// The line, counted from 1, of byte offset `at`. This scans the text: use it for errors only.
    pub fn line(&self, at: usize) -> usize {
        self.text[..at].matches(self.line_end()).count() + 1
    }

    /// An error at byte offset `at`.
    pub fn error(&self, at: usize, message: impl Display) -> Failure {
        self.point_at(at, Failure::new(message))
    }

    /// Adds the file, the line and a caret under byte offset `at` to a failure.
    pub fn point_at(&self, at: usize, failure: Failure) -> Failure {
        let before = self.text[..at].rsplit(self.line_end()).next();
        let after = self.text[at..].split(['\n', '\r']).next();
        let (before, after) = (before.unwrap_or(""), after.unwrap_or(""));
        let before = match before.char_indices().nth_back(CONTEXT_CHARS) {
            Some((cut, _)) => format!("...{}", &before[cut..]),
            None => before.to_owned(),
        };
        let after = match after.char_indices().nth(CONTEXT_CHARS) {
            Some((cut, _)) => format!("{}...", &after[..cut]),
            None => after.to_owned(),
        };
        let before = format!("line {}: {before}", self.line(at));
        let indent = " ".repeat(escape::aligned(&before).width());
        let line = escape::aligned(&(before + &after));
        self.annotate(at, failure, format!("{line}\n{indent}^"))
    }

    /// Puts `FILE:LINE:` before a failure's message, and `place` below it.
    pub fn annotate(&self, at: usize, mut failure: Failure, place: String) -> Failure {
        if let Some(file) = &self.file {
            let prefix = format!("{}:{}: ", escape::line(file), self.line(at));
            failure.message.insert_str(0, &prefix);
        }
        failure.details.extend(place.lines().map(str::to_owned));
        failure
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pointed(text: &str) -> String {
        let source = Source::new(text.into(), None);
        source.error(text.find('!').unwrap(), "bad").to_string()
    }

    #[test]
    fn the_caret_is_under_the_error_with_any_line_end() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["a", "日\t!b", "c"].join(end);
            let expected = "bad\nline 2: 日      !b\n                ^";
            assert_eq!(pointed(&text), expected, "{end:?}");
        }
    }

    #[test]
    fn a_long_line_is_shortened_around_the_error() {
        let message = pointed(&format!("{0}!{0}", "é".repeat(10_000)));
        let lines: Vec<Vec<char>> = message.lines().map(|l| l.chars().collect()).collect();
        assert!(lines[1].len() < 200);
        assert_eq!(lines[1][lines[2].len() - 1], '!');
    }
}
