//! Errors, as the browser receives them.

use axum::Json;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dbos_operation::{Failure, UNKNOWN};
use serde::Serialize;
use serde_json::json;
use tokio_postgres::error::{DbError, ErrorPosition, Severity};

use crate::console::Step;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, Serialize)]
pub struct Error {
    #[serde(skip)]
    status: StatusCode,
    message: String,
    /// The SQLSTATE, if the database reported the error.
    code: Option<Box<str>>,
    detail: Option<Box<str>>,
    hint: Option<Box<str>>,
    /// The character of the statement at which the error is, counted from 1.
    position: Option<u32>,
    /// The statements of a script that have run before the error.
    script: Option<Box<[Step]>>,
    /// The query of a failed panel.
    #[serde(skip)]
    sql: Option<Box<str>>,
}

impl Error {
    pub fn new(status: StatusCode, message: impl ToString) -> Self {
        Self {
            status,
            message: message.to_string(),
            code: None,
            detail: None,
            hint: None,
            position: None,
            script: None,
            sql: None,
        }
    }

    /// The request is well formed, but cannot be carried out.
    pub fn refused(message: impl ToString) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, message)
    }

    /// The object of an action is no longer what the user has seen.
    pub fn outdated(object: &str) -> Self {
        let message = format!("{object} has changed since the page showed it, so nothing was done");
        Self::new(StatusCode::CONFLICT, message).hint("look at its present state, and decide again")
    }

    /// No node responded, or the connection broke.
    pub fn unavailable(message: impl ToString) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub fn hint(mut self, hint: &str) -> Self {
        self.hint = Some(hint.into());
        self
    }

    pub fn with_sql(mut self, sql: &str) -> Self {
        self.sql = Some(sql.into());
        self
    }

    pub fn after_steps(mut self, steps: Vec<Step>) -> Self {
        self.script = Some(steps.into());
        self
    }

    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// True for the class *invalid authorization specification*.
    pub fn is_refused_login(&self) -> bool {
        self.code().is_some_and(|code| code.starts_with("28"))
    }

    pub fn is_unavailable(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    /// A write whose connection was lost may have committed.
    pub fn after_write(mut self) -> Self {
        if self.is_unavailable() {
            self.message = format!("outcome unknown: {}", self.message);
            self.hint = Some("check whether the change was made before you repeat it".into());
        }
        self
    }

    fn from_database(error: &DbError) -> Self {
        let base = match error.parsed_severity() {
            Some(Severity::Fatal | Severity::Panic) => Self::unavailable(error.message()),
            _ if error.code().code() == sqlstate::TRANSACTION_RESOLUTION_UNKNOWN => {
                Self::unavailable(error.message())
            }
            _ => Self::refused(error.message()),
        };
        Self {
            code: Some(error.code().code().into()),
            detail: error.detail().map(Into::into),
            hint: error.hint().map(Into::into),
            position: match error.position() {
                Some(ErrorPosition::Original(position)) => Some(*position),
                _ => None,
            },
            ..base
        }
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(database) = error.as_db_error() {
            return Self::from_database(database);
        }
        let source = std::error::Error::source(&error);
        let message = source.map_or(error.to_string(), |source| format!("{error}: {source}"));
        match error.is_closed() || source.is_some_and(|source| source.is::<std::io::Error>()) {
            true => Self::unavailable(message),
            false => Self::refused(message),
        }
    }
}

impl From<dbos_client::Error> for Error {
    fn from(error: dbos_client::Error) -> Self {
        // An unknown database is as final as a refused login.
        let is_unknown =
            error.sqlstate() == Some(tokio_postgres::error::SqlState::INVALID_CATALOG_NAME.code());
        let base = if is_unknown || error.is_refused_login() {
            Self::refused(error.message())
        } else {
            Self::unavailable(error.message())
        };
        Self {
            code: error.sqlstate().map(Into::into),
            detail: error.get_detail().map(Into::into),
            hint: error.get_hint().map(Into::into),
            ..base
        }
    }
}

impl From<workflows::Error> for Error {
    fn from(error: workflows::Error) -> Self {
        match error {
            workflows::Error::Database(error) => error.into(),
            workflows::Error::CommitUnknown(error) => Self::unavailable(error),
            other => Self::refused(other),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let base = match failure.code {
            UNKNOWN => Self::unavailable(failure.message),
            _ => Self::refused(failure.message),
        };
        Self {
            hint: failure.hint.map(Into::into),
            ..base
        }
    }
}

impl From<JsonRejection> for Error {
    fn from(rejection: JsonRejection) -> Self {
        Self::new(rejection.status(), rejection.body_text())
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        (self.status, Json(json!({"error": self, "sql": self.sql}))).into_response()
    }
}
