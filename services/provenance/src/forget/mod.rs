//! Erases people's values from the cluster and from its copies, for `dbos forget`.
//!
//! Each step removes a source of the later ones: rows, snapshots, events, the nodes' files, and last the archive.
//! Every step may be repeated, so a command that was killed is simply run again.

mod archive;
mod events;
mod links;
mod purge;
mod report;
mod snapshots;
mod trail;
mod unattributed;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dbos_operation::session::Fault;
use dbos_operation::{Failure, Progress, Result};
use futures::future::LocalBoxFuture;
use tokio_postgres::Client;

use crate::governance as sql;
use crate::governance::{Session, Spelling};
use events::Journals;
pub use purge::{NodeReport, PurgeReport};
use report::Unsearched;
pub use report::{Backup, Report};

const COMPLETE: &str = "UPDATE governance.forgotten SET completed_at = now(), \
     erasure = erasure - 'linked' - 'uncertain' WHERE subject = ANY ($1)";
const AGAIN: &str = "the erasure is not complete: remove the cause, and run the same command again";
const UNCERTAIN: &str = "the rows in the warnings may have been the subject's: forget their subjects \
     too, or pass --keep-uncertain if they are other people's";
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// What to erase.
pub struct Request<'a> {
    /// The people, as the subject columns spell them.
    pub subjects: &'a [String],
    /// Confirms that the rows and tables which the erasure cannot attribute hold no values of the
    /// subjects.
    pub keep_uncertain: bool,
    /// How long to wait for the nodes to rewrite their files.
    pub timeout: Duration,
    pub spelling: Spelling,
    pub copies: &'a dyn Copies,
}

/// The copies of a database that lie outside the cluster: its archive and its backups.
pub trait Copies {
    /// `dbos-history` for this database, without arguments.
    fn history(&self) -> Result<Command>;

    /// True if this machine has an archive of the cluster.
    fn has_local_archive(&self) -> Result<bool>;

    /// Records `erasures` in a backup directory. Returns false, and changes nothing, unless the
    /// directory holds a backup with one of the `stamps`.
    fn update_backup(&self, directory: &Path, stamps: &[i64], erasures: &[String]) -> Result<bool>;

    /// Decides on a store that was not updated. Returns true if another program has recorded the
    /// `erasures` there, and fails if the erasure must not count as complete without the store.
    fn await_backup<'a>(
        &'a self,
        store: &'a str,
        erasures: &'a [String],
    ) -> LocalBoxFuture<'a, Result<bool>>;
}

/// Checks that the session may erase, and describes the live rows that have the subjects' values.
pub async fn preview(session: &mut Session<'_>, request: &Request<'_>) -> Result<Vec<String>> {
    if !session.is_superuser().await? {
        return Err(Failure::new("only a superuser can forget a subject"));
    } else if session.query(sql::TABLES, &[]).await?.is_empty()
        && session.query(sql::DROPPED_TABLES, &[]).await?.is_empty()
    {
        let failure = Failure::new("no table of this database has personal columns");
        return Err(failure.hint("mark them with `dbos governance mark`"));
    }
    remaining(session, request).await
}

/// Erases the subjects for good. Call [`preview`] first, and [`Report::outcome`] afterwards.
pub fn forget<'a>(
    session: &'a mut Session<'_>,
    request: &'a Request<'_>,
) -> LocalBoxFuture<'a, Result<Report>> {
    Box::pin(async move {
        session.install().await?;
        let progress = Progress::start("erasing rows");
        let report = erase(session, request, &progress).await;
        report.map_err(|failure| Failure::new(failure.message).hint(AGAIN))
    })
}

