//! Merges, drops and rebases a branch, and reverts a part of it. These have no time limit.

use branches::{Conflict, failure, merging, rebase};
use dbos_operation::db;
use serde::Deserialize;
use tokio_postgres::Client;

use crate::cluster::Cluster;
use crate::database::Database;
use crate::error::{Error, Result};

const CONFLICTS: &str = include_str!("../../sql/branches/conflict_count.sql");
const CONFLICTS_NAMED: usize = 5;

#[derive(Deserialize)]
pub struct Action {
    branch: String,
    /// Its [`branches::version`].
    version: String,
    #[serde(flatten)]
    change: Change,
}

#[derive(Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
enum Change {
    Merge,
    Drop,
    /// `part` is a table or a path.
    Revert {
        part: String,
    },
    Rebase(Resolution),
}

/// The fields of [`rebase::Request`], for the conflicts that have the digest `conflicts`.
#[derive(Deserialize)]
struct Resolution {
    conflicts: String,
    combine: bool,
    take_branch: Vec<String>,
    take_trunk: Vec<String>,
}

impl Action {
    pub async fn run(self, database: &Database, cluster: &dyn Cluster) -> Result<String> {
        let _permit = database.permit().await?;
        let urls = cluster.urls();
        let trunk = db::connect_to(&urls).await?;
        trunk.batch_execute(branches::MERGE_SETTINGS).await?;
        let branch = self.branch;
        if branches::version(&trunk, &branch).await.map_err(failure)? != self.version {
            return Err(Error::outdated("the branch"));
        }
        match self.change {
            Change::Merge => merge(&trunk, &urls, branch, self.version).await,
            Change::Drop => {
                let dropped = branches::discard(&trunk, &branch).await;
                dropped.map_err(|error| Error::from(error).after_write())?;
                Ok(format!("branch {branch} dropped"))
            }
            Change::Revert { part } => {
                rebase::revert(&trunk, &urls, &branch, std::slice::from_ref(&part)).await?;
                Ok(format!("branch {branch} no longer changes {part}"))
            }
            Change::Rebase(resolution) => resolution.apply(&trunk, &urls, branch).await,
        }
    }
}

async fn merge(
    trunk: &Client,
    servers: &dyn db::Servers,
    branch: String,
    version: String,
) -> Result<String> {
    let request = merging::Request {
        branch,
        expected: Some(version),
        ..merging::Request::default()
    };
    match merging::run(trunk, servers, &request).await? {
        merging::Outcome::Merged { caches, .. } => {
            let kept = |path| format!("; the cache {path} stays as it is on the trunk");
            let notes = String::from_iter(caches.into_iter().map(kept));
            Ok(format!("branch {} merged{notes}", request.branch))
        }
        merging::Outcome::Conflicts(conflicts) => {
            let error = conflicting("nothing was merged", &conflicts);
            Err(error.hint("resolve them in the panel Conflicts, or with `dbos branch rebase`"))
        }
        merging::Outcome::Violated(_, failure) => Err(failure.into()),
    }
}

impl Resolution {
    async fn apply(
        self,
        trunk: &Client,
        servers: &dyn db::Servers,
        branch: String,
    ) -> Result<String> {
        let present = trunk.query_one(CONFLICTS, &[&branch]).await?;
        if present.try_get::<_, &str>("digest")? != self.conflicts {
            return Err(Error::outdated("the trunk's side of a conflict"));
        }
        let request = rebase::Request {
            branch,
            combine: self.combine,
            take_branch: self.take_branch,
            take_trunk: self.take_trunk,
        };
        match rebase::run(trunk, servers, &request).await? {
            rebase::Outcome::Rebased { .. } => Ok(format!(
                "the conflicts are resolved; review and merge branch {}",
                request.branch
            )),
            rebase::Outcome::Unresolved(conflicts) => {
                let error = conflicting("nothing was changed", &conflicts);
                Err(error.hint("take a side for each of them, or edit the branch"))
            }
        }
    }
}

fn conflicting(outcome: &str, conflicts: &[Conflict]) -> Error {
    let named = conflicts.iter().take(CONFLICTS_NAMED);
    let mut list = Vec::from_iter(named.map(ToString::to_string));
    if conflicts.len() > list.len() {
        list.push("and more".into());
    }
    Error::refused(format!(
        "{outcome}, because of conflicts: {}",
        list.join("; ")
    ))
}
