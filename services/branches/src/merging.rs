//! The merge that a person asks for.
//!
//! It adds three things to the kernel's merge. It can require the version that was reviewed. It names
//! a review's job as the writer. And after a conflict of files it builds a successor without the
//! harmless ones ([`rebase`](crate::rebase)), which the same transaction then puts in place and merges.

use std::collections::BTreeSet;

use dbos_operation::{Failure, Progress, Result, Servers, UNKNOWN, db};
use futures::future::BoxFuture;
use tokio_postgres::{Client, Error};

use crate::rebase::Successor;
use crate::{Conflict, failure};

/// The class of the SQLSTATEs of violated constraints.
const CONSTRAINT_CLASS: &str = "23";
/// As many as the kernel's error lists.
const LISTED_MAX: usize = 100;

#[derive(Clone, Debug, Default)]
pub struct Request {
    pub branch: String,
    pub is_serializable: bool,
    /// The [`version`](crate::version) that the branch must have.
    pub expected: Option<String>,
    /// Lists every conflict and broken constraint, and changes nothing.
    pub is_dry_run: bool,
}

pub enum Outcome {
    /// In a dry run, it could be merged. `caches` are the directories that stay as they are on the trunk.
    Merged {
        rows: i64,
        caches: BTreeSet<String>,
    },
    Conflicts(Vec<Conflict>),
    /// A constraint is broken. The list has all violations that a check has found afterwards.
    Violated(Vec<Conflict>, Failure),
}

struct Merge<'a> {
    trunk: &'a Client,
    request: &'a Request,
}

/// The arguments are those of [`rebase::run`](crate::rebase::run).
///
/// # Errors
/// Nothing has changed, unless the failure has the code [`UNKNOWN`].
pub fn run<'a>(
    trunk: &'a Client,
    servers: &'a dyn Servers,
    request: &'a Request,
) -> BoxFuture<'a, Result<Outcome>> {
    Box::pin(async move {
        let _progress = Progress::start_quietly(if request.is_dry_run {
            "checking"
        } else {
            "merging"
        });
        let merge = Merge { trunk, request };
        merge.require_version().await?;
        if let Some(job) = job_of(&request.branch) {
            trunk
                .execute("SELECT set_config('dbos.job', $1, false)", &[&job])
                .await?;
        }
        match merge.attempt(None).await? {
            Outcome::Conflicts(conflicts)
                if !request.is_serializable && may_be_harmless(&conflicts) =>
            {
                let successor = Successor::create(trunk, servers, &request.branch, false).await?;
                let outcome = merge.through(&successor, conflicts).await;
                if request.is_dry_run || !matches!(outcome, Ok(Outcome::Merged { .. })) {
                    successor.discard().await;
                }
                outcome
            }
            outcome => Ok(outcome),
        }
    })
}

/// The job of a review's branch, as `POOL/ID`.
fn job_of(branch: &str) -> Option<String> {
    let mut numbers = branch.strip_prefix("job-")?.rsplitn(5, '-').skip(3);
    let id: i64 = numbers.next()?.parse().ok()?;
    let pool: i32 = numbers.next()?.parse().ok()?;
    Some(format!("{pool}/{id}"))
}

fn may_be_harmless(conflicts: &[Conflict]) -> bool {
    conflicts
        .iter()
        .any(|conflict| conflict.text("path").starts_with('/') && !conflict.is_lock())
}

