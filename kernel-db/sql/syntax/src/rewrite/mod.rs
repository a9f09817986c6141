//! Rewrites the tokens of PostgreSQL's syntax that `sqlparser` lacks into forms that it accepts.
//!
//! Most rewrites leave a **mark**: a quoted name that starts with NUL, which no statement can
//! contain. Marks are private to this crate. [`crate::clauses`] reads them from a tree, and
//! [`crate::print`] removes them from text. New syntax gets a parser, not a mark.
//!
//! In this file, `TABLE t` becomes `SELECT * FROM t`, AS OF SYSTEM TIME is returned beside the
//! statement, and COST and ROWS of CREATE FUNCTION become SET clauses.

pub(crate) mod array_types;
pub(crate) mod clause_order;
pub(crate) mod column_types;
pub(crate) mod do_block;
pub(crate) mod element_assignment;
pub(crate) mod insert;
pub(crate) mod query;
pub(crate) mod row_locks;

use sqlparser::ast::{Expr, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::parser::{DIALECT, is_blank};
use kernel_base::error::{Error, Result};

/// A statement's tokens as the parser takes them.
pub struct Rewritten {
    pub tokens: Vec<TokenWithSpan>,
    /// The time of AS OF SYSTEM TIME.
    pub as_of: Option<Expr>,
}

pub fn rewrite(tokens: &[TokenWithSpan]) -> Result<Rewritten> {
    let mut tokens = tokens.to_vec();
    let as_of = take_as_of(&mut tokens)?;
    insert::rewrite(&mut tokens);
    column_types::rewrite(&mut tokens);
    let tokens = query::rewrite(tables(tokens));
    query::check_storable(&tokens)?;
    let tokens = element_assignment::rewrite(tokens);
    let tokens = routine_options(tokens);
    let tokens = do_block::rewrite(tokens);
    Ok(Rewritten { tokens, as_of })
}

pub(super) fn keyword(token: &TokenWithSpan) -> Option<Keyword> {
    match &token.token {
        Token::Word(word) if word.quote_style.is_none() => Some(word.keyword),
        _ => None,
    }
}

pub(super) fn is_word(token: &TokenWithSpan, text: &str) -> bool {
    matches!(&token.token, Token::Word(w) if w.quote_style.is_none() && w.value.eq_ignore_ascii_case(text))
}

/// Places of the tokens that mean something.
pub(super) fn solid(tokens: &[TokenWithSpan]) -> Vec<usize> {
    (0..tokens.len())
        .filter(|i| !is_blank(&tokens[*i]))
        .collect()
}

/// `AS OF SYSTEM TIME <expression>`, once.
fn take_as_of(tokens: &mut Vec<TokenWithSpan>) -> Result<Option<Expr>> {
    let mut found = None;
    loop {
        let places = solid(tokens);
        let starts = |w: &[usize]| {
            let words = ["as", "of", "system", "time"];
            w.iter()
                .zip(words)
                .all(|(i, word)| is_word(&tokens[*i], word))
        };
        let Some(first) = places.windows(4).position(starts) else {
            return Ok(found);
        };
        if found.is_some() {
            return Err(Error::syntax("AS OF SYSTEM TIME is given twice"));
        }
        let rest = places.get(first + 4).copied().unwrap_or(tokens.len());
        let mut parser = Parser::new(&DIALECT).with_tokens_with_locations(tokens[rest..].to_vec());
        let time = parser.parse_expr().map_err(|e| {
            Error::syntax(format!("syntax error after AS OF SYSTEM TIME: {e}"))
                .hint("write a time such as '2026-01-31 12:00:00+00', an interval such as '-10s', or a commit stamp")
        })?;
        // Blanks are among what the parser has passed.
        tokens.drain(places[first]..rest + parser.index().min(tokens.len() - rest));
        found = Some(time);
    }
}

/// `TABLE t` where a query can stand.
fn tables(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(|t| keyword(t) == Some(Keyword::TABLE)) {
        return tokens;
    }
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let begins_query = |before: Option<&TokenWithSpan>| match before {
        None => true,
        Some(t) if matches!(t.token, Token::LParen | Token::RParen) => true,
        Some(t) => matches!(
            keyword(t),
            Some(
                Keyword::UNION
                    | Keyword::EXCEPT
                    | Keyword::INTERSECT
                    | Keyword::ALL
                    | Keyword::DISTINCT
                    | Keyword::EXPLAIN
                    | Keyword::AS
            )
        ),
    };
    // `SELECT 1 AS table` has no name behind the word.
    let is_name =
        |t: &TokenWithSpan| matches!(t.token, Token::Word(_)) && keyword(t) != Some(Keyword::FROM);
    for (at, token) in tokens.iter().cloned().enumerate() {
        if keyword(&token) == Some(Keyword::TABLE)
            && (begins_query(out.iter().rev().find(|t| !is_blank(t))) || awaits_query(&out))
            && tokens[at + 1..]
                .iter()
                .find(|t| !is_blank(t))
                .is_some_and(is_name)
        {
            let blank = Token::Whitespace(sqlparser::tokenizer::Whitespace::Space);
            for made in [
                Token::make_keyword("SELECT"),
                blank.clone(),
                Token::Mul,
                blank,
                Token::make_keyword("FROM"),
            ] {
                out.push(TokenWithSpan {
                    token: made,
                    span: token.span,
                });
            }
        } else {
            out.push(token);
        }
    }
    out
}

/// Whether `before` ends with `INSERT INTO name [AS alias]`, or with EXPLAIN and its options.
fn awaits_query(before: &[TokenWithSpan]) -> bool {
    use Keyword::{ANALYZE, EXPLAIN, INSERT, INTO, VERBOSE};
    let mut last = before.iter().rev().filter(|t| !is_blank(t));
    let mut words = last.clone().map(keyword);
    if words.find(|word| !matches!(word, Some(ANALYZE | VERBOSE))) == Some(Some(EXPLAIN)) {
        return true;
    }
    // Backwards through the target: its names alternate with periods and AS.
    while last
        .next()
        .is_some_and(|t| matches!(t.token, Token::Word(_)))
    {
        match last.next() {
            Some(t) if t.token == Token::Period || keyword(t) == Some(Keyword::AS) => {}
            Some(t) if keyword(t) == Some(INTO) => {
                return last.next().and_then(keyword) == Some(INSERT);
            }
            _ => break,
        }
    }
    false
}

/// Names under which COST and ROWS of CREATE FUNCTION become SET clauses. No text can contain them.
const COST: &str = "\0cost";
const ROWS: &str = "\0rows";

/// CREATE FUNCTION with COST and ROWS as SET clauses.
fn routine_options(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places = solid(&tokens);
    let word = |i: usize| places.get(i).and_then(|p| keyword(&tokens[*p]));
    let replaces = word(1) == Some(Keyword::OR) && word(2) == Some(Keyword::REPLACE);
    match (word(0), word(if replaces { 3 } else { 1 })) {
        (Some(Keyword::CREATE), Some(Keyword::FUNCTION)) => {}
        _ => return tokens,
    }
    let closes = |place: &usize| tokens[*place].token == Token::RParen;
    let mut depth = i32::from(places.last().is_some_and(closes));
    for pair in places.windows(2).rev() {
        let (word, number) = (&tokens[pair[0]], &tokens[pair[1]].token);
        depth += i32::from(word.token == Token::RParen) - i32::from(word.token == Token::LParen);
        let mut options = [COST, ROWS].into_iter();
        let option = options.find(|option| is_word(word, &option[1..]));
        if let (0, Some(option), Token::Number(..)) = (depth, option, number) {
            let span = word.span;
            let name = Token::make_word(option, Some('"'));
            let set = [Token::make_keyword("SET"), name, Token::Eq];
            tokens.splice(
                pair[0]..=pair[0],
                set.map(|token| TokenWithSpan { token, span }),
            );
        }
    }
    tokens
}

/// True if a SET clause of CREATE FUNCTION with this name stands for COST.
pub fn is_cost(name: &ObjectName) -> bool {
    is_mark(name, COST)
}

/// True if a SET clause of CREATE FUNCTION with this name stands for ROWS.
pub fn is_rows(name: &ObjectName) -> bool {
    is_mark(name, ROWS)
}

fn is_mark(name: &ObjectName, mark: &str) -> bool {
    let first = name.0.first().and_then(|part| part.as_ident());
    first.is_some_and(|first| first.value == mark)
}
