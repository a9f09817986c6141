//! PostgreSQL's grammar where the parser's own dialect of that name reads expressions otherwise.
//!
//! Precedence, from PostgreSQL's manual: unary minus binds closer than `^`, `~` as loosely as other operators, and what
//! follows IS DISTINCT FROM ends before AND. ISNULL is a test, not an alias. BETWEEN has a SYMMETRIC form. A column may be
//! called `interval`, FROM may stand first in TRIM, and a list that begins with a subquery is a list.
//!
//! [`Grammar`] answers as sqlparser's PostgreSQL dialect, except for these methods, which keep the
//! trait's default. The first five would change the meaning of stored text.
//!
//! | Method | The answer of the PostgreSQL dialect would |
//! |---|---|
//! | `supports_string_literal_{column,table}_alias` | refuse `AS 'name'`, which releases accept |
//! | `is_interval_qualifier` | make `days` an alias in `interval '1' days` |
//! | `supports_left_associative_joins_without_parens` | nest a join that has no ON |
//! | `supports_non_decimal_integer_literals` | make `0x1F` a number, not a bit string |
//! | `supports_copy_from_stdin_data` | take the statements after COPY for data |
//! | `is_custom_type_typed_string` | compete with [`misread::typed_literal`] |
//! | `supports_order_by_using_operator` | accept operators that cannot sort here |
//! | `supports_table_inheritance_markers` | accept `f * (1)` in FROM; a rewrite removes ONLY |
//! | `supports_aliased_function_args` | accept `f(a AS b)` |
//! | `supports_column_generic_options` | accept OPTIONS in RETURNS TABLE |

use std::any::TypeId;

