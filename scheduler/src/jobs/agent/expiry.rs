//! A worker's periodic maintenance: it removes jobs that ended longer ago than the pool keeps them,
//! and keeps the job ids of explicit transactions in step with the others.

use std::convert::Infallible;
use std::time::Duration;

use dbos_client::{Params, Result, first_field};

use crate::jobs::Jobs;

const INTERVAL: Duration = Duration::from_secs(5);

pub async fn run(jobs: &Jobs) -> Infallible {
    let mut thousands = 0;
    loop {
        jobs.until_awake().await;
        tokio::time::sleep(INTERVAL).await;
        if let Err(error) = remove_due_jobs(jobs).await {
            tracing::debug!(%error, "cannot remove expired jobs");
        }
        match advance_reserved_ids(jobs, thousands).await {
            Ok(reached) => thousands = reached,
            Err(error) => tracing::debug!(%error, "cannot advance the reserved job ids"),
        }
    }
}

async fn remove_due_jobs(jobs: &Jobs) -> Result<()> {
    loop {
        let due = jobs.execute_alone("SELECT sched.expire($1)", &[]).await?;
        let Some(job_id) = first_field::<Option<i64>>(&due)? else {
            return Ok(());
        };
        let sql = "SELECT sched.purge_output($1, $2)";
        let params: Params<'_> = &[&job_id, &jobs.pool()];
        let purge_output = || jobs.client().call_waiting(job_id, sql, params, INTERVAL);
        while first_field(&purge_output().await?)? {}
        let sql = "SELECT sched.purge($1, $2)";
        while first_field(&jobs.execute_alone(sql, &[&job_id]).await?)? {}
    }
}

/// Returns how many multiples of 1000 the pool's job ids have passed. `known` is the last result.
async fn advance_reserved_ids(jobs: &Jobs, known: i64) -> Result<i64> {
    let sql = "SELECT last_job_id / 1000 FROM sched.pool WHERE pool = $1";
    let pool = jobs.pool();
    let thousands: i64 = first_field(&jobs.client().read(pool, sql, &[&pool]).await?)?;
    if thousands > known {
        let sql = "SELECT sched.advance_reserved_ids($1)";
        jobs.execute_alone(sql, &[]).await?;
    }
    Ok(thousands)
}
