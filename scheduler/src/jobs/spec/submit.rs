//! Submits a specification to a pool.

use dbos_client::{ServerKind, first_field};
use dbos_operation::{Failure, Result};

use super::{Isolation, JobSpec};
use crate::jobs::variables::{APPEND, INPUT, LATIN1, OPEN_MODE, SCRIPT};
use crate::jobs::{Jobs, failure};

/// The workers of release 0.1 report no Unix user. The column is missing until the scheduler has
/// migrated.
const OLD_WORKER: &str = "SELECT w.name FROM sched.worker w \
    WHERE w.pool = $1 AND w.state = 'ready' AND to_jsonb(w)->>'unix_user' IS NULL LIMIT 1";

impl JobSpec {
    /// Submits the job to the pool of `jobs`, and returns its id.
    ///
    /// # Errors
    /// Code 2 if the specification is invalid, and 4 if a job in `after` does not exist.
    pub async fn submit(mut self, jobs: &Jobs) -> Result<i64> {
        self.fit(jobs).await?;
        jobs.submit(&self.to_json()).await.map_err(failure)
    }

    /// Chooses a shard if there is none, and checks that the pool's workers can run the job.
    /// [`JobSpec::submit`] does this itself; the job of a schedule needs it too.
    pub async fn fit(&mut self, jobs: &Jobs) -> Result<()> {
        if self.shard.is_none() {
            self.shard = home_partition(jobs, self.user.as_deref()).await;
        }
        if let Some(Isolation::Branch(name)) = &self.task.isolation
            && jobs.client().kind() == ServerKind::KernelDb
        {
            let found = jobs.client().read_all(branches::REQUIRE, &[name]).await;
            found.map_err(|error| match error.sqlstate() {
                Some(sqlstate::UNDEFINED_OBJECT) => Failure::not_found(error.message()),
                _ => error.into(),
            })?;
        }
        self.tell_of_rules(jobs).await;
        check_workers(jobs, self).await
    }
}

/// `None` without the file system or the user. The job then runs anywhere.
async fn home_partition(jobs: &Jobs, user: Option<&str>) -> Option<i32> {
    let sql = "SELECT home FROM fs_user WHERE user_name = $1";
    for user in [user, Some("dbos")].into_iter().flatten() {
        let rows = jobs.client().read(user, sql, &[&user]).await;
        if let Ok(home) = rows.and_then(|rows| first_field::<i64>(&rows)) {
            return jobs.client().partition(home).try_into().ok();
        }
    }
    None
}

/// Refuses a job whose launch options a worker of release 0.1 would ignore. Such a worker would
/// empty a log that the job appends to, give it no input, or misread its script.
async fn check_workers(jobs: &Jobs, spec: &JobSpec) -> Result<()> {
    let value = |name: &str| spec.task.env.get(name).map(String::as_str);
    let what = if value(OPEN_MODE) == Some(APPEND) {
        "append to an output file"
    } else if value(INPUT).is_some() {
        "read standard input from a file"
    } else if value(SCRIPT) == Some(LATIN1) {
        "run a script that is not UTF-8"
    } else {
        return Ok(());
    };
    let pool = jobs.pool();
    let rows = jobs.client().read(pool, OLD_WORKER, &[&pool]).await;
    let Some(row) = rows.map_err(failure)?.pop() else {
        return Ok(());
    };
    let name: &str = row.get(0);
    let message = format!("worker {name} is of an earlier release, and cannot {what}");
    Err(Failure::new(message).hint("restart the pool's workers with this program"))
}