use sqlparser::ast::{
    BinaryOperator, CastKind, Expr, Ident, InTarget, Statement, TrimWhereField, UnaryOperator,
};
use sqlparser::dialect::{BindPlaceholderStyle, Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::operand;
use crate::misread;

/// The language of statements, functions and expressions.
#[derive(Debug)]
pub struct Grammar;

const POSTGRES: PostgreSqlDialect = PostgreSqlDialect {};

/// Stands before the lower bound of a BETWEEN that takes its bounds in either order.
const SYMMETRIC: &str = "SYMMETRIC";

/// Stands before an argument that is the whole array of a VARIADIC parameter.
const VARIADIC: &str = "VARIADIC";

/// Just below subscripts and casts.
const UNARY_MINUS: u8 = 125;

macro_rules! as_in_postgresql {
    ($($method:ident),*) => {
        $(fn $method(&self) -> bool {
            POSTGRES.$method()
        })*
    };
}

impl Dialect for Grammar {
    fn dialect(&self) -> TypeId {
        POSTGRES.dialect()
    }

    fn identifier_quote_style(&self, identifier: &str) -> Option<char> {
        POSTGRES.identifier_quote_style(identifier)
    }

    fn ordered_bind_placeholder_style(&self) -> Option<BindPlaceholderStyle> {
        POSTGRES.ordered_bind_placeholder_style()
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        POSTGRES.is_delimited_identifier_start(ch)
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        POSTGRES.is_identifier_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        POSTGRES.is_identifier_part(ch)
    }

    /// Words that are no name in PostgreSQL: what begins with one is not read again as a name when it does not parse, which
    /// would hide that it is nested too deeply.
    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        matches!(keyword, Keyword::CASE | Keyword::CAST | Keyword::NOT)
            || POSTGRES.is_reserved_for_identifier(keyword)
    }

    /// A select list without FROM may be followed by ON CONFLICT, a locking clause or WINDOW.
    fn is_column_alias(&self, keyword: &Keyword, parser: &mut Parser) -> bool {
        let is_next = |n, words: &[Keyword]| is_one_of(&parser.peek_nth_token_ref(n).token, words);
        match keyword {
            Keyword::ON => !is_next(0, &[Keyword::CONFLICT]),
            Keyword::FOR => !is_next(0, &[Keyword::UPDATE, Keyword::SHARE]),
            Keyword::WINDOW => !is_next(1, &[Keyword::AS]),
            _ => POSTGRES.is_column_alias(keyword, parser) || misread::is_foreign(*keyword),
        }
    }

    fn is_table_alias(&self, keyword: &Keyword, parser: &mut Parser) -> bool {
        POSTGRES.is_table_alias(keyword, parser) || misread::is_foreign(*keyword)
    }

    /// A sign or a comment is no part of the operator before it: `a>-1` compares.
    fn is_custom_operator_part(&self, ch: char) -> bool {
        !matches!(ch, '+' | '-' | '/') && POSTGRES.is_custom_operator_part(ch)
    }

    /// `'a'` and in the next line `'b'` are one string.
    fn supports_string_literal_concatenation_with_newline(&self) -> bool {
        true
    }

    fn supports_named_fn_args_with_assignment_operator(&self) -> bool {
        true
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        POSTGRES.prec_value(precedence)
    }

    // Not `supports_named_fn_args_with_expr_name`: every argument would be read twice, and so the innermost of n calls 2^n times.
    as_in_postgresql!(
        supports_unicode_string_literal,
        supports_filter_during_aggregation,
        supports_group_by_expr,
        allow_extract_custom,
        allow_extract_single_quotes,
        supports_create_index_with_clause,
        supports_explain_with_utility_options,
        supports_listen_notify,
        supports_factorial_operator,
        supports_bitwise_shift_operators,
        supports_comment_on,
        supports_load_extension,
        supports_named_fn_args_with_colon_operator,
        supports_empty_projections,
        supports_nested_comments,
        supports_string_escape_constant,
        supports_numeric_literal_underscores,
        supports_array_typedef_with_brackets,
        supports_geometric_types,
        supports_set_names,
        supports_alter_column_type_using,
        supports_notnull_operator,
        supports_interval_options,
        supports_insert_table_alias,
        supports_create_table_like_parenthesized,
        supports_select_wildcard_with_alias,
        supports_comma_separated_trim,
        supports_xml_expressions,
        supports_comment_optimizer_hint,
        supports_cte_materialization,
        supports_tilde_like_match_operator,
        supports_comparison_in_between_low_bound,
        supports_create_group,
        supports_drop_group,
        supports_alter_user_as_alter_role,
        supports_create_role_if_not_exists,
        supports_sql_option_without_value,
        supports_exclude_constraint,
        supports_add_column_if_not_exists,
        supports_attach_partition_of,
        supports_detach_partition_of
    );

    fn parse_statement(&self, parser: &mut Parser) -> Option<Result<Statement, ParserError>> {
        misread::foreign_create(parser)
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        let precedence = match &parser.peek_token_ref().token {
            Token::Tilde
            | Token::TildeAsterisk
            | Token::TwoWayArrow
            | Token::ExclamationMarkTilde
            | Token::ExclamationMarkTildeAsterisk
            | Token::DoubleTilde
            | Token::DoubleTildeAsterisk
            | Token::ExclamationMarkDoubleTilde
            | Token::ExclamationMarkDoubleTildeAsterisk => Precedence::PgOther,
            token if is_null_test(token) => Precedence::Is,
            _ => return POSTGRES.get_next_precedence(parser),
        };
        Some(Ok(self.prec_value(precedence)))
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
        let (op, precedence) = match parser.peek_token_ref().token {
            // sqlparser would first try to read a type's name, and build an error.
            Token::Number(..) | Token::SingleQuotedString(_)
                if matches!(
                    parser.peek_nth_token_ref(1).token,
                    Token::Comma | Token::RParen
                ) =>
            {
                return Some(parser.parse_value().map(Expr::Value));
            }
            Token::Minus => (UnaryOperator::Minus, UNARY_MINUS),
            Token::Plus => (UnaryOperator::Plus, UNARY_MINUS),
            Token::DoubleExclamationMark => (
                UnaryOperator::PGPrefixFactorial,
                self.prec_value(Precedence::PgOther),
            ),
            Token::Tilde => (
                UnaryOperator::BitwiseNot,
                self.prec_value(Precedence::PgOther),
            ),
            _ => {
                let found = query(parser)
                    .or_else(|| variadic(parser))
                    .or_else(|| crate::rewrite::element_assignment::parse(parser))
                    .or_else(|| name(parser))
                    .or_else(|| misread::typed_literal(parser))
                    .or_else(|| misread::missing_form(parser))
                    .or_else(|| national_string(parser).map(Ok))
                    .or_else(|| precise_interval(parser));
                return found.or_else(|| trim(parser));
            }
        };
        parser.next_token();
        let expr = parser.parse_subexpr(precedence).map(Box::new);
        Some(expr.map(|expr| Expr::UnaryOp { op, expr }))
    }

    fn parse_infix(
        &self,
        parser: &mut Parser,
        expr: &Expr,
        _precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        use Keyword::{BETWEEN, DISTINCT, FROM, IN, IS, NOT, SYMMETRIC};
        let left = || operand::copy(expr);
        if is_null_test(&parser.peek_token_ref().token) {
            parser.next_token();
            return Some(left().map(Expr::IsNull));
        }
        if let Some(refusal) = misread::json_test(parser) {
            return Some(refusal);
        }
        if let Some(op) = split_operator(parser) {
            let right = parser
                .parse_subexpr(self.prec_value(Precedence::PgOther))
                .map(Box::new);
            return Some(right.and_then(|right| {
                Ok(Expr::BinaryOp {
                    left: left()?,
                    op,
                    right,
                })
            }));
        }
        if let Some(quantified) = quantified_operator(parser, expr) {
            return Some(quantified);
        }
        // sqlparser accepts COLLATE only after a primary expression, not after a cast or subscript.
        if parser.parse_keyword(Keyword::COLLATE) {
            let collation = parser.parse_object_name(false);
            return Some(collation.and_then(|collation| {
                Ok(Expr::Collate {
                    expr: left()?,
                    collation,
                })
            }));
        }
        let negated = parser.parse_keywords(&[NOT, BETWEEN, SYMMETRIC]);
        if negated || parser.parse_keywords(&[BETWEEN, SYMMETRIC]) {
            return Some(
                left()
                    .and_then(|left| parser.parse_between(*left, negated))
                    .map(symmetric),
            );
        }
        let opens = |place| parser.peek_nth_token_ref(place).token == Token::LParen;
        let at = usize::from(parser.peek_keyword(NOT));
        if opens(at + 1) && opens(at + 2) {
            let negated = parser.parse_keywords(&[NOT, IN]);
            if negated || parser.parse_keyword(IN) {
                return Some(list_or_query(parser, expr, negated));
            }
        }
        let negated = parser.parse_keywords(&[IS, NOT, DISTINCT, FROM]);
        if !negated && !parser.parse_keywords(&[IS, DISTINCT, FROM]) {
            return None;
        }
        let right = parser.parse_subexpr(self.prec_value(Precedence::Is));
        Some(right.map(Box::new).and_then(|right| match negated {
            true => Ok(Expr::IsNotDistinctFrom(left()?, right)),
            false => Ok(Expr::IsDistinctFrom(left()?, right)),
        }))
    }
}

