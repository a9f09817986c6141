//! The command line. `dbos history` passes the cluster's URLs in [`TARGET_VARIABLE`], so that no
//! password appears in the list of processes.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand};
use dbos_client::Target;
use tracing_subscriber::EnvFilter;

use crate::error::SqlError;
use crate::kernel::Kernel;

const TARGET_VARIABLE: &str = "DBOS_HISTORY_TARGET";

/// Archive events and jobs in Parquet files, and query them with files and live tables
#[derive(Parser)]
#[command(name = "dbos-history", bin_name = "dbos history", version)]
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
        let missing = "no cluster is given: run `dbos history`, or pass --target URL";
        Ok(Target::parse(self.target.as_deref().context(missing)?)?)
    }

    /// Logs in as the user who runs the command.
    pub async fn connect(&self) -> Result<Kernel> {
        Kernel::connect(self.target()?).await
    }
}

#[derive(Subcommand)]
enum Command {}

async fn run(command: Command, global: &Global) -> Result<()> {
    match command {}
}

pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let filter = EnvFilter::try_from_env("DBOS_LOG").unwrap_or_else(|_| "dbos_history=info".into());
    let log = tracing_subscriber::fmt().with_env_filter(filter);
    log.with_ansi(false).with_writer(std::io::stderr).init();
    match block_on(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => SqlError::of(&error).report(),
    }
}

fn block_on(cli: Cli) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new().context("cannot start the runtime")?;
    runtime.block_on(run(cli.command, &cli.global))
}
