//! `dbos forget`: erases people's values from the cluster and from its copies.
//!
//! Each step removes a source of the later ones: rows, events, the nodes' files, and last the archive.
//! Every step may be repeated, so a command that was killed is simply run again.

mod archive;
mod events;
mod links;
pub mod purge;
mod report;
mod trail;

use std::io::IsTerminal;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::ProgressBar;
use provenance::governance as sql;

use crate::args::TargetArgs;
use crate::backup::erasures;
use crate::exit::{Failure, Result, tell};
use crate::governance::{Session, subject};
use crate::output::{confirmed, spinner};
use events::Journals;
use report::{Backup, Report};

const COMPLETE: &str = "UPDATE governance.forgotten SET completed_at = now(), \
     erasure = erasure - 'linked' - 'uncertain' WHERE subject = ANY ($1)";
const AGAIN: &str = "the erasure is not complete: remove the cause, and run the same command again";
const UNCERTAIN: &str = "the rows in the warnings may have been the subject's: forget their subjects \
     too, or pass --keep-uncertain if they are other people's";
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

#[derive(Args)]
pub struct ForgetArgs {
    /// The people, as the subject columns spell them
    #[arg(required = true, value_name = "SUBJECT", value_parser = subject)]
    subjects: Vec<String>,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    /// Confirm that the rows which the command calls uncertain are other people's
    #[arg(long)]
    keep_uncertain: bool,
    /// How long to wait for the nodes to rewrite their files
    #[arg(long, default_value = "30m", value_parser = crate::times::span)]
    timeout: Duration,
    /// Print one line of JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

pub async fn run(args: ForgetArgs) -> Result<()> {
    if !args.yes && (args.json || !std::io::stdin().is_terminal()) {
        return Err(Failure::usage(
            "an erasure cannot be undone: pass --yes to confirm",
        ));
    }
    let mut session = Session::open(&args.target).await?;
    if !session.is_superuser().await? {
        return Err(Failure::new("only a superuser can forget a subject"));
    } else if session.query(sql::TABLES, &[]).await?.is_empty() {
        let failure = Failure::new("no table of this database has personal columns");
        return Err(failure.hint("mark them with `dbos governance mark`"));
    }
    let found = remaining(&mut session, &args.subjects).await?;
    if !args.yes {
        found.iter().for_each(tell);
        if found.is_empty() {
            tell("no live row has personal values of these subjects");
        }
        tell("AS OF, rollback and replay will not reach any time before the erasure");
        if !confirmed("erase for good?")? {
            return Err(Failure::new("nothing was erased"));
        }
    }
    session.install().await?;
    let progress = spinner("erasing rows");
    let report = erase(&mut session, &args, &progress).await;
    progress.finish_and_clear();
    let report = report.map_err(|failure| Failure::new(failure.message).hint(AGAIN))?;
    report.print(args.json);
    match report.complete {
        true => Ok(()),
        false => Err(Failure::new(report.obstacles.join("; ")).hint(AGAIN)),
    }
}

/// Describes the live rows that have personal values of the subjects.
async fn remaining(session: &mut Session<'_>, subjects: &[String]) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for subject in subjects {
        for table in session.tables_of(subject).await? {
            let rows: i64 = session.value(&table.count_query, &[subject]).await?;
            if rows > 0 {
                found.push(format!(
                    "{} has personal values of {subject} (rows: {rows})",
                    table.name
                ));
            }
        }
    }
    Ok(found)
}

