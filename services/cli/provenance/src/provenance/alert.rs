//! `dbos provenance alert`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Subcommand;
use cli_console::{TargetArgs, table};
use cli_messages::{Common, ConsumerArgs, StartArgs, SubscribeArgs};
use dbos_client::{Client, field, first_field};
use dbos_operation::{Failure, Result};
use provenance::alerts::{LIST, catch_up, progress};
use serde_json::{Value, json};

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
        #[arg(long, value_name = "DURATION", value_parser = dbos_text::times::duration)]
        window: Option<Duration>,
        /// Whether the alert is evaluated [default: true]
        #[arg(long, value_name = "BOOL")]
        enabled: Option<bool>,
    },
    /// List the alerts, how often they have fired, and their errors
    List,
    /// Remove an alert. Its topic stays
    #[command(name = "rm", visible_alias = "remove")]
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
                .await?;
            let created: bool = first_field(&rows)?;
            let verb = if created { "created" } else { "changed" };
            let text = format!("{verb} alert {name}, which publishes to the topic alerts.{name}");
            (json!({"alert": name, "created": created}), text)
        }
        AlertCommand::Remove { name } => {
            let sql = "SELECT provenance.remove_alert($1)";
            client.call(0, sql, &[&name]).await?;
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
            return cli_messages::subscribe(args, &common).await;
        }
    };
    cli_console::output::report(as_json, result, text);
    Ok(())
}

async fn list(client: &Client, as_json: bool) -> Result<()> {
    let rows = client.read_all(LIST, &[]).await?;
    let parse = |row| serde_json::from_str(field(row, 0)?).map_err(Failure::new);
    let alerts: Vec<Value> = rows.iter().map(parse).collect::<Result<_>>()?;
    table::print(&alerts, &COLUMNS, as_json)?;
    let (waiting, missed) = progress(client).await?;
    if !as_json {
        println!("{waiting} events are waiting, and {missed} expired before they were evaluated");
    }
    Ok(())
}
