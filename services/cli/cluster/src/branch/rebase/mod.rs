//! `dbos branch rebase`.
//!
//! The command builds a successor: a new branch of today's trunk, which takes the changes of the old
//! one. The kernel moves the rows. It leaves out those of files with a conflict (`contested`), because a
//! file spans many rows. The command decides these by path (`plan`), and writes them through the file
//! system (`replay`). Last, one transaction puts the successor in the old branch's place.

mod choices;
mod contested;
mod plan;
mod replay;
mod versions;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use branches::{Conflict, failure};
use clap::Args;
use cli_console::TargetArgs;
use cli_console::output::{report, waiting};
use dbfs::FileSystem;
use dbfs::posix::Volume;
use dbos_operation::{Failure, Result, UNKNOWN, db, service};
use dbos_text::times;
use serde_json::{Value, json};
use tokio_postgres::Client;

use super::merge::print_conflicts;
use super::rows;
use super::sides::{Sides, inside};
use choices::Choices;
use contested::Contested;
use plan::Plan;

/// Of a successor whose command was killed.
const SUCCESSOR_LIFETIME: Duration = Duration::from_secs(86_400);
const DROP_EARLIER: &str =
    "SELECT dbos_drop_branch(name) FROM dbos.branches WHERE starts_with(name, $1)";
const CONFLICTS: &str = "SELECT table_name, key, user_name, path, \
    base_row -> 'file_id' IS DISTINCT FROM trunk_row -> 'file_id' AS is_replaced \
    FROM dbos_branch.conflicts($1)";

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

struct Rebase<'a> {
    trunk: &'a Client,
    target: &'a TargetArgs,
    args: &'a RebaseArgs,
    successor: String,
}

pub async fn run(
    client: &Client,
    args: &RebaseArgs,
    target: &TargetArgs,
    as_json: bool,
) -> Result<()> {
    let branch = &args.branch;
    branches::require(client, branch).await.map_err(failure)?;
    let mut hasher = DefaultHasher::new();
    branch.hash(&mut hasher);
    let prefix = format!("rebase-{:016x}-", hasher.finish());
    // That of another role stays until it expires.
    let _ = client.execute(DROP_EARLIER, &[&prefix]).await;
    let rebase = Rebase {
        trunk: client,
        target,
        args,
        successor: format!("{prefix}{:.6}", uuid::Uuid::new_v4().simple().to_string()),
    };
    branches::create(client, &rebase.successor, None, Some(SUCCESSOR_LIFETIME)).await?;
    let replaced = match waiting("rebasing", rebase.fill_successor()).await {
        Ok(conflicts) if conflicts.is_empty() => rebase.replace().await,
        Ok(conflicts) => {
            print_conflicts(&conflicts, as_json);
            Err(unresolved(branch))
        }
        Err(error) => Err(error),
    };
    if replaced.is_err() {
        let _ = branches::discard(client, &rebase.successor).await;
    }
    let stamp = replaced?;
    let text = format!(
        "branch {branch} now begins at {}",
        times::shown_stamp(stamp.unsigned_abs())
    );
    report(as_json, json!({"rebased": branch, "stamp": stamp}), text);
    Ok(())
}

fn unresolved(branch: &str) -> Failure {
    Failure::new(format!(
        "branch {branch} conflicts with the trunk, so nothing was changed (DB013)"
    ))
    .hint(format!(
        "pass --combine, --take-branch or --take-trunk, or edit the branch; \
         SELECT * FROM dbos_branch.conflicts('{branch}') shows both sides"
    ))
}

impl Rebase<'_> {
    /// Returns the conflicts that the user's choices leave.
    async fn fill_successor(&self) -> Result<Vec<Conflict>> {
        let branch = &self.args.branch;
        let conflicts = rows(self.trunk, CONFLICTS, &[branch]).await?;
        let choices = Choices::new(self.args, &conflicts)?;
        let contested = Contested::find(self.trunk, branch, &conflicts).await?;
        if contested.trees.is_empty() {
            return self.take_changes(choices.for_kernel(json!({}))).await;
        }
        let mut sides = Sides::open(self.trunk, self.target, branch).await?;
        let left = self
            .take_changes_and_files(&contested, &choices, &mut sides)
            .await;
        sides.close().await;
        left
    }

    async fn take_changes_and_files(
        &self,
        contested: &Contested,
        choices: &Choices,
        sides: &mut Sides,
    ) -> Result<Vec<Conflict>> {
        let files = FileSystem::new(service::client(&inside(self.target, &self.successor)).await?);
        let mut plans = Vec::new();
        for (user, tree) in &contested.trees {
            let [base, ours] = sides.of(user).await?;
            let theirs = Volume::new(files.tree(user).await?);
            plans.push(Plan::new([base, ours, theirs], &tree.paths, choices).await?);
        }
        let mut left = self
            .take_changes(choices.for_kernel(contested.omitted_rows()))
            .await?;
        left.extend(plans.iter().flat_map(Plan::conflicts));
        if left.is_empty() {
            contested
                .require_unchanged(self.trunk, &self.args.branch)
                .await?;
            for plan in &plans {
                replay::run(plan, files.client()).await?;
            }
        }
        Ok(left)
    }

    async fn take_changes(&self, choices: Value) -> Result<Vec<Conflict>> {
        let successor = db::connect_to(&inside(self.target, &self.successor)).await?;
        successor.batch_execute(branches::MERGE_SETTINGS).await?;
        let sql = "SELECT dbos_take_changes($1, $2::text::jsonb)";
        match successor
            .execute(sql, &[&self.args.branch, &choices.to_string()])
            .await
        {
            Ok(_) => Ok(Vec::new()),
            Err(error) => Some(Conflict::all_of(&error))
                .filter(|all| !all.is_empty())
                .ok_or_else(|| failure(error)),
        }
    }

    /// Returns the stamp of the new base.
    async fn replace(&self) -> Result<i64> {
        let names: dbos_client::Params<'_> = &[&self.args.branch, &self.successor];
        let replaced = self
            .trunk
            .query_one("SELECT dbos_replace_branch($1, $2)", names);
        match waiting("waiting for the branch's open transactions", replaced).await {
            Ok(row) => Ok(row.get(0)),
            Err(error) if error.code().is_some() => Err(failure(error)),
            Err(error) => {
                let message = format!("outcome unknown: {}", db::describe(&error));
                Err(Failure::with_code(UNKNOWN, message)
                    .hint("the branch is as it was, or rebased; run the command again"))
            }
        }
    }
}
