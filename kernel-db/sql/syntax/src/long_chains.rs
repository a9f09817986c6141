//! Chains such as `a + b + c`, casts of casts and UNIONs, whose syntax tree is as deep as they are long.
//!
//! sqlparser builds them in loops, past its limit of recursion, and dropping such a tree recurses: some hundred thousand links end
//! the process. So what is too long is refused before it is parsed.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::parser::is_blank;
use kernel_base::error::{Error, Result};

/// Most tokens between two commas of the same parentheses: each may be a level. A quarter of the stack of a thread (2 MiB) holds them.
const TOKENS_MAX: usize = 20_000;
/// Most UNION, INTERSECT and EXCEPT of the same parentheses.
const SET_OPERATIONS_MAX: usize = 2_000;

/// Most weight of nested subqueries. Each weighs two, or one for each parenthesis before it. Cloning
/// a query's syntax tree takes far more stack than cloning an expression's.
const QUERY_WEIGHT_MAX: usize = 52;

/// Counted in the same parentheses.
#[derive(Clone, Copy, Default)]
struct Level {
    tokens: usize,
    set_operations: usize,
    /// Of the subqueries around this place.
    query_weight: usize,
}

/// 54001 if the tree of `tokens` may be too deep.
pub(super) fn check(tokens: &[TokenWithSpan]) -> Result<()> {
    let mut outer = Vec::new();
    let mut level = Level::default();
    let mut opened = 0;
    for token in tokens.iter().filter(|token| !is_blank(token)) {
        let opened_before = opened;
        opened = if token.token == Token::LParen {
            opened + 1
        } else {
            0
        };
        match &token.token {
            Token::LParen | Token::LBracket | Token::LBrace => {
                outer.push(level);
                (level.tokens, level.set_operations) = (0, 0);
                continue;
            }
            Token::RParen | Token::RBracket | Token::RBrace => {
                level = outer.pop().unwrap_or_default();
            }
            Token::Comma => level.tokens = 0,
            Token::SemiColon => level = Level::default(),
            Token::Word(word) => {
                let begins_query = [
                    Keyword::SELECT,
                    Keyword::WITH,
                    Keyword::VALUES,
                    Keyword::TABLE,
                ];
                if opened_before > 0 && begins_query.contains(&word.keyword) {
                    level.query_weight += opened_before.max(2);
                }
                let set_operation = [Keyword::UNION, Keyword::INTERSECT, Keyword::EXCEPT];
                level.set_operations += usize::from(set_operation.contains(&word.keyword));
            }
            _ => {}
        }
        if level.query_weight > QUERY_WEIGHT_MAX {
            let message = "stack depth limit exceeded: subqueries are nested too deeply";
            return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
                .hint("name the inner queries with WITH"));
        }
        level.tokens += 1;
        if level.tokens > TOKENS_MAX || level.set_operations > SET_OPERATIONS_MAX {
            let hint =
                "split the statement, write lists as IN (...), or give the values as an array";
            return Err(Error::new(
                sqlstate::STATEMENT_TOO_COMPLEX,
                format!("stack depth limit exceeded: more than {TOKENS_MAX} words without a comma, or {SET_OPERATIONS_MAX} set operations"),
            )
            .hint(hint));
        }
    }
    Ok(())
}