/// Reads an operator for which sqlparser makes two tokens.
fn split_operator(parser: &mut Parser) -> Option<BinaryOperator> {
    let symbol = match (
        &parser.peek_token_ref().token,
        &parser.peek_nth_token_ref(1).token,
    ) {
        (Token::ShiftLeft, Token::Arrow) => "<<->",
        (Token::CustomBinaryOperator(start), Token::Arrow) if start == "<<<" => "<<<->",
        (Token::AtAt, Token::AtSign) => "@@@",
        _ => return None,
    };
    parser.advance_token();
    parser.advance_token();
    Some(BinaryOperator::Custom(symbol.to_owned()))
}

fn is_one_of(token: &Token, words: &[Keyword]) -> bool {
    matches!(token, Token::Word(word) if words.contains(&word.keyword))
}

/// `OPERATOR(pg_catalog.=) ANY (...)`, and ANY or ALL after an operator such as `<<`. The result
/// has the plain operator, and parentheses, because that operator may bind less tightly.
fn quantified_operator(parser: &mut Parser, left: &Expr) -> Option<Result<Expr, ParserError>> {
    use Keyword::{ALL, ANY, OPERATOR, SELECT, SOME, VALUES, WITH};
    let token = |n| &parser.peek_nth_token_ref(n).token;
    // The positions of the first token of the operator's name, and of its last token.
    let (first, close) = match token(0) {
        Token::ShiftLeft
        | Token::ShiftRight
        | Token::Overlap
        | Token::AtArrow
        | Token::ArrowAt
        | Token::AtAt
        | Token::Mod
        | Token::CustomBinaryOperator(_)
            if *token(2) == Token::LParen =>
        {
            (0, 0)
        }
        _ if !parser.peek_keyword(OPERATOR) || *token(1) != Token::LParen => return None,
        _ => (2, if *token(3) == Token::Period { 5 } else { 3 }),
    };
    if close > 0 && *token(close) != Token::RParen
        || !is_one_of(token(close + 1), &[ANY, SOME, ALL])
    {
        return None;
    }
    let path: Vec<String> = (first..=close)
        .step_by(2)
        .map(|n| token(n).to_string())
        .collect();
    let all = is_one_of(token(close + 1), &[ALL]);
    let is_query = is_one_of(token(close + 3), &[SELECT, VALUES, WITH]);
    let plain = crate::named_operator(&path).ok();
    let compare_op = plain.unwrap_or(BinaryOperator::PGCustomBinaryOperator(path));
    (0..close + 2).for_each(|_| parser.advance_token());
    Some(parser.expect_token(&Token::LParen).and_then(|_| {
        let right = Box::new(if is_query {
            Expr::Subquery(parser.parse_query()?)
        } else {
            parser.parse_expr()?
        });
        parser.expect_token(&Token::RParen)?;
        let left = operand::copy(left)?;
        Ok(Expr::Nested(Box::new(if all {
            Expr::AllOp {
                left,
                compare_op,
                right,
            }
        } else {
            Expr::AnyOp {
                left,
                compare_op,
                right,
                is_some: false,
            }
        })))
    }))
}

