//! Submits a specification to a pool.

use dbos_client::{Client, ServerKind, first_field};
use dbos_operation::{Failure, Result};

use super::{Isolation, JobSpec, MOUNTS};
use crate::jobs::{Jobs, failure};
use crate::runner::FileMounts;

impl JobSpec {
    /// Submits the job to the pool of `jobs`, and returns its id.
    ///
    /// # Errors
    /// Code 2 if the specification is invalid, and 4 if a job in `after` does not exist.
    pub async fn submit(mut self, jobs: &Jobs) -> Result<i64> {
        self.fit(jobs).await?;
        jobs.submit(&self.to_json()).await.map_err(failure)
    }

    /// Chooses a shard if there is none, checks that the job's branch exists, adds the mounts, and omits
    /// the password.
    /// [`JobSpec::submit`] does this itself; the job of a schedule needs it too.
    pub async fn fit(&mut self, jobs: &Jobs) -> Result<()> {
        if let Some(Isolation::Branch(name)) = &self.task.isolation
            && jobs.client().kind() == ServerKind::KernelDb
        {
            let found = jobs.client().read_all(branches::REQUIRE, &[name]).await;
            found.map_err(|error| match error.sqlstate() {
                Some(sqlstate::UNDEFINED_OBJECT) => Failure::not_found(error.message()),
                _ => error.into(),
            })?;
        }
        let shard = async {
            match self.shard {
                None => home_partition(jobs, self.user.as_deref()).await,
                chosen => chosen,
            }
        };
        // Both reads share a round trip.
        (self.shard, ()) = tokio::join!(shard, self.tell_of_rules(jobs));
        self.add_mounts(jobs.client());
        self.omit_password(jobs).await
    }

    /// Records where this process has the cluster's files mounted. A sandbox shows them there too.
    pub fn add_mounts(&mut self, client: &Client) {
        let inherited = std::env::var(MOUNTS).ok();
        let table = inherited.or_else(|| client.fingerprint().map(FileMounts::lines_of));
        if let Some(table) = table.filter(|table| !table.is_empty()) {
            self.task.default_variable(MOUNTS, &table);
        }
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
