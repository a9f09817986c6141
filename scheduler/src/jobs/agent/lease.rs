//! A worker's lease, as its runners see it.
//!
//! Each `sched.sync` renews the lease, but waits while a transaction holds the pool's lock. The
//! lease is then renewed by `sched.renew`, which takes no such lock and has its own connection.

use std::convert::Infallible;
use std::time::Duration;

use dbos_client::{Result, first_field};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::jobs::Jobs;
use crate::runner::Deadline;

/// The share of the lease after which the runners kill. The rest covers the killing, and the drift
/// between the clocks.
const LEASE_SHARE: f64 = 0.85;
/// Renewals that extend the lease by less are not passed on to the runners.
const RENEWAL_MIN: Duration = Duration::from_millis(250);
/// Syncs extend the lease more often than this, unless they wait.
const SYNC_IS_LATE: Duration = Duration::from_millis(900);

#[derive(Clone)]
pub struct Lease(watch::Sender<Deadline>);

impl Lease {
    /// A lease that has not been granted yet.
    pub fn new() -> Self {
        Self(watch::Sender::new(Deadline::PAST))
    }

    pub fn subscribe(&self) -> watch::Receiver<Deadline> {
        self.0.subscribe()
    }

    /// Records that the pool has granted `lease_s` seconds to a request sent at `sent`. Returns
    /// false if half of that time has passed.
    pub fn extend(&self, sent: Deadline, lease_s: f64) -> bool {
        let length = Duration::from_secs_f64(lease_s * LEASE_SHARE);
        // S2: the pool's lease begins later than this one, so it also ends later.
        let end = sent.plus(length);
        if end > self.0.borrow().plus(RENEWAL_MIN) {
            self.0.send_replace(end);
        }
        end.left() >= length / 2
    }

    /// Makes the runners kill their tasks.
    pub fn end(&self) {
        self.0.send_replace(Deadline::PAST);
    }

    /// Renews the lease whenever the syncs do not. A quiet worker has no task, and needs none.
    pub async fn renew_when_late(&self, jobs: &Jobs, worker_id: i32) -> Infallible {
        let mut extensions = self.subscribe();
        loop {
            jobs.until_awake().await;
            if timeout(SYNC_IS_LATE, extensions.changed()).await.is_err()
                && !jobs.is_quiet()
                && let Err(error) = self.renew(jobs, worker_id).await
            {
                tracing::debug!(%error, "cannot renew the lease");
            }
        }
    }

    async fn renew(&self, jobs: &Jobs, worker_id: i32) -> Result<()> {
        let (sql, sent) = ("SELECT sched.renew($1, $2)", Deadline::now());
        let rows = jobs.execute_alone(sql, &[&worker_id]).await?;
        self.extend(sent, first_field(&rows)?);
        Ok(())
    }
}
