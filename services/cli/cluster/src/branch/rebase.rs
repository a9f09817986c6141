//! `dbos branch rebase`.

use branches::rebase::{self, Outcome, Request};
use clap::Args;
use cli_console::TargetArgs;
use cli_console::output::report;
use dbos_operation::{Failure, Result};
use dbos_text::times;
use serde_json::json;
use tokio_postgres::Client;

use super::merge::print_conflicts;

#[derive(Args)]
pub struct RebaseArgs {
    /// Its name
    branch: String,
    /// Combine changes to different columns of a row, and to different lines of a text file
    #[arg(long)]
    combine: bool,
    /// Resolve the conflicts in this table, at and below this absolute path, or `all`, with the
    /// branch's version. May be repeated
    #[arg(long, value_name = "PATH|TABLE|all")]
    take_branch: Vec<String>,
    /// The same with the trunk's version
    #[arg(long, value_name = "PATH|TABLE|all")]
    take_trunk: Vec<String>,
}

pub async fn run(
    client: &Client,
    args: RebaseArgs,
    target: &TargetArgs,
    as_json: bool,
) -> Result<()> {
    let request = Request {
        branch: args.branch,
        combine: args.combine,
        take_branch: args.take_branch,
        take_trunk: args.take_trunk,
    };
    let branch = &request.branch;
    match rebase::run(client, target, &request).await? {
        Outcome::Rebased { stamp } => {
            let text = format!(
                "branch {branch} now begins at {}",
                times::shown_stamp(stamp.unsigned_abs())
            );
            report(as_json, json!({"rebased": branch, "stamp": stamp}), text);
            Ok(())
        }
        Outcome::Unresolved(conflicts) => {
            print_conflicts(&conflicts, as_json);
            Err(unresolved(&request))
        }
    }
}

fn unresolved(request: &Request) -> Failure {
    let branch = &request.branch;
    let combine = if request.combine { "" } else { "--combine, " };
    Failure::new(format!(
        "branch {branch} conflicts with the trunk, so nothing was changed (DB013)"
    ))
    .hint(format!(
        "pass {combine}--take-branch or --take-trunk, or edit the branch; \
         SELECT * FROM dbos_branch.conflicts('{branch}') shows both sides"
    ))
}
