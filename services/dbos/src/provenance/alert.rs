//! `dbos provenance alert`, and the workers' evaluation of alerts.

use std::convert::Infallible;
use std::ffi::OsString;
use std::time::Duration;

use clap::Subcommand;
use dbos_client::{Client, field, first_field, first_row};
use provenance::alerts::{LIST, PROGRESS, TRUSTED};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::args::TargetArgs;
use crate::db;
use crate::exit::{Failure, Result, tell};
use crate::jobs::table;
use crate::mq::args::{Common, ConsumerArgs, StartArgs, SubscribeArgs, TopicCommand};
use crate::service::failure;

/// How often a worker looks for new events.
const POLL: Duration = Duration::from_secs(1);
/// Bounds the wait for a node that has stopped responding, beyond the statement's own timeout.
const RUN_TIMEOUT: Duration = Duration::from_secs(40);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const COLUMNS: [&str; 8] = [
    "name",
    "enabled",
    "threshold",
    "window_s",
    "fired",
    "fired_at",
    "failed_at",
    "error",
];

#[derive(Subcommand)]
pub enum AlertCommand {
    /// Create an alert, or change the settings that you give
    Add {
        /// The alert's name
        #[arg(id = "alert", value_name = "NAME")]
        name: String,
        /// A SELECT from `events` or `audit` that returns the columns at, subject and amount
        #[arg(long, value_name = "SQL")]
        query: Option<String>,
        /// Fire when a subject's amounts within the window reach this sum [default: 1]
        #[arg(long, value_name = "N")]
        threshold: Option<i64>,
        /// The length of the window, up to an hour [default: 1m]
        #[arg(long, value_name = "DURATION", value_parser = crate::times::duration)]
        window: Option<Duration>,
        /// Whether the alert is evaluated [default: true]
        #[arg(long, value_name = "BOOL")]
        enabled: Option<bool>,
    },
    /// List the alerts, how often they have fired, and their errors
    List,
    /// Remove an alert. Its topic stays
    #[command(visible_alias = "rm")]
    Remove {
        /// The alert's name
        #[arg(id = "alert", value_name = "NAME")]
        name: String,
    },
    /// Evaluate the alerts over the waiting events. The workers of `dbos up` do this every second
    Run,
    /// Print alerts as they fire, or run a command for each
    Follow {
        /// Only this alert
        #[arg(value_name = "NAME")]
        alert: Option<String>,
        /// Use the durable subscription with this name, and create it if needed
        #[arg(long, value_name = "NAME")]
        group: Option<String>,
        #[command(flatten)]
        start: StartArgs,
        #[command(flatten)]
        consumer: ConsumerArgs,
        /// The program to run for each alert, and its arguments
        #[arg(last = true)]
        command: Vec<OsString>,
    },
}

pub async fn run(
    command: AlertCommand,
    client: &Client,
    target: TargetArgs,
    as_json: bool,
) -> Result<()> {
    let (result, text) = match command {
        AlertCommand::Add {
            name,
            query,
            threshold,
            window,
            enabled,
        } => {
            let seconds = window.map(|window| i32::try_from(window.as_secs()).unwrap_or(i32::MAX));
            let sql = "SELECT provenance.add_alert($1, $2, $3, $4, $5)";
            let rows = client
                .call(0, sql, &[&name, &query, &threshold, &seconds, &enabled])
                .await;
            let created: bool = rows.and_then(|rows| first_field(&rows)).map_err(failure)?;
            let verb = if created { "created" } else { "changed" };
            let text = format!("{verb} alert {name}, which publishes to the topic alerts.{name}");
            (json!({"alert": name, "created": created}), text)
        }
        AlertCommand::Remove { name } => {
            let sql = "SELECT provenance.remove_alert($1)";
            client.call(0, sql, &[&name]).await.map_err(failure)?;
            (
                json!({"alert": name, "removed": true}),
                format!("removed alert {name}"),
            )
        }
        AlertCommand::Run => {
            let (events, fired) = catch_up(client, &target).await?;
            let text = format!("evaluated {events} events, and published {fired} alerts");
            (json!({"events": events, "fired": fired}), text)
        }
        AlertCommand::List => return list(client, as_json).await,
        AlertCommand::Follow {
            alert,
            group,
            start,
            consumer,
            command,
        } => {
            let pattern = format!("alerts.{}", alert.as_deref().unwrap_or(">"));
            let args = SubscribeArgs {
                pattern,
                group,
                start,
                consumer,
                raw: false,
                command,
            };
            let common = Common {
                json: as_json,
                target,
            };
            return crate::mq::topic::run(TopicCommand::Subscribe(args), &common).await;
        }
    };
    match as_json {
        true => println!("{result}"),
        false => println!("{text}"),
    }
    Ok(())
}

