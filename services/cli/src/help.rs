//! What is derived from the command-line definition: usage errors, completions and man pages.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory;
use clap::error::{ContextValue, ErrorKind};
use cli_console::exit::{tell, written};
use dbos_cluster::machines::TOKEN_PREFIX;
use dbos_operation::{Failure, Result};
use dbos_text::escape;

use crate::args::Cli;

/// The name under which this program is also installed, because the DBOS Transact packages have a
/// `dbos` command of their own.
const SECOND_NAME: &str = "dbosctl";

/// Prints an error in the arguments.
pub fn usage_error(error: &clap::Error) -> ExitCode {
    let args: Vec<_> = std::env::args_os().collect();
    let rendered = error.render().to_string();
    if rendered.contains(TOKEN_PREFIX) {
        // The message would copy the token into whatever records standard error.
        tell("error: a join token is not expected here");
        tell("hint: run `dbos cluster join ADDRESS`, and paste the token when it asks");
    } else if error.context().any(|(_, value)| has_line_break(value)) {
        // The message's own lines cannot be told from those of the argument that it quotes.
        tell(rendered.trim_end());
    } else if args.iter().any(needs_escapes) {
        // The message may quote an argument, so it is escaped, at the cost of its colours.
        rendered.trim_end().lines().for_each(tell);
    } else {
        let _ = error.print();
    }
    if error.kind() == ErrorKind::InvalidUtf8 {
        for arg in args.iter().filter(|arg| arg.to_str().is_none()) {
            tell(format!(
                "not UTF-8: {}",
                arg.as_encoded_bytes().escape_ascii()
            ));
        }
        tell(
            "hint: names and texts stored in the cluster must be UTF-8; local files may have any name",
        );
    }
    ExitCode::from(2)
}

fn has_line_break(value: &ContextValue) -> bool {
    matches!(value, ContextValue::String(text) if text.contains('\n'))
}

fn needs_escapes(argument: &OsString) -> bool {
    let text = argument.to_string_lossy();
    escape::line(&text) != text
}

pub fn completions(shell: clap_complete::Shell) -> Result<()> {
    // The generator panics if it cannot write, so it writes to memory.
    let mut script = Vec::new();
    let program = std::env::args_os().next().unwrap_or_default();
    let name = match Path::new(&program).ends_with(SECOND_NAME) {
        true => SECOND_NAME,
        false => "dbos",
    };
    clap_complete::generate(shell, &mut Cli::command().name(name), name, &mut script);
    written(std::io::stdout().write_all(&script))
}

/// Writes `dbos.1`, `dbos-sql.1`, `dbos-fs-put.1` and so on.
pub fn man_pages(directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), directory))
        .map_err(|error| {
            let directory = escape::path(directory);
            Failure::new(format!("cannot write man pages to {directory}: {error}"))
        })
}
