//! The one error type of the kernel.
//!
//! Every error says which of three classes it is: the request is wrong, try again, or the outcome is unknown. It carries a SQLSTATE, and where it helps a hint and the position in the statement's text.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

pub use crate::restart::Restart;

/// The hint for a node whose data is damaged or lost. The node cannot rejoin under its id with an
/// empty directory, because it would have forgotten its votes and acknowledgements. The new node
/// comes first, because a cluster refuses to shrink below its number of replicas.
pub const REPLACE_NODE_HINT: &str = "replace the affected node: `dbos cluster replace ID` adds a \
    node with a new id, and then removes the old one. Pass --name for a named cluster. This needs \
    a majority of each partition's replicas on running nodes; without one, see \
    `dbos cluster recover --help`, or restore a backup of the whole cluster";

/// What a caller may conclude from an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The request itself is wrong: the same request will fail again. Nothing was changed.
    Request,
    /// Nothing was changed and the same request may succeed later (not leader, conflict, busy).
    Retry,
    /// The connection or the leader was lost after proposing: the effect may or may not be there.
    Unknown,
}

/// An error with class, SQLSTATE, message, and optional hint and position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Box<Inner>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Inner {
    class: Class,
    restart: Option<Restart>,
    sqlstate: [u8; 5],
    message: String,
    detail: Option<String>,
    hint: Option<String>,
    position: Option<u32>,
    context: Option<String>,
    subject: Option<Subject>,
    before: Option<Bytes>,
    notices: Vec<Notice>,
}

/// What a broken constraint is of: drivers give these names to programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// In schema `public`.
    pub table: String,
    pub column: Option<String>,
    pub constraint: Option<String>,
}

/// A message to the client that is no error (RAISE NOTICE, "table exists, skipping").
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// NOTICE, WARNING, INFO, LOG or DEBUG.
    pub severity: String,
    pub sqlstate: String,
    pub message: String,
    pub detail: Option<String>,
    pub hint: Option<String>,
}

impl Notice {
    /// A notice without detail or hint.
    pub fn new(severity: &str, sqlstate: &str, message: impl Into<String>) -> Self {
        Self {
            severity: severity.to_string(),
            sqlstate: sqlstate.to_string(),
            message: message.into(),
            detail: None,
            hint: None,
        }
    }

    pub fn warning(sqlstate: &str, message: impl Into<String>) -> Self {
        Self::new("WARNING", sqlstate, message)
    }

    /// A warning with the SQLSTATE, message and hint of `error`.
    pub fn warning_of(error: &Error) -> Self {
        Self {
            hint: error.get_hint().map(str::to_string),
            ..Self::warning(error.sqlstate(), error.message())
        }
    }
}

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Runs what a client asked for. A panic is that request's error, XX000, and nobody else's: the caller drops what it has written.
pub fn caught<T>(run: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        tracing::error!("a statement panicked: {}", panic_text(&*panic));
        Err(Error::internal("internal error").hint("the node's log tells more; please report it"))
    })
}

/// What a panic says.
pub fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or(panic.downcast_ref::<&str>().copied());
    text.unwrap_or("panicked")
}

impl Error {
    /// An error of class `Request`. `sqlstate` must have five characters.
    pub fn new(sqlstate: &str, message: impl Into<String>) -> Self {
        Self::with_class(Class::Request, sqlstate, message)
    }

    /// An error of class `Retry`: nothing was changed.
    pub fn retry(sqlstate: &str, message: impl Into<String>) -> Self {
        Self::with_class(Class::Retry, sqlstate, message)
    }

    /// Ends a run that the kernel will repeat.
    pub fn restart(reason: Restart, message: impl Into<String>) -> Self {
        let mut error = Self::retry(reason.code(), message);
        error.0.restart = Some(reason);
        error
    }

    /// An error of class `Unknown` (SQLSTATE 08007): the effect may or may not be there.
    pub fn unknown(message: impl Into<String>) -> Self {
        Self::with_class(
            Class::Unknown,
            sqlstate::TRANSACTION_RESOLUTION_UNKNOWN,
            message,
        )
    }

    /// A malformed statement: 42601.
    pub fn syntax(message: impl Into<String>) -> Self {
        Self::new(sqlstate::SYNTAX_ERROR, message)
    }

    /// An argument, option or setting with a value that is not allowed: 22023.
    pub fn invalid_parameter(message: impl Into<String>) -> Self {
        Self::new(sqlstate::INVALID_PARAMETER_VALUE, message)
    }

    /// Something is larger than a limit allows: 54000.
    pub fn limit_exceeded(message: impl Into<String>) -> Self {
        Self::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
    }

