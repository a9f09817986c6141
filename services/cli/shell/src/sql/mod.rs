//! `dbos sql`: runs a script from `-c`, a file or standard input, or opens a shell.
//!
//! A script is decoded, split into steps (`script`) and sent as one simple query
//! (`batch`, `session`). The server therefore checks its syntax first and runs it as one implicit
//! transaction. With `--autocommit`, each statement is a query of its own.

mod args;
mod backslash;
mod batch;
mod complete;
mod print;
mod script;
mod session;
mod shell;
mod transaction;
mod watch;

use std::io::{IsTerminal, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use dbos_operation::source::{Source, decode};
use dbos_operation::{Failure, Result, cannot};

pub use args::SqlArgs;
use script::{End, Script};
use session::Session;
use transaction::State;

pub async fn run(args: SqlArgs) -> Result<()> {
    if let Some(query) = &args.watch {
        return watch::run(&args, query).await;
    }
    let given = match (&args.command, &args.file) {
        (Some(command), _) => Some(decode(command.as_bytes(), None)?),
        (_, Some(path)) if path != Path::new("-") => {
            let bytes = std::fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
            Some(decode(&bytes, Some(path.display().to_string()))?)
        }
        _ => None,
    };
    let mut session = Session::connect(&args).await?;
    let source = match given {
        Some(source) => source,
        None if args.file.is_none() && std::io::stdin().is_terminal() => {
            return shell::run(session, &args).await;
        }
        None => {
            let mut bytes = Vec::new();
            let read = std::io::stdin().read_to_end(&mut bytes);
            read.map_err(cannot("read standard input"))?;
            decode(&bytes, args.file.as_ref().map(|_| "<stdin>".to_owned()))?
        }
    };
    run_script(&mut session, &source).await
}

async fn run_script(session: &mut Session, source: &Source) -> Result<()> {
    let script = Script::parse(source)?;
    if let End::InComment(at) = script.end {
        return Err(source.error(at, "unterminated /* comment"));
    }
    session.run(&script).await?;
    let first = script.steps.get(session.transaction.first);
    let Some(first) = first.filter(|_| session.transaction.state != State::Idle) else {
        return Ok(());
    };
    let message = format!(
        "the script ended without COMMIT, so the transaction that starts on line {} was rolled back",
        source.line(first.range.start)
    );
    let failure = source.error(first.range.start, message);
    Err(failure.hint("end the transaction with COMMIT or ROLLBACK"))
}