async fn erase(
    session: &mut Session<'_>,
    args: &ForgetArgs,
    progress: &ProgressBar,
) -> Result<Report> {
    let mut report = Report {
        subjects: args.subjects.clone(),
        ..Report::default()
    };
    for subject in &args.subjects {
        let statement: String = session.value(sql::REQUEST, &[subject]).await?;
        report.rows += session.execute(&statement, &[]).await?;
        session.execute(sql::ERASED, &[subject]).await?;
    }
    // If the cluster is lost during the long steps, its backups already know of the erasure.
    update_backups(session).await?;
    erase_copies(session, args, progress, &mut report).await?;
    // The purge has waited for the backups that were running.
    report.backups = update_backups(session).await?;
    let failures = report.backups.iter().filter_map(|own| own.error.clone());
    report.obstacles.extend(failures);
    let again = remaining(session, &args.subjects).await?;
    (report.obstacles).extend(
        again
            .iter()
            .map(|found| format!("{found}, written during the erasure")),
    );
    if !report.uncertain.is_empty() && !args.keep_uncertain {
        report.obstacles.push(UNCERTAIN.into());
    }
    report.complete = report.obstacles.is_empty();
    if report.complete {
        session.execute(COMPLETE, &[&args.subjects]).await?;
    }
    Ok(report)
}

async fn erase_copies(
    session: &mut Session<'_>,
    args: &ForgetArgs,
    progress: &ProgressBar,
    report: &mut Report,
) -> Result<()> {
    let started = Instant::now();
    let mut has_archive = archive::may_exist(session).await;
    let mut journals = Vec::new();
    for subject in &args.subjects {
        let uncertain = &mut report.uncertain;
        let linked = links::find(subject, &mut has_archive, session, progress, uncertain).await?;
        journals.push(Journals::of(subject.clone(), linked));
    }
    events::erase(&mut journals, session, progress, report).await?;
    for round in 0.. {
        let left = args.timeout.saturating_sub(started.elapsed());
        let purged = purge_nodes(session, left, progress).await?;
        report.obstacles.extend(purged.obstacle());
        report.nodes = purged.nodes;
        if !report.obstacles.is_empty() {
            break;
        }
        // A transaction with an older snapshot may have read the values meanwhile. The first purge
        // ends such snapshots, so the calls that are recorded after it need no further round.
        let (events, calls) = (report.events, report.recorded_calls);
        events::erase(&mut journals, session, progress, report).await?;
        if report.events == events && (round > 0 || report.recorded_calls == calls) {
            break;
        } else if started.elapsed() >= args.timeout {
            let obstacle = "the values are still being written";
            report.obstacles.push(obstacle.into());
            break;
        }
    }
    progress.set_message("rewriting the history's Parquet files");
    // The archive may have been turned on meanwhile.
    let erased = match has_archive.and(archive::may_exist(session).await) {
        Ok(true) => archive::erase(&journals, session, report).await,
        other => other.map(drop),
    };
    if let Err(failure) = erased {
        report.obstacles.push(failure.message);
    }
    Ok(())
}

/// Starts over on another node if the connection is lost.
pub async fn purge_nodes(
    session: &mut Session<'_>,
    timeout: Duration,
    progress: &ProgressBar,
) -> Result<purge::PurgeReport> {
    let started = Instant::now();
    loop {
        let left = timeout.saturating_sub(started.elapsed());
        let show = |report: &purge::PurgeReport| {
            progress.set_message(report.obstacle().unwrap_or_default());
        };
        let purged = purge::purge(&session.client, left, show).await;
        if purged.is_ok() || left.is_zero() || !session.reconnect().await {
            return purged;
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
    }
}

async fn update_backups(session: &mut Session<'_>) -> Result<Vec<Backup>> {
    let (all, mut backups) = (session.erasures().await?, Vec::new());
    for row in session.query(sql::BACKUPS, &[]).await? {
        let (directory, stamps): (String, Vec<i64>) = (row.get(0), row.get(1));
        let path = Path::new(&directory);
        let updated = erasures::holds_backup(path, &stamps).and_then(|is_here| match is_here {
            true => erasures::store(path, &all).map(|()| true),
            false => Ok(false),
        });
        backups.push(Backup {
            directory,
            updated: matches!(updated, Ok(true)),
            error: updated.err().map(|failure| failure.message),
        });
    }
    Ok(backups)
}
