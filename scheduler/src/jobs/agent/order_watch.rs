//! The standing call through which an idle worker learns that it has a reason to sync.

use std::time::Duration;

use dbos_client::{OwnedParams, Result, StandOptions, StandingCall};

use crate::jobs::Jobs;

/// The serial of the worker's newest order, and whether the pool has requests to apply.
const NEWS: &str = "SELECT (SELECT max(serial) FROM sched.running WHERE pool = $1 AND worker_id = $2), \
                    sched.await_orders($1, $2, 9223372036854775807, 0)";
/// How often a worker asks a server that has no standing calls.
const POLL: Duration = Duration::from_millis(10);

pub struct OrderWatch {
    jobs: Jobs,
    worker_id: i32,
    call: Option<StandingCall>,
}

impl OrderWatch {
    pub fn new(jobs: &Jobs, worker_id: i32) -> Self {
        Self {
            jobs: jobs.clone(),
            worker_id,
            call: None,
        }
    }

    /// Waits for an order after the serial `seen`, or for a request. The future may be dropped.
    pub async fn wait(&mut self, seen: i64) -> Result<()> {
        let call = self.call.get_or_insert_with(|| {
            let pool = self.jobs.pool();
            let params: OwnedParams = vec![Box::new(pool), Box::new(self.worker_id)];
            // With one credit, the leader runs nothing for a worker that is busy.
            let options = StandOptions::default().credits(1).or_repeat();
            let options = options.repeating(POLL, Duration::ZERO);
            self.jobs.client().watch(pool, NEWS, params, options)
        });
        loop {
            let news = call.next().await?;
            if news.field(0, 1)? {
                // Further requests would not change the result, so the next wait reads it afresh.
                self.call = None;
                return Ok(());
            }
            if news.field::<Option<i64>>(0, 0)? > Some(seen) {
                return Ok(());
            }
        }
    }
}
