//! Drives the kernel's purge, which removes overwritten and deleted data from the nodes' files.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, TRY_AGAIN, UNKNOWN, cannot};
use serde::{Deserialize, Serialize};
use tokio_postgres::{Client, Row};

const BEGIN: &str = "PURGE BEGIN";
const STATUS: &str = "PURGE STATUS $1";
const POLL_PAUSE: Duration = Duration::from_millis(200);
/// A step gets this long even if the timeout has passed.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PurgeReport {
    /// The purge covers what was replaced up to this commit stamp, in microseconds since 1970.
    /// It is 0 during the first steps.
    pub stamp: i64,
    pub complete: bool,
    /// What the cluster as a whole waits for. It continues the words "waiting for".
    pub waiting_for: Option<String>,
    pub nodes: Vec<NodeReport>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeReport {
    pub node: u64,
    pub complete: bool,
    /// It continues the words "waiting for".
    pub waiting_for: Option<String>,
}

/// Purges everything that was overwritten, deleted, truncated or dropped before this call.
///
/// `client` belongs to a superuser and has no open transaction. `progress` gets each intermediate
/// report. After `timeout` the result is the last report, which is not `complete`. The node then
/// continues the purge by itself, until it is complete or the node stops.
pub async fn purge(
    client: &Client,
    timeout: Duration,
    mut progress: impl FnMut(&PurgeReport),
) -> Result<PurgeReport> {
    let started = Instant::now();
    let (mut id, mut report) = (None, PurgeReport::default());
    loop {
        match poll(client, &mut id).await {
            Err(failure) if matches!(failure.code, TRY_AGAIN | UNKNOWN) && !client.is_closed() => {
                report.waiting_for = Some(format!("the cluster: {}", failure.message));
            }
            result => report = result?,
        }
        if report.complete || started.elapsed() >= timeout {
            return Ok(report);
        }
        progress(&report);
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

/// Begins the purge if it has no `id` yet, and returns its report.
async fn poll(client: &Client, id: &mut Option<i64>) -> Result<PurgeReport> {
    if id.is_none() {
        *id = step(client.query_one(BEGIN, &[])).await?.get(0);
    }
    let row = step(client.query_one(STATUS, &[&*id])).await?;
    serde_json::from_str(row.get(0)).map_err(cannot("read the purge's report"))
}

async fn step(query: impl Future<Output = Result<Row, tokio_postgres::Error>>) -> Result<Row> {
    match tokio::time::timeout(STEP_TIMEOUT, query).await {
        Ok(row) => Ok(row?),
        Err(_) => Err(Failure::with_code(TRY_AGAIN, "the node does not respond")),
    }
}
