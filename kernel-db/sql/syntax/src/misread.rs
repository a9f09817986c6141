//! Syntax that sqlparser would read as something else: a name, an alias or a call.

use sqlparser::ast::{CastKind, Expr, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use kernel_sql_types::DataType;

/// True for the words that sqlparser reserves for other databases. They can be aliases.
pub(crate) fn is_foreign(keyword: Keyword) -> bool {
    use Keyword::{
        ANTI, ASOF, CLUSTER, CONNECT, DISTRIBUTE, EXCLUDE, EXPLAIN, FORMAT, GLOBAL, MINUS, OPEN,
        OUTPUT, PARTITION, PIVOT, PREWHERE, QUALIFY, SAMPLE, SEMI, SETTINGS, SORT, START, UNPIVOT,
        VIEW,
    };
    [
        ANTI, ASOF, CLUSTER, CONNECT, DISTRIBUTE, EXCLUDE, EXPLAIN, FORMAT, GLOBAL, MINUS, OPEN,
        OUTPUT, PARTITION, PIVOT, PREWHERE, QUALIFY, SAMPLE, SEMI, SETTINGS, SORT, START, UNPIVOT,
        VIEW,
    ]
    .contains(&keyword)
}

/// `name 'text'` for a type whose name the parser does not know, as a cast.
pub(crate) fn typed_literal(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    let token = |n| &parser.peek_nth_token_ref(n).token;
    let Token::Word(word) = token(0) else {
        return None;
    };
    if !matches!(
        word.keyword,
        Keyword::NoKeyword | Keyword::NAME | Keyword::NCHAR | Keyword::PUBLIC
    ) {
        return None;
    }
    let is_string = |n| {
        matches!(
            token(n),
            Token::SingleQuotedString(_)
                | Token::EscapedStringLiteral(_)
                | Token::UnicodeStringLiteral(_)
                | Token::DollarQuotedString(_)
        )
    };
    // A string after any other column or call is its alias, as in released versions.
    let found = match token(1) {
        Token::Period => {
            is_string(3)
                && ["pg_catalog", "public"]
                    .iter()
                    .any(|own| word.value.eq_ignore_ascii_case(own))
        }
        Token::LParen => {
            *token(3) == Token::RParen && is_string(4) && DataType::from_name(&word.value).is_some()
        }
        _ => is_string(1),
    };
    found.then(|| {
        let data_type = parser.parse_data_type()?;
        Ok(Expr::Cast {
            kind: CastKind::Cast,
            expr: Box::new(Expr::Value(parser.parse_value()?)),
            data_type,
            array: false,
            format: None,
        })
    })
}

/// A syntax error at the start of a missing form, which [`crate::recognise`] then names.
pub(crate) fn missing_form(parser: &Parser) -> Option<Result<Expr, ParserError>> {
    let token = |n| parser.peek_nth_token_ref(n);
    let Token::Word(word) = &token(0).token else {
        return None;
    };
    let is = |name: &str| word.quote_style.is_none() && word.value.eq_ignore_ascii_case(name);
    let found = match word.keyword {
        Keyword::WHERE => true,
        Keyword::NORMALIZE => has_normal_form(parser),
        _ if is("xmlparse") => token(1).token == Token::LParen,
        _ => {
            is("u")
                && token(1).token == Token::Ampersand
                && token(0).span.end.column + 1 == token(2).span.start.column
                && matches!(&token(2).token, Token::Word(name) if name.quote_style.is_some())
        }
    };
    found.then(|| parser.expected("an expression", parser.peek_token()))
}

/// True if the call that comes next has an argument such as NFC.
fn has_normal_form(parser: &Parser) -> bool {
    use Keyword::{NFC, NFD, NFKC, NFKD};
    let tokens = (parser.index()..).map(|at| &parser.token_at(at).token);
    let tokens = tokens.filter(|token| !matches!(token, Token::Whitespace(_)));
    let mut depth = 0;
    let inside = tokens.skip(1).take_while(|token| {
        depth += i32::from(**token == Token::LParen) - i32::from(**token == Token::RParen);
        depth > 0 && **token != Token::EOF
    });
    matches!(inside.last(), Some(Token::Word(word)) if matches!(word.keyword, NFC | NFD | NFKC | NFKD))
}

/// True if what sqlparser has read as a table's name is a function without parentheses.
pub fn is_value_keyword(name: &ObjectName) -> bool {
    const WORDS: &str = "current_catalog current_date current_role current_schema current_time \
        current_timestamp current_user localtime localtimestamp session_user";
    let name = name.to_string();
    WORDS
        .split(' ')
        .any(|word| word.eq_ignore_ascii_case(&name))
}
