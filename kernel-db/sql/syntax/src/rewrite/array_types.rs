//! The standard's spelling of array types, `int4 ARRAY` and `int4 ARRAY[3]`, as `int4[]`.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{keyword, solid};
use kernel_sql_types::DataType;

pub(crate) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_array = |token: &TokenWithSpan| keyword(token) == Some(Keyword::ARRAY);
    if !tokens.iter().any(is_array) {
        return tokens;
    }
    let places = solid(&tokens);
    let words: Vec<&Token> = places.iter().map(|place| &tokens[*place].token).collect();
    let suffixes = (1..words.len()).filter(|at| is_array(&tokens[places[*at]]));
    let suffixes = suffixes.filter_map(|at| Some((places[at], brackets(words.split_at(at))?)));
    let mut suffixes = suffixes.collect::<Vec<_>>().into_iter().peekable();
    let mut out = Vec::with_capacity(tokens.len());
    for (place, token) in tokens.into_iter().enumerate() {
        let span = token.span;
        match suffixes.next_if(|(at, _)| *at == place) {
            Some((_, new)) => {
                out.extend(new.into_iter().map(|token| TokenWithSpan { token, span }))
            }
            None => out.push(token),
        }
    }
    out
}

/// What replaces the ARRAY at the start of `rest`, if it belongs to a type name.
fn brackets((before, rest): (&[&Token], &[&Token])) -> Option<Vec<Token>> {
    match (before, rest) {
        // This may also be an array of one number.
        (_, [_, Token::LBracket, Token::Number(..), Token::RBracket, ..]) => {
            ends_with_type(before).then(Vec::new)
        }
        (_, [_, Token::LBracket | Token::LParen, ..]) => None,
        ([.., Token::Word(word)], _) if word.keyword == Keyword::AS => None,
        ([.., Token::Word(_) | Token::RParen], _) => Some(vec![Token::LBracket, Token::RBracket]),
        _ => None,
    }
}

fn ends_with_type(tokens: &[&Token]) -> bool {
    use Keyword::{NoKeyword, PRECISION, VARYING, ZONE};
    use Token::{Comma, LParen, Number, RParen, Word};
    let is_built_in = |name: &str| DataType::from_name(name).is_some();
    match tokens {
        [.., Word(word)] => {
            matches!(word.keyword, NoKeyword | PRECISION | VARYING | ZONE)
                || is_built_in(&word.value)
        }
        [.., Word(word), LParen, Number(..), RParen]
        | [
            ..,
            Word(word),
            LParen,
            Number(..),
            Comma,
            Number(..),
            RParen,
        ] => word.keyword == VARYING || is_built_in(&word.value),
        _ => false,
    }
}
