//! Syntax that sqlparser would read as something else: a name, an alias or a call.

use sqlparser::ast::{CastKind, Expr, ObjectName, Statement};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::parser::is_blank;
use kernel_sql_types::DataType;

/// Removes the keyword from words that sqlparser must read as names.
pub(crate) fn unmark_names(tokens: &mut [TokenWithSpan]) {
    use Keyword::{AS, DISTINCT, FETCH, GROUP, LIMIT, NoKeyword, OFFSET, ORDER, SELECT, WINDOW};
    let mut begins_select_list = false;
    let mut is_label = false;
    for token in tokens.iter_mut().filter(|token| !is_blank(token)) {
        let Token::Word(word) = &mut token.token else {
            begins_select_list = false;
            is_label = token.token == Token::Period;
            continue;
        };
        // Stored text may select a column with such a name. sqlparser would see an empty list.
        let is_first_column = begins_select_list
            && matches!(
                word.keyword,
                FETCH | GROUP | LIMIT | OFFSET | ORDER | WINDOW
            );
        if is_first_column || is_unused(word.keyword) {
            word.keyword = NoKeyword;
        }
        begins_select_list = !is_label && matches!(word.keyword, SELECT | DISTINCT);
        is_label = word.keyword == AS;
    }
}

/// True for keywords of syntax that is missing here, or that this crate reads by the text of its
/// words. As plain words they can also name a type in `name 'text'` and `name ARRAY[3]`.
#[rustfmt::skip]
fn is_unused(keyword: Keyword) -> bool {
    use Keyword::*;
    matches!(
        keyword,
        ALSO | APPROXIMATE | ASYNC | ATOMIC | BASETYPE | COMBINEFUNC | CONFIGURATION | DESERIALFUNC
            | DICTIONARY | DIRECTORY | FALLBACK | FINALFUNC | FINALFUNC_EXTRA | FINALFUNC_MODIFY
            | FINALIZE | GLOB | HANDLER | HYPOTHETICAL | INDEXED | INITCOND | LOGGED | MAPPING
            | MFINALFUNC | MFINALFUNC_EXTRA | MFINALFUNC_MODIFY | MINITCOND | MINVFUNC | MSFUNC
            | MSSPACE | MSTYPE | OVERRIDING | PARSER | PROC | PROCEDURES | PUT | READ_WRITE
            | ROUTINE | ROUTINES | SCALAR | SERIALFUNC | SFUNC | SHAREABLE | SORTOP | SSPACE | STYPE
            | TEMPLATE | TOP | TYPES | VALIDATOR | WAREHOUSE | ZEROFILL
    )
}

/// A syntax error for CREATE with words of other databases. Before FUNCTION, sqlparser would drop
/// them. [`crate::ddl`] has already taken the valid statements that have one of these words.
pub(crate) fn foreign_create(parser: &Parser) -> Option<Result<Statement, ParserError>> {
    use Keyword::{
        CREATE, GLOBAL, LOCAL, MULTISET, OR, REPLACE, SCHEMA, SET, TEMP, TEMPORARY, UNLOGGED,
        VOLATILE,
    };
    let keyword = |n| crate::rewrite::keyword(parser.peek_nth_token_ref(n));
    if keyword(0) != Some(CREATE) {
        return None;
    }
    let at = (1..=5).find(|n| {
        !matches!(
            keyword(*n),
            Some(OR | REPLACE | GLOBAL | LOCAL | TEMP | TEMPORARY)
        )
    })?;
    matches!(keyword(at)?, MULTISET | SCHEMA | SET | UNLOGGED | VOLATILE)
        .then(|| parser.expected("a kind of object", parser.peek_nth_token(at)))
}

/// A syntax error for `IS [NOT] JSON`, as in PostgreSQL 15.
pub(crate) fn json_test(parser: &Parser) -> Option<Result<Expr, ParserError>> {
    let keyword = |n| crate::rewrite::keyword(parser.peek_nth_token_ref(n));
    if keyword(0) != Some(Keyword::IS) {
        return None;
    }
    let at = 1 + usize::from(keyword(1) == Some(Keyword::NOT));
    (keyword(at) == Some(Keyword::JSON))
        .then(|| parser.expected("a test", parser.peek_nth_token(at)))
}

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