/// The numbers of waiting and of missed events.
async fn progress(client: &Client) -> dbos_client::Result<(i64, i64)> {
    let rows = client.read_all(PROGRESS, &[]).await?;
    let row = first_row(&rows)?;
    Ok((field(row, 0)?, field(row, 1)?))
}

async fn list(client: &Client, as_json: bool) -> Result<()> {
    let rows = client.read_all(LIST, &[]).await.map_err(failure)?;
    let parse = |row| serde_json::from_str(field(row, 0).map_err(failure)?).map_err(Failure::new);
    let alerts: Vec<Value> = rows.iter().map(parse).collect::<Result<_>>()?;
    table::print(&alerts, &COLUMNS, as_json)?;
    let (waiting, missed) = progress(client).await.map_err(failure)?;
    if !as_json {
        println!("{waiting} events are waiting, and {missed} expired before they were evaluated");
    }
    Ok(())
}

/// Evaluates as many events as are waiting now. Returns their number and that of the alerts.
async fn catch_up(client: &Client, target: &TargetArgs) -> Result<(i64, i32)> {
    let (waiting, _) = progress(client).await.map_err(failure)?;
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
    let transaction = async {
        connection
            .batch_execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            .await?;
        let sql = "SELECT events, fired FROM provenance.run_alerts($1)";
        let row = connection.query_one(sql, &[&is_paced]).await?;
        connection.batch_execute("COMMIT").await?;
        Ok((row.get(0), row.get(1)))
    };
    transaction.await.map_err(|error| db::failure(&error))
}

/// A worker's background task. Every worker runs it, so no particular process has to survive.
pub async fn watch(target: &TargetArgs) -> Infallible {
    let mut last_error = String::new();
    loop {
        sleep(POLL).await;
        // The worker's agent reports an unreachable database.
        let Ok(connection) = db::connect_to(target).await else {
            continue;
        };
        let Err(Failure { message, .. }) = watch_on(&connection).await;
        if message != last_error {
            tell(format!(
                "cannot evaluate the alerts, and will try again: {message}"
            ));
            last_error = message;
        }
    }
}

async fn watch_on(connection: &tokio_postgres::Client) -> Result<Infallible> {
    let silent = |_| Failure::new("the database does not respond");
    let failed = |error| db::failure(&error);
    loop {
        let trusted = timeout(CHECK_TIMEOUT, connection.query_one(TRUSTED, &[])).await;
        if trusted.map_err(silent)?.map_err(failed)?.get(0) {
            break;
        }
        sleep(POLL).await;
    }
    let is_due = timeout(
        CHECK_TIMEOUT,
        connection.prepare("SELECT provenance.alerts_due()"),
    )
    .await;
    let is_due = is_due.map_err(silent)?.map_err(failed)?;
    loop {
        let due = timeout(CHECK_TIMEOUT, connection.query_one(&is_due, &[])).await;
        if due.map_err(silent)?.map_err(failed)?.get(0) {
            timeout(RUN_TIMEOUT, evaluate(connection, true))
                .await
                .map_err(silent)??;
        }
        sleep(POLL).await;
    }
}
