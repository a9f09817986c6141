//! `dbos cron`.

use chrono::{Local, TimeDelta};
use cli_console::output::report;
use cli_console::table;
use dbos_client::Params;
use dbos_operation::{Failure, Result};
use scheduler::jobs::Jobs;
use serde_json::json;

use super::args::{CronCommand, PoolArgs};
use super::{connect, failure};

/// It leaves out the specification, which holds the environment.
const SCHEDULES: &str = "SELECT name, schedule, time_zone, next_at IS NULL AS paused, next_at, \
    last_job_id, error, spec -> 'command' AS command, overlap, missed FROM sched.cron \
    WHERE pool = $1 AND ($2::text IS NULL OR name = $2) ORDER BY name";

pub async fn run(command: CronCommand, args: &PoolArgs) -> Result<()> {
    let jobs = &connect(args).await?;
    let name = match command {
        CronCommand::Add {
            name,
            spec,
            time_zone,
            overlap,
            missed,
            job,
        } => {
            let time_zone = time_zone.map_or_else(local_zone, Ok)?;
            let mut job = job.submission()?.read_for_schedule()?;
            job.fit(jobs).await?;
            let sql = "SELECT sched.add_schedule($1, $2, $3, $4, $5::text::jsonb)";
            let mut job = job.to_json();
            (job["overlap"], job["missed"]) = (overlap.into(), missed.into());
            let job = job.to_string();
            let params: Params<'_> = &[&name.schedule, &spec, &time_zone, &job];
            jobs.execute(sql, params).await.map_err(failure)?;
            name.schedule
        }
        CronCommand::Pause(name) => pause(jobs, name.schedule, true).await?,
        CronCommand::Resume(name) => pause(jobs, name.schedule, false).await?,
        CronCommand::Rm(name) => {
            let (sql, name) = ("SELECT sched.remove_schedule($1, $2)", name.schedule);
            jobs.execute(sql, &[&name]).await.map_err(failure)?;
            report(
                args.json,
                json!({"name": name}),
                format!("schedule {name} removed"),
            );
            return Ok(());
        }
        CronCommand::List => {
            let rows = jobs.query(SCHEDULES, &[&None::<&str>]).await;
            let columns = [
                "name",
                "schedule",
                "time_zone",
                "paused",
                "next_at",
                "last_job_id",
                "command",
                "error",
            ];
            return table::print(&rows.map_err(failure)?, &columns, args.json);
        }
    };
    for row in jobs.query(SCHEDULES, &[&name]).await.map_err(failure)? {
        let text = match row["next_at"].as_str() {
            Some(next) => format!("schedule {name} is next due at {next}"),
            None => format!("schedule {name} is paused"),
        };
        report(args.json, row, text);
    }
    Ok(())
}

/// The name of the local time zone: that in `TZ`, or else the system's.
fn local_zone() -> Result<String> {
    let variable = std::env::var("TZ").ok();
    let zone = variable.or_else(|| iana_time_zone::get_timezone().ok());
    let zone = zone.unwrap_or_default();
    let name = zone.rsplit("zoneinfo/").next().unwrap_or_default();
    let name = name.trim_start_matches(':');
    // The other forms are a file, or a rule such as CET-1CEST,M3.5.0,M10.5.0/3.
    if name.contains('/') && !name.starts_with('/') && !name.contains(',') && name != "Etc/UTC" {
        return Ok(name.to_owned());
    }
    let mut year = (0..12).map(|month| Local::now() + TimeDelta::days(30 * month));
    if year.all(|time| time.offset().local_minus_utc() == 0) {
        return Ok("UTC".to_owned());
    }
    Err(
        Failure::usage("the local time zone has no name that a schedule could store")
            .hint("pass --time-zone with a name such as Europe/Berlin, or UTC"),
    )
}

async fn pause(jobs: &Jobs, name: String, paused: bool) -> Result<String> {
    let sql = "SELECT sched.pause_schedule($1, $2, $3)";
    jobs.execute(sql, &[&name, &paused])
        .await
        .map_err(failure)?;
    Ok(name)
}
