//! How a command ends: its exit code, and what it says on standard error.

use std::any::Any;
use std::fmt::Display;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use dbos_operation::{Failure, Result};
use dbos_text::escape;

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

/// As of a process that SIGPIPE ended.
pub const BROKEN_PIPE: u8 = 141;

/// Prints one line to standard error, with control characters escaped. Ignores write errors.
pub fn tell(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{}", escape::line(&line.to_string()));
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
