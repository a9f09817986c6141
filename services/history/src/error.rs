//! Functions return `anyhow::Result`. The command line and the port turn the chain of causes into
//! one [`SqlError`], which keeps the SQLSTATE and the hint of its cause.

use std::fmt;
use std::process::ExitCode;

use datafusion::error::DataFusionError;
pub use tokio_postgres::error::SqlState;

use crate::output::tell;

#[derive(Clone, Debug)]
pub struct SqlError {
    pub state: SqlState,
    pub message: String,
    pub hint: Option<String>,
}

impl SqlError {
    pub fn new(state: SqlState, message: impl Into<String>) -> Self {
        Self {
            state,
            message: message.into(),
            hint: None,
        }
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    pub fn of(error: &anyhow::Error) -> Self {
        let known = error.chain().find_map(|cause| cause.downcast_ref::<Self>());
        let mut found = known
            .cloned()
            .unwrap_or(Self::new(SqlState::INTERNAL_ERROR, ""));
        found.message = format!("{error:#}");
        found
    }

    /// Prints the error, and returns the exit code.
    pub fn report(&self) -> ExitCode {
        tell(format!("dbos: {} ({})", self.message, self.state.code()));
        if let Some(hint) = &self.hint {
            tell(format!("hint: {hint}"));
        }
        ExitCode::FAILURE
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for SqlError {}

/// Carries an error through DataFusion, with its SQLSTATE and its hint.
pub fn external(error: impl Into<anyhow::Error>) -> DataFusionError {
    DataFusionError::External(Box::new(SqlError::of(&error.into())))
}
