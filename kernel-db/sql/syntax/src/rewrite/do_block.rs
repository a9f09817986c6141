//! DO becomes CREATE FUNCTION with a marked name.

use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

use super::{is_mark, is_word, solid};

const NAME: &str = "\0do";

/// `DO [LANGUAGE l] 'body' [LANGUAGE l]` as `CREATE FUNCTION name() RETURNS void LANGUAGE l AS 'body'`.
pub(super) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places = solid(&tokens);
    let words: Vec<&TokenWithSpan> = places.iter().map(|p| &tokens[*p]).collect();
    let (body, language) = match words.as_slice() {
        [first, body] if is_word(first, "do") => (*body, None),
        [first, body, word, language] if is_word(first, "do") && is_word(word, "language") => {
            (*body, Some(*language))
        }
        [first, word, language, body] if is_word(first, "do") && is_word(word, "language") => {
            (*body, Some(*language))
        }
        _ => return tokens,
    };
    let language = match language.map(|l| &l.token) {
        None => Token::make_keyword("plpgsql"),
        Some(Token::SingleQuotedString(name)) => Token::make_word(name, None),
        Some(word) => word.clone(),
    };
    let name = Token::Word(Word {
        value: NAME.to_owned(),
        quote_style: Some('"'),
        keyword: Keyword::NoKeyword,
    });
    let (create, function) = (
        Token::make_keyword("CREATE"),
        Token::make_keyword("FUNCTION"),
    );
    let (returns, void) = (
        Token::make_keyword("RETURNS"),
        Token::make_word("void", None),
    );
    let (word, as_) = (Token::make_keyword("LANGUAGE"), Token::make_keyword("AS"));
    let made = [
        create,
        function,
        name,
        Token::LParen,
        Token::RParen,
        returns,
        void,
        word,
        language,
        as_,
        body.token.clone(),
    ];
    let span = body.span;
    made.map(|token| TokenWithSpan { token, span }).to_vec()
}

/// True if the statement was a DO.
pub fn is_do(create: &ast::CreateFunction) -> bool {
    is_mark(&create.name, NAME)
}
