//! CREATE TYPE ... AS ENUM, and the forms of ALTER TYPE that change an enum's labels.

use sqlparser::ast::ObjectName;
use sqlparser::keywords::Keyword::{
    ADD, AFTER, ALTER, AS, BEFORE, CREATE, ENUM, EXISTS, IF, NOT, RENAME, TO, TYPE, VALUE,
};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::tokens::{skip_rest, string};
use super::{Ddl, Parse};

#[derive(Debug)]
pub enum Statement {
    Create(ObjectName, Vec<String>),
    /// CREATE TYPE of any other kind.
    CreateOther,
    Add {
        name: ObjectName,
        label: String,
        if_not_exists: bool,
        /// An existing label, and whether the new one comes after it.
        neighbor: Option<(String, bool)>,
    },
    Rename {
        name: ObjectName,
        old: String,
        new: String,
    },
}

pub(super) fn try_parse(parser: &mut Parser<'_>) -> Parse {
    let statement = if parser.parse_keywords(&[CREATE, TYPE]) {
        Some(parse_create(parser)?)
    } else if parser.parse_keywords(&[ALTER, TYPE]) {
        parse_alter(parser)?
    } else {
        None
    };
    Ok(statement.map(Ddl::Enum))
}

fn parse_create(parser: &mut Parser<'_>) -> Result<Statement, ParserError> {
    let name = parser.parse_object_name(false)?;
    if !parser.parse_keywords(&[AS, ENUM]) {
        return Ok(skip_rest(parser, Statement::CreateOther));
    }
    parser.expect_token(&Token::LParen)?;
    let labels = parser.parse_comma_separated0(string, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    Ok(Statement::Create(name, labels))
}

fn parse_alter(parser: &mut Parser<'_>) -> Result<Option<Statement>, ParserError> {
    let name = parser.parse_object_name(false)?;
    if parser.parse_keywords(&[RENAME, VALUE]) {
        let old = string(parser)?;
        parser.expect_keyword_is(TO)?;
        return Ok(Some(Statement::Rename {
            name,
            old,
            new: string(parser)?,
        }));
    }
    if !parser.parse_keywords(&[ADD, VALUE]) {
        return Ok(None);
    }
    Ok(Some(Statement::Add {
        name,
        if_not_exists: parser.parse_keywords(&[IF, NOT, EXISTS]),
        label: string(parser)?,
        neighbor: match parser.parse_one_of_keywords(&[BEFORE, AFTER]) {
            Some(side) => Some((string(parser)?, side == AFTER)),
            None => None,
        },
    }))
}
