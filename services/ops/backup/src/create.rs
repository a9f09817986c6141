//! Takes a backup: reads every partition at one commit stamp, and writes chunks and a manifest.

use std::time::Duration;

use dbos_operation::{Failure, Progress, Result, Servers, notify};
use futures::future::LocalBoxFuture;
use indicatif::HumanBytes;

use crate::chunks::Chunker;
use crate::continuous::Coverage;
use crate::manifest::{Continued, Omitted, Summary, Writer};
use crate::ownership::Claimant;
use crate::prune::{Pruned, Retention, prune_locked};
use crate::scan::{Piece, Scan};
use crate::session::{Session, Stop};
use crate::store::{Location, Store, new_holder};
use crate::{Catalogues, branches, erasures, watch};

const OMITTED: &str = include_str!("../sql/omitted.sql");
/// Snapshots that one command tries.
const ATTEMPTS_MAX: u32 = 3;

#[derive(Clone, Copy, Debug)]
pub struct CreateOptions {
    /// Add a backup to the store's earlier ones. Without it, the store must have none.
    pub incremental: bool,
    /// Work for this percentage of the time, from 1 to 100, and pause for the rest.
    pub pace: u32,
    /// Applied once the new backup is complete.
    pub retention: Option<Retention>,
    /// From now on, a failed backup, or a newest backup older than this, is a problem of the cluster.
    pub age_max: Option<Duration>,
    /// Unmerged branches, which no backup holds, are no failure.
    pub without_branches: bool,
}

pub struct Created {
    pub summary: Summary,
    /// The size of the chunks that the store did not have yet.
    pub written_bytes: u64,
    /// Their size after compression.
    pub compressed_bytes: u64,
    pub pruned: Option<Pruned>,
    /// The backup is stored, but the command must fail because it lacks branches.
    pub incomplete: Option<Failure>,
}

/// Copies all databases and roles of `target` into a store. It needs a superuser.
pub fn create<'a>(
    target: &'a dyn Servers,
    location: Location<'a>,
    options: CreateOptions,
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Created>> {
    Box::pin(async move {
        location.refuse_remote()?;
        let name = location.absolute()?;
        let mut session = Session::open(target).await?;
        let claimant = Claimant::of_session(&mut session).await?;
        let mut is_foreign = false;
        let store = Store::create(location).and_then(|mut store| {
            is_foreign = !claimant.may_write(&store)?;
            if is_foreign {
                return Err(store.foreign());
            }
            claimant.claim(&mut store, &new_holder()?)?;
            Ok(store)
        });
        // A cluster that refuses writes, as with a full disk, must still get its backup.
        let warn =
            |failure: Failure| notify(format!("warning: dbos.problems was not updated: {failure}"));
        // An empty cluster must stay empty, so that it can take a restore.
        if let Some(age_max) = options.age_max.filter(|_| !is_foreign) {
            watch::start(target, &name, age_max)
                .await
                .unwrap_or_else(warn);
        }
        let mut stamp = None;
        let work = async {
            let store = store?;
            (watch::list_backups(target, &name, &store).await).unwrap_or_else(warn);
            // A branch that is merged after the snapshot must count too.
            let unmerged = session.query(branches::UNMERGED).await?;
            let mut created = add(session, &store, options, catalogues, None).await?;
            if !options.without_branches {
                created.incomplete = branches::left_out(&unmerged);
            }
            stamp = Some(created.summary.stamp);
            let finished = finish(target, &store, options.retention).await;
            (watch::list_backups(target, &name, &store).await).unwrap_or_else(warn);
            created.pruned = finished.map_err(|failure| Failure {
                message: format!("created {}, but then failed: {failure}", created.summary),
                ..failure.behind_changes()
            })?;
            Ok(created)
        };
        let result: Result<Created> = work.await;
        let failure = match &result {
            Ok(created) => created.incomplete.as_ref(),
            Err(failure) => Some(failure),
        };
        watch::record(target, &name, stamp, failure)
            .await
            .unwrap_or_else(warn);
        result
    })
}

