//! Splits a procedure's body into tokens.
//!
//! Only as much is understood as it takes to find where statements and SQL fragments begin and end; the fragments
//! themselves go to the SQL parser as text. Tokens carry byte offsets into the body.

use super::escapes::{checked, unescape};
use crate::lexer;
use kernel_base::error::{Error, Result};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Keyword or name, in lower case.
    Word(String),
    /// `"Name"`.
    Quoted(String),
    /// A string literal's value.
    Str(String),
    Number,
    /// Operator or punctuation; multi-character ones that matter here are one token.
    Symbol,
    End,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    pub kind: Kind,
    pub start: usize,
    pub end: usize,
}

const SYMBOLS: [&str; 9] = [":=", "::", "..", "=>", "<<", ">>", "<=", ">=", "<>"];

/// All tokens, the last one `End`.
pub fn tokens(body: &str) -> Result<Vec<Token>> {
    let mut lexer = Lexer { body, pos: 0 };
    let mut out = Vec::new();
    loop {
        lexer.skip_blank()?;
        let start = lexer.pos;
        let kind = lexer.next_kind()?;
        let done = kind == Kind::End;
        out.push(Token {
            kind,
            start,
            end: lexer.pos,
        });
        if done {
            return Ok(out);
        }
    }
}

struct Lexer<'a> {
    body: &'a str,
    pos: usize,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a str {
        &self.body[self.pos..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn error(&self, start: usize, message: &str) -> Error {
        syntax_error(self.body, start, message)
    }

    fn skip_blank(&mut self) -> Result<()> {
        loop {
            self.take_while(char::is_whitespace);
            match lexer::blank(self.body, self.pos) {
                Some(end) => self.pos = end,
                None if self.rest().starts_with("/*") => {
                    return Err(self.error(self.pos, "unterminated /* comment"));
                }
                None => return Ok(()),
            }
        }
    }

    fn next_kind(&mut self) -> Result<Kind> {
        let start = self.pos;
        let Some(c) = self.peek() else {
            return Ok(Kind::End);
        };
        if (c == 'e' || c == 'E') && self.rest()[1..].starts_with('\'') {
            self.pos += 1;
            return self.string(start, true);
        }
        if c.is_alphabetic() || c == '_' {
            self.take_while(|c| c.is_alphanumeric() || c == '_' || c == '$');
            return Ok(Kind::Word(self.body[start..self.pos].to_lowercase()));
        }
        if c.is_ascii_digit() {
            self.number();
            return Ok(Kind::Number);
        }
        match c {
            '\'' => self.string(start, false),
            '"' => self.quoted(start),
            '$' => self.dollar(start),
            _ => {
                let symbol = SYMBOLS.iter().find(|s| self.rest().starts_with(**s));
                self.pos += symbol.map_or(c.len_utf8(), |s| s.len());
                Ok(Kind::Symbol)
            }
        }
    }

    fn take_while(&mut self, wanted: impl Fn(char) -> bool) {
        let rest = self.rest();
        self.pos += rest.find(|c| !wanted(c)).unwrap_or(rest.len());
    }

    /// `1..10` is a range, so a point followed by another one ends the number.
    fn number(&mut self) {
        self.take_while(|c| c.is_ascii_digit());
        if self.rest().starts_with('.') && !self.rest().starts_with("..") {
            self.pos += 1;
            self.take_while(|c| c.is_ascii_digit());
        }
        let exponent = self
            .rest()
            .strip_prefix(['e', 'E'])
            .map(|r| r.trim_start_matches(['+', '-']));
        if exponent.is_some_and(|r| r.starts_with(|c: char| c.is_ascii_digit())) {
            self.pos += 1;
            self.take_while(|c| c == '+' || c == '-');
            self.take_while(|c| c.is_ascii_digit());
        }
    }

    /// Consumes a token of this length, and returns it without `margin` bytes at each end.
    fn enclosed(
        &mut self,
        start: usize,
        length: Option<usize>,
        margin: usize,
        what: &str,
    ) -> Result<&'a str> {
        let length = length.ok_or_else(|| self.error(start, &format!("unterminated {what}")))?;
        let inner = &self.rest()[margin..length - margin];
        self.pos += length;
        Ok(inner)
    }

    fn string(&mut self, start: usize, escapes: bool) -> Result<Kind> {
        let length = lexer::quoted(self.rest().as_bytes(), escapes);
        let mut rest = self.enclosed(start, length, 1, "quoted string")?;
        let mut value = Vec::new();
        while let Some(at) = rest.find(|c| c == '\'' || escapes && c == '\\') {
            value.extend_from_slice(&rest.as_bytes()[..at]);
            let after = &rest[at + 1..];
            rest = if rest[at..].starts_with('\'') {
                value.push(b'\'');
                &after[1..]
            } else {
                &after[unescape(after, &mut value)?..]
            };
        }
        value.extend_from_slice(rest.as_bytes());
        checked(value).map(Kind::Str)
    }

    fn quoted(&mut self, start: usize) -> Result<Kind> {
        let length = lexer::quoted(self.rest().as_bytes(), false);
        let name = self.enclosed(start, length, 1, "quoted identifier")?;
        Ok(Kind::Quoted(name.replace("\"\"", "\"")))
    }

    /// `$1`, or a string between `$tag$`s.
    fn dollar(&mut self, start: usize) -> Result<Kind> {
        let rest = self.rest().as_bytes();
        if let Some(tag) = lexer::dollar_tag(rest) {
            let length = lexer::dollar_quoted(rest, tag);
            let value = self.enclosed(start, length, tag, "dollar-quoted string")?;
            return Ok(Kind::Str(value.to_string()));
        }
        self.pos += 1;
        self.take_while(|c| c.is_ascii_digit());
        match &self.body[start..self.pos] {
            "$" => Err(self.error(start, "syntax error at or near \"$\"")),
            parameter => Ok(Kind::Word(parameter.to_string())),
        }
    }
}