impl Merge<'_> {
    async fn require_version(&self) -> Result<()> {
        let Request {
            branch, expected, ..
        } = self.request;
        match expected {
            Some(expected)
                if *expected != crate::version(self.trunk, branch).await.map_err(failure)? =>
            {
                let message = format!(
                    "branch {branch} does not have the version {expected}, so nothing was merged"
                );
                Err(Failure::new(message).hint(format!(
                    "`dbos branch diff {branch}` shows its present changes and version"
                )))
            }
            _ => Ok(()),
        }
    }

    /// `conflicts` are those of the branch itself.
    async fn through(
        &self,
        successor: &Successor<'_>,
        conflicts: Vec<Conflict>,
    ) -> Result<Outcome> {
        let (mut left, caches) = match successor.fill_unattended().await {
            Ok(filled) => filled,
            // As for a broken constraint. The conflicts are the first thing to resolve.
            Err(_) => return Ok(Outcome::Conflicts(conflicts)),
        };
        if left.is_empty() {
            return Ok(match self.attempt(Some(&successor.name)).await? {
                Outcome::Merged { rows, .. } => Outcome::Merged { rows, caches },
                outcome => outcome,
            });
        }
        // The kernel's own list has the locks and the reads too, but may be cut short.
        let open =
            BTreeSet::from_iter(left.iter().map(|conflict| conflict.text("path").to_owned()));
        let remains = |conflict: &Conflict| {
            let path = conflict.text("path");
            path.is_empty() || conflict.is_lock() || open.contains(path)
        };
        let mut listed = Vec::from_iter(conflicts.into_iter().filter(remains));
        let known = BTreeSet::from_iter(
            listed
                .iter()
                .map(|conflict| conflict.text("path").to_owned()),
        );
        left.retain(|conflict| !known.contains(conflict.text("path")));
        listed.extend(left);
        if !self.request.is_dry_run {
            listed.truncate(LISTED_MAX);
        }
        Ok(Outcome::Conflicts(listed))
    }

    /// One transaction.
    async fn attempt(&self, successor: Option<&str>) -> Result<Outcome> {
        if successor.is_none() && self.request.expected.is_none() {
            let applied = self.apply(None).await;
            return self.outcome(applied).await;
        }
        self.trunk.batch_execute("BEGIN").await?;
        let mut applied = self.apply(successor).await;
        let mut checked = Ok(());
        if !self.request.is_dry_run && applied.is_ok() {
            // The merge keeps the branch's writers out, and the version comes from a snapshot without the merge.
            checked = self.require_version().await;
        }
        if !self.request.is_dry_run && applied.is_ok() && checked.is_ok() {
            applied = self.trunk.batch_execute("COMMIT").await.and(applied);
        } else {
            let _ = self.trunk.batch_execute("ROLLBACK").await;
        }
        checked?;
        self.outcome(applied).await
    }

    async fn apply(&self, successor: Option<&str>) -> Result<Outcome, Error> {
        let Request {
            branch,
            is_serializable,
            ..
        } = self.request;
        if let Some(successor) = successor {
            self.trunk
                .execute("SELECT dbos_replace_branch($1, $2)", &[branch, &successor])
                .await?;
        }
        let mut rows = 0;
        if self.request.is_dry_run {
            let conflicts = crate::check(self.trunk, branch, *is_serializable).await?;
            if !conflicts.is_empty() {
                return Ok(Outcome::Conflicts(conflicts));
            }
        } else {
            rows = crate::merge(self.trunk, branch, *is_serializable).await?;
        }
        let caches = BTreeSet::new();
        Ok(Outcome::Merged { rows, caches })
    }

    async fn outcome(&self, applied: Result<Outcome, Error>) -> Result<Outcome> {
        let error = match applied {
            Ok(outcome) => return Ok(outcome),
            Err(error) => error,
        };
        let conflicts = Conflict::all_of(&error);
        match error.code().map(|code| code.code()) {
            None if !self.request.is_dry_run => {
                let message = format!("outcome unknown: {}", db::describe(&error));
                Err(Failure::with_code(UNKNOWN, message)
                    .hint("run the command again: if the branch no longer exists, it was merged"))
            }
            _ if !conflicts.is_empty() => Ok(Outcome::Conflicts(conflicts)),
            // The merge stops at the first violation. If the check fails too, that one is still named.
            Some(code) if code.starts_with(CONSTRAINT_CLASS) => {
                let all = crate::check(
                    self.trunk,
                    &self.request.branch,
                    self.request.is_serializable,
                )
                .await;
                Ok(Outcome::Violated(all.unwrap_or_default(), failure(error)))
            }
            _ => Err(failure(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::job_of;

    #[test]
    fn only_the_branch_of_an_attempt_has_a_job() {
        assert_eq!(job_of("job-0-17-3-1-00beef").as_deref(), Some("0/17"));
        assert_eq!(job_of("job--2-17-3-1-00beef").as_deref(), Some("-2/17"));
        assert_eq!(job_of("job-fair"), None);
    }
}
