//! `table.column%TYPE` in a routine's signature becomes a type name that ends with a mark.

use sqlparser::ast::DataType;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, keyword, solid};
use crate::ident;

const MARK: &str = "\0type";

pub(super) fn rewrite(tokens: &mut [TokenWithSpan]) {
    if !tokens.iter().any(|t| t.token == Token::Mod) || !names_routine(tokens) {
        return;
    }
    for places in solid(tokens).windows(4) {
        let [period, _, percent, word] = [0, 1, 2, 3].map(|n| places[n]);
        // In the body after RETURN, `t.a % type` is a remainder.
        if keyword(&tokens[period]) == Some(Keyword::RETURN) {
            return;
        }
        let is_reference = tokens[period].token == Token::Period
            && tokens[percent].token == Token::Mod
            && is_word(&tokens[word], "type");
        if is_reference {
            tokens[percent].token = Token::Period;
            tokens[word].token = Token::make_word(MARK, Some('"'));
        }
    }
}

/// Whether the statement creates, changes, drops, describes or grants a routine.
fn names_routine(tokens: &[TokenWithSpan]) -> bool {
    let is_any = |token: &TokenWithSpan, words: &[&str]| words.iter().any(|w| is_word(token, w));
    let commands = ["create", "alter", "drop", "comment", "grant", "revoke"];
    let head = tokens.iter().take_while(|t| t.token != Token::LParen);
    let mut words = head.filter(|t| matches!(t.token, Token::Word(_)));
    words.next().is_some_and(|first| is_any(first, &commands))
        && words.any(|word| is_any(word, &["function", "procedure", "routine"]))
}

/// The name of the column whose type `data_type` stands for, with that of its relation in front.
pub fn referenced_column(data_type: &DataType) -> Option<Vec<String>> {
    let DataType::Custom(name, _) = data_type else {
        return None;
    };
    let (mark, column) = name.0.split_last()?;
    if mark.as_ident()?.value != MARK {
        return None;
    }
    let parts = column.iter().map(|part| part.as_ident().map(ident));
    parts.collect()
}