/// Marks a BETWEEN as SYMMETRIC, so that its text says so again.
fn symmetric(between: Expr) -> Expr {
    match between {
        Expr::Between {
            expr,
            negated,
            low,
            high,
        } => Expr::Between {
            expr,
            negated,
            low: Box::new(Expr::Prefixed {
                prefix: Ident::new(SYMMETRIC),
                value: low,
            }),
            high,
        },
        other => other,
    }
}

/// What follows `x IN` and begins with two parentheses: `((SELECT 1))` is a query, `((SELECT 1), 2)` a list.
fn list_or_query(parser: &mut Parser, expr: &Expr, negated: bool) -> Result<Expr, ParserError> {
    let expr = operand::copy(expr)?;
    parser.expect_token(&Token::LParen)?;
    let subquery = parser.maybe_parse(|parser| {
        let query = parser.parse_query()?;
        parser.expect_token(&Token::RParen)?;
        Ok(query)
    })?;
    let target = if let Some(subquery) = subquery {
        InTarget::Subquery(subquery)
    } else {
        let list = parser.parse_comma_separated(Parser::parse_expr)?;
        parser.expect_token(&Token::RParen)?;
        InTarget::List(list)
    };
    Ok(Expr::In {
        expr,
        target,
        negated,
        global: false,
    })
}

/// Subqueries that the parser does not expect in an expression: `(VALUES (1))`, and a set
/// operation that begins with a parenthesis, `((SELECT 1) UNION (SELECT 2))`.
fn query(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    use Keyword::{EXCEPT, INTERSECT, SELECT, UNION, VALUES, WITH};
    let opens = |n| parser.peek_nth_token_ref(n).token == Token::LParen;
    if !opens(0) {
        let found = parser.peek_keyword(VALUES) && opens(1);
        return found.then(|| parser.parse_query().map(Expr::Subquery));
    }
    if !opens(1) || !is_one_of(&parser.peek_nth_token_ref(2).token, &[SELECT, VALUES, WITH]) {
        return None;
    }
    let tokens = (parser.index()..).map(|at| &parser.token_at(at).token);
    let tokens = tokens.take_while(|token| **token != Token::EOF);
    let mut tokens = tokens
        .filter(|token| !matches!(token, Token::Whitespace(_)))
        .skip(1);
    let mut depth = 0;
    tokens.find(|token| {
        depth += i32::from(**token == Token::LParen) - i32::from(**token == Token::RParen);
        depth == 0
    })?;
    is_one_of(tokens.next()?, &[UNION, INTERSECT, EXCEPT]).then(|| {
        parser.next_token();
        let query = parser.parse_query()?;
        parser.expect_token(&Token::RParen)?;
        Ok(Expr::Subquery(query))
    })
}

