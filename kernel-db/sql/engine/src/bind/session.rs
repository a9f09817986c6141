//! Statements that the engine does not run. It meets them only in function bodies and scripts.

use sqlparser::ast::Statement;

use crate::prepare::SessionCommand;
use kernel_base::error::{Error, Result};

/// 0A000 if `statement` is not a session command either.
pub fn command(statement: &Statement) -> Result<SessionCommand> {
    match statement {
        Statement::StartTransaction { .. } => Ok(SessionCommand::Begin),
        Statement::Commit { .. } => Ok(SessionCommand::Commit),
        Statement::Set(_)
        | Statement::ShowVariable { .. }
        | Statement::Reset(_)
        | Statement::Rollback { .. }
        | Statement::Savepoint { .. }
        | Statement::ReleaseSavepoint { .. }
        | Statement::Discard { .. }
        | Statement::Deallocate { .. } => Ok(SessionCommand::Other),
        Statement::Execute { .. } => Err(Error::unsupported("EXECUTE within a statement")),
        Statement::Copy { .. } => {
            Err(Error::unsupported("COPY")
                .hint("use INSERT with several rows, or pipelined inserts"))
        }
        other => {
            let shown = other.to_string();
            let words: Vec<&str> = shown.split_whitespace().take(2).collect();
            Err(Error::unsupported(words.join(" ")))
        }
    }
}
