//! Finds the numbers and the plain strings in the text of a query or a write, without parsing it.
//!
//! Two texts that differ only in these literals have the same syntax tree. Other constants, such as
//! `E'...'`, `1e3` and dollar-quoted strings, count as ordinary text.

use std::borrow::Cow;
use std::ops::Range;

use crate::lexer::{blank, quoted, token, word};

/// A statement with more literals is a bulk load, whose length hardly recurs.
const LITERALS_MAX: usize = 256;

/// Decides the type of a literal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Int4(i32),
    Int8(i64),
    Numeric,
    /// Its surroundings give it a type.
    String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Literal {
    /// Its bytes in the text, with the quotes or the minus sign.
    pub range: Range<usize>,
    pub class: Class,
}

impl Literal {
    /// The digits of a number, or the characters of a string.
    pub fn content<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let written = &text[self.range.clone()];
        if self.class != Class::String {
            return written.into();
        }
        let inner = &written[1..written.len() - 1];
        if inner.contains('\'') {
            inner.replace("''", "'").into()
        } else {
            inner.into()
        }
    }
}

/// Replaces `found` by the literals of `text`. False unless the text is a query or a write that has
/// literals and no parameters.
pub fn scan(text: &str, found: &mut Vec<Literal>) -> bool {
    found.clear();
    let bytes = text.as_bytes();
    // The last byte of the token before `at`.
    let (mut at, mut last) = (0, None);
    while at < bytes.len() && found.len() <= LITERALS_MAX {
        if let Some(end) = blank(text, at) {
            at = end;
            continue;
        }
        let Some(before) = last else {
            let end = token(text, at);
            let verbs = ["select", "insert", "update", "delete", "with"];
            if !(verbs.iter()).any(|verb| bytes[at..end].eq_ignore_ascii_case(verb.as_bytes())) {
                return false;
            }
            (at, last) = (end, Some(bytes[end - 1]));
            continue;
        };
        let digit_follows = || bytes.get(at + 1).is_some_and(u8::is_ascii_digit);
        let (end, class) = match bytes[at] {
            0 => return false,
            b'$' if digit_follows() => return false,
            b'0'..=b'9' => number(text, at),
            b'-' if digit_follows() && is_sign(before, bytes[at - 1]) => number(text, at),
            b'\'' => match quoted(&bytes[at..], false) {
                Some(length) => (at + length, Some(Class::String)),
                None => return false,
            },
            _ => (token(text, at), None),
        };
        // `x'1f'`, `U&'a'` and `.5` are other constants.
        let has_prefix = || word(bytes[at - 1]) || b".&$".contains(&bytes[at - 1]);
        if let Some(class) = class.filter(|_| !has_prefix()) {
            let range = at..end;
            found.push(Literal { range, class });
        }
        (at, last) = (end, Some(bytes[end - 1]));
    }
    (1..=LITERALS_MAX).contains(&found.len())
}

/// True if a minus has no left operand, and is no part of a longer operator.
fn is_sign(token_before: u8, byte_before: u8) -> bool {
    b"(,=<>+*".contains(&token_before) && b"(, \t\n".contains(&byte_before)
}

/// The end of the number at `at`, and its class if it has only digits and a decimal point.
fn number(text: &str, at: usize) -> (usize, Option<Class>) {
    let rest = &text.as_bytes()[at + 1..];
    let length = rest
        .iter()
        .position(|&byte| !word(byte) && byte != b'.' && byte != b'$');
    let end = at + 1 + length.unwrap_or(rest.len());
    let written = &text[at..end];
    let class = match written.parse::<i64>() {
        Ok(value) => Some(i32::try_from(value).map_or(Class::Int8(value), Class::Int4)),
        Err(_) => {
            let is_digits =
                |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
            let mut parts = written.trim_start_matches('-').splitn(2, '.');
            parts.all(is_digits).then_some(Class::Numeric)
        }
    };
    (end, class)
}

/// Appends `text` to `out`. `replace` appends what stands for the literal with the given index, or
/// returns false to keep it.
pub fn rewrite(
    text: &str,
    literals: &[Literal],
    out: &mut String,
    mut replace: impl FnMut(usize, Class, &mut String) -> bool,
) {
    let mut copied = 0;
    for (index, literal) in literals.iter().enumerate() {
        out.push_str(&text[copied..literal.range.start]);
        copied = if replace(index, literal.class, out) {
            literal.range.end
        } else {
            literal.range.start
        };
    }
    out.push_str(&text[copied..]);
}
