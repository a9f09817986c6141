//! Parses queries, writes and DDL into syntax trees, and gives errors PostgreSQL's fields.

use std::sync::Arc;

use sqlparser::ast::{self, Query, Statement};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer, Whitespace};

use super::dialect::Grammar;
use super::rewrite::{Rewritten, is_word, keyword, rewrite};
use crate::ddl::{self, Ddl};
use crate::recognise::refuse_if_valid;
use crate::words;
use kernel_base::error::{Error, Result};

/// Longest statement text taken.
pub const TEXT_BYTES_MAX: usize = 16 << 20;

/// A shorter text takes a few megabytes at most.
const UNANNOUNCED_BYTES_MAX: usize = 8 << 10;
/// The peak memory of parsing, for each byte, each blank and each other token.
const TEXT_COPIES: usize = 8;
const BLANK_BYTES: usize = 4 * size_of::<TokenWithSpan>();
const TOKEN_BYTES: usize = BLANK_BYTES + 2 * size_of::<ast::Expr>();

/// How deep the parser recurses. An operator in parentheses or a subquery takes two levels.
/// The innermost operand takes up to two more, for an interval and for the name of a type.
const NESTING_MAX: usize = 128 + 2;

/// The language of statements, functions and expressions.
pub const DIALECT: Grammar = Grammar;

/// The syntax tree of a query, a write or DDL.
#[derive(Clone, Debug)]
pub enum Syntax {
    Standard(Arc<Statement>),
    /// DDL that this crate parses itself.
    Ddl(Arc<Ddl>),
}

impl Syntax {
    /// The statement, if it is a query.
    pub fn into_query(self) -> Option<Box<Query>> {
        match self {
            Self::Standard(statement) => match Arc::unwrap_or_clone(statement) {
                Statement::Query(query) => Some(query),
                _ => None,
            },
            Self::Ddl(_) => None,
        }
    }

    /// The query of CREATE TABLE AS.
    pub fn ddl_query(&self) -> Option<&Query> {
        match self {
            Self::Ddl(statement) => statement.query(),
            Self::Standard(statement) => match &**statement {
                Statement::Query(query) if ddl::is_ddl(statement) => Some(&**query),
                _ => None,
            },
        }
    }

    /// True if the statement stores the rows of a query, which it reads at its transaction's snapshot.
    pub fn stores_query(&self) -> bool {
        use ddl::namespace::Statement::{CreateMaterialized, Refresh};
        let fills_view = |ddl: &ddl::Ddl| {
            matches!(
                ddl,
                ddl::Ddl::Namespace(CreateMaterialized { .. } | Refresh(_))
            )
        };
        self.ddl_query().is_some() || matches!(self, Self::Ddl(ddl) if fills_view(ddl))
    }

    /// True if the statement changes the catalogue.
    pub fn is_ddl(&self) -> bool {
        match self {
            Self::Standard(statement) => ddl::is_ddl(statement),
            Self::Ddl(_) => true,
        }
    }
}

/// A statement with the time of its AS OF SYSTEM TIME.
pub struct Parsed {
    pub statement: Syntax,
    /// Its own text.
    pub text: String,
    pub as_of: Option<ast::Expr>,
}

/// Splits `text` into statements, each with its own text. A statement AS OF SYSTEM TIME is refused: see [`parse_request`].
pub fn parse_many(text: &str) -> Result<Vec<(Syntax, String)>> {
    let one = |parsed: Parsed| match parsed.as_of {
        None => Ok((parsed.statement, parsed.text)),
        Some(_) => Err(Error::unsupported("AS OF SYSTEM TIME in this position")
            .hint("send the SELECT on its own, outside of functions")),
    };
    parse_timed(text)?.into_iter().map(one).collect()
}

/// Splits `text` into statements, each with its own text and the time it reads at.
fn parse_timed(text: &str) -> Result<Vec<Parsed>> {
    let parsed = tokens_of(text).and_then(|tokens| statements_of(text, tokens));
    parsed.map_err(|error| refuse_if_valid(text, error))
}

/// Splits a client's text into statements. Unlike a stored function body, it must not have junk
/// after a number.
pub fn parse_request(text: &str) -> Result<Vec<Parsed>> {
    let parsed = tokens_of(text).and_then(|tokens| {
        check_numbers(text, &tokens)?;
        statements_of(text, tokens)
    });
    parsed.map_err(|error| refuse_if_valid(text, error))
}

