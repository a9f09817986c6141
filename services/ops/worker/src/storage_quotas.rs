//! Extends the roles' storage quotas from tables to files, queues, topics and job output.
//!
//! The kernel knows no service. A worker therefore tells it what the services store for each role,
//! and adds triggers that ask it whether a role is over its quota. Any worker may do so at any time.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use dbos_client::Writes;
use dbos_cluster::Target;
use dbos_operation::{Failure, Result, db, notify};
use tokio::time::{sleep, timeout};
use tokio_postgres::Client;

const INTERVAL: Duration = Duration::from_secs(2);
/// A slow round is followed by a pause of so many times its length, up to `ROUND_TIMEOUT`.
const PAUSE_FACTOR: u32 = 10;
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);
/// Users' functions must not run with the administrator's rights, and no lock holds up a round.
const SETTINGS: &str = "SET search_path = pg_catalog; SET lock_timeout = '1s'";

pub async fn watch(client: &dbos_client::Client, target: &Target) -> Infallible {
    let mut last_error = String::new();
    loop {
        sleep(INTERVAL).await;
        // The worker's agent reports an unreachable database.
        let Ok(connection) = db::connect_to(target).await else {
            continue;
        };
        let Err(Failure { message, .. }) =
            watch_on(&connection, client.writes(Duration::ZERO)).await;
        if message != last_error {
            notify(format!(
                "cannot measure files and queues for quotas, and will try again: {message}"
            ));
            last_error = message;
        }
    }
}

async fn watch_on(connection: &Client, mut writes: Writes) -> Result<Infallible> {
    loop {
        let began = Instant::now();
        let done = timeout(ROUND_TIMEOUT, round(connection)).await;
        done.map_err(|_| Failure::new("the database does not respond"))??;
        sleep((began.elapsed() * PAUSE_FACTOR).clamp(INTERVAL, ROUND_TIMEOUT)).await;
        writes.wait().await;
    }
}

async fn round(connection: &Client) -> Result<()> {
    connection.batch_execute(SETTINGS).await?;
    let state = connection
        .query_one(include_str!("../sql/quotas/state.sql"), &[])
        .await?;
    match (state.get(0), state.get(1)) {
        (false, false) => return Ok(()),
        (false, true) => {
            return Ok(connection
                .batch_execute(include_str!("../sql/quotas/release.sql"))
                .await?);
        }
        (true, false) => {
            connection
                .batch_execute(include_str!("../sql/quotas/enforce.sql"))
                .await?
        }
        (true, true) => {}
    }
    let mut reports = include_str!("../sql/quotas/reports.sql").to_owned();
    if state.get(2) {
        let part = include_str!("../sql/quotas/job_output.sql");
        reports = reports.replace("-- {job_output}", part);
    }
    let mut result = Ok(());
    for report in connection.query(&reports, &[]).await? {
        result = result.and(connection.batch_execute(report.get(0)).await);
    }
    Ok(result?)
}
