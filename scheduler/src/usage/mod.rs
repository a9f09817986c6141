//! Measures processes, and records samples in `dbos_usage.sample`.
//!
//! All workers sample in rounds of ten seconds by the database's clock, so their figures add up. A
//! sample that cannot be stored is dropped, and leaves a gap.

mod meter;
mod tcp;

use std::time::Duration;

use dbos_client::{Error, Result, field};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::jobs::Jobs;

pub use meter::{Meter, Usage};
pub use tcp::Connections;

/// The shortest step of `dbos_usage.record`.
pub const ROUND: Duration = Duration::from_secs(10);
/// Bounds the time for which one call occupies the pool's partition.
const SAMPLES_PER_CALL: usize = 16;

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

/// Stores the samples of a round. Without samples, it still removes expired ones.
pub async fn record(jobs: &Jobs, end_s: i64, samples: &[Value]) -> Result<()> {
    let sql = "SELECT dbos_usage.record($1, $2, $3::text::jsonb)";
    for part in samples
        .chunks(SAMPLES_PER_CALL)
        .chain(samples.is_empty().then_some(samples))
    {
        let json = Value::from(part).to_string();
        let stored = timeout(ROUND, jobs.execute_alone(sql, &[&end_s, &json])).await;
        stored.map_err(|_| Error::request("the database does not respond"))??;
    }
    Ok(())
}