/// Applies the lexical checks of [`parse_request`] to the body of a new function.
pub fn check_body(body: &str) -> Result<()> {
    // Most bodies have no digit with a word behind it, and need not be tokenised for this.
    let is_word = |c: char| !c.is_ascii() || c.is_ascii_alphabetic() || "_$".contains(c);
    let mut after_digits = body.split(|c: char| c.is_ascii_digit()).skip(1);
    if !after_digits.any(|rest| rest.strip_prefix('.').unwrap_or(rest).starts_with(is_word)) {
        return Ok(());
    }
    // Compiling the body reports other lexical errors.
    tokens_of(body).map_or(Ok(()), |tokens| check_numbers(body, &tokens))
}

/// 42601 for `123abc`, `1_000` and `$1abc`. The tokenizer would read the first as `123 AS abc`.
fn check_numbers(text: &str, tokens: &[TokenWithSpan]) -> Result<()> {
    for (i, token) in tokens.iter().enumerate() {
        let next = tokens.get(i + 1).map(|next| &next.token);
        let word = matches!(next, Some(Token::Word(word)) if word.quote_style.is_none());
        let what = match &token.token {
            Token::Number(digits, long) if word || *long || digits.contains('_') => {
                "numeric literal"
            }
            Token::HexStringLiteral(_)
                if text[byte_offset(text, token.span.start)..].starts_with('0') =>
            {
                "numeric literal"
            }
            Token::Placeholder(name) if has_junk(name) => "parameter",
            _ => continue,
        };
        let rest = &text[byte_offset(text, token.span.start)..];
        let mut parts = rest.split(|c: char| !c.is_alphanumeric() && !"_.$".contains(c));
        let junk = parts.next().unwrap_or(rest);
        let message = format!("trailing junk after {what} at or near \"{junk}\"");
        return Err(Error::syntax(message).at(position(text, token.span.start)));
    }
    Ok(())
}

fn has_junk(parameter: &str) -> bool {
    let number = parameter.strip_prefix('$').unwrap_or_default();
    number.starts_with(|c: char| c.is_ascii_digit()) && !number.bytes().all(|b| b.is_ascii_digit())
}

fn statements_of(text: &str, mut tokens: Vec<TokenWithSpan>) -> Result<Vec<Parsed>> {
    crate::rewrite::clause_order::rewrite(&mut tokens);
    crate::rewrite::row_locks::rewrite(&mut tokens);
    let mut statements = Vec::new();
    let mut start = 0;
    while start < tokens.len() {
        let length = tokens[start..]
            .iter()
            .position(|t| t.token == Token::SemiColon)
            .unwrap_or(tokens.len() - start);
        let end = start + length;
        let part = &tokens[start..end];
        start = end + 1;
        let Some(first) = part.iter().find(|t| !is_blank(t)) else {
            continue;
        };
        let from = byte_offset(text, first.span.start);
        let to = tokens
            .get(end)
            .map_or(text.len(), |t| byte_offset(text, t.span.start));
        let Rewritten {
            tokens: part,
            as_of,
        } = rewrite(part)?;
        let statement = whole_statement(text, part)?;
        statements.push(Parsed {
            statement,
            text: text[from..to].trim_end().to_string(),
            as_of,
        });
    }
    Ok(statements)
}

fn whole_statement(text: &str, tokens: Vec<TokenWithSpan>) -> Result<Syntax> {
    use Keyword::{DELETE, EXPLAIN, GROUP, INSERT, MERGE, ORDER, SELECT, UPDATE, WITH};
    let is = |token: &TokenWithSpan, words: &[Keyword]| {
        keyword(token).is_some_and(|word| words.contains(&word))
    };
    let first = tokens.iter().find(|token| !is_blank(token));
    let explains = first.is_some_and(|first| is(first, &[EXPLAIN]));
    let begins = |token| is(token, &[SELECT, INSERT, UPDATE, DELETE, MERGE, WITH]);
    let explained = tokens.iter().position(|token| explains && begins(token));
    let explained = explained.map(|start| tokens[start..].to_vec());
    let mut parser = parser_of(tokens);
    let statement = parse_one(&mut parser).map_err(|e| syntax_error(text, &e))?;
    let mut next = parser.next_token();
    if next.token == Token::EOF {
        return Ok(statement);
    }
    // The parser hides an error in the statement of EXPLAIN, and stops at its second word.
    explained
        .map(|inner| whole_statement(text, inner))
        .transpose()?;
    if is(&next, &[ORDER, GROUP]) && !parser.peek_keyword(Keyword::BY) {
        next = parser.next_token();
    }
    Err(near(text, &next.token.to_string(), Some(next.span.start)))
}

fn parser_of(tokens: Vec<TokenWithSpan>) -> Parser<'static> {
    let parser = Parser::new(&DIALECT).with_recursion_limit(NESTING_MAX);
    parser.with_tokens_with_locations(tokens)
}

