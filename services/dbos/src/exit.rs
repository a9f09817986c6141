//! How a command ends when it does not succeed: an exit code, a message on standard error, and a hint.

use std::any::Any;
use std::fmt::Display;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;

use crate::escape;

/// Documented exit codes; `--help` prints them.
pub const CODES: &str = "Exit codes:
  0    success
  1    failure: the message gives the cause
  2    invalid arguments
  3    a benchmark or the demo finished with errors
  4    no such cluster, job, task, service, workflow, queue, topic, file or node
  5    outcome unknown: the change may or may not have been made
  6    nothing was changed, and a retry may succeed (full queue, busy cluster, conflict)
  70   a node stopped itself, for example on a full or failing disk: see its log
  130  interrupted by Ctrl-C, SIGTERM or SIGHUP
  141  standard output was closed by its reader (broken pipe)
`dbos run` exits with the code of its command.";

/// It may or may not have happened.
pub const UNKNOWN: u8 = 5;

/// Nothing was changed, and the same may work later.
pub const TRY_AGAIN: u8 = 6;

pub const INTERRUPTED: u8 = 130;

/// As of a process that SIGPIPE ended.
const BROKEN_PIPE: u8 = 141;

/// The code for an error of a server or a node.
pub fn code_of(sqlstate: &str) -> u8 {
    match sqlstate {
        "08007" => UNKNOWN,
        // The retryable errors of docs/reference/errors.md, and a PostgreSQL that is starting.
        "40001" | "40P01" | "55P03" | "08006" | "DB001" | "DB002" | "57P03" => TRY_AGAIN,
        _ if sqlstate.starts_with("53") => TRY_AGAIN,
        _ => 1,
    }
}

/// A command's failure.
#[derive(Debug)]
pub struct Failure {
    pub code: u8,
    pub message: String,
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
            hint: None,
        }
    }

    pub fn hint(mut self, hint: impl Display) -> Self {
        self.hint = Some(hint.to_string());
        self
    }

    /// The failure of a step behind others that have changed something: to try again is not the same any more.
    pub fn behind_changes(self) -> Self {
        match self.code {
            TRY_AGAIN => Self { code: 1, ..self },
            _ => self,
        }
    }

    /// Prints to standard error what a person needs.
    pub fn print(&self) {
        if self.code == BROKEN_PIPE {
            return;
        }
        tell(format!("dbos: {}", self.message));
        if let Some(hint) = &self.hint {
            tell(format!("hint: {hint}"));
        }
    }
}

/// Prints to standard error, with control characters escaped. Ignores write errors.
pub fn tell(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{}", escape::lines(&line.to_string()));
}

/// What writing to standard output gave. `dbos ... | head` closes it: that is no fault of anybody, and the command ends as others do.
pub fn written(result: std::io::Result<()>) -> Result<()> {
    result.map_err(|error| unwritten(&error.to_string()))
}

fn unwritten(why: &str) -> Failure {
    let code = match why.contains("Broken pipe") {
        true => BROKEN_PIPE,
        false => 1,
    };
    Failure::with_code(code, format!("cannot write to standard output: {why}"))
}

/// Runs a command and flushes its output. A `println!` that cannot write panics, and this turns
/// that panic into the failure of [`written`]. Unwinding runs the command's usual clean-up.
pub fn end_where_output_ends(command: impl FnOnce() -> Result<()>) -> Result<()> {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if unprinted(panic.payload()).is_none() {
            report(panic);
        }
    }));
    let ended = catch_unwind(AssertUnwindSafe(|| {
        command()?;
        // The flush at process exit ignores errors.
        written(std::io::stdout().flush())
    }));
    ended.unwrap_or_else(|panic| match unprinted(&*panic) {
        Some(why) => Err(unwritten(why)),
        None => resume_unwind(panic),
    })
}

/// Why a `println!` or `eprintln!` panicked, if this is such a panic.
fn unprinted(panic: &(dyn Any + Send)) -> Option<&str> {
    let message = panic.downcast_ref::<String>()?;
    let why = message.strip_prefix("failed printing to std")?;
    Some(why.split_once(": ")?.1)
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(error)
    }
}

impl From<kernel_db::Error> for Failure {
    fn from(error: kernel_db::Error) -> Self {
        let text = format!("{} ({})", error.message(), error.sqlstate());
        let failure = Self::with_code(code_of(error.sqlstate()), text);
        match error.get_hint() {
            Some(hint) => failure.hint(hint),
            None => failure,
        }
    }
}
