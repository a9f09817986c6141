//! Puts the last clauses of a query into the one order that the parser accepts: LIMIT and OFFSET,
//! FETCH, locking clauses.
//!
//! PostgreSQL also accepts locking clauses first, and FETCH before OFFSET. FOR READ ONLY means
//! nothing and is removed.

use sqlparser::keywords::Keyword::{self, FETCH, FOR, LIMIT, OFFSET};
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

use super::keyword;
use crate::parser::is_blank;

/// Bounds the search from each clause, so that the rewrite takes linear time.
const CLAUSE_TOKENS_MAX: usize = 1_000;

pub(crate) fn rewrite(tokens: &mut [TokenWithSpan]) {
    use Keyword::{FIRST, KEY, NEXT, NO, ONLY, READ, SHARE, UPDATE};
    for at in 0..tokens.len() {
        if keyword(&tokens[at]) == Some(FOR) {
            let mut next = (at + 1..tokens.len()).filter(|i| !is_blank(&tokens[*i]));
            match [next.next(), next.next()]
                .map(|i| i.and_then(|i| Some((keyword(&tokens[i])?, i))))
            {
                [Some((READ, _)), Some((ONLY, last))] => {
                    let blank =
                        |t: &mut TokenWithSpan| t.token = Token::Whitespace(Whitespace::Space);
                    tokens[at..=last].iter_mut().for_each(blank);
                }
                [Some((UPDATE | SHARE | NO | KEY, _)), _] => {
                    move_behind(&mut tokens[at..], &[LIMIT, OFFSET, FETCH]);
                }
                _ => {}
            }
        }
        if keyword(&tokens[at]) == Some(FETCH) {
            // Without FIRST or NEXT the word is a column alias.
            let next = tokens[at + 1..].iter().find(|token| !is_blank(token));
            if matches!(next.and_then(keyword), Some(FIRST | NEXT)) {
                move_behind(&mut tokens[at..], &[OFFSET]);
            }
        }
    }
}

/// `tokens` begin with a clause. Moves it behind the clauses that begin with one of `later`.
fn move_behind(tokens: &mut [TokenWithSpan], later: &[Keyword]) {
    let is_later = |token: &TokenWithSpan| keyword(token).is_some_and(|k| later.contains(&k));
    let split = clause_end(tokens, is_later);
    if tokens.get(split).is_some_and(is_later) {
        let length = clause_end(&tokens[split..], |token| keyword(token) == Some(FOR));
        if length < CLAUSE_TOKENS_MAX {
            tokens[..split + length].rotate_left(split);
        }
    }
}

/// The index of the first token outside of parentheses that satisfies `stop` or ends the query.
fn clause_end(tokens: &[TokenWithSpan], stop: impl Fn(&TokenWithSpan) -> bool) -> usize {
    let mut depth = 0_usize;
    for (i, token) in tokens.iter().enumerate().take(CLAUSE_TOKENS_MAX) {
        let follows_query = matches!(keyword(token), Some(Keyword::ON | Keyword::RETURNING));
        match token.token {
            Token::SemiColon => return i,
            Token::RParen if depth == 0 => return i,
            Token::RParen => depth -= 1,
            Token::LParen => depth += 1,
            _ if depth == 0 && (follows_query || stop(token)) => return i,
            _ => {}
        }
    }
    tokens.len().min(CLAUSE_TOKENS_MAX)
}
