//! The error of an operation: a class, a message and a hint.

use std::fmt::Display;

use std::path::Path;

use dbos_text::escape;

use crate::notify;

/// It may or may not have happened.
pub const UNKNOWN: u8 = 5;

/// Nothing was changed, and the same may work later.
pub const TRY_AGAIN: u8 = 6;

pub const INTERRUPTED: u8 = 130;

/// The code for an error of a server or a node.
pub fn code_of(sqlstate: &str) -> u8 {
    match sqlstate {
        sqlstate::TRANSACTION_RESOLUTION_UNKNOWN => UNKNOWN,
        // The retryable errors of docs/reference/errors.md, and a PostgreSQL that is starting.
        sqlstate::SERIALIZATION_FAILURE
        | sqlstate::DEADLOCK_DETECTED
        | sqlstate::LOCK_NOT_AVAILABLE
        | sqlstate::CONNECTION_FAILURE
        | sqlstate::SCHEMA_CHANGED
        | sqlstate::NOT_LEADER
        | sqlstate::CANNOT_CONNECT_NOW => TRY_AGAIN,
        _ if sqlstate.starts_with("53") => TRY_AGAIN,
        _ => 1,
    }
}

/// An operation's failure.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The class, which is also the exit code of `dbos`: 2 for invalid arguments, 4 for a missing
    /// object, [`UNKNOWN`], [`TRY_AGAIN`], [`INTERRUPTED`], and 1 for any other cause.
    pub code: u8,
    /// It is printed as one line, so a value in it cannot add a false one.
    pub message: String,
    /// Further lines, such as a quotation of a file.
    pub details: Vec<String>,
    /// What the user can do about it.
    pub hint: Option<String>,
}

pub type Result<T, E = Failure> = std::result::Result<T, E>;

impl Failure {
    pub fn new(message: impl Display) -> Self {
        Self::with_code(1, message)
    }

    pub fn usage(message: impl Display) -> Self {
        Self::with_code(2, message)
    }

    pub fn not_found(message: impl Display) -> Self {
        Self::with_code(4, message)
    }

    /// A local file cannot be opened or read.
    pub fn of_file(path: &Path, error: &std::io::Error) -> Self {
        let message = format!("{}: {error}", escape::path(path));
        match error.kind() {
            std::io::ErrorKind::NotFound => Self::not_found(message),
            _ => Self::new(message),
        }
    }

    pub fn interrupted() -> Self {
        Self::with_code(INTERRUPTED, "interrupted")
    }

    pub fn with_code(code: u8, message: impl Display) -> Self {
        Self {
            code,
            message: message.to_string(),
            details: Vec::new(),
            hint: None,
        }
    }

    pub fn hint(mut self, hint: impl Display) -> Self {
        self.hint = Some(hint.to_string());
        self
    }

    /// For a message that has several lines on purpose. The further lines become indented details.
    pub fn in_lines(mut self) -> Self {
        let message = std::mem::take(&mut self.message);
        let mut lines = message.lines();
        self.message = lines.next().unwrap_or_default().to_owned();
        self.details.extend(lines.map(|line| format!("  {line}")));
        self
    }

    /// For a step that follows changes: a retry no longer starts from the same state.
    pub fn behind_changes(self) -> Self {
        match self.code {
            TRY_AGAIN => Self { code: 1, ..self },
            _ => self,
        }
    }

    /// Passes the message and the hint to the observer, for an operation that continues.
    pub fn report(&self) {
        notify(format!("dbos: {}", self.message));
        self.details.iter().for_each(notify);
        if let Some(hint) = &self.hint {
            notify(format!("hint: {hint}"));
        }
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(error)
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)?;
        self.details
            .iter()
            .try_for_each(|line| write!(f, "\n{line}"))
    }
}

impl std::error::Error for Failure {}

/// For `map_err`: "cannot ACTION: CAUSE".
pub fn cannot<E: Display>(action: impl Display) -> impl FnOnce(E) -> Failure {
    move |error| Failure::new(format!("cannot {action}: {error}"))
}
