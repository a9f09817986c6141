//! The arguments and help texts of `dbos backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::args::TargetArgs;

#[derive(Subcommand)]
pub enum BackupCommand {
    /// Copy all databases and roles of a running cluster, as of one moment, into a directory
    ///
    /// It needs a superuser. If it is interrupted, run it again.
    Create(CreateArgs),
    /// Check every checksum of the backups in a directory, and list them
    Verify(VerifyArgs),
    /// Fill a new cluster of any shape from a backup
    ///
    /// Create the cluster with `dbos cluster up` first, and run `dbos up` afterwards. It needs a
    /// superuser. If it is interrupted, run it again.
    Restore(RestoreArgs),
}

#[derive(Args)]
pub struct CreateArgs {
    /// A new or empty directory; only its owner will be able to read it
    pub directory: PathBuf,
    /// Add a backup to the directory's earlier ones, and store only the parts that have changed
    #[arg(long)]
    pub incremental: bool,
    /// Work for this percentage of the time and pause for the rest; 100 is full speed
    #[arg(long, value_name = "PERCENT", default_value_t = 20,
          value_parser = clap::value_parser!(u32).range(1..=100))]
    pub pace: u32,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct VerifyArgs {
    /// The directory of `dbos backup create`
    pub directory: PathBuf,
    /// Check only the backup with this number [default: all]
    #[arg(long)]
    pub number: Option<u32>,
    /// Print one line of JSON for each backup
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct RestoreArgs {
    /// The directory of `dbos backup create`
    pub directory: PathBuf,
    /// Restore the backup with this number [default: the newest]
    #[arg(long)]
    pub number: Option<u32>,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}
