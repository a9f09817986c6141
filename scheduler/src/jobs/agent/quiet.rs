//! The heartbeats of an idle worker, which replace its syncs. See `sql/jobs/quiet.sql`.

use std::time::{Duration, Instant};

use dbos_client::{Params, first_field, periods};
use tokio::time::timeout;

use crate::jobs::Jobs;
use crate::quiet::{ROW_RENEWAL, is_supported};

const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// A worker that is silent for half of its lease gets no task.
const BEATS_PER_LEASE: f64 = 4.0;

pub struct Quiet<'a> {
    jobs: &'a Jobs,
    worker_id: i32,
    interval: Duration,
    written_at: Instant,
}

impl<'a> Quiet<'a> {
    /// `None` if the worker must go on with its syncs.
    pub async fn begin(jobs: &'a Jobs, worker_id: i32) -> Option<Self> {
        if !is_supported(jobs.client()) {
            return None;
        }
        let sql = "SELECT sched.rest($1, $2)";
        let rows = jobs.execute_alone(sql, &[&worker_id]).await.ok()?;
        let lease_s = first_field::<Option<f64>>(&rows).ok()??;
        Some(Self {
            jobs,
            worker_id,
            interval: Duration::from_secs_f64(lease_s / BEATS_PER_LEASE).min(INTERVAL_MAX),
            written_at: Instant::now(),
        })
    }

    /// Sends the next heartbeat when it is due. False if the worker must sync.
    pub async fn beat(&mut self) -> bool {
        periods::next(self.interval).await;
        // After a slow response, the syncs and `sched.renew` take over.
        timeout(self.interval, self.send()).await == Ok(Some(true))
    }

    async fn send(&mut self) -> Option<bool> {
        if self.written_at.elapsed() >= ROW_RENEWAL {
            *self = Self::begin(self.jobs, self.worker_id).await?;
        }
        let pool = self.jobs.pool();
        let params: Params<'_> = &[&pool, &self.worker_id];
        let sql = "SELECT sched.beat($1, $2)";
        first_field(&self.jobs.client().read(pool, sql, params).await.ok()?).ok()
    }
}
