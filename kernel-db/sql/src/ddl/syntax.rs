//! Parsed statements: those of `sqlparser`, and DDL with a parser of its own.

use std::fmt::Debug;
use std::sync::Arc;

use sqlparser::ast::{Query, Statement};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::{Change, PARSERS};
use kernel_base::error::Result;

/// A DDL statement that one of [`PARSERS`] has recognised.
pub trait DdlStatement: Debug + Send + Sync {
    /// Runs the statement and returns its command tag. The run may be undone and repeated.
    fn apply(&self, change: &mut Change<'_>) -> Result<String>;

    /// The query in which the statement may have parameters.
    fn query(&self) -> Option<&Query> {
        None
    }
}

/// The result of one of [`PARSERS`]; none if the statement is of another kind.
pub type Parse = std::result::Result<Option<Arc<dyn DdlStatement>>, ParserError>;

#[derive(Clone, Debug)]
pub enum Syntax {
    Standard(Arc<Statement>),
    Ddl(Arc<dyn DdlStatement>),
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
    pub(crate) fn ddl_query(&self) -> Option<&Query> {
        match self {
            Self::Ddl(statement) => statement.query(),
            Self::Standard(statement) => match &**statement {
                Statement::Query(query) if super::is_ddl(statement) => Some(&**query),
                _ => None,
            },
        }
    }

    /// True if the statement changes the catalogue.
    pub fn is_ddl(&self) -> bool {
        match self {
            Self::Standard(statement) => super::is_ddl(statement),
            Self::Ddl(_) => true,
        }
    }
}

/// Offers the statement to each of [`PARSERS`] in turn.
pub fn parse_own(parser: &mut Parser<'_>) -> Parse {
    let is_blank = |n: &usize| matches!(parser.token_at(*n).token, Token::Whitespace(_));
    let first = (0..).take_while(is_blank).count();
    for try_parse in PARSERS {
        if let Some(statement) = try_parse(parser)? {
            return Ok(Some(statement));
        }
        while parser.index() > first {
            parser.prev_token();
        }
    }
    Ok(None)
}
