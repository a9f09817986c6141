//! The case of letters beyond ASCII, and the mark that makes a pattern know them.
//!
//! Each letter maps to one letter, as with the C library: `ß` has no upper case. Stored keys depend
//! on these mappings, so they are limited to the letters of Unicode 14, whose pairs never change.
//!
//! The binder decides how a pattern treats letters, and puts a [`Mode::mark`] before it. The choice
//! thus reaches each executor with the pattern itself.

/// Ranges without unassigned code points. They contain every letter that has another case.
#[rustfmt::skip]
const CASED: &[(u32, u32)] = &[
    (0x41, 0x29e), (0x345, 0x377), (0x37b, 0x37f), (0x386, 0x38a), (0x38c, 0x38c), (0x38e, 0x3a1),
    (0x3a3, 0x52f), (0x531, 0x556), (0x561, 0x587), (0x10a0, 0x10c5), (0x10c7, 0x10c7),
    (0x10cd, 0x10cd), (0x10d0, 0x10ff), (0x13a0, 0x13f5), (0x13f8, 0x13fd), (0x1c80, 0x1c88),
    (0x1c90, 0x1cba), (0x1cbd, 0x1cbf), (0x1d79, 0x1f15), (0x1f18, 0x1f1d), (0x1f20, 0x1f45),
    (0x1f48, 0x1f4d), (0x1f50, 0x1f57), (0x1f59, 0x1f59), (0x1f5b, 0x1f5b), (0x1f5d, 0x1f5d),
    (0x1f5f, 0x1f7d), (0x1f80, 0x1fb4), (0x1fb6, 0x1fc4), (0x1fc6, 0x1fd3), (0x1fd6, 0x1fdb),
    (0x1fe0, 0x1fec), (0x1ff2, 0x1ff4), (0x1ff6, 0x1ffc), (0x2126, 0x2184), (0x24b6, 0x24e9),
    (0x2c00, 0x2cf3), (0x2d00, 0x2d25), (0x2d27, 0x2d27), (0x2d2d, 0x2d2d), (0xa640, 0xa69b),
    (0xa722, 0xa7ca), (0xa7d0, 0xa7d1), (0xa7d6, 0xa7d9), (0xa7f5, 0xa7f6), (0xab53, 0xab53),
    (0xab70, 0xabbf), (0xfb00, 0xfb06), (0xfb13, 0xfb17), (0xff21, 0xff5a), (0x10400, 0x1044f),
    (0x104b0, 0x104d3), (0x104d8, 0x104fb), (0x10570, 0x1057a), (0x1057c, 0x1058a),
    (0x1058c, 0x10592), (0x10594, 0x10595), (0x10597, 0x105a1), (0x105a3, 0x105b1),
    (0x105b3, 0x105b9), (0x105bb, 0x105bc), (0x10c80, 0x10cb2), (0x10cc0, 0x10cf2),
    (0x118a0, 0x118df), (0x16e40, 0x16e7f), (0x1e900, 0x1e943),
];

fn is_cased(c: char) -> bool {
    let at = CASED.partition_point(|range| range.1 < u32::from(c));
    CASED.get(at).is_some_and(|range| range.0 <= u32::from(c))
}

/// The characters of a range that may have another case.
pub fn cased_within(from: char, to: char) -> impl Iterator<Item = char> {
    let codes = CASED
        .iter()
        .flat_map(move |range| range.0.max(from.into())..=range.1.min(to.into()));
    codes.filter_map(char::from_u32)
}

fn paired(c: char, other: Option<char>) -> char {
    other
        .filter(|other| c.is_ascii() || is_cased(c) && is_cased(*other))
        .unwrap_or(c)
}

pub fn lower(c: char) -> char {
    paired(c, c.to_lowercase().next())
}

pub fn upper(c: char) -> char {
    let mut full = c.to_uppercase();
    let other = match u32::from(c) {
        _ if full.len() == 1 => full.next(),
        // Greek letters with an iota below also have an upper case of one letter.
        code @ 0x1f80..=0x1faf => char::from_u32(code | 8),
        code @ (0x1fb3 | 0x1fc3 | 0x1ff3) => char::from_u32(code + 9),
        _ => None,
    };
    paired(c, other)
}

pub fn lower_text(text: &str) -> String {
    if text.is_ascii() {
        text.to_ascii_lowercase()
    } else {
        text.chars().map(lower).collect()
    }
}

pub fn upper_text(text: &str) -> String {
    if text.is_ascii() {
        text.to_ascii_uppercase()
    } else {
        text.chars().map(upper).collect()
    }
}

/// The collation of an expression. Among the operands of a call, the greatest one decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Collation {
    #[default]
    Default,
    /// That of a column, or of the type `name`.
    ImplicitC,
    ExplicitDefault,
    ExplicitC,
}

impl Collation {
    /// True if only ASCII letters have a case and a class.
    pub fn is_c(self) -> bool {
        matches!(self, Self::ImplicitC | Self::ExplicitC)
    }
}

/// How an ILIKE pattern or a regular expression treats letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Ascii,
    Unicode,
    /// As `Unicode`, and case is ignored unless a flag says otherwise.
    Citext,
}

impl Mode {
    /// No text of a client contains a NUL.
    pub fn mark(self) -> &'static str {
        &"\0\0"[..self as usize]
    }
}

/// A pattern without its mark, and the mode that the mark stands for.
pub fn unmarked(pattern: &str) -> (&str, Mode) {
    match pattern.as_bytes() {
        [0, 0, ..] => (&pattern[2..], Mode::Citext),
        [0, ..] => (&pattern[1..], Mode::Unicode),
        _ => (pattern, Mode::Ascii),
    }
}