    /// Feature not built yet: 0A000.
    pub fn unsupported(what: impl fmt::Display) -> Self {
        Self::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            format!("{what} is not supported yet"),
        )
        .hint("docs/reference/sql.md lists the supported SQL")
    }

    /// A bounded queue or buffer is full: 53000-class, try again.
    pub fn busy(what: impl fmt::Display) -> Self {
        Self::retry(sqlstate::TOO_MANY_CONNECTIONS, format!("busy: {what}"))
    }

    /// The client cancelled the statement, or its time is up: 57014.
    pub fn cancelled() -> Self {
        let message = "canceling statement due to user request or timeout";
        Self::new(sqlstate::QUERY_CANCELED, message)
    }

    /// A broken promise inside the kernel: XX000.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(sqlstate::INTERNAL_ERROR, message)
    }

    /// Any class; used when an error arrives from another node.
    pub fn with_class(class: Class, sqlstate: &str, message: impl Into<String>) -> Self {
        let mut code = *b"XX000";
        if sqlstate.len() == 5 {
            code.copy_from_slice(sqlstate.as_bytes());
        }
        Self(Box::new(Inner {
            class,
            restart: None,
            sqlstate: code,
            message: message.into(),
            detail: None,
            hint: None,
            position: None,
            context: None,
            subject: None,
            before: None,
            notices: Vec::new(),
        }))
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = Some(detail.into());
        self
    }

    pub fn without_detail(mut self) -> Self {
        self.0.detail = None;
        self
    }

    /// Says where in the client's data the error arose, such as a line of COPY. The client sees it
    /// as CONTEXT. It is not sent between nodes.
    pub fn context(mut self, context: impl Into<String>) -> Self {
        self.0.context = Some(context.into());
        self
    }

    /// Position in the statement's text, in characters, from 1.
    pub fn at(mut self, position: u32) -> Self {
        self.0.position.get_or_insert(position);
        self
    }

    /// The same error with another position: of a text that contains the one it was found in.
    pub fn moved(mut self, position: u32) -> Self {
        self.0.position = Some(position);
        self
    }

    pub fn about(mut self, subject: Subject) -> Self {
        self.0.subject = Some(subject);
        self
    }

    /// The same error, with what the statements before the one that failed were answered (`Outcomes::encode`): it has no
    /// effect, but a client is shown it.
    pub fn after(mut self, outcomes: Bytes) -> Self {
        self.0.before = Some(outcomes);
        self
    }

    /// The same error, with what the statement that failed said before it did: told to the client first.
    pub fn said(mut self, notices: Vec<Notice>) -> Self {
        self.0.notices = notices;
        self
    }

    /// The same error under another SQLSTATE.
    pub fn recode(mut self, sqlstate: &str) -> Self {
        if sqlstate.len() == 5 {
            self.0.sqlstate.copy_from_slice(sqlstate.as_bytes());
        }
        self
    }

    pub fn class(&self) -> Class {
        self.0.class
    }

    pub fn sqlstate(&self) -> &str {
        std::str::from_utf8(&self.0.sqlstate).unwrap_or(sqlstate::INTERNAL_ERROR)
    }

    /// True for the kernel's own "try again" of this SQLSTATE. A procedure may raise the same one, but not of this class.
    pub fn is_retry(&self, sqlstate: &str) -> bool {
        self.class() == Class::Retry && self.sqlstate() == sqlstate
    }

    pub fn restart_reason(&self) -> Option<Restart> {
        self.0.restart
    }

    pub fn is_restart(&self, reason: Restart) -> bool {
        self.0.restart == Some(reason)
    }

    /// The same error with only its class, its SQLSTATE and its message.
    pub fn bare(&self) -> Self {
        let mut bare = Self::with_class(self.class(), self.sqlstate(), self.message());
        bare.0.restart = self.0.restart;
        bare
    }

    pub fn message(&self) -> &str {
        &self.0.message
    }

    pub fn get_detail(&self) -> Option<&str> {
        self.0.detail.as_deref()
    }

    pub fn get_hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }

    pub fn get_context(&self) -> Option<&str> {
        self.0.context.as_deref()
    }

    pub fn position(&self) -> Option<u32> {
        self.0.position
    }

    pub fn subject(&self) -> Option<&Subject> {
        self.0.subject.as_ref()
    }

    /// What the statements before it were answered, if it came from one of several.
    pub fn before(&self) -> Option<&Bytes> {
        self.0.before.as_ref()
    }

    /// What the statement that failed said before it did.
    pub fn notices(&self) -> &[Notice] {
        &self.0.notices
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.0.message, self.sqlstate())?;
        if let Some(hint) = &self.0.hint {
            write!(f, "; hint: {hint}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}
