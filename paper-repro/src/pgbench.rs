//! Runs PostgreSQL's benchmark program against any database.

use std::process::Command;

use anyhow::Context;
use bench::peers::NotInstalled;
use dbos_client::local_postgres;

use crate::figures::runs;
use crate::programs;
use crate::systems::System;

pub fn command() -> anyhow::Result<Command> {
    postgres_program("pgbench")
}

/// One of PostgreSQL's programs.
pub fn postgres_program(name: &str) -> anyhow::Result<Command> {
    let program = programs::find(name, local_postgres::find_bin().ok());
    let program = program.ok_or_else(|| NotInstalled(format!("no program {name}")))?;
    Ok(Command::new(program))
}

/// Creates the tables of the built-in workload, with one further flag of pgbench.
pub fn initialise(url: &str, flag: &str) -> anyhow::Result<()> {
    runs::output(command()?.args(["--initialize", "--quiet", flag, url])).map(drop)
}

/// Runs the built-in workload with `protocol` (simple or prepared), and returns pgbench's output.
/// Every server runs it at READ COMMITTED, which is PostgreSQL's default.
pub fn built_in(url: &str, protocol: &str, flags: &[String]) -> anyhow::Result<String> {
    let mut command = command()?;
    command.env(
        "PGOPTIONS",
        r"-c default_transaction_isolation=read\ committed",
    );
    command.args(["--no-vacuum", "--protocol", protocol]);
    runs::output(command.args(flags).arg(url))
}

/// As [`built_in`], with the text of a script.
pub fn script(url: &str, protocol: &str, text: &str, flags: &[String]) -> anyhow::Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, text)?;
    let file_flag = format!("--file={}", file.path().display());
    built_in(url, protocol, &[flags, &[file_flag]].concat())
}

/// The number that follows `label` in pgbench's output.
pub fn reported(output: &str, label: &str) -> anyhow::Result<f64> {
    let number = output
        .split_once(label)
        .and_then(|(_, rest)| rest.split_whitespace().next());
    let number = number.and_then(|number| number.parse().ok());
    number.with_context(|| format!("pgbench did not report {label:?}: {output}"))
}

/// The URL of a local server's Unix socket. A node's is in the abstract folder @dbos, and the URL
/// of a private PostgreSQL names its socket already.
pub fn socket_url(system: &System, url: &str) -> String {
    if matches!(system, System::Postgres | System::ReplicatedPostgres) {
        url.into()
    } else {
        url.replace("@127.0.0.1:", "@%40dbos:")
    }
}
