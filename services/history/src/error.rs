//! Functions return `anyhow::Result`. The command line and the port turn the chain of causes into
//! one [`SqlError`], which keeps the SQLSTATE and the hint of its cause.

use std::error::Error;
use std::fmt;
use std::io::ErrorKind;
use std::process::ExitCode;

use datafusion::arrow::error::ArrowError;
use datafusion::common::SchemaError;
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

    pub fn unsupported(message: impl Into<String>) -> Self {
        Self::new(SqlState::FEATURE_NOT_SUPPORTED, message)
    }

    pub fn interrupted() -> Self {
        Self::new(SqlState::OPERATOR_INTERVENTION, "interrupted")
    }

    /// The first cause that has a SQLSTATE, with the contexts above it in its message.
    pub fn of(error: &anyhow::Error) -> Self {
        Self::of_chain(error.as_ref())
    }

    fn of_chain(error: &(dyn Error + 'static)) -> Self {
        if let Some(known) = Self::recognise(error) {
            return known;
        }
        let context = error.to_string();
        let Some(source) = error.source() else {
            return Self::new(SqlState::INTERNAL_ERROR, context);
        };
        let mut cause = Self::of_chain(source);
        // Some errors repeat their source in their own message.
        cause.message = match context.strip_suffix(&source.to_string()) {
            Some(context) => format!("{context}{}", cause.message),
            None => format!("{context}: {}", cause.message),
        };
        cause
    }

    fn recognise(error: &(dyn Error + 'static)) -> Option<Self> {
        if let Some(error) = error.downcast_ref::<tokio_postgres::Error>() {
            if error.is_closed() {
                return Some(Self::new(
                    SqlState::CONNECTION_FAILURE,
                    "the connection to the cluster was lost",
                ));
            }
            let error = error.as_db_error()?;
            return Some(Self::of_server(
                error.code().clone(),
                error.message(),
                error.detail(),
                error.hint(),
            ));
        }
        if let Some(error) = error.downcast_ref::<dbos_client::Error>() {
            let state = match error.is_unknown() {
                true => SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
                false => error
                    .sqlstate()
                    .map_or(SqlState::INTERNAL_ERROR, SqlState::from_code),
            };
            return Some(Self::of_server(
                state,
                error.message(),
                error.get_detail(),
                error.get_hint(),
            ));
        }
        if let Some(error) = error.downcast_ref::<pg_wire::Error>() {
            let state = SqlState::from_code(error.sqlstate());
            return Some(Self::of_server(
                state,
                error.message(),
                None,
                error.get_hint(),
            ));
        }
        (error.downcast_ref::<Self>().cloned())
            .or_else(|| error.downcast_ref().map(Self::of_datafusion))
            .or_else(|| error.downcast_ref().map(Self::of_arrow))
    }

    pub fn of_server(
        state: SqlState,
        message: &str,
        detail: Option<&str>,
        hint: Option<&str>,
    ) -> Self {
        let message = detail.map_or(message.to_owned(), |detail| format!("{message}; {detail}"));
        Self {
            state,
            message,
            hint: hint.map(str::to_owned),
        }
    }

    fn of_datafusion(error: &DataFusionError) -> Self {
        let root = error.find_root();
        let state = match root {
            DataFusionError::External(cause) => return Self::of_chain(cause.as_ref()),
            DataFusionError::ArrowError(cause, _) => return Self::of_arrow(cause),
            DataFusionError::ResourcesExhausted(cause) => return Self::exhausted(cause),
            // DataFusion has no error type for this limit.
            _ if root.message().contains("max_temp_directory_size") => {
                return Self::new(
                    SqlState::OUT_OF_MEMORY,
                    "the query exceeds the limit of its temporary files",
                )
                .hint("raise --spill-mib");
            }
            DataFusionError::SQL(..) => SqlState::SYNTAX_ERROR,
            DataFusionError::NotImplemented(_) => SqlState::FEATURE_NOT_SUPPORTED,
            DataFusionError::SchemaError(cause, _) => match **cause {
                SchemaError::FieldNotFound { .. } => SqlState::UNDEFINED_COLUMN,
                _ => SqlState::AMBIGUOUS_COLUMN,
            },
            DataFusionError::Plan(_) => SqlState::SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION,
            DataFusionError::Execution(_) => SqlState::DATA_EXCEPTION,
            DataFusionError::IoError(_) | DataFusionError::ObjectStore(_) => SqlState::IO_ERROR,
            _ => SqlState::INTERNAL_ERROR,
        };
        Self::new(state, root.message())
    }

    fn exhausted(cause: &str) -> Self {
        Self::new(
            SqlState::OUT_OF_MEMORY,
            format!("the query exceeds its memory: {cause}"),
        )
        .hint("raise --memory-mib, or name the smaller table of a join first")
    }

    fn of_arrow(error: &ArrowError) -> Self {
        let state = match error {
            ArrowError::ExternalError(cause) => return Self::of_chain(cause.as_ref()),
            ArrowError::DivideByZero => SqlState::DIVISION_BY_ZERO,
            ArrowError::ArithmeticOverflow(_) => SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            ArrowError::CastError(_) | ArrowError::ParseError(_) => {
                SqlState::INVALID_TEXT_REPRESENTATION
            }
            ArrowError::IoError(..) => SqlState::IO_ERROR,
            _ => SqlState::DATA_EXCEPTION,
        };
        Self::new(state, error.to_string())
    }
}

/// Prints the error of a command, and returns the exit code that `dbos --help` lists for it.
pub fn report(error: &anyhow::Error) -> ExitCode {
    let io = error.downcast_ref().map(std::io::Error::kind);
    if io == Some(ErrorKind::BrokenPipe) {
        return ExitCode::from(141);
    }
    let SqlError {
        state,
        message,
        hint,
    } = SqlError::of(error);
    match state {
        SqlState::INTERNAL_ERROR => tell(format!("dbos: {message}")),
        _ => tell(format!("dbos: {message} ({})", state.code())),
    }
    if let Some(hint) = hint {
        tell(format!("hint: {hint}"));
    }
    ExitCode::from(match state.code() {
        _ if io == Some(ErrorKind::NotFound) => 4,
        sqlstate::UNDEFINED_FILE | sqlstate::NO_DATA_FOUND => 4,
        sqlstate::TRANSACTION_RESOLUTION_UNKNOWN => 5,
        sqlstate::SERIALIZATION_FAILURE
        | sqlstate::DEADLOCK_DETECTED
        | sqlstate::LOCK_NOT_AVAILABLE
        | sqlstate::CANNOT_CONNECT_NOW
        | sqlstate::SCHEMA_CHANGED
        | sqlstate::NOT_LEADER => 6,
        code if code.starts_with("53") => 6,
        sqlstate::OPERATOR_INTERVENTION => 130,
        _ => 1,
    })
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for SqlError {}

/// Carries an error through DataFusion, with its SQLSTATE and its hint.
pub fn external(error: impl Into<anyhow::Error>) -> DataFusionError {
    DataFusionError::External(Box::new(SqlError::of(&error.into())))
}
