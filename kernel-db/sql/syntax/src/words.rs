//! A token reader for the statements that need no syntax tree.

use crate::lexer;
use kernel_base::error::{Error, Result};

/// The tokens of one statement.
#[derive(Clone, Copy)]
pub(crate) struct Words<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Words<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    /// Consumes the next token if it is `keyword`.
    pub(crate) fn eat(&mut self, keyword: &str) -> bool {
        let found = self.peek().is_some_and(|w| w.eq_ignore_ascii_case(keyword));
        if found {
            self.next();
        }
        found
    }

    /// Consumes the rest of the statement. Returns it and the number of characters before it.
    pub(crate) fn rest(&mut self) -> Result<(String, u32)> {
        let start = self.at;
        self.next().ok_or_else(end)?;
        while self.next().is_some() {}
        let before = self.text[..start].chars().count() as u32;
        Ok((self.text[start..self.at].to_owned(), before))
    }

    /// The text between a parenthesis and its partner.
    pub(crate) fn parenthesised(&mut self) -> Result<&'a str> {
        self.expect("(")?;
        let (start, mut depth) = (self.at, 1);
        while depth > 0 {
            match self.next().ok_or_else(end)? {
                "(" => depth += 1,
                ")" => depth -= 1,
                _ => {}
            }
        }
        Ok(&self.text[start..self.at - 1])
    }

    /// The texts of the items of an optional list in parentheses.
    pub(crate) fn list(&mut self) -> Result<Vec<String>> {
        let mut items = Vec::new();
        if !self.eat("(") {
            return Ok(items);
        }
        let (mut start, mut depth) = (None, 0usize);
        loop {
            let before = self.at;
            let word = self.next().ok_or_else(end)?;
            if depth == 0 && matches!(word, "," | ")") {
                let start = start.take().ok_or_else(|| syntax(word))?;
                items.push(self.text[start..before].to_owned());
                if word == ")" {
                    return Ok(items);
                }
                continue;
            }
            start.get_or_insert(self.at - word.len());
            match word {
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
    }

    /// The parts of a dotted name.
    pub(crate) fn qualified_name(&mut self) -> Result<Vec<String>> {
        self.separated(".")
    }

    /// Identifiers that are separated by commas.
    pub(crate) fn identifiers(&mut self) -> Result<Vec<String>> {
        self.separated(",")
    }

    fn separated(&mut self, separator: &str) -> Result<Vec<String>> {
        let mut names = vec![self.identifier()?];
        while self.eat(separator) {
            names.push(self.identifier()?);
        }
        Ok(names)
    }

    /// An optional list of identifiers in parentheses.
    pub(crate) fn column_list(&mut self) -> Result<Vec<String>> {
        if !self.eat("(") {
            return Ok(Vec::new());
        }
        let names = self.identifiers()?;
        self.expect(")").map(|()| names)
    }

    /// The value of a string constant in any of its forms.
    pub(crate) fn string(&mut self) -> Result<String> {
        let word = self.next().ok_or_else(end)?;
        string_value(word).ok_or_else(|| syntax(word))
    }

    /// The value of an option: a string constant, a number or an identifier.
    pub(crate) fn word_or_string(&mut self) -> Result<String> {
        let word = self.peek().ok_or_else(end)?;
        let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
        match string_value(word).or_else(|| is_number.then(|| word.to_owned())) {
            Some(value) => {
                self.next();
                Ok(value)
            }
            None => self.identifier(),
        }
    }

    pub(crate) fn next(&mut self) -> Option<&'a str> {
        while let Some(end) = (self.at < self.text.len())
            .then(|| lexer::blank(self.text, self.at))
            .flatten()
        {
            self.at = end;
        }
        if self.at >= self.text.len() || self.text.as_bytes()[self.at] == b';' {
            return None;
        }
        let start = self.at;
        self.at = lexer::token(self.text, start);
        Some(&self.text[start..self.at])
    }

    /// As `next`, but `$1` is one token.
    pub(crate) fn next_with_parameters(&mut self) -> Option<&'a str> {
        let word = self.next()?;
        let start = self.at - word.len();
        if word == "$" {
            self.at += self.text[self.at..]
                .bytes()
                .take_while(u8::is_ascii_digit)
                .count();
        }
        Some(&self.text[start..self.at])
    }

    /// The next word in upper case.
    pub(crate) fn upper(&mut self) -> Option<String> {
        self.next().map(str::to_ascii_uppercase)
    }

    /// The word after an optional WORK or TRANSACTION.
    pub(crate) fn work(&mut self) -> Option<String> {
        match self.upper() {
            Some(word) if word == "WORK" || word == "TRANSACTION" => self.upper(),
            next => next,
        }
    }

    /// A savepoint's name after an optional SAVEPOINT.
    pub(crate) fn savepoint(&mut self) -> Result<String> {
        let name = self.identifier()?;
        if name == "savepoint" && self.peek().is_some() {
            return self.identifier();
        }
        Ok(name)
    }

    pub(crate) fn peek(&self) -> Option<&'a str> {
        let mut ahead = *self;
        ahead.next()
    }

    pub(crate) fn expect(&mut self, keyword: &str) -> Result<()> {
        match self.next() {
            Some(word) if word.eq_ignore_ascii_case(keyword) => Ok(()),
            Some(word) => Err(syntax(word)),
            None => Err(end()),
        }
    }

    /// An identifier, possibly dotted, as PostgreSQL folds it.
    pub(crate) fn name(&mut self) -> Result<String> {
        let mut name = self.identifier()?;
        while self.text.as_bytes().get(self.at) == Some(&b'.') {
            self.at += 1;
            name.push('.');
            name.push_str(&self.identifier()?);
        }
        Ok(name)
    }

    pub(crate) fn identifier(&mut self) -> Result<String> {
        let word = self.next().ok_or_else(end)?;
        if let Some(quoted) = word.strip_prefix('"') {
            return Ok(quoted
                .strip_suffix('"')
                .unwrap_or(quoted)
                .replace("\"\"", "\""));
        }
        if word.starts_with(|c: char| c.is_alphabetic() || c == '_') {
            return Ok(word.to_lowercase());
        }
        Err(syntax(word))
    }
}

/// The value of `text` if it is exactly one string constant.
pub fn string_value(text: &str) -> Option<String> {
    use sqlparser::tokenizer::{Token, Tokenizer};
    let dialect = sqlparser::dialect::PostgreSqlDialect {};
    match Tokenizer::new(&dialect, text).tokenize().ok()?.as_slice() {
        [Token::SingleQuotedString(value) | Token::EscapedStringLiteral(value)] => {
            Some(value.clone())
        }
        [Token::DollarQuotedString(quoted)] => Some(quoted.value.clone()),
        _ => None,
    }
}

/// Quotes each name as an identifier, and joins them.
pub fn quote(names: &[String], separator: &str) -> String {
    let quoted = names
        .iter()
        .map(|n| format!("\"{}\"", n.replace('"', "\"\"")));
    quoted.collect::<Vec<_>>().join(separator)
}

pub(crate) fn syntax(near: &str) -> Error {
    Error::syntax(format!("syntax error at or near \"{near}\""))
}

pub(crate) fn end() -> Error {
    Error::syntax("syntax error at end of input")
}
