//! The arguments of `dbos replay`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli_console::TargetArgs;

#[derive(Args)]
pub struct ReplayArgs {
    #[command(subcommand)]
    pub command: Option<ReplayCommand>,
    /// Run this transaction's recorded calls again, and show their statements
    #[arg(conflicts_with_all = ["from", "to", "with"])]
    pub transaction: Option<i64>,
    /// Start of the period to run again: a time such as '2026-01-31 12:00+01', or an age such as 10m
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub from: Option<String>,
    /// End of the period [default: now]
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        requires = "from"
    )]
    pub to: Option<String>,
    /// A SQL file to apply to the scratch copy first, such as corrected functions
    #[arg(long, value_name = "FILE", requires = "from")]
    pub with: Option<PathBuf>,
    /// Use this database instead of the default one
    #[arg(long, global = true)]
    pub database: Option<String>,
    /// Print one JSON object per line
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Subcommand)]
pub enum ReplayCommand {
    /// Record the calls of a function from now on
    Record {
        /// Its name, with its argument types if it is overloaded
        function: String,
    },
    /// Stop recording the calls of a function. Earlier calls stay until they expire
    Stop {
        /// Its name, with its argument types if it is overloaded
        function: String,
    },
    /// List the functions whose calls are recorded
    Functions,
    /// List the latest recorded calls, with their transaction ids
    Calls {
        /// Only calls from this time on: a time such as '2026-01-31 12:00+01', or an age such as 10m
        #[arg(
            long,
            value_name = "TIME",
            allow_hyphen_values = true,
            default_value = "-1h"
        )]
        from: String,
        /// Only calls before this time
        #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
        to: Option<String>,
        /// The most calls to list
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
}
