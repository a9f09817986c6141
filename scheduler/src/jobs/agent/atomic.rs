//! The branch of an atomic attempt. `sql/jobs/atomic.sql` explains why its effects appear exactly once.
//!
//! The worker creates and merges the branch through a relay, so it acts with the owner's rights, and
//! provenance names the job.

use std::io::{self, Error};
use std::time::Duration;

use branches::{PrivateBranch, Refusal, Session};
use dbos_client::{Login, Params};

use super::attempt::Context;
use super::order::AttemptId;
use super::output::Log;
use super::sandbox::{Access, Endpoint, Identity, MountReport};
use crate::runner::{Cause, Ended};

/// The branch lasts so much longer than the task's time limit. That of a review does not expire.
const LIFETIME: Duration = Duration::from_secs(30 * 86_400);
const MISSED_FILES: &str =
    "during a failover or a stall, the task's SQL may have missed some of its new files";
const HAS_READS: &str = "SELECT sched.has_reads($1, sched.proof($1), $2, $3)";
const HAS_CHANGES: &str = "SELECT dbos_branch.has_changes($1)";
const RECORD_INPUTS: &str = "SELECT sched.record_inputs($1, $2, $3, $4, $5::text::jsonb)";
const COMMIT: &str = "SELECT sched.commit_attempt($1, $2, $3, $4, $5, $6)";

pub struct Atomic {
    id: AttemptId,
    is_reviewed: bool,
    /// The task has a user at its terminal, and cannot run again.
    pub is_interactive: bool,
    branch: PrivateBranch,
    /// In the branch.
    pub identity: Identity,
    _trunk: Endpoint,
}

fn session(context: &Context, endpoint: &Endpoint) -> io::Result<Session> {
    let login = Login::parse_with(&endpoint.url, |_| None).map_err(Error::other)?;
    let lease = context.lease.clone();
    Ok(Session::new(vec![login], move || {
        !lease.borrow().left().is_zero()
    }))
}

impl Atomic {
    pub async fn begin(
        context: &Context,
        id: AttemptId,
        mut identity: Identity,
        time_limit: Option<Duration>,
        is_reviewed: bool,
    ) -> io::Result<Self> {
        // `dbos_branch.drop_abandoned` finds the attempt by this name.
        let prefix = format!(
            "job-{}-{}-{}-{}-",
            context.jobs.pool(),
            id.job_id,
            id.task_index,
            id.attempt
        );
        let trunk = Endpoint::open(&identity)?;
        let lifetime = (!is_reviewed).then(|| LIFETIME + time_limit.unwrap_or_default());
        let branch = PrivateBranch::create(session(context, &trunk)?, &prefix, lifetime).await?;
        identity.branch = Some(branch.name.clone());
        Ok(Self {
            id,
            is_reviewed,
            is_interactive: false,
            branch,
            identity,
            _trunk: trunk,
        })
    }

    pub async fn discard(mut self) {
        self.branch.discard().await;
    }

    /// Ends an attempt that has failed.
    async fn abandon(mut self, log: &mut Log<'_>) {
        if !self.is_reviewed || !self.may_have_changes().await {
            return self.discard().await;
        }
        let name = &self.branch.name;
        log.notice(&format!(
            "it has failed, and its changes wait for your review: dbos branch diff {name}"
        ));
    }

    async fn may_have_changes(&mut self) -> bool {
        let PrivateBranch { name, trunk } = &mut self.branch;
        let rows = trunk.run(HAS_CHANGES, &[name]).await.unwrap_or_default();
        rows.first().is_none_or(|row| row.get(0))
    }

    /// Commits the branch if the command has succeeded, and drops it otherwise. A review keeps
    /// the changes of a failed command too.
    pub async fn end(
        mut self,
        context: &Context,
        access: Access,
        mut ended: Ended,
        log: &mut Log<'_>,
    ) -> Ended {
        let MountReport {
            observed,
            may_have_missed_files,
        } = access.close().await;
        if may_have_missed_files && self.is_interactive {
            log.notice(MISSED_FILES);
        } else if may_have_missed_files && ended.cause == Cause::Exit {
            // The command may also have failed for that reason.
            self.discard().await;
            log.notice(&format!("the changes were not merged: {MISSED_FILES}"));
            return Ended {
                cause: Cause::Conflict,
                detail: Some(MISSED_FILES.into()),
                ..ended
            };
        }
        if (ended.cause, ended.exit_code) != (Cause::Exit, Some(0)) {
            if let Err(error) = observed {
                log.notice(&error.to_string());
            }
            self.abandon(log).await;
            return ended;
        }
        let Err(refusal) = self.commit(context, observed).await else {
            if self.is_reviewed {
                let name = &self.branch.name;
                log.notice(&format!(
                    "the changes wait for your review: dbos branch diff {name}"
                ));
                ended.detail = Some(format!("branch {name}"));
            }
            return ended;
        };
        // The last try may have committed. The pool knows, and a sweep then drops the branch if need be.
        if context.lease.borrow().left().is_zero() {
            return Ended::because(Cause::WorkerLost);
        }
        log.notice(&format!("the changes were not merged: {}", refusal.message));
        self.abandon(log).await;
        let cause = if refusal.is_conflict() {
            Cause::Conflict
        } else {
            Cause::NotMerged
        };
        Ended {
            cause,
            detail: Some(refusal.message),
            ..ended
        }
    }

    /// Asks the trunk, because a node's first connection in a branch costs much more.
    async fn has_reads(&mut self, context: &Context) -> Result<bool, Refusal> {
        let PrivateBranch { name, trunk } = &mut self.branch;
        let params: Params<'_> = &[&context.jobs.pool(), &self.id.job_id, name];
        let rows = trunk.run(HAS_READS, params).await?;
        Ok(rows.first().is_none_or(|row| row.get(0)))
    }

    async fn commit(
        &mut self,
        context: &Context,
        observed: io::Result<String>,
    ) -> Result<(), Refusal> {
        let (
            pool,
            AttemptId {
                job_id,
                task_index,
                attempt,
            },
        ) = (context.jobs.pool(), self.id);
        let observed = Some(observed?).filter(|paths| !paths.is_empty());
        if observed.is_some() || self.is_reviewed || self.has_reads(context).await? {
            let inside = Endpoint::open(&self.identity)?;
            let params: Params<'_> = &[&pool, &job_id, &task_index, &attempt, &observed];
            session(context, &inside)?
                .run(RECORD_INPUTS, params)
                .await?;
        }
        let PrivateBranch { name, trunk } = &mut self.branch;
        let params: Params<'_> = &[
            &pool,
            &job_id,
            &task_index,
            &attempt,
            name,
            &self.is_reviewed,
        ];
        match trunk.merge(COMMIT, params).await {
            // A try whose response was lost may have committed while this one waited for its locks.
            Err(refusal) if refusal.sqlstate == sqlstate::UNDEFINED_OBJECT => {
                trunk.merge(COMMIT, params).await.map(drop)
            }
            result => result.map(drop),
        }
    }
}