async fn finish(
    target: &dyn Servers,
    store: &Store,
    retention: Option<Retention>,
) -> Result<Option<Pruned>> {
    store.check_owner()?;
    // `dbos forget` skips a store until its first manifest is there.
    erasures::catch_up(target, store).await?;
    retention
        .map(|retention| prune_locked(store, retention))
        .transpose()
}

/// Adds a backup. With `stream`, the changes of that stream continue it.
pub(crate) async fn add(
    mut session: Session<'_>,
    store: &Store,
    CreateOptions {
        incremental, pace, ..
    }: CreateOptions,
    catalogues: &dyn Catalogues,
    stream: Option<&Coverage>,
) -> Result<Created> {
    let (number, pace) = (
        next_number(store, incremental || stream.is_some())?,
        pace.clamp(1, 100),
    );
    let progress = Progress::start("backup");
    let mut attempts = 1;
    loop {
        match take(
            &mut session,
            store,
            number,
            pace,
            catalogues,
            &progress,
            stream,
        )
        .await
        {
            Err(Stop::SnapshotLost(cause)) if attempts < ATTEMPTS_MAX => {
                progress.notify(format!("{cause}; starting over at a new snapshot"));
                attempts += 1;
            }
            taken => return Ok(taken?),
        }
    }
}

fn next_number(store: &Store, incremental: bool) -> Result<u32> {
    match store.numbers()?.last() {
        None => Ok(1),
        Some(last) if incremental => (last.checked_add(1))
            .ok_or_else(|| Failure::new(format!("{store} has no backup numbers left"))),
        Some(_) => Err(Failure::new(format!("{store} already holds a backup"))
            .hint("pass --incremental to add one, or name a new directory for a full backup")),
    }
}

/// Takes one snapshot and copies it.
async fn take(
    session: &mut Session<'_>,
    store: &Store,
    number: u32,
    pace: u32,
    catalogues: &dyn Catalogues,
    progress: &Progress,
    stream: Option<&Coverage>,
) -> Result<Created, Stop> {
    let first = stream.map(|stream| stream.next.get());
    let omitted = omitted(session).await?;
    let mut scan = Scan::start(session, catalogues).await?;
    scan.pace = pace;
    scan.reads_unlisted = stream.is_some();
    let stamp = scan.stamp;
    scan.session().register(stamp, store).await?;
    let mut manifest = Writer::new(store, number, stamp, &scan.catalogue)?;
    let mut listed = Chunker::default();
    let mut unlisted = Chunker::default();
    let mut sink = |piece: Piece<'_>| match piece {
        Piece::Listed(record) => manifest.add(listed.push(record)),
        Piece::Unlisted(record) => manifest.add_unlisted(unlisted.push(record)),
        Piece::Break => {
            manifest.add_unlisted(unlisted.take())?;
            manifest.add(listed.take())
        }
        Piece::Progress {
            partition,
            partitions,
        } => {
            progress.update(format!(
                "partition {partition} of {partitions}: {} read, {} written",
                HumanBytes(manifest.summary.bytes),
                HumanBytes(manifest.written_bytes),
            ));
            Ok(())
        }
    };
    let checksum = scan.run(&mut sink).await?;
    manifest.summary.checksum = Some(checksum);
    manifest.summary.omitted = omitted;
    if let Some((first, stream)) = first.zip(stream) {
        let from = stream.present().await.max(stamp);
        manifest.summary.continued = Some(Continued { first, from });
    }
    store.check_owner()?;
    // A complete backup must not lack the erasures that ran beside it.
    erasures::catch_up(session.target, store).await?;
    Ok(Created {
        written_bytes: manifest.written_bytes,
        compressed_bytes: manifest.compressed_bytes,
        summary: manifest.commit()?,
        pruned: None,
        incomplete: None,
    })
}

async fn omitted(session: &mut Session<'_>) -> Result<Omitted, Stop> {
    let rows = session.query(OMITTED).await?;
    let count = |column: usize| rows.first().map_or(0, |row| row.get(column));
    Ok(Omitted {
        snapshots: count(0),
        branches: count(1),
    })
}