fn parse_one(parser: &mut Parser<'_>) -> std::result::Result<Syntax, ParserError> {
    Ok(match ddl::parse(parser)? {
        Some(statement) => Syntax::Ddl(Arc::new(statement)),
        None => Syntax::Standard(parser.parse_statement()?.into()),
    })
}

/// Announces the memory that the tokens and the syntax tree of `text` will take.
pub fn reserve_tree(text: &str) -> Result<()> {
    if text.len() <= UNANNOUNCED_BYTES_MAX {
        return Ok(());
    }
    let (mut at, mut bytes) = (0, text.len() * TEXT_COPIES);
    while at < text.len() {
        (at, bytes) = match crate::lexer::blank(text, at) {
            Some(end) => (end, bytes + BLANK_BYTES),
            None => (crate::lexer::token(text, at), bytes + TOKEN_BYTES),
        };
    }
    kernel_base::meter::reserve(bytes)
}

fn tokens_of(text: &str) -> Result<Vec<TokenWithSpan>> {
    if text.len() > TEXT_BYTES_MAX {
        let message = format!("statement text is longer than {TEXT_BYTES_MAX} bytes");
        return Err(Error::limit_exceeded(message));
    }
    reserve_tree(text)?;
    let mut tokens = Vec::new();
    if let Err(error) = Tokenizer::new(&DIALECT, text).tokenize_with_location_into_buf(&mut tokens)
    {
        // The token that has no end begins where the last complete one ends.
        let start = tokens
            .last()
            .map_or(1, |last| position(text, last.span.end));
        return Err(Error::syntax(format!("syntax error: {}", error.message)).at(start));
    }
    super::long_chains::check(&tokens)?;
    crate::misread::unmark_names(&mut tokens);
    Ok(crate::rewrite::array_types::rewrite(strings_joined(tokens)))
}

/// Strings with nothing but blanks and the end of a line between them are one. The parser knows that of plain ones without a comment
/// only, and takes the second of others for a column's name.
fn strings_joined(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    use Whitespace::{Newline, SingleLineComment};
    let ends_line = |t: &TokenWithSpan| {
        matches!(
            t.token,
            Token::Whitespace(Newline | SingleLineComment { .. })
        )
    };
    let mut joined: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if let Token::SingleQuotedString(more) = &token.token
            && let Some(last) = joined.iter().rposition(|t| !is_blank(t))
            && joined[last + 1..].iter().any(ends_line)
        {
            let begun = match &mut joined[last].token {
                Token::SingleQuotedString(text) | Token::NationalStringLiteral(text) => Some(text),
                // In these a backslash would mean something in the second part, too.
                Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text)
                    if !more.contains('\\') =>
                {
                    Some(text)
                }
                _ => None,
            };
            if let Some(text) = begun {
                text.push_str(more);
                joined.truncate(last + 1);
                continue;
            }
        }
        joined.push(token);
    }
    joined
}

pub(super) fn is_blank(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Whitespace(_) | Token::EOF)
}

/// The expression in `text`, alone: defaults, checks, procedure expressions.
pub fn parse_expression(text: &str) -> Result<sqlparser::ast::Expr> {
    let mut parser = parser_of(tokens_of(text)?);
    let expr = parser.parse_expr().map_err(|e| syntax_error(text, &e))?;
    let next = parser.next_token();
    if next.token == Token::EOF {
        Ok(expr)
    } else {
        Err(near(text, &next.token.to_string(), Some(next.span.start)))
    }
}

/// Parses the text of a view.
pub fn parse_query(text: &str) -> Result<Box<ast::Query>> {
    let parsed = parse_many(text)?.pop();
    let query = parsed.and_then(|(statement, _)| statement.into_query());
    query.ok_or_else(|| Error::internal("the definition of a view is not a query"))
}

/// The type name at the start of `text`.
pub fn parse_type(text: &str) -> Option<sqlparser::ast::DataType> {
    parser_of(tokens_of(text).ok()?).parse_data_type().ok()
}

/// sqlparser's message ends in "found: X at Line: l, Column: c".
fn syntax_error(text: &str, error: &ParserError) -> Error {
    let message = match error {
        ParserError::RecursionLimitExceeded => {
            return Error::new(
                sqlstate::STATEMENT_TOO_COMPLEX,
                "stack depth limit exceeded: the statement is nested too deeply",
            );
        }
        ParserError::TokenizerError(m) | ParserError::ParserError(m) => m.as_str(),
    };
    let location = location_in(message);
    let found = message
        .rsplit_once("found: ")
        .map(|(_, rest)| rest.split(" at Line:").next().unwrap_or(rest));
    match found {
        Some("EOF") => near(text, "EOF", None),
        None if location.is_none() => Error::syntax(format!("syntax error: {message}")),
        Some(token) => near(text, token, location),
        None => near(
            text,
            message.split(" at Line:").next().unwrap_or(message),
            location,
        ),
    }
}

