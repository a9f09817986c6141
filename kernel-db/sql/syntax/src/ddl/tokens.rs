//! Reads words, names and values from sqlparser's tokens.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use crate::ident;
use crate::rewrite::is_word;

pub(super) type Parsed<T> = Result<T, ParserError>;

/// True if the space-separated `words` come next.
pub(super) fn sees(p: &Parser<'_>, words: &str) -> bool {
    let is_next = |(n, word): (usize, &str)| is_word(p.peek_nth_token_ref(n), word);
    words.split(' ').enumerate().all(is_next)
}

/// Consumes the space-separated `words` if they come next.
pub(super) fn eat(p: &mut Parser<'_>, words: &str) -> bool {
    let found = sees(p, words);
    if found {
        words.split(' ').for_each(|_| p.advance_token());
    }
    found
}

pub(super) fn expect(p: &mut Parser<'_>, words: &str) -> Parsed<()> {
    match eat(p, words) {
        true => Ok(()),
        false => p.expected(words, p.peek_token()),
    }
}

pub(super) fn is_at_end(p: &Parser<'_>) -> bool {
    p.peek_token_ref().token == Token::EOF
}

pub(super) fn skip_rest<T>(p: &mut Parser<'_>, statement: T) -> T {
    while !is_at_end(p) {
        p.advance_token();
    }
    statement
}

pub(super) fn name(p: &mut Parser<'_>) -> Parsed<String> {
    let token = p.next_token();
    match &token.token {
        Token::Word(word) if !word.value.is_empty() => Ok(ident(&word.to_ident(token.span))),
        _ => p.expected("a name", token),
    }
}

pub(super) fn dotted_name(p: &mut Parser<'_>) -> Parsed<Vec<String>> {
    let mut parts = vec![name(p)?];
    while p.consume_token(&Token::Period) {
        parts.push(name(p)?);
    }
    Ok(parts)
}

pub(super) fn string(p: &mut Parser<'_>) -> Parsed<String> {
    let token = p.next_token();
    match token.token {
        Token::SingleQuotedString(text)
        | Token::EscapedStringLiteral(text)
        | Token::UnicodeStringLiteral(text) => Ok(text),
        Token::DollarQuotedString(text) => Ok(text.value),
        _ => p.expected("a string", token),
    }
}

/// A name, a string or a signed number.
pub(super) fn value(p: &mut Parser<'_>) -> Parsed<String> {
    let sign = if p.consume_token(&Token::Minus) {
        "-"
    } else {
        ""
    };
    match p.peek_token().token {
        Token::Number(digits, _) => {
            p.advance_token();
            Ok(format!("{sign}{digits}"))
        }
        Token::Word(_) => name(p),
        _ => string(p),
    }
}
