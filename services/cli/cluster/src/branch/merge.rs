//! `dbos branch merge`.

use branches::{Conflict, failure};
use clap::Args;
use cli_console::exit::tell;
use cli_console::output::{report, waiting};
use dbos_operation::{Failure, Result, UNKNOWN, db};
use dbos_text::escape;
use serde_json::json;
use tokio_postgres::Client;

/// The class of the SQLSTATEs of violated constraints.
const CONSTRAINT_CLASS: &str = "23";

#[derive(Args)]
pub struct MergeArgs {
    /// Its name
    branch: String,
    /// Also refuse if the trunk has changed something that the branch has read
    #[arg(long)]
    serializable: bool,
    /// Only list every conflict and every broken constraint
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(client: &Client, args: &MergeArgs, as_json: bool) -> Result<()> {
    let branch = &args.branch;
    if args.dry_run {
        let count = check(client, args, as_json).await.map_err(failure)?;
        if count > 0 {
            return Err(conflicting(
                branch,
                format!("branch {branch} has {count} conflicts with the trunk (DB013)"),
            ));
        }
        report(
            as_json,
            json!({"mergeable": branch}),
            format!("branch {branch} can be merged"),
        );
        return Ok(());
    }
    match waiting(
        "merging",
        branches::merge(client, branch, args.serializable),
    )
    .await
    {
        Ok(rows) => {
            report(
                as_json,
                json!({"merged": branch, "rows": rows}),
                format!("branch {branch} is merged"),
            );
            Ok(())
        }
        Err(error) => Err(not_merged(client, args, error, as_json).await),
    }
}

/// Prints the conflicts, and returns their number.
async fn check(
    client: &Client,
    args: &MergeArgs,
    as_json: bool,
) -> Result<usize, tokio_postgres::Error> {
    let conflicts = waiting(
        "checking",
        branches::check(client, &args.branch, args.serializable),
    )
    .await?;
    print_conflicts(&conflicts, as_json);
    Ok(conflicts.len())
}

pub fn print_conflicts(conflicts: &[Conflict], as_json: bool) {
    for conflict in conflicts {
        if as_json {
            println!("{}", json!({"conflict": conflict.0}));
        } else {
            tell(format!("conflict: {}", escape::line(&conflict.to_string())));
        }
    }
}

fn conflicting(branch: &str, message: String) -> Failure {
    Failure::new(message).hint(format!(
        "`dbos branch rebase {branch}` combines changes or takes a side"
    ))
}

async fn not_merged(
    client: &Client,
    args: &MergeArgs,
    error: tokio_postgres::Error,
    as_json: bool,
) -> Failure {
    let Some(code) = error.code().map(|code| code.code()) else {
        return Failure::with_code(
            UNKNOWN,
            format!("outcome unknown: {}", db::describe(&error)),
        )
        .hint("run the command again: if the branch no longer exists, it was merged");
    };
    let conflicts = Conflict::all_of(&error);
    if conflicts.is_empty() {
        // The merge stops at the first violation. If the check fails too, that one is still named.
        if code.starts_with(CONSTRAINT_CLASS) {
            let _ = check(client, args, as_json).await;
        }
        return failure(error);
    }
    print_conflicts(&conflicts, as_json);
    let branch = &args.branch;
    Failure::new(format!("branch {branch} conflicts with the trunk, so nothing was merged (DB013)")).hint(format!(
        "at most 100 conflicts are listed, and --dry-run lists all; `dbos branch rebase {branch}` resolves them"
    ))
}
