//! Repeats the subjects' erasures inside the cluster's named snapshots.

use std::time::{Duration, Instant};

use dbos_operation::{Progress, Result, TRY_AGAIN, UNKNOWN};
use serde_json::Value;
use tokio_postgres::error::SqlState;

use super::{RECONNECT_PAUSE, Session};

const ERASE: &str = "SNAPSHOT ERASE $1, $2";
/// Longer than a snapshot can be without its stamp.
const PATIENCE: Duration = Duration::from_secs(90);

/// Returns the number of the snapshots. A snapshot that is taken later has no values to erase.
pub(super) async fn erase(
    session: &mut Session<'_>,
    subjects: &[String],
    progress: &Progress,
) -> Result<u64> {
    // A cluster with a node of an earlier release has no snapshots.
    let prepared = session.client.prepare(ERASE).await;
    if prepared.is_err_and(|error| error.code() == Some(&SqlState::SYNTAX_ERROR)) {
        return Ok(0);
    }
    let is_wanted = |erasure: &String| {
        let parsed = serde_json::from_str::<Value>(erasure);
        parsed.map_or(true, |own| subjects.iter().any(|id| own["subject"] == **id))
    };
    let mut erasures = session.erasures().await?;
    erasures.retain(is_wanted);
    let erasures = format!("[{}]", erasures.join(","));
    let (mut count, mut after, mut since) = (0, 0_i64, Instant::now());
    loop {
        progress.update(format!("erasing in snapshots ({count} done)"));
        match session.value(ERASE, &[&erasures, &after]).await {
            Ok(Some(stamp)) => (count, after, since) = (count + 1, stamp, Instant::now()),
            Ok(None) => return Ok(count),
            Err(failure)
                if matches!(failure.code, TRY_AGAIN | UNKNOWN) && since.elapsed() < PATIENCE =>
            {
                tokio::time::sleep(RECONNECT_PAUSE).await;
            }
            Err(failure) => return Err(failure),
        }
    }
}
