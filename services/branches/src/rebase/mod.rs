//! Moves a branch's changes to today's trunk.
//!
//! A rebase builds a successor: a new branch of today's trunk, which takes the changes of the old
//! one. The kernel moves the rows. It leaves out those of files with a conflict (`contested`), because a
//! file spans many rows. The rebase decides these by path (`plan`), and writes them through the file
//! system (`replay`). Last, one transaction puts the successor in the old branch's place.

mod choices;
mod contested;
mod lines;
mod plan;
mod replay;
mod versions;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use dbfs::FileSystem;
use dbfs::posix::Volume;
use dbos_operation::{Failure, Progress, Result, Servers, UNKNOWN, db, service};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio_postgres::Client;

use crate::listing::rows;
use crate::sides::{InBranch, Sides};
use crate::{Conflict, MERGE_SETTINGS, failure};
use choices::Choices;
use contested::Contested;
use plan::Plan;

/// Of a successor whose process was killed.
const SUCCESSOR_LIFETIME: Duration = Duration::from_secs(86_400);
const DROP_EARLIER: &str =
    "SELECT dbos_drop_branch(name) FROM dbos.branches WHERE starts_with(name, $1)";
const CONFLICTS: &str = "SELECT table_name, key, user_name, path, \
    base_row -> 'file_id' IS DISTINCT FROM trunk_row -> 'file_id' AS is_replaced \
    FROM dbos_branch.conflicts($1)";

/// Which branch to rebase, and how to resolve its conflicts.
#[derive(Clone, Debug, Default)]
pub struct Request {
    pub branch: String,
    /// Combines changes to different columns of a row, and to different lines of a text file.
    pub combine: bool,
    /// Where the branch's version wins. Each is a table, an absolute path with all below it, or
    /// `all`. A table or a path without a conflict is an error.
    pub take_branch: Vec<String>,
    /// The same for the trunk's version.
    pub take_trunk: Vec<String>,
}

pub enum Outcome {
    /// `stamp` is that of the branch's new base.
    Rebased { stamp: i64 },
    /// The request leaves these conflicts open, so nothing was changed.
    Unresolved(Vec<Conflict>),
}

struct Rebase<'a> {
    trunk: &'a Client,
    servers: &'a dyn Servers,
    request: &'a Request,
    successor: String,
}

/// `trunk` is a session on `servers` with [`MERGE_SETTINGS`], in a database that has
/// [`SERVICE`](crate::SERVICE).
///
/// # Errors
/// The branch is unchanged, unless the failure has the code [`UNKNOWN`].
pub fn run<'a>(
    trunk: &'a Client,
    servers: &'a dyn Servers,
    request: &'a Request,
) -> BoxFuture<'a, Result<Outcome>> {
    Box::pin(rebase(trunk, servers, request))
}

async fn rebase(trunk: &Client, servers: &dyn Servers, request: &Request) -> Result<Outcome> {
    crate::require(trunk, &request.branch)
        .await
        .map_err(failure)?;
    let mut hasher = DefaultHasher::new();
    request.branch.hash(&mut hasher);
    let prefix = format!("rebase-{:016x}-", hasher.finish());
    // That of another role stays until it expires.
    let _ = trunk.execute(DROP_EARLIER, &[&prefix]).await;
    let rebase = Rebase {
        trunk,
        servers,
        request,
        successor: format!("{prefix}{:.6}", uuid::Uuid::new_v4().simple().to_string()),
    };
    crate::create(trunk, &rebase.successor, None, Some(SUCCESSOR_LIFETIME)).await?;
    let outcome = rebase.fill_and_replace().await;
    if !matches!(outcome, Ok(Outcome::Rebased { .. })) {
        let _ = crate::discard(trunk, &rebase.successor).await;
    }
    outcome
}

impl Rebase<'_> {
    async fn fill_and_replace(&self) -> Result<Outcome> {
        let progress = Progress::start_quietly("rebasing");
        let conflicts = self.fill_successor().await?;
        progress.finish();
        if !conflicts.is_empty() {
            return Ok(Outcome::Unresolved(conflicts));
        }
        let stamp = self.replace().await?;
        Ok(Outcome::Rebased { stamp })
    }

    fn successor_servers(&self) -> InBranch<'_> {
        InBranch::new(self.servers, &self.successor)
    }

    /// Returns the conflicts that the user's choices leave.
    async fn fill_successor(&self) -> Result<Vec<Conflict>> {
        let branch = &self.request.branch;
        let conflicts = rows(self.trunk, CONFLICTS, &[branch]).await?;
        let choices = Choices::new(self.request, &conflicts)?;
        let contested = Contested::find(self.trunk, branch, &conflicts).await?;
        if contested.trees.is_empty() {
            return self.take_changes(choices.for_kernel(json!({}))).await;
        }
        let mut sides = Sides::open(self.trunk, self.servers, branch).await?;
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
        let files = FileSystem::new(service::client(&self.successor_servers()).await?);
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
                .require_unchanged(self.trunk, &self.request.branch)
                .await?;
            for plan in &plans {
                replay::run(plan, files.client()).await?;
            }
        }
        Ok(left)
    }

    async fn take_changes(&self, choices: Value) -> Result<Vec<Conflict>> {
        let successor = db::connect_to(&self.successor_servers()).await?;
        successor.batch_execute(MERGE_SETTINGS).await?;
        let sql = "SELECT dbos_take_changes($1, $2::text::jsonb)";
        match successor
            .execute(sql, &[&self.request.branch, &choices.to_string()])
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
        let names: dbos_client::Params<'_> = &[&self.request.branch, &self.successor];
        let replaced = self
            .trunk
            .query_one("SELECT dbos_replace_branch($1, $2)", names);
        let _progress = Progress::start_quietly("waiting for the branch's open transactions");
        match replaced.await {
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
