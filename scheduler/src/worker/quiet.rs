//! A worker without tasks on the kernel. Its heartbeats write nothing, and a standing call replaces
//! its pulls, because the outcome of each pull is a log entry.

use std::time::Instant;

use dbos_client::{OwnedParams, Params, StandOptions, StandingCall, first_field};
use tokio::time::timeout;

use super::Options;
use crate::quiet::{ROW_RENEWAL, is_supported};
use crate::{Registration, Scheduler};

const HAS_TASK: &str = "SELECT \
    EXISTS (SELECT 1 FROM task WHERE p_key = $1 AND worker_id = $2 AND state = 1) OR \
    EXISTS (SELECT 1 FROM task WHERE p_key = $1 AND worker_id = -1 AND state = 1)";

pub struct Quiet {
    tasks: StandingCall,
    written_at: Instant,
}

impl Quiet {
    /// `None` if the worker must go on as before.
    pub async fn begin(scheduler: &Scheduler, options: &Options) -> Option<Self> {
        let Registration { key, worker_id, .. } = options.registration;
        let began = async { is_supported(scheduler.client()) && rest(scheduler, options).await };
        // The worker's heartbeats wait meanwhile.
        if timeout(options.heartbeat, began).await != Ok(true) {
            return None;
        }
        let params: OwnedParams = vec![Box::new(key), Box::new(worker_id)];
        let client = scheduler.client();
        Some(Self {
            tasks: client.watch(key, HAS_TASK, params, StandOptions::default()),
            written_at: Instant::now(),
        })
    }

    /// Returns when a task waits, or after an error. The future may be dropped.
    pub async fn await_task(&mut self) {
        while let Ok(false) = self.tasks.next().await.and_then(|rows| rows.field(0, 0)) {}
    }

    /// False if the worker must send a heartbeat that writes.
    pub async fn beat(&mut self, scheduler: &Scheduler, options: &Options) -> bool {
        let Registration { key, worker_id, .. } = options.registration;
        if self.written_at.elapsed() >= ROW_RENEWAL {
            self.written_at = Instant::now();
            return rest(scheduler, options).await;
        }
        let dead_after_s = options.dead_after.as_secs_f64();
        let params: Params<'_> = &[&key, &worker_id, &dead_after_s];
        let sql = "SELECT sched_beat($1, $2, $3)";
        let rows = scheduler.client().read(key, sql, params).await;
        rows.and_then(|rows| first_field(&rows)).unwrap_or(false)
    }
}

async fn rest(scheduler: &Scheduler, options: &Options) -> bool {
    let Registration { key, worker_id, .. } = options.registration;
    let sql = "SELECT sched_rest($1, $2)";
    let rested = scheduler.value(key, sql, &[&key, &worker_id]).await;
    rested.unwrap_or(false)
}