fn near(text: &str, token: &str, location: Option<Location>) -> Error {
    if token == "EOF" {
        let end = u32::try_from(text.chars().count()).unwrap_or(u32::MAX);
        return words::end().at(end.saturating_add(1));
    }
    let error = words::syntax(token);
    match location {
        Some(location) => error.at(position(text, location)),
        None => error,
    }
}

fn location_in(message: &str) -> Option<Location> {
    let (_, rest) = message.rsplit_once("Line: ")?;
    let (line, column) = rest.split_once(", Column: ")?;
    let digits: String = column.chars().take_while(char::is_ascii_digit).collect();
    Some(Location {
        line: line.trim().parse().ok()?,
        column: digits.parse().ok()?,
    })
}

/// Characters from the text's start, from 1, as PostgreSQL counts.
pub fn position(text: &str, location: Location) -> u32 {
    let offset = byte_offset(text, location);
    u32::try_from(text[..offset].chars().count() + 1).unwrap_or(u32::MAX)
}

pub fn byte_offset(text: &str, location: Location) -> usize {
    let line = usize::try_from(location.line).unwrap_or(1).max(1);
    let column = usize::try_from(location.column).unwrap_or(1).max(1);
    let mut start = 0;
    for _ in 1..line {
        match text[start..].find('\n') {
            Some(end) => start += end + 1,
            None => return text.len(),
        }
    }
    text[start..]
        .char_indices()
        .nth(column - 1)
        .map_or(text.len(), |(i, _)| start + i)
}

/// Adds the position of `span` to an error, if the text and the place are known.
pub fn locate(error: Error, text: Option<&str>, span: Span) -> Error {
    match text {
        Some(text) if span.start.line > 0 => error.at(position(text, span.start)),
        _ => error,
    }
}

/// Points at the unknown type that an error of the DDL statement `text` names.
pub fn at_unknown_type(text: &str, error: Error) -> Error {
    use Keyword::{ADD, COLUMN, EXISTS, FUNCTION, TABLE};
    let name = error.message().strip_prefix("type \"");
    let name = name.and_then(|rest| rest.strip_suffix("\" does not exist"));
    let Some((name, Ok(mut tokens))) = name.map(|name| (name, tokens_of(text))) else {
        return error;
    };
    tokens.retain(|token| !is_blank(token));
    let found = tokens.windows(2).find(|pair| {
        let names_object = matches!(
            keyword(&pair[0]),
            Some(ADD | COLUMN | EXISTS | FUNCTION | TABLE)
        );
        let begins_item = matches!(pair[0].token, Token::Comma | Token::LParen);
        !names_object && !begins_item && is_word(&pair[1], name.trim_end_matches("[]"))
    });
    let span = found.map_or(Span::empty(), |pair| pair[1].span);
    locate(error, Some(text), span)
}

/// As `error`, which has its position in `part`, with its position in `text`: if that contains `part` just once.
pub fn position_in(text: &str, part: &str, error: Error) -> Error {
    let mut found = text.match_indices(part);
    match (error.position(), found.next(), found.next()) {
        (Some(position), Some((at, _)), None) => {
            let before = u32::try_from(text[..at].chars().count()).unwrap_or(u32::MAX);
            error.moved(position.saturating_add(before))
        }
        _ => without_position(error),
    }
}

/// The same error without a position. Errors that have one are of parsing and binding: they have no subject and no notices.
pub fn without_position(error: Error) -> Error {
    if error.position().is_none() {
        return error;
    }
    let mut bare = error.bare();
    if let Some(detail) = error.get_detail() {
        bare = bare.detail(detail);
    }
    if let Some(hint) = error.get_hint() {
        bare = bare.hint(hint);
    }
    bare
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_in_a_part_becomes_one_in_the_text() {
        let found = |text, part| position_in(text, part, Error::new("42601", "x").at(3)).position();
        assert_eq!(found("é $$abc$$", "abc"), Some(7));
        assert_eq!(found("abc $$abc$$", "abc"), None);
        assert_eq!(found("'a''bc'", "a'bc"), None);
        let error = Error::new("42601", "x").detail("d").hint("h");
        assert_eq!(without_position(error.clone().at(3)), error);
    }
}
