//! Repeats the subjects' erasures inside the cluster's named snapshots.

use std::time::{Duration, Instant};

use dbos_operation::{Progress, Result, TRY_AGAIN, UNKNOWN};
use serde_json::Value;
use tokio_postgres::Row;

use super::report::{Report, Unsearched};
use super::{RECONNECT_PAUSE, Session};

const ERASE: &str = "SNAPSHOT ERASE $1, $2";
const UNSEARCHED: &str = include_str!("../../sql/governance/unsearched.sql");
/// Longer than a snapshot can be without its stamp.
const PATIENCE: Duration = Duration::from_secs(90);

/// Counts the snapshots in `report`. A snapshot that is taken later has no values to erase.
pub(super) async fn erase(
    session: &mut Session<'_>,
    subjects: &[String],
    progress: &Progress,
    report: &mut Report,
) -> Result<()> {
    let is_wanted = |erasure: &String| {
        let parsed = serde_json::from_str::<Value>(erasure);
        parsed.map_or(true, |own| subjects.iter().any(|id| own["subject"] == **id))
    };
    let mut erasures = session.erasures().await?;
    erasures.retain(is_wanted);
    let erasures = format!("[{}]", erasures.join(","));
    let mut after = 0_i64;
    let mut since = Instant::now();
    loop {
        progress.update(format!("erasing in snapshots ({} done)", report.snapshots));
        match session.row(ERASE, &[&erasures, &after]).await {
            Ok(row) => {
                let Some(stamp) = row.get(0) else {
                    return Ok(());
                };
                let tables = row.try_get(1)?;
                report
                    .unsearched
                    .extend(unsearched(session, stamp, tables).await?);
                report.snapshots += 1;
                after = stamp;
                since = Instant::now();
            }
            Err(failure)
                if matches!(failure.code, TRY_AGAIN | UNKNOWN) && since.elapsed() < PATIENCE =>
            {
                tokio::time::sleep(RECONNECT_PAUSE).await;
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// Those of `tables`, a JSON list of databases and names, that belong to the session's database.
async fn unsearched(
    session: &mut Session<'_>,
    stamp: i64,
    tables: &str,
) -> Result<Vec<Unsearched>> {
    let rows = session.query(UNSEARCHED, &[&stamp, &tables]).await?;
    let unsearched = |row: &Row| Unsearched {
        snapshot: row.get(0),
        table: row.get(1),
    };
    Ok(rows.iter().map(unsearched).collect())
}
