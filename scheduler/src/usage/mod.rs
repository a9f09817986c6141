//! Measures processes, and records samples in `dbos_usage.sample`.
//!
//! All workers sample in rounds of ten seconds by the database's clock, so their figures add up. A
//! sample that cannot be stored is dropped, and leaves a gap.

mod meter;
mod tcp;

use std::time::Duration;

use dbos_client::{Error, Result, field};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::jobs::Jobs;

pub use meter::{Meter, Usage};
pub use tcp::Connections;

/// The shortest step of `dbos_usage.record`.
pub const ROUND: Duration = Duration::from_secs(10);
/// Bounds the time for which one call occupies the pool's partition.
const SAMPLES_PER_CALL: usize = 16;
/// All idle sources store their samples when this period ends, so that they share syncs.
const IDLE_PERIOD_S: i64 = 60;

/// Waits for the end of a round, and returns it in seconds since 1970. It also waits while the
/// database is unreachable or has no table of samples.
pub async fn next_round(jobs: &Jobs) -> i64 {
    loop {
        if let Ok(Ok(Some(now_s))) = timeout(ROUND, database_time(jobs)).await {
            // The extra second keeps a caller that woke early from getting the same round again.
            let end_s = ((now_s + 1.0) / ROUND.as_secs_f64()).ceil() * ROUND.as_secs_f64();
            sleep(Duration::from_secs_f64(end_s - now_s)).await;
            return end_s as i64;
        }
        sleep(ROUND).await;
    }
}

/// `None` without the table of samples.
async fn database_time(jobs: &Jobs) -> Result<Option<f64>> {
    let rows = jobs
        .client()
        .read_all(include_str!("../../sql/usage/clock.sql"), &[])
        .await?;
    let Some(row) = rows.first() else {
        return Ok(None);
    };
    Ok(field::<bool>(row, 1)?.then_some(field(row, 0)?))
}

/// Stores the samples of one source. While the source is idle, it collects the rounds of a minute
/// for one write.
#[derive(Debug, Default)]
pub struct Recorder {
    /// The end of each round that is not stored yet, with its samples.
    held: Vec<(i64, Vec<Value>)>,
    was_idle: bool,
}

impl Recorder {
    /// A recorder whose last round was idle.
    pub fn idle() -> Self {
        Self {
            was_idle: true,
            ..Self::default()
        }
    }

    /// Drops the rounds that are not stored yet.
    pub fn discard(&mut self) {
        self.held.clear();
    }

    /// A round without samples still removes expired ones.
    pub async fn add(
        &mut self,
        jobs: &Jobs,
        end_s: i64,
        samples: Vec<Value>,
        is_idle: bool,
    ) -> Result<()> {
        self.held.push((end_s, samples));
        let was_idle = std::mem::replace(&mut self.was_idle, is_idle);
        let ends_minute = end_s % IDLE_PERIOD_S == 0 || end_s - self.held[0].0 >= IDLE_PERIOD_S;
        if was_idle && is_idle && !ends_minute {
            return Ok(());
        }
        let mut parts = Vec::new();
        let mut count = 0;
        for (end_s, samples) in std::mem::take(&mut self.held) {
            let chunks = samples.chunks(SAMPLES_PER_CALL);
            for chunk in chunks.chain(samples.is_empty().then_some(&samples[..])) {
                if count + chunk.len() > SAMPLES_PER_CALL {
                    store(jobs, std::mem::take(&mut parts)).await?;
                    count = 0;
                }
                count += chunk.len();
                parts.push(json!({"end_s": end_s, "samples": chunk}));
            }
        }
        store(jobs, parts).await
    }
}

async fn store(jobs: &Jobs, parts: Vec<Value>) -> Result<()> {
    let sql = "SELECT dbos_usage.record($1, p.end_s, p.samples) \
               FROM jsonb_to_recordset($2::text::jsonb) AS p (end_s int8, samples jsonb)";
    let json = Value::from(parts).to_string();
    let stored = timeout(ROUND, jobs.execute_alone(sql, &[&json])).await;
    stored.map_err(|_| Error::request("the database does not respond"))??;
    Ok(())
}
