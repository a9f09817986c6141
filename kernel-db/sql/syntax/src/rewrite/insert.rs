//! The clauses of INSERT that `sqlparser` lacks, carried through it as quoted names.
//!
//! OVERRIDING becomes a first name in the column list. A conflict target with expressions or a
//! WHERE clause becomes a list of names that hold their SQL text. Each such name starts with a NUL
//! character, which no statement text can contain.

use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, keyword, solid};
use crate::parser::{DIALECT, parse_expression};
use kernel_base::error::Result;

const OVERRIDING_SYSTEM: &str = "\0system";
const OVERRIDING_USER: &str = "\0user";
const KEY: &str = "\0key ";
const PREDICATE: &str = "\0where ";

/// What an INSERT does with a value for an identity column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Overriding {
    Nothing,
    /// Stores it, even if the column is GENERATED ALWAYS.
    System,
    /// Ignores it.
    User,
}

pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>) {
    if !tokens
        .iter()
        .any(|token| keyword(token) == Some(Keyword::INSERT))
    {
        return;
    }
    let places = solid(tokens);
    // From the end, so that a replacement moves no token that is still to be looked at.
    let mut end = tokens.len();
    for (n, window) in places.windows(3).enumerate().rev() {
        if window[2] >= end {
            continue;
        }
        let is = |i: usize, word: &str| is_word(&tokens[window[i]], word);
        if is(0, "overriding") && is(2, "value") && (is(1, "system") || is(1, "user")) {
            let marker = if is(1, "user") {
                OVERRIDING_USER
            } else {
                OVERRIDING_SYSTEM
            };
            end = mark_columns(tokens, &places[..n], window, marker);
        } else if is(0, "on") && is(1, "conflict") && tokens[window[2]].token == Token::LParen {
            mark_target(tokens, window[2], end);
            end = window[0];
        }
    }
}

fn name(text: &str) -> Token {
    Token::make_word(text, Some('"'))
}

fn replace(tokens: &mut Vec<TokenWithSpan>, range: std::ops::Range<usize>, new: Vec<Token>) {
    let span = tokens[range.start].span;
    let new = new.into_iter().map(|token| TokenWithSpan { token, span });
    tokens.splice(range, new);
}

/// Moves the OVERRIDING `clause` into the column list. Returns the first position that changed.
fn mark_columns(
    tokens: &mut Vec<TokenWithSpan>,
    before: &[usize],
    clause: &[usize],
    marker: &str,
) -> usize {
    let has_list = before
        .last()
        .is_some_and(|p| tokens[*p].token == Token::RParen);
    let mut opening = before.iter().rev().filter(|_| has_list);
    let opening = opening
        .find(|p| tokens[**p].token == Token::LParen)
        .copied();
    let clause = clause[0]..clause[2] + 1;
    let Some(opening) = opening else {
        replace(
            tokens,
            clause.clone(),
            vec![Token::LParen, name(marker), Token::RParen],
        );
        return clause.start;
    };
    tokens.drain(clause);
    replace(
        tokens,
        opening..opening + 1,
        vec![Token::LParen, name(marker), Token::Comma],
    );
    opening
}

/// Replaces the conflict target at `start`, unless it lists plain columns or does not parse.
fn mark_target(tokens: &mut Vec<TokenWithSpan>, start: usize, end: usize) {
    let rest = tokens[start..end].to_vec();
    let mut parser = Parser::new(&DIALECT).with_tokens_with_locations(rest);
    let Ok((keys, predicate)) = target(&mut parser) else {
        return;
    };
    if predicate.is_none()
        && keys
            .iter()
            .all(|key| matches!(key, ast::Expr::Identifier(_)))
    {
        return;
    }
    let keys = keys.iter().map(|key| format!("{KEY}{key}"));
    let texts = keys.chain(predicate.map(|predicate| format!("{PREDICATE}{predicate}")));
    let mut new: Vec<Token> = texts.flat_map(|text| [Token::Comma, name(&text)]).collect();
    new[0] = Token::LParen;
    new.push(Token::RParen);
    replace(tokens, start..end.min(start + parser.index()), new);
}

fn target(parser: &mut Parser<'_>) -> std::result::Result<Target, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let keys = parser.parse_comma_separated(Parser::parse_expr)?;
    parser.expect_token(&Token::RParen)?;
    let predicate = parser
        .parse_keyword(Keyword::WHERE)
        .then(|| parser.parse_expr());
    Ok((keys, predicate.transpose()?))
}

/// The keys and the predicate of a conflict target.
type Target = (Vec<ast::Expr>, Option<ast::Expr>);

/// Reads the names that the parser has found in a conflict target. `unmarked` is a WHERE clause
/// that the rewrite has left to the parser.
pub fn conflict_target(names: &[ast::Ident], unmarked: Option<&ast::Expr>) -> Result<Target> {
    let mut keys = Vec::new();
    let mut predicate = unmarked.cloned();
    for name in names {
        if let Some(text) = name.value.strip_prefix(KEY) {
            keys.push(parse_expression(text)?);
        } else if let Some(text) = name.value.strip_prefix(PREDICATE) {
            if predicate.replace(parse_expression(text)?).is_some() {
                return Err(crate::words::syntax("WHERE"));
            }
        } else {
            keys.push(ast::Expr::Identifier(name.clone()));
        }
    }
    Ok((keys, predicate))
}

/// Splits the names that the parser has found into the OVERRIDING clause and the columns.
pub fn overriding(names: &[ast::ObjectName]) -> (Overriding, &[ast::ObjectName]) {
    let first = names.first().and_then(|name| name.0.first()?.as_ident());
    match first.map(|first| first.value.as_str()) {
        Some(OVERRIDING_SYSTEM) => (Overriding::System, &names[1..]),
        Some(OVERRIDING_USER) => (Overriding::User, &names[1..]),
        _ => (Overriding::Nothing, names),
    }
}
