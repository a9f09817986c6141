//! The end of the process after a fatal error, and the scheduling of its threads.

use std::io::Write as _;

use kernel_base::error::Error;

/// Exit code of a node that stopped itself (sysexits: internal error).
const EXIT_FATAL: i32 = 70;

/// Ends the process: it cannot keep its promises any more.
pub fn fatal(error: &Error) -> ! {
    tracing::error!("stopping: {error}");
    // It may be closed, which must not keep the process from its exit code.
    let _ = writeln!(std::io::stderr(), "dbos node: stopping: {error}");
    std::process::exit(EXIT_FATAL)
}

/// For a thread that every commit passes, and that mostly sleeps. It then runs as soon as it wakes.
pub fn shorten_slices(thread: &str) {
    if let Err(error) = timeslice::shorten_own() {
        tracing::warn!(
            thread,
            "cannot shorten the scheduler time slice, so a busy machine may delay commits by milliseconds: {error}"
        );
    }
}
