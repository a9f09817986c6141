//! Removes jobs that ended longer ago than the pool keeps them.

use std::convert::Infallible;
use std::time::Duration;

use dbos_client::{Params, Result, first_field};

use crate::jobs::Jobs;

const INTERVAL: Duration = Duration::from_secs(5);

pub async fn run(jobs: &Jobs) -> Infallible {
    loop {
        tokio::time::sleep(INTERVAL).await;
        if let Err(error) = remove_due_jobs(jobs).await {
            tracing::debug!(%error, "cannot remove expired jobs");
        }
    }
}

async fn remove_due_jobs(jobs: &Jobs) -> Result<()> {
    while let Some(job_id) = jobs
        .call::<Option<i64>>("SELECT sched.expire($1)", &[])
        .await?
    {
        let sql = "SELECT sched.purge_output($1, $2)";
        let params: Params<'_> = &[&job_id, &jobs.pool()];
        while first_field(&jobs.client().call(job_id, sql, params).await?)? {}
        while jobs.call("SELECT sched.purge($1, $2)", &[&job_id]).await? {}
    }
    Ok(())
}
