//! `dbos snapshot`.

use std::time::Duration;

use clap::{Args, Subcommand};
use cli_console::output::report;
use cli_console::{TargetArgs, table};
use dbos_cluster::snapshots::{self, Schedule, ScheduleChange};
use dbos_operation::{Result, db};
use dbos_text::times;
use humantime::format_duration;
use indicatif::HumanBytes;
use serde_json::json;

#[derive(Args)]
pub struct SnapshotArgs {
    #[command(subcommand)]
    command: Command,
    /// Print JSON lines
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Subcommand)]
enum Command {
    /// Keep this moment of the whole cluster under a name
    Create {
        /// A letter, then letters, digits, '.', '_' and '-'
        #[arg(value_name = "SNAPSHOT", value_parser = new_name)]
        snapshot: String,
        /// Remove it after this time, such as 7d [default: never]
        #[arg(long, value_name = "DURATION", value_parser = whole_seconds)]
        expires: Option<Duration>,
    },
    /// List the snapshots, with the space that each retains
    #[command(visible_alias = "ls")]
    List,
    /// Remove a snapshot
    Rm {
        /// Its name
        #[arg(value_name = "SNAPSHOT")]
        snapshot: String,
    },
    /// Take snapshots regularly; without options, show the schedule
    Schedule(ScheduleArgs),
}

#[derive(Args)]
struct ScheduleArgs {
    /// The time between two snapshots, such as 1h
    #[arg(long, value_name = "DURATION", value_parser = whole_seconds)]
    every: Option<Duration>,
    /// How many scheduled snapshots stay
    #[arg(long, default_value_t = 24, requires = "every")]
    keep: u32,
    /// Remove the oldest scheduled snapshots while all snapshots fill more of a node's disk
    #[arg(long, value_name = "PERCENT", default_value_t = 10, requires = "every")]
    disk_share: u32,
    /// End the schedule; its snapshots stay
    #[arg(long, conflicts_with = "every")]
    off: bool,
}

fn whole_seconds(text: &str) -> Result<Duration, String> {
    times::lifetime(text, Duration::from_secs(36_525 * 86_400))
}

/// The options that take a time would read some names as one.
fn new_name(text: &str) -> Result<String, String> {
    if times::past_local(text).is_ok() {
        return Err("this is a time, so it cannot name a snapshot".to_owned());
    }
    Ok(text.to_owned())
}

pub async fn run(args: SnapshotArgs) -> Result<()> {
    let client = db::connect_to(&args.target).await?;
    match args.command {
        Command::Create { snapshot, expires } => {
            let stamp = snapshots::create(&client, &snapshot, expires).await?;
            let text = format!("snapshot {snapshot} keeps {}", times::shown_stamp(stamp));
            report(args.json, json!({"name": snapshot, "stamp": stamp}), text);
        }
        Command::List => {
            let mut rows = snapshots::list(&client).await?;
            for row in rows.iter_mut().filter(|_| !args.json) {
                row["size"] = json!(HumanBytes(row["bytes"].as_u64().unwrap_or(0)).to_string());
            }
            table::print(
                &rows,
                &["name", "taken_at", "expires_at", "size"],
                args.json,
            )?;
        }
        Command::Rm { snapshot } => {
            snapshots::remove(&client, &snapshot).await?;
            let text = format!("snapshot {snapshot} is removed");
            report(args.json, json!({"removed": snapshot}), text);
        }
        Command::Schedule(wanted) => {
            let schedule = snapshots::schedule(&client, wanted.change()).await?;
            report(
                args.json,
                json!({"schedule": schedule}),
                described(schedule),
            );
        }
    }
    Ok(())
}

impl ScheduleArgs {
    fn change(&self) -> ScheduleChange {
        match self.every {
            Some(every) => ScheduleChange::To(Schedule {
                every_s: every.as_secs().cast_signed(),
                keep: self.keep.into(),
                disk_percent: self.disk_share.into(),
            }),
            None if self.off => ScheduleChange::Off,
            None => ScheduleChange::None,
        }
    }
}

fn described(schedule: Option<Schedule>) -> String {
    let Some(own) = schedule else {
        return "no snapshots are scheduled".to_owned();
    };
    let every = format_duration(Duration::from_secs(own.every_s.unsigned_abs()));
    let (keep, percent) = (own.keep, own.disk_percent);
    format!("a snapshot every {every}; the last {keep} stay, within {percent} % of each disk")
}
