//! `dbos branch merge`.

use branches::Conflict;
use branches::merging::{self, Outcome, Request};
use clap::Args;
use cli_console::TargetArgs;
use cli_console::exit::tell;
use cli_console::output::report;
use dbos_operation::{Failure, Result};
use dbos_text::escape;
use serde_json::json;
use tokio_postgres::Client;

#[derive(Args)]
pub struct MergeArgs {
    /// Its name
    branch: String,
    /// Refuse unless the branch still has this version, which `dbos branch diff` prints
    #[arg(long, value_name = "VERSION")]
    expect: Option<String>,
    /// Also refuse if the trunk has changed something that the branch has read
    #[arg(long)]
    serializable: bool,
    /// Only list every conflict and every broken constraint
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(
    client: &Client,
    args: MergeArgs,
    target: &TargetArgs,
    as_json: bool,
) -> Result<()> {
    let request = Request {
        branch: args.branch,
        is_serializable: args.serializable,
        expected: args.expect,
        is_dry_run: args.dry_run,
    };
    let branch = &request.branch;
    match merging::run(client, target, &request).await? {
        Outcome::Merged { rows, caches } => {
            for path in caches.iter().filter(|_| !as_json) {
                let path = escape::line(path);
                println!(
                    "both sides have changed the cache {path}, so it stays as it is on the trunk"
                );
            }
            let (mut row, state) = if args.dry_run {
                (json!({"mergeable": branch}), "can be merged")
            } else {
                (json!({"merged": branch, "rows": rows}), "is merged")
            };
            if !caches.is_empty() {
                row["kept_caches"] = json!(caches);
            }
            report(as_json, row, format!("branch {branch} {state}"));
            Ok(())
        }
        Outcome::Conflicts(conflicts) => {
            print_conflicts(&conflicts, as_json);
            Err(conflicting(&request, &conflicts))
        }
        Outcome::Violated(violations, failure) => {
            print_conflicts(&violations, as_json);
            Err(failure)
        }
    }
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

fn conflicting(request: &Request, conflicts: &[Conflict]) -> Failure {
    let branch = &request.branch;
    let (message, hint) = if request.is_dry_run {
        (
            format!(
                "branch {branch} has {} conflicts with the trunk (DB013)",
                conflicts.len()
            ),
            format!("`dbos branch rebase {branch}` combines changes or takes a side"),
        )
    } else {
        (
            format!("branch {branch} conflicts with the trunk, so nothing was merged (DB013)"),
            format!(
                "at most 100 conflicts are listed, and --dry-run lists all; `dbos branch rebase {branch}` resolves them"
            ),
        )
    };
    Failure::new(message).hint(keeping_both_commits(branch, conflicts).unwrap_or(hint))
}

/// Taking a side for a git repository would leave the other side's commits without a name.
fn keeping_both_commits(branch: &str, conflicts: &[Conflict]) -> Option<String> {
    let (top, head) = conflicts
        .iter()
        .find_map(|conflict| conflict.text("path").split_once("/.git/refs/heads/"))?;
    let quoted = |text: String| shlex::try_quote(&text).ok().map(String::from);
    let inside = quoted(format!("/run/dbos-task/files{top}"))?;
    let repository = quoted(format!("{top}/.git"))?;
    let head = quoted(format!("refs/heads/{head}"))?;
    Some(format!(
        "both sides have made commits; to keep both, run \
         `dbos run --branch {branch} --cwd {inside} -- git branch {branch} {head}` and \
         `dbos branch rebase {branch} --combine --take-trunk {repository}`, and merge again; the files then \
         have both sides' changes, and the git branch {branch} has this side's commits"
    ))
}
