//! The command line. `dbos history` passes the cluster's URLs in [`TARGET_VARIABLE`], so that no
//! password appears in the list of processes.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand};
use dbos_client::Target;
use dbos_text::removed_variable;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

use crate::error::{SqlError, SqlState, report};
use crate::kernel::Kernel;
use crate::output::tell;
use crate::{archive, file_tables, port, query, questions};

const TARGET_VARIABLE: &str = "DBOS_HISTORY_TARGET";
/// DataFusion recurses over expressions and plans. This suffices for the limits of a statement.
const STACK_BYTES: usize = 64 << 20;
/// How long cancelled tasks get to remove their temporary files.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Archive events and jobs in Parquet files, and query them with files and live tables
#[derive(Parser)]
#[command(name = "dbos-history", bin_name = "dbos history", version)]
#[command(after_help = "--name NAME selects a local cluster other than the default one.")]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// The arguments of every subcommand.
#[derive(Args, Clone)]
pub struct Global {
    /// Connect to this postgres:// URL instead of a local cluster
    #[arg(long, global = true, value_name = "URL", env = TARGET_VARIABLE, hide_env = true)]
    target: Option<String>,
    /// The directory of the local cluster, if the target is one. `dbos history` sets it.
    #[arg(long, global = true, env = "DBOS_HISTORY_CLUSTER_DIR", hide = true)]
    pub cluster_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long, global = true)]
    pub json: bool,
}

impl Global {
    pub fn target(&self) -> Result<Target> {
        let urls = self.target.as_deref().ok_or_else(|| {
            SqlError::new(SqlState::NO_DATA_FOUND, "there is no cluster to connect to")
                .hint("run `dbos up` and then `dbos history`, or pass --target URL")
        })?;
        Ok(Target::parse(urls)?.for_command())
    }

    /// Logs in as the user who runs the command.
    pub async fn connect(&self) -> Result<Kernel> {
        Kernel::connect(self.target()?).await
    }
}

#[derive(Subcommand)]
enum Command {
    /// Query the archive, file tables and live tables in DataFusion's SQL
    ///
    /// The SQL comes from -c, from a file or from standard input. SHOW TABLES lists the tables, and
    /// DESCRIBE shows the columns of one.
    Sql(query::command::Args),
    /// Keep draining into the archive, and answer queries on a PostgreSQL port, until Ctrl-C
    Serve(port::Args),
    #[command(flatten)]
    Archive(archive::Command),
    /// Describe CSV, JSON Lines or Parquet files in dbfs as tables
    #[command(subcommand)]
    Table(file_tables::Command),
    /// Time the ten provenance queries on an archive and on PostgreSQL
    Bench(questions::bench::Args),
}

async fn run(command: Command, global: &Global) -> Result<()> {
    match command {
        Command::Sql(args) => query::command::run(args, global).await,
        Command::Serve(args) => port::run(args, global).await,
        Command::Archive(command) => archive::run(command, global).await,
        Command::Table(command) => file_tables::run(command, global).await,
        Command::Bench(args) => questions::bench::run(args, global.json).await,
    }
}

pub fn main() -> ExitCode {
    let cli = Cli::parse();
    if removed_variable::stops_commands() {
        tell(format!("dbos: {}", removed_variable::MESSAGE));
        tell(format!("hint: {}", removed_variable::HINT));
        return ExitCode::from(2);
    }
    let default = format!("dbos_history=info,{}=info", pg_wire::tls::LOG_TARGET);
    let filter = EnvFilter::try_from_env("DBOS_LOG").unwrap_or_else(|_| default.into());
    let log = tracing_subscriber::fmt().with_env_filter(filter);
    log.with_ansi(false).with_writer(std::io::stderr).init();
    match block_on(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report(&error),
    }
}

fn block_on(cli: Cli) -> Result<()> {
    let runtime = Builder::new_multi_thread()
        .thread_stack_size(STACK_BYTES)
        .enable_all()
        .build();
    let runtime = runtime.context("cannot start the runtime")?;
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let thread = thread.spawn(move || {
        let ended = runtime.block_on(run(cli.command, &cli.global));
        runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        ended
    })?;
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Awaits `work`, or drops it at Ctrl-C or SIGTERM, so that it removes its temporary files.
pub async fn until_signal<T>(work: impl Future<Output = T>) -> Result<Option<T>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let signalled = tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        // The work may be planning a query or writing to a full pipe, and then it does not yield.
        std::thread::spawn(|| {
            std::thread::sleep(2 * SHUTDOWN_TIMEOUT);
            std::process::exit(130);
        });
    });
    tokio::select! {
        done = work => Ok(Some(done)),
        _ = signalled => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn every_argument_has_help_and_none_collides_with_the_forwarder() {
        super::Cli::command().debug_assert();
        let mut commands = vec![super::Cli::command()];
        while let Some(command) = commands.pop() {
            assert!(command.get_about().is_some(), "{command}");
            for arg in command.get_arguments() {
                assert!(arg.get_help().is_some(), "{command}: {}", arg.get_id());
                assert_ne!(arg.get_long(), Some("name"), "{command}");
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
