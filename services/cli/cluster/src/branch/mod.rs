//! `dbos branch`, and the flag `--branch`.

mod diff;
mod merge;
mod rebase;

use std::time::Duration;

use branches::failure;
use branches::listing::rows;
use clap::{Args, Subcommand};
use cli_console::output::{report, waiting};
use cli_console::{TargetArgs, block_on, table};
use dbos_operation::{Result, db, service};
use dbos_text::{escape, times};
use indicatif::HumanBytes;
use serde_json::json;

#[derive(Args)]
pub struct BranchArgs {
    #[command(subcommand)]
    command: Command,
    /// Print JSON lines
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Subcommand)]
enum Command {
    /// Create a private copy of all tables and files; nothing is copied
    Create {
        /// Up to 63 letters, digits, '.', '_' and '-'
        branch: String,
        /// Begin at this snapshot [default: now]
        #[arg(long, value_name = "SNAPSHOT")]
        from: Option<String>,
        /// Drop it with its changes after this time, at most 90d [default: never]
        #[arg(long, value_name = "DURATION", value_parser = lifetime)]
        expires: Option<Duration>,
    },
    /// List the branches, with their owners and sizes
    #[command(visible_alias = "ls")]
    List,
    /// Show the rows and files that a branch has changed, and what waits for its merge
    ///
    /// For the branch of a job with --review, it also lists the inputs that have changed since.
    Diff(diff::DiffArgs),
    /// Apply a branch to the trunk in one transaction, or list the conflicts and change nothing
    Merge(merge::MergeArgs),
    /// Move a branch's changes to today's trunk, and resolve their conflicts
    Rebase(rebase::RebaseArgs),
    /// Discard a part of a branch's changes
    Revert {
        /// Its name
        branch: String,
        /// Tables, and absolute paths with everything below them
        #[arg(value_name = "PATH|TABLE", required = true)]
        parts: Vec<String>,
    },
    /// Remove a branch with all its changes
    #[command(name = "rm", visible_alias = "drop")]
    Drop {
        /// Its name
        branch: String,
    },
}

#[derive(Args, Default)]
pub struct BranchFlag {
    /// Work in this branch; see `dbos branch`
    #[arg(long, global = true, value_name = "BRANCH")]
    branch: Option<String>,
}

impl BranchFlag {
    /// Makes `target` connect to the branch, which must exist.
    pub fn enter(self, target: &mut TargetArgs) -> Result<()> {
        if let Some(name) = &self.branch {
            block_on(async {
                let client = db::connect_to(target).await?;
                branches::require_kernel(&client).await?;
                branches::require(&client, name).await.map_err(failure)
            })?;
        }
        target.branch = self.branch;
        Ok(())
    }
}

fn lifetime(text: &str) -> Result<Duration, String> {
    times::lifetime(text, branches::LIFETIME_MAX)
}

pub async fn run(args: BranchArgs) -> Result<()> {
    let (client, as_json) = (&db::connect_to(&args.target).await?, args.json);
    let is_installed = branches::require_kernel(client).await?;
    if !is_installed
        && matches!(
            args.command,
            Command::Create { .. } | Command::Diff(_) | Command::Rebase(_) | Command::Revert { .. }
        )
    {
        branches::install(&service::client(&args.target).await?).await?;
    }
    client.batch_execute(branches::MERGE_SETTINGS).await?;
    match args.command {
        Command::Create {
            branch,
            from,
            expires,
        } => {
            let stamp = branches::create(client, &branch, from.as_deref(), expires).await?;
            let text = format!(
                "branch {branch} begins at {}",
                times::shown_stamp(stamp.unsigned_abs())
            );
            report(as_json, json!({"name": branch, "stamp": stamp}), text);
        }
        Command::List => {
            let mut all = rows(client, "SELECT * FROM dbos.branches ORDER BY name", &[]).await?;
            for row in all.iter_mut().filter(|_| !as_json) {
                row["size"] = json!(HumanBytes(row["bytes"].as_u64().unwrap_or(0)).to_string());
            }
            table::print(
                &all,
                &["name", "owner", "created_at", "expires_at", "size"],
                as_json,
            )?;
        }
        Command::Diff(wanted) => diff::run(client, &wanted, &args.target, as_json).await?,
        Command::Merge(wanted) => merge::run(client, wanted, &args.target, as_json).await?,
        Command::Rebase(wanted) => rebase::run(client, wanted, &args.target, as_json).await?,
        Command::Revert { branch, parts } => {
            branches::rebase::revert(client, &args.target, &branch, &parts).await?;
            let text = format!(
                "branch {branch} no longer changes {}",
                escape::line(&parts.join(", "))
            );
            report(as_json, json!({"reverted": branch, "parts": parts}), text);
        }
        Command::Drop { branch } => {
            let text = "waiting for the branch's open transactions";
            waiting(text, branches::discard(client, &branch))
                .await
                .map_err(failure)?;
            report(
                as_json,
                json!({"dropped": branch}),
                format!("branch {branch} is dropped"),
            );
        }
    }
    Ok(())
}
