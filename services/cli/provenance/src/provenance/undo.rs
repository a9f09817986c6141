//! `dbos provenance undo`.

use std::time::{Duration, SystemTime};

use clap::{Args, ValueEnum};
use cli_console::exit::tell;
use cli_console::output::late_spinner;
use cli_console::{TargetArgs, confirm, require_terminal, table};
use dbos_operation::{Failure, Result, UNKNOWN, db};
use dbos_text::{escape, times};
use provenance::undo::{Error, Merge, OnConflict, Report, Request, Undo};
use serde_json::Value;
use tokio_postgres::Client;

/// The node that stamps a merge's events may have another clock than the one that began it.
const CLOCK_SLACK: Duration = Duration::from_secs(5);
const SUBMITTED: &str =
    "SELECT submitted_at, finished_at IS NULL FROM sched.job WHERE pool = $1 AND job_id = $2";
const HAS_JOBS: &str = "SELECT to_regclass('sched.job') IS NOT NULL";
/// The parts of a report that are printed as tables: field, heading and columns.
const SECTIONS: [(&str, &str, &str); 5] = [
    (
        "tables",
        "Changed rows:",
        "table inserted updated deleted conflicts already_reverted",
    ),
    (
        "rows",
        "The first of them, with conflicts first:",
        "table key before after conflict",
    ),
    (
        "files",
        "The first of the changed files:",
        "user path change conflict",
    ),
    (
        "dependents",
        "What depended on them, and is not reverted:",
        "actor did table events transactions",
    ),
    (
        "not_reverted",
        "Changes of the services' tables, which are not reverted:",
        "table changes",
    ),
];

#[derive(Args)]
pub struct UndoArgs {
    /// Revert the writes of this user
    #[arg(long, required_unless_present_any = ["job", "workflow", "merge"], requires = "since")]
    user: Option<String>,
    /// Revert the writes of this job, and the merges of its reviews
    #[arg(long, value_name = "[POOL/]ID", value_parser = job)]
    job: Option<(i32, i64)>,
    /// Revert the writes of this workflow
    #[arg(long, value_name = "ID", requires = "since")]
    workflow: Option<String>,
    /// Revert the transaction that has last merged a branch with this name
    #[arg(long, value_name = "BRANCH", conflicts_with_all = ["user", "job", "workflow"])]
    merge: Option<String>,
    /// From this time, such as '2026-01-31 14:00+01', or this long
    /// ago, such as 10m [default: the job's submission, or the merge]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = times::past)]
    since: Option<SystemTime>,
    /// Before this time [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = times::past)]
    until: Option<SystemTime>,
    /// Only in this table. May be repeated
    #[arg(long)]
    table: Vec<String>,
    /// Leave the files as they are; --table implies it
    #[arg(long)]
    no_files: bool,
    /// A captured column has been renamed, or without NEW dropped. May be repeated
    #[arg(long, value_name = "OLD=[NEW]", value_parser = column)]
    column: Vec<(String, Option<String>)>,
    /// What to do with a row or a file that has changed again since
    #[arg(long, value_enum, default_value = "stop")]
    on_conflict: Conflicts,
    /// Revert the rest if some changes cannot be reverted, or may be missing from the events
    #[arg(long)]
    partial: bool,
    /// Only show the changes and what depended on them
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Conflicts {
    /// Revert nothing
    Stop,
    /// Leave that row as it is
    Skip,
    /// Revert that row too
    Overwrite,
}

fn job(text: &str) -> Result<(i32, i64), String> {
    let (pool, id) = text.split_once('/').unwrap_or(("0", text));
    let job = pool.parse().ok().zip(id.parse().ok());
    job.ok_or_else(|| "expected a job's id, such as 17, or 2/17 in pool 2".into())
}

fn column(text: &str) -> Result<(String, Option<String>), String> {
    let (old, new) = text.split_once('=').ok_or("expected OLD=NEW or OLD=")?;
    Ok((old.into(), (!new.is_empty()).then(|| new.into())))
}

pub async fn run(args: UndoArgs, target: &TargetArgs, as_json: bool) -> Result<()> {
    let (dry_run, asks) = (args.dry_run, !args.dry_run && !args.yes);
    if asks {
        let hint = "--dry-run shows the changes";
        require_terminal(target, "revert rows and files").map_err(|refusal| refusal.hint(hint))?;
        if as_json {
            return Err(
                Failure::usage("--json shows no preview: pass --yes to confirm").hint(hint),
            );
        }
    }
    let client = db::connect_to(target).await?;
    let with_files = !args.no_files && args.table.is_empty();
    let mut request = request(&client, args).await?;
    if with_files {
        request.files = Some(dbos_operation::service::client(target).await?);
    }
    let until = request.until.map_or_else(|| "now".into(), times::shown);
    tell(format!(
        "the period is from {} until {until}",
        times::shown(request.since)
    ));
    let progress = late_spinner("reading the events");
    let undo = Undo::load(&client, request).await.map_err(failure)?;
    let mut report = undo.preview(&client).await.map_err(failure)?;
    progress.finish_and_clear();
    let shown = report.to_json();
    if !as_json {
        print(&shown)?;
    }
    let action = format!("revert {}", counted(report.reverts, report.file_reverts));
    let can_revert =
        !dry_run && report.obstacle.is_none() && report.reverts + report.file_reverts > 0;
    if can_revert {
        if asks {
            confirm(target, &action)?;
        }
        let _progress = late_spinner("reverting");
        let reverted = undo.revert(&client).await.map_err(failure)?;
        report = reverted.with_dependents_of(report);
    }
    conclude(&report, &shown, as_json)
}

async fn request(client: &Client, args: UndoArgs) -> Result<Request> {
    let mut since = args.since;
    if let Some((pool, id)) = args.job
        && client.query_one(HAS_JOBS, &[]).await?.get(0)
    {
        let row = client.query_opt(SUBMITTED, &[&pool, &id]).await?;
        let is_running = row.as_ref().is_some_and(|row| row.get(1));
        if is_running && args.until.is_none() && !args.partial {
            let failure = Failure::new("the job has not ended, so it may write more");
            return Err(failure.hint("cancel it first; --partial reverts its writes so far"));
        }
        since = since.or(row.map(|row| row.get(0)));
    }
    let unknown = || Failure::not_found("no such job").hint("if it has expired, pass --since");
    let job = args.job.map(|(pool, id)| format!("{pool}/{id}"));
    let period = (since.unwrap_or(SystemTime::UNIX_EPOCH), args.until);
    let mut merges = Vec::new();
    if let Some(job) = &job {
        merges = Merge::of_job(client, job, period).await?;
    } else if let Some(name) = &args.merge {
        let merge = Merge::of_branch(client, name, period).await?;
        let merge = merge.ok_or_else(|| {
            Failure::not_found(format!("no merge of a branch {name} is recorded"))
                .hint("the table dbos_branch.merge lists the merges of the last 90 days")
        })?;
        tell("the undo covers all writes of the transaction that has merged the branch");
        since = Some(merge.began_at - CLOCK_SLACK);
        merges.push(merge);
    }
    Ok(Request {
        merges,
        user: args.user,
        workflow: args.workflow,
        job,
        since: since.ok_or_else(unknown)?,
        until: args.until,
        tables: args.table,
        columns: args.column,
        on_conflict: match args.on_conflict {
            Conflicts::Stop => OnConflict::Stop,
            Conflicts::Skip => OnConflict::Skip,
            Conflicts::Overwrite => OnConflict::Overwrite,
        },
        partial: args.partial,
        files: None,
    })
}

fn list<'a>(report: &'a Value, field: &str) -> &'a [Value] {
    report[field].as_array().map_or(&[], Vec::as_slice)
}