/// Describes the live rows that have personal values of the subjects.
async fn remaining(session: &mut Session<'_>, request: &Request<'_>) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let dropped = session.query(sql::DROPPED_TABLES, &[]).await?;
    let types: Vec<u32> = dropped.iter().map(|row| row.get(0)).collect();
    for subject in request.subjects {
        for table in session
            .tables_beside(&types, subject, request.spelling)
            .await?
        {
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
    request: &Request<'_>,
    progress: &Progress,
) -> Result<Report> {
    let mut report = Report {
        subjects: request.subjects.to_vec(),
        ..Report::default()
    };
    for subject in request.subjects {
        let statement: String = session.value(sql::REQUEST, &[subject]).await?;
        report.rows += session.execute(&statement, &[]).await?;
        let dropped = session.query(sql::DROPPED_TABLES, &[]).await?;
        let marks: Vec<String> = dropped.iter().map(|row| row.get(1)).collect();
        session.execute(sql::ERASED, &[subject, &marks]).await?;
    }
    // If the cluster is lost during the long steps, its backups already know of the erasure.
    update_backups(session, request.copies).await?;
    snapshots::erase(session, request.subjects, progress, &mut report).await?;
    erase_copies(session, request, progress, &mut report).await?;
    // The purge has waited for the backups that were running.
    report.backups = update_backups(session, request.copies).await?;
    let all = session.erasures().await?;
    for backup in report
        .backups
        .iter_mut()
        .filter(|own| !own.updated && own.error.is_none())
    {
        match request.copies.await_backup(&backup.directory, &all).await {
            Ok(updated) => backup.updated = updated,
            Err(failure) => backup.error = Some(failure.message),
        }
    }
    let failures = report.backups.iter().filter_map(|own| own.error.clone());
    report.obstacles.extend(failures);
    let again = remaining(session, request).await?;
    report.obstacles.extend(
        again
            .iter()
            .map(|found| format!("{found}, written during the erasure")),
    );
    if !report.uncertain.is_empty() && !request.keep_uncertain {
        report.obstacles.push(UNCERTAIN.into());
    }
    if !request.keep_uncertain {
        let unsearched = report.unsearched.iter().map(Unsearched::obstacle);
        report.obstacles.extend(unsearched);
        let unattributed = unattributed::obstacles(session).await?;
        report.obstacles.extend(unattributed);
    }
    report.complete = report.obstacles.is_empty();
    if report.complete {
        session.execute(COMPLETE, &[&request.subjects]).await?;
    }
    Ok(report)
}

async fn erase_copies(
    session: &mut Session<'_>,
    request: &Request<'_>,
    progress: &Progress,
    report: &mut Report,
) -> Result<()> {
    let (started, copies) = (Instant::now(), request.copies);
    let mut has_archive = archive::may_exist(session, copies).await;
    let mut journals = Vec::new();
    for subject in request.subjects {
        let uncertain = &mut report.uncertain;
        let linked = links::find(
            subject,
            &mut has_archive,
            session,
            copies,
            progress,
            uncertain,
        )
        .await?;
        journals.push(Journals::of(subject.clone(), linked));
    }
    events::erase(&mut journals, session, progress, report).await?;
    for round in 0.. {
        let left = request.timeout.saturating_sub(started.elapsed());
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
        } else if started.elapsed() >= request.timeout {
            let obstacle = "the values are still being written";
            report.obstacles.push(obstacle.into());
            break;
        }
    }
    progress.update("rewriting the history's Parquet files");
    // The archive may have been turned on meanwhile.
    let erased = match has_archive.and(archive::may_exist(session, copies).await) {
        Ok(true) => archive::erase(&journals, session, copies, report).await,
        other => other.map(drop),
    };
    if let Err(failure) = erased {
        report.obstacles.push(failure.message);
    }
    Ok(())
}

/// Removes overwritten and deleted data from the nodes' files. It starts over on another node if
/// the connection is lost.
pub async fn purge_nodes(
    session: &mut Session<'_>,
    timeout: Duration,
    progress: &Progress,
) -> Result<purge::PurgeReport> {
    let started = Instant::now();
    let attempt = |client: Arc<Client>| async move {
        let left = timeout.saturating_sub(started.elapsed());
        let show = |report: &purge::PurgeReport| {
            progress.update(report.obstacle().unwrap_or_default());
        };
        match purge::purge(&client, left, show).await {
            Err(failure) if client.is_closed() => Err(Fault::Lost(failure)),
            purged => purged.map_err(Fault::Final),
        }
    };
    // One attempt may begin after the timeout, so that the report shows what is left.
    let mut is_last = timeout.is_zero();
    let pause = |_: &Failure| {
        let duration = (!is_last).then_some(RECONNECT_PAUSE);
        is_last = started.elapsed() >= timeout;
        duration
    };
    session.sql.run(attempt, pause).await
}

async fn update_backups(session: &mut Session<'_>, copies: &dyn Copies) -> Result<Vec<Backup>> {
    let (all, mut backups) = (session.erasures().await?, Vec::new());
    for row in session.query(sql::BACKUPS, &[]).await? {
        let (directory, stamps): (String, Vec<i64>) = (row.get(0), row.get(1));
        let updated = copies.update_backup(Path::new(&directory), &stamps, &all);
        backups.push(Backup {
            directory,
            updated: matches!(updated, Ok(true)),
            error: updated.err().map(|failure| failure.message),
        });
    }
    Ok(backups)
}
