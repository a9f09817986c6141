//! The errors of this crate. Each server converts them into its own type.

use std::fmt;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A SQLSTATE, a message and an optional hint.
#[derive(Debug)]
pub struct Error(Box<Fields>);

#[derive(Debug)]
struct Fields {
    sqlstate: String,
    message: String,
    hint: Option<String>,
}

impl Error {
    pub fn new(sqlstate: &str, message: impl Into<String>) -> Self {
        Self(Box::new(Fields {
            sqlstate: sqlstate.to_owned(),
            message: message.into(),
            hint: None,
        }))
    }

    pub(crate) fn unsupported(what: &str) -> Self {
        Self::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            format!("{what} is not supported yet"),
        )
        .hint("docs/reference/sql.md lists the supported SQL")
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    pub fn sqlstate(&self) -> &str {
        &self.0.sqlstate
    }

    pub fn message(&self) -> &str {
        &self.0.message
    }

    pub fn get_hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }
}

/// The client does not follow the protocol.
pub(crate) fn protocol(message: impl Into<String>) -> Error {
    Error::new(sqlstate::PROTOCOL_VIOLATION, message)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}

impl std::error::Error for Error {}
