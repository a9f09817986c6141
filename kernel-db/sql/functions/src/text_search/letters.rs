//! Classes of characters, as in a PostgreSQL database with a UTF-8 locale.
//!
//! They do not depend on the database, so an index and a query always agree.

use std::sync::LazyLock;

use regex::Regex;

fn is_in(class: &Regex, c: char) -> bool {
    class.is_match(c.encode_utf8(&mut [0; 4]))
}

/// The digits of other scripts count as letters.
pub(crate) fn is_letter(c: char) -> bool {
    static DIGIT: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\d").expect("a valid class"));
    c.is_alphabetic() || !c.is_ascii() && c.is_numeric() && is_in(&DIGIT, c)
}

pub(crate) fn is_alphanumeric(c: char) -> bool {
    c.is_ascii_digit() || is_letter(c)
}

/// A letter, a digit or a combining mark. A mark cannot start a word.
pub(crate) fn continues_word(c: char) -> bool {
    static MARK: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\pM").expect("a valid class"));
    is_alphanumeric(c) || !c.is_ascii() && is_in(&MARK, c)
}

/// Maps one character to one, whatever its neighbours are.
pub(crate) fn lower(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}