fn variadic(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    parser.parse_keyword(Keyword::VARIADIC).then(|| {
        Ok(Expr::Prefixed {
            prefix: Ident::new(VARIADIC),
            value: Box::new(parser.parse_expr()?),
        })
    })
}

/// `interval` is a name unless a string or a precision follows.
fn name(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    let is_name = parser.peek_keyword(Keyword::INTERVAL)
        && !matches!(
            parser.peek_nth_token_ref(1).token,
            Token::LParen
                | Token::SingleQuotedString(_)
                | Token::EscapedStringLiteral(_)
                | Token::UnicodeStringLiteral(_)
                | Token::DollarQuotedString(_)
        );
    is_name.then(|| parser.parse_identifier().map(Expr::Identifier))
}

/// `N'text'`, as a cast to `character`.
fn national_string(parser: &mut Parser) -> Option<Expr> {
    let Token::NationalStringLiteral(text) = &parser.peek_token_ref().token else {
        return None;
    };
    let value = sqlparser::ast::Value::SingleQuotedString(text.clone());
    Some(Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(Expr::Value(value.with_span(parser.next_token().span))),
        data_type: sqlparser::ast::DataType::Custom(vec![Ident::new("bpchar")].into(), Vec::new()),
        format: None,
    })
}

/// `interval(3) '...'`, as a cast. The parser would drop the precision.
fn precise_interval(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    let found = parser.peek_keyword(Keyword::INTERVAL)
        && parser.peek_nth_token_ref(1).token == Token::LParen
        && matches!(parser.peek_nth_token_ref(2).token, Token::Number(..))
        && parser.peek_nth_token_ref(3).token == Token::RParen;
    found.then(|| {
        let data_type = parser.parse_data_type()?;
        let text = parser.parse_value()?;
        if parser.next_token_is_temporal_unit() {
            return parser.expected("no fields after a precision", parser.peek_token());
        }
        Ok(Expr::Cast {
            kind: CastKind::Cast,
            expr: Box::new(Expr::Value(text)),
            data_type,
            format: None,
        })
    })
}

/// `trim([BOTH | LEADING | TRAILING] FROM text)`.
fn trim(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    if !parser.peek_keyword(Keyword::TRIM) {
        return None;
    }
    let trim_where = match &parser.peek_nth_token_ref(2).token {
        Token::Word(word) if word.keyword == Keyword::BOTH => Some(TrimWhereField::Both),
        Token::Word(word) if word.keyword == Keyword::LEADING => Some(TrimWhereField::Leading),
        Token::Word(word) if word.keyword == Keyword::TRAILING => Some(TrimWhereField::Trailing),
        _ => None,
    };
    let words = 2 + usize::from(trim_where.is_some());
    let from = &parser.peek_nth_token_ref(words).token;
    let found = matches!(from, Token::Word(word) if word.keyword == Keyword::FROM);
    if !found || parser.peek_nth_token_ref(1).token != Token::LParen {
        return None;
    }
    for _ in 0..=words {
        parser.next_token();
    }
    let text = parser.parse_expr().and_then(|text| {
        parser.expect_token(&Token::RParen)?;
        Ok(text)
    });
    Some(text.map(|text| Expr::Trim {
        expr: Box::new(text),
        trim_where,
        trim_what: None,
        trim_characters: None,
    }))
}

fn is_null_test(token: &Token) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull"))
}

/// The lower bound of a BETWEEN, if that is SYMMETRIC.
pub fn symmetric_bound(low: &Expr) -> Option<&Expr> {
    after_prefix(low, SYMMETRIC)
}

/// The array in the argument `VARIADIC array`.
pub fn variadic_array(argument: &Expr) -> Option<&Expr> {
    after_prefix(argument, VARIADIC)
}

fn after_prefix<'e>(expr: &'e Expr, word: &str) -> Option<&'e Expr> {
    match expr {
        Expr::Prefixed { prefix, value } if prefix.value == word => Some(value),
        _ => None,
    }
}