fn print(report: &Value) -> Result<()> {
    for (field, heading, columns) in SECTIONS {
        if !list(report, field).is_empty() {
            println!("{heading}");
            let columns: Vec<&str> = columns.split(' ').collect();
            table::print(list(report, field), &columns, false)?;
        }
    }
    list(report, "refusals")
        .iter()
        .chain(list(report, "notes"))
        .for_each(print_note);
    Ok(())
}

fn print_note(note: &Value) {
    println!("note: {}", escape::line(note.as_str().unwrap_or_default()));
}

fn counted(rows: usize, files: usize) -> String {
    match files {
        0 => format!("{rows} rows"),
        _ => format!("{rows} rows and {files} files"),
    }
}

fn conclude(report: &Report, shown: &Value, as_json: bool) -> Result<()> {
    let (json, reverts, conflicts) = (
        report.to_json(),
        counted(report.reverts, report.file_reverts),
        counted(report.conflicts, report.file_conflicts),
    );
    if as_json {
        println!("{json}");
    }
    if let Some(obstacle) = &report.obstacle {
        return Err(Failure::new(format!("nothing was changed: {obstacle}")));
    }
    if !as_json {
        let notes = list(&json, "notes").iter();
        notes.skip(list(shown, "notes").len()).for_each(print_note);
        match (report.committed, report.reverts + report.file_reverts) {
            (true, _) => println!("reverted {reverts}; {conflicts} had conflicts"),
            (false, 0) => println!("there is no captured change to revert"),
            (false, _) => println!("nothing was changed; {reverts} would be reverted"),
        }
    }
    Ok(())
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Refused(why) => Failure::new(format!("nothing was changed: {why}")),
        Error::Commit(error) if error.code().is_none() => Failure::with_code(
            UNKNOWN,
            format!("outcome unknown: {}", db::describe(&error)),
        )
        .hint("run the command again: it leaves reverted rows as they are"),
        Error::Commit(error) | Error::Database(error) => db::failure(&error),
    }
}
