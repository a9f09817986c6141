//! Moves a branch's changes to today's trunk.
//!
//! A rebase builds a successor: a new branch of today's trunk, which takes the changes of the old
//! one. The kernel moves the rows. It leaves out those of files with a conflict (`contested`), because a
//! file spans many rows. The rebase decides these by path (`plan`), and writes them through the file
//! system (`replay`). Last, one transaction puts the successor in the old branch's place.
//!
//! A successor also serves to discard a part of a branch (`revert`), and to merge past `harmless` conflicts.

mod choices;
mod contested;
mod harmless;
mod lines;
mod plan;
mod replay;
mod revert;
mod versions;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use dbfs::FileSystem;
use dbfs::posix::Volume;
use dbos_operation::{Failure, Progress, Result, Servers, UNKNOWN, db, service};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio_postgres::Client;

use crate::listing::{field, rows};
use crate::sides::{InBranch, Side, Sides};
use crate::{Conflict, MERGE_SETTINGS, failure};
use choices::Choices;
use contested::Contested;
use plan::Plan;
pub use revert::revert;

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

/// A new branch that is to take the place of another.
pub(crate) struct Successor<'a> {
    trunk: &'a Client,
    servers: &'a dyn Servers,
    branch: &'a str,
    pub name: String,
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
    let successor = Successor::create(trunk, servers, &request.branch, false).await?;
    let filled = async {
        let _progress = Progress::start_quietly("rebasing");
        let conflicts = rows(trunk, CONFLICTS, &[&request.branch]).await?;
        let choices = Choices::new(request, &conflicts)?;
        successor.fill(&conflicts, &choices).await
    };
    successor.finish(filled.await).await
}

impl<'a> Successor<'a> {
    /// With `keeps_base`, it begins where `branch` does.
    pub async fn create(
        trunk: &'a Client,
        servers: &'a dyn Servers,
        branch: &'a str,
        keeps_base: bool,
    ) -> Result<Self> {
        crate::require(trunk, branch).await.map_err(failure)?;
        let mut hasher = DefaultHasher::new();
        branch.hash(&mut hasher);
        let prefix = format!("rebase-{:016x}-", hasher.finish());
        // That of another role stays until it expires.
        let _ = trunk.execute(DROP_EARLIER, &[&prefix]).await;
        let name = format!("{prefix}{:.6}", uuid::Uuid::new_v4().simple().to_string());
        let mut options = json!({"expires_s": SUCCESSOR_LIFETIME.as_secs()});
        if keeps_base {
            options["base_of"] = branch.into();
        }
        crate::create_with(trunk, &name, &options).await?;
        Ok(Self {
            trunk,
            servers,
            branch,
            name,
        })
    }

    /// Replaces the old branch if [`Successor::fill`] has left no conflict, and drops the successor otherwise.
    async fn finish(&self, filled: Result<Vec<Conflict>>) -> Result<Outcome> {
        let outcome = match filled {
            Ok(left) if left.is_empty() => {
                self.replace().await.map(|stamp| Outcome::Rebased { stamp })
            }
            filled => filled.map(Outcome::Unresolved),
        };
        if !matches!(outcome, Ok(Outcome::Rebased { .. })) {
            self.discard().await;
        }
        outcome
    }

    pub async fn discard(&self) {
        let _ = crate::discard(self.trunk, &self.name).await;
    }

    fn successor_servers(&self) -> InBranch<'_> {
        InBranch::new(self.servers, &self.name)
    }

    /// Takes the branch's changes, and resolves the harmless conflicts. Returns the other conflicts,
    /// and the caches that stay as they are on the trunk.
    pub async fn fill_unattended(&self) -> Result<(Vec<Conflict>, BTreeSet<String>)> {
        let conflicts = rows(self.trunk, CONFLICTS, &[&self.branch]).await?;
        let mut choices = Choices::default();
        let mut by_user = std::collections::BTreeMap::<&str, BTreeSet<String>>::new();
        for conflict in conflicts.iter().filter(|row| row["path"].is_string()) {
            let paths = by_user.entry(field(conflict, "user_name")).or_default();
            paths.insert(field(conflict, "path").to_owned());
        }
        // The choices hold for all trees, and one user's mark must not discard another's files.
        if let [(user, paths)] = Vec::from_iter(&by_user)[..]
            && self.has_only_files_of(user).await?
        {
            let mut sides = Sides::open(self.trunk, self.servers, self.branch).await?;
            let found =
                async { harmless::caches(&sides.tree(Side::Base, user).await?, paths).await }.await;
            sides.close().await;
            choices.discarded_paths = found?;
        }
        choices.unattended = by_user.into_values().flatten().collect();
        Ok((
            self.fill(&conflicts, &choices).await?,
            choices.discarded_paths,
        ))
    }

    async fn has_only_files_of(&self, user: &str) -> Result<bool> {
        let sql = "SELECT count(*) = 0 FROM dbos_branch.files($1) WHERE user_name <> $2";
        Ok(self
            .trunk
            .query_one(sql, &[&self.branch, &user])
            .await?
            .get(0))
    }

    /// Takes the branch's changes. Returns the conflicts that the choices leave.
    async fn fill(&self, conflicts: &[Value], choices: &Choices) -> Result<Vec<Conflict>> {
        let contested = Contested::find(self.trunk, self.branch, conflicts, choices).await?;
        if contested.trees.is_empty() {
            return self.take_changes(choices.for_kernel(json!({}))).await;
        }
        let mut sides = Sides::open(self.trunk, self.servers, self.branch).await?;
        let left = self
            .take_changes_and_files(&contested, choices, &mut sides)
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
            contested.require_unchanged(self.trunk, self.branch).await?;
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
            .execute(sql, &[&self.branch, &choices.to_string()])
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
        let names: dbos_client::Params<'_> = &[&self.branch, &self.name];
        let replaced = self
            .trunk
            .query_one("SELECT dbos_replace_branch($1, $2)", names);
        let _progress = Progress::start_quietly("waiting for the branch's open transactions");
        match replaced.await {
            Ok(row) => Ok(row.get(0)),
            Err(error) if error.code().is_some() => Err(failure(error)),
            Err(error) => {
                let message = format!("outcome unknown: {}", db::describe(&error));
                Err(Failure::with_code(UNKNOWN, message).hint(
                    "the branch is as it was, or has the whole change; run the command again",
                ))
            }
        }
    }
}
