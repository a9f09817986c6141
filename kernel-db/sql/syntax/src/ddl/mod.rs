//! The grammar of DDL, on sqlparser's tokens. sqlparser itself parses the expressions, types and
//! queries inside a statement, and CREATE and DROP FUNCTION.
//!
//! A parser looks up no name. `kernel-sql-ddl` runs the statements.

pub mod access;
pub mod enums;
pub mod extension;
pub mod lock_table;
mod missing;
pub mod namespace;
pub mod options;
pub mod reindex;
pub mod tables;
mod tokens;
pub mod types;

use sqlparser::ast::{CreateFunction, Query, SetExpr, Statement};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use kernel_base::error::Error;
use tokens::{eat, skip_rest};

/// A DDL statement.
#[derive(Debug)]
pub enum Ddl {
    /// About a table, an index, a sequence or a trigger.
    Table(Box<tables::Statement>),
    Namespace(namespace::Statement),
    Enum(enums::Statement),
    Extension(extension::Statement),
    /// CREATE PROCEDURE, which has the clauses of a function.
    Procedure(Box<CreateFunction>),
    Type(Box<types::Statement>),
    Role(access::RoleStatement),
    Membership(access::Membership),
    Grant(access::GrantStatement),
    DefaultPrivileges(access::DefaultPrivileges),
    Owned(access::OwnedObjects),
    Policy(access::PolicyStatement),
    LockTable(lock_table::LockTable),
    Reindex(reindex::Reindex),
    EraseSubject(EraseSubject),
    /// A statement that fails with this error when it runs.
    Refused(Error),
}

/// `ERASE SUBJECT 'id'`.
#[derive(Debug)]
pub struct EraseSubject(pub String);

impl Ddl {
    /// The query in which the statement may have parameters.
    pub(crate) fn query(&self) -> Option<&Query> {
        match self {
            Self::Table(statement) => statement.query(),
            _ => None,
        }
    }
}

/// The result of one of [`PARSERS`]; none if the statement is of another kind.
type Parse = Result<Option<Ddl>, ParserError>;

/// Parsers that get each statement before `sqlparser` does, in this order.
const PARSERS: &[fn(&mut Parser<'_>) -> Parse] = &[
    access::role::try_parse,
    access::grant::try_parse,
    access::policy::try_parse,
    types::try_parse,
    enums::try_parse,
    extension::try_parse,
    namespace::parse::try_parse,
    create_procedure,
    erase_subject,
    lock_table::try_parse,
    reindex::try_parse,
    tables::try_parse,
    missing::try_parse,
];

/// Offers the statement to each of [`PARSERS`] in turn.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Parse {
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

fn create_procedure(p: &mut Parser<'_>) -> Parse {
    let or_replace = eat(p, "create or replace procedure");
    if !or_replace && !eat(p, "create procedure") {
        return Ok(None);
    }
    match p.parse_create_function(false, or_replace, false)? {
        Statement::CreateFunction(create) if create.return_type.is_none() => {
            Ok(Some(Ddl::Procedure(Box::new(create))))
        }
        _ => p.expected("a procedure without RETURNS", p.peek_token()),
    }
}

fn erase_subject(p: &mut Parser<'_>) -> Parse {
    if !eat(p, "erase subject") {
        return Ok(None);
    }
    let subject = p.parse_literal_string()?;
    Ok(Some(Ddl::EraseSubject(EraseSubject(subject))))
}

/// Skips the rest of a statement that is recognised in order to be refused.
fn refused(p: &mut Parser<'_>, error: Error) -> Ddl {
    skip_rest(p, Ddl::Refused(error))
}

/// True for the statements of `sqlparser` that change the catalogue.
pub fn is_ddl(statement: &Statement) -> bool {
    match statement {
        Statement::CreateFunction(_) | Statement::Drop { .. } | Statement::DropFunction(_) => true,
        Statement::Query(query) => creates_table(query),
        _ => false,
    }
}

/// True for SELECT INTO.
fn creates_table(query: &Query) -> bool {
    let mut first = &*query.body;
    while let SetExpr::SetOperation { left, .. } = first {
        first = left;
    }
    matches!(first, SetExpr::Select(select) if select.into.is_some())
}
