//! The syntax of everything that a client can send. Nothing here looks up a name.
//!
//! [`lexer::statements`] splits a text, and [`parse`] turns each part into a [`Statement`]. Session,
//! utility and administrative statements are then complete. For a query, a write or DDL, `parse` reads
//! only the first words, because the gateway may have a cached plan for the text. If it has none, the
//! engine gets the syntax tree from [`parser::parse_request`].
//!
//! Those trees are sqlparser's, with three additions:
//!
//! * [`ddl`] and [`plpgsql`] have grammars of their own.
//! * `dialect` corrects how sqlparser reads expressions.
//! * `rewrite` changes the tokens of clauses that sqlparser lacks. The binder reads those clauses
//!   through [`clauses`], and [`print`](mod@print) writes them in PostgreSQL's syntax.
//!
//! After a syntax error, `recognise` decides whether the text is valid PostgreSQL, and then gets 0A000.

pub mod admin;
pub mod clauses;
pub mod control;
pub mod ddl;
mod dialect;
pub mod lexer;
pub mod literals;
mod long_chains;
pub mod long_lists;
mod misread;
mod names;
mod operand;
pub mod parser;
pub mod plpgsql;
pub mod print;
mod recognise;
mod rewrite;
pub mod session;
pub mod transaction;
pub mod utility;
pub mod walk;
mod words;

use kernel_base::error::Result;
pub use misread::is_value_keyword;
pub use names::{ident, into_name, name_span, named_operator, object_name};
pub use words::{quote, string_value};

/// One statement of a client, by the part of the server that runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement {
    /// The connection runs it.
    Session(session::Command),
    /// The connection runs it, with the help of queries.
    Utility(utility::Utility),
    /// One of the node's administrative jobs runs it.
    Admin(admin::Admin),
    /// A query, a write or DDL, whose text the engine parses and runs. It may still be malformed.
    Sql,
}

/// Parses the text of one statement.
pub fn parse(text: &str) -> Result<Statement> {
    classify(text).map_err(|error| recognise::refuse_if_valid(text, error))
}

fn classify(text: &str) -> Result<Statement> {
    let mut words = words::Words::new(text);
    let Some(first) = words.upper() else {
        return Ok(Statement::Sql);
    };
    let statement = if let Some(command) = session::parse(&first, &mut words)? {
        Statement::Session(command)
    } else if let Some(utility) = utility::parse(&first, &mut words)? {
        Statement::Utility(utility)
    } else if let Some(admin) = admin::parse(&first, &mut words) {
        Statement::Admin(admin)
    } else {
        return Ok(Statement::Sql);
    };
    match words.next() {
        Some(extra) => Err(words::syntax(extra)),
        None => Ok(statement),
    }
}

/// 42601 if one statement is malformed. Unlike [`parse`], this reads all of a query.
pub fn check_syntax(text: &str) -> Result<()> {
    match parse(text)? {
        Statement::Sql
            if long_lists::condense(text).is_some_and(|own| own.check_syntax().is_ok()) =>
        {
            Ok(())
        }
        Statement::Sql => parser::parse_request(text).map(drop),
        _ => Ok(()),
    }
}