/// 42601 at a byte offset of the body; the position counts characters of the body from 1.
pub fn syntax_error(body: &str, offset: usize, message: &str) -> Error {
    let before = body.get(..offset).unwrap_or(body);
    let line = before.matches('\n').count() + 1;
    let position = u32::try_from(before.chars().count() + 1).unwrap_or(u32::MAX);
    Error::syntax(message)
        .at(position)
        .detail(format!("line {line} of the function's body"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(body: &str) -> Vec<String> {
        let tokens = tokens(body).unwrap();
        tokens
            .iter()
            .map(|t| body[t.start..t.end].to_string())
            .collect()
    }

    #[test]
    fn splits_words_symbols_and_literals() {
        assert_eq!(
            texts("x := f(1..10, 2.5e3) || 'it''s' -- end\n /* a /* b */ c */ $q$ ; $q$;"),
            [
                "x",
                ":=",
                "f",
                "(",
                "1",
                "..",
                "10",
                ",",
                "2.5e3",
                ")",
                "|",
                "|",
                "'it''s'",
                "$q$ ; $q$",
                ";",
                ""
            ]
        );
        assert_eq!(tokens("'it''s'").unwrap()[0].kind, Kind::Str("it's".into()));
        assert_eq!(
            tokens("Foo \"Bar\"\"s\"").unwrap()[1].kind,
            Kind::Quoted("Bar\"s".into())
        );
    }

    #[test]
    fn escapes_are_read_only_in_escape_strings() {
        let value = |body| tokens(body).unwrap().remove(0).kind;
        assert_eq!(value(r"E'a\'b''é\\\x41\n'"), Kind::Str("a'b'é\\A\n".into()));
        assert_eq!(value(r"'a\'"), Kind::Str("a\\".into()));
    }

    proptest::proptest! {
        #[test]
        fn any_body_is_read_without_panic(body in "[ '\"$aEux1/*\n\\\\é-]{0,20}") {
            if let Err(error) = tokens(&body) {
                proptest::prop_assert_ne!(error.sqlstate(), "XX000");
            }
        }
    }

    #[test]
    fn says_where_a_string_was_left_open() {
        let error = tokens("BEGIN\n  x := 'abc").unwrap_err();
        assert_eq!((error.sqlstate(), error.position()), ("42601", Some(14)));
    }
}
