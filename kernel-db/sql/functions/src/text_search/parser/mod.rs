//! Splits a document into the tokens of PostgreSQL's default parser.
//!
//! The first character selects the forms that a token may have, and the first form that fits wins.
//! A URL or a hyphenated word is followed by its parts. All other tokens, blanks included, cover
//! the document exactly once. A search that fails records how far it got, so the time is linear.

mod addresses;
mod markup;

use super::letters::{continues_word, is_alphanumeric};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Also a part of a hyphenated word.
    Word,
    Hyphenated,
    /// Also a version such as `1.2.3`.
    Number,
    Email,
    Protocol,
    Url,
    Host,
    /// Of a file or a URL.
    Path,
    Tag,
    Entity,
    Blank,
}

#[derive(Clone, Copy)]
pub(super) struct Token<'a> {
    pub kind: Kind,
    pub text: &'a str,
}

/// A token's kind, and the offset of its end.
type Found = (Kind, usize);

#[derive(Default)]
pub(super) struct Parser<'a> {
    text: &'a str,
    /// The offset of the next token.
    start: usize,
    /// The parts of the last URL that are still to come, in reverse order.
    url_parts: Vec<Found>,
    is_in_hyphenated: bool,
    /// The content of `script` and `style` elements is blank.
    is_in_script: bool,
    /// The text follows the `@` of an e-mail address, so only a host is of interest.
    wants_host: bool,
    no_host_before: usize,
    no_path_before: usize,
    has_no_comment_end: bool,
}

impl<'a> Iterator for Parser<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let first = self.text[self.start..].chars().next()?;
        let part = self.url_parts.pop().or_else(|| self.hyphenated_part());
        let (kind, end) = part
            .or_else(|| self.token(first))
            .unwrap_or_else(|| self.blank(first));
        let text = &self.text[self.start..end];
        self.is_in_hyphenated = kind == Kind::Hyphenated || self.is_in_hyphenated && part.is_some();
        if !matches!(kind, Kind::Hyphenated | Kind::Url) {
            self.start = end;
        }
        Some(Token { kind, text })
    }
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }

    /// Zero after the end.
    fn byte(&self, at: usize) -> u8 {
        self.text.as_bytes().get(at).copied().unwrap_or(0)
    }

    /// The end of a run of characters, which may be empty.
    fn end_of(&self, from: usize, accepts: impl Fn(char) -> bool) -> usize {
        self.text[from..]
            .find(|c| !accepts(c))
            .map_or(self.text.len(), |length| from + length)
    }

    /// The end of a run of at least one character.
    fn run(&self, from: usize, accepts: impl Fn(char) -> bool) -> Option<usize> {
        Some(self.end_of(from, accepts)).filter(|end| *end > from)
    }

    /// The offset after `at`, if one of these bytes is there.
    fn after(&self, at: usize, one_of: &[u8]) -> Option<usize> {
        one_of.contains(&self.byte(at)).then_some(at + 1)
    }

    fn digits(&self, from: usize) -> Option<usize> {
        self.run(from, |c| c.is_ascii_digit())
    }

    fn token(&mut self, first: char) -> Option<Found> {
        match first {
            '<' => Some((Kind::Tag, self.tag()?)),
            _ if self.is_in_script => None,
            '&' => Some((Kind::Entity, self.entity()?)),
            '+' | '-' => {
                // A version has no sign.
                let (end, dots) = self.fractions(self.digits(self.start + 1)?);
                (dots < 2).then_some((Kind::Number, end))
            }
            '/' | '.' | '~' => self.path(self.start),
            '0'..='9' => self.unsigned(),
            _ if is_alphanumeric(first) => self.host().or_else(|| Some(self.word())),
            _ => None,
        }
    }

    fn blank(&self, first: char) -> Found {
        let may_start = |c| is_alphanumeric(c) || matches!(c, '-' | '+' | '&' | '/');
        let is_blank = |c| c != '<' && (self.is_in_script || !may_start(c));
        (
            Kind::Blank,
            self.end_of(self.start + first.len_utf8(), is_blank),
        )
    }

    fn exponent(&self, at: usize) -> Option<usize> {
        let sign = self.after(at, b"eE")?;
        self.digits(self.after(sign, b"+-").unwrap_or(sign))
    }

    /// The end of a number whose first digits end at `end`, and how many dots it has.
    fn fractions(&self, mut end: usize) -> (usize, usize) {
        let mut dots = 0;
        while let Some(next) = self.after(end, b".").and_then(|at| self.digits(at)) {
            (end, dots) = (next, dots + 1);
        }
        (self.exponent(end).filter(|_| dots < 2).unwrap_or(end), dots)
    }

    fn unsigned(&mut self) -> Option<Found> {
        let digits = self.digits(self.start)?;
        if let Some(end) = self.exponent(digits) {
            return Some((Kind::Number, end));
        }
        let longer = self
            .host()
            .or_else(|| match self.text[digits..].chars().next()? {
                '/' => self.path(digits),
                c => continues_word(c).then(|| self.word()),
            });
        Some(longer.unwrap_or_else(|| (Kind::Number, self.fractions(digits).0)))
    }

    /// A token that starts with a word, and is no host.
    fn word(&mut self) -> Found {
        let end = self.end_of(self.start, continues_word);
        let word = &self.text[self.start..end];
        let has_digit = word.contains(|c: char| c.is_ascii_digit());
        let longer = match self.byte(end) {
            b'-' => {
                let next = |at: &usize| self.part_end(self.after(*at, b"-")?);
                std::iter::successors(next(&end), next)
                    .last()
                    .map(|end| (Kind::Hyphenated, end))
            }
            _ if !word.is_ascii() && !has_digit => None,
            b'@' if !word.is_ascii() => self.email(end),
            b'.' | b'/' => self.path(end),
            b':' if !has_digit && self.text[end..].starts_with("://") => {
                Some((Kind::Protocol, end + 3))
            }
            _ => None,
        };
        longer.unwrap_or((Kind::Word, end))
    }

    /// The end of a part of a hyphenated word. A number is no such part.
    fn part_end(&self, from: usize) -> Option<usize> {
        let end = self.run(self.digits(from).unwrap_or(from), continues_word)?;
        self.text[from..]
            .starts_with(is_alphanumeric)
            .then_some(end)
    }

    fn hyphenated_part(&self) -> Option<Found> {
        if !self.is_in_hyphenated {
            return None;
        }
        match self.after(self.start, b"-") {
            Some(next) => self.text[next..]
                .starts_with(continues_word)
                .then_some((Kind::Blank, next)),
            None => Some((Kind::Word, self.part_end(self.start)?)),
        }
    }
}
