//! Alerts: stored rules over new events, which publish to the topics `alerts.NAME`.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use dbos_client::{Client, Service, Writes, field, first_row};
use dbos_operation::{Failure, Result, Servers, db, notify};
use tokio::time::{sleep, timeout};

/// The tables and procedures of alerts.
pub const SERVICE: Service = Service {
    name: "alerts",
    tables: &[
        "provenance.alert",
        "provenance.alert_count",
        "provenance.alert_burst",
        "provenance.alert_cursor",
        "provenance.alert_state",
        "provenance.alert_audited",
    ],
    migrations: &[
        sql_file!("alerts/0001_tables.sql"),
        sql_file!("alerts/0002_default_rules.sql"),
        sql_file!("alerts/0003_audit_rows.sql"),
    ],
    procedures: &[
        sql_file!("alerts/procedures.sql"),
        sql_file!("alerts/comments.sql"),
    ],
    replaceable: &[],
};

/// Each rule as the text of a JSON object.
pub const LIST: &str = include_str!("../sql/alerts/list.sql");
/// The numbers of waiting and of missed events.
const PROGRESS: &str = include_str!("../sql/alerts/progress.sql");
/// Whether a worker may evaluate the rules.
const TRUSTED: &str = include_str!("../sql/alerts/trusted.sql");

/// How often a worker looks for new events while the cluster is written to.
const POLL: Duration = Duration::from_secs(1);
/// A look reads every partition, and every worker looks. So a slow look is followed by a pause of
/// so many times its length, up to `POLL_MAX`.
const POLL_FACTOR: u32 = 100;
const POLL_MAX: Duration = Duration::from_secs(10);
/// A node writes its logins to the audit table within this time.
const AUDIT_DELAY: Duration = Duration::from_secs(4);
/// An evaluation postpones the next one by less than this.
const PACING_MAX: Duration = Duration::from_secs(11);
/// Bounds the wait for a node that has stopped responding, beyond the statement's own timeout.
const RUN_TIMEOUT: Duration = Duration::from_secs(40);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The numbers of waiting and of missed events.
pub async fn progress(client: &Client) -> dbos_client::Result<(i64, i64)> {
    let rows = client.read_all(PROGRESS, &[]).await?;
    let row = first_row(&rows)?;
    Ok((field(row, 0)?, field(row, 1)?))
}

/// Evaluates as many events as are waiting now. Returns their number and that of the alerts.
pub async fn catch_up(client: &Client, target: &dyn Servers) -> Result<(i64, i32)> {
    let (waiting, _) = progress(client).await?;
    let connection = db::connect_to(target).await?;
    let (mut events, mut fired) = (0, 0);
    loop {
        let step = evaluate(&connection, false).await?;
        (events, fired) = (events + step.0, fired + step.1);
        if step.0 == 0 || events >= waiting {
            return Ok((events, fired));
        }
    }
}

/// An implicit transaction would lock what the rules read. After an error, drop the connection.
async fn evaluate(connection: &tokio_postgres::Client, is_paced: bool) -> Result<(i64, i32)> {
    connection
        .batch_execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        .await?;
    let sql = "SELECT events, fired FROM provenance.run_alerts($1)";
    let row = connection.query_one(sql, &[&is_paced]).await?;
    connection.batch_execute("COMMIT").await?;
    Ok((row.get(0), row.get(1)))
}

/// A worker's background task. Every worker runs it, so no particular process has to survive.
pub async fn watch(client: &Client, target: &dyn Servers) -> Infallible {
    let mut last_error = String::new();
    loop {
        sleep(POLL).await;
        // The worker's agent reports an unreachable database.
        let Ok(connection) = db::connect_to(target).await else {
            continue;
        };
        let Err(Failure { message, .. }) = watch_on(&connection, client.writes(AUDIT_DELAY)).await;
        if message != last_error {
            notify(format!(
                "cannot evaluate the alerts, and will try again: {message}"
            ));
            last_error = message;
        }
    }
}

async fn watch_on(connection: &tokio_postgres::Client, mut writes: Writes) -> Result<Infallible> {
    let silent = |_| Failure::new("the database does not respond");
    loop {
        let trusted = timeout(CHECK_TIMEOUT, connection.query_one(TRUSTED, &[])).await;
        if trusted.map_err(silent)??.get(0) {
            break;
        }
        sleep(POLL).await;
        writes.wait().await;
    }
    let is_due = timeout(
        CHECK_TIMEOUT,
        connection.prepare("SELECT provenance.alerts_due()"),
    )
    .await;
    let is_due = is_due.map_err(silent)??;
    let mut evaluated_at = Instant::now();
    loop {
        let began = Instant::now();
        let due = timeout(CHECK_TIMEOUT, connection.query_one(&is_due, &[])).await;
        let mut pause = (began.elapsed() * POLL_FACTOR).clamp(POLL, POLL_MAX);
        if due.map_err(silent)??.get(0) {
            timeout(RUN_TIMEOUT, evaluate(connection, true))
                .await
                .map_err(silent)??;
            evaluated_at = Instant::now();
            pause = POLL;
        }
        sleep(pause).await;
        if evaluated_at.elapsed() > PACING_MAX {
            writes.wait().await;
        }
    }
}
