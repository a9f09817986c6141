//! Takes a backup: reads every partition at one commit stamp, and writes chunks and a manifest.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Progress, Result, Servers, notify};
use futures::future::LocalBoxFuture;
use indicatif::HumanBytes;
use kernel_api::records::{Records, Step};

use crate::chunks::Chunker;
use crate::continuous::Coverage;
use crate::manifest::{Continued, Summary, Writer};
use crate::prune::{Pruned, Retention, prune_locked};
use crate::session::{Session, Stop};
use crate::store::{Location, Store};
use crate::{Catalogues, Selection, erasures, ownership, watch};

/// Snapshots that one command tries.
const ATTEMPTS_MAX: u32 = 3;
/// As a partition's number.
const SYSTEM_GROUP: i64 = -1;
/// A restarted node learns of the backup's hold on the history within this time.
const HOLD_INTERVAL: Duration = Duration::from_secs(2);
/// A step that has waited for a failover earns no longer pause than this.
const PAUSE_MAX: Duration = Duration::from_secs(5);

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
}

pub struct Created {
    pub summary: Summary,
    /// The size of the chunks that the store did not have yet.
    pub written_bytes: u64,
    /// Their size after compression.
    pub compressed_bytes: u64,
    pub pruned: Option<Pruned>,
}

/// Copies all databases and roles of `target` into a store. It needs a superuser.
pub fn create<'a>(
    target: &'a dyn Servers,
    location: Location<'a>,
    options: CreateOptions,
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Created>> {
    Box::pin(async move {
        let name = location.absolute()?;
        let session = Session::open(target).await?;
        let mut store = Store::for_writing(location);
        if let Ok(open) = &store
            && (options.retention.is_some() || options.age_max.is_some())
        {
            match ownership::witness(target, open).await {
                Ok(Some((_, false))) => return Err(ownership::foreign(open)),
                Ok(_) => {}
                Err(failure) => store = Err(failure),
            }
        }
        // A cluster that refuses writes, as with a full disk, must still get its backup.
        let warn =
            |failure: Failure| notify(format!("warning: dbos.problems was not updated: {failure}"));
        if let Some(age_max) = options.age_max {
            watch::start(target, &name, age_max)
                .await
                .unwrap_or_else(warn);
        }
        let mut stamp = None;
        let work = async {
            let store = store?;
            let mut created = add(session, &store, options, catalogues, None).await?;
            stamp = Some(created.summary.stamp);
            let finished = finish(target, &store, options.retention).await;
            created.pruned = finished.map_err(|failure| Failure {
                message: format!("created {}, but then failed: {failure}", created.summary),
                ..failure.behind_changes()
            })?;
            Ok(created)
        };
        let result: Result<Created> = work.await;
        watch::record(target, &name, stamp, result.as_ref().err())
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
    let started = Instant::now();
    let snapshot = session.run(Step::Snapshot, &[]).await?;
    let (stamp, partitions): (i64, i64) = (snapshot.get("stamp"), snapshot.get("partitions"));
    let catalogue: &[u8] = snapshot.get("catalogue");
    session.register(stamp, store).await?;
    let mut copy = Copier {
        selection: catalogues.selection(catalogue)?,
        manifest: Writer::new(store, number, stamp, catalogue)?,
        chunker: Chunker::default(),
        unlisted: stream.map(|_| Chunker::default()),
        session,
        progress,
        stamp,
        partitions,
        pace,
        working_since: started,
        held_at: started,
    };
    copy.add_whole(snapshot.get("sequences"))?;
    if stream.is_some() {
        copy.partition(SYSTEM_GROUP).await?;
    }
    for partition in 0..partitions {
        copy.partition(partition).await?;
    }
    let counters = copy.selection.counter_records();
    copy.add_whole(&counters)?;
    copy.session.run(Step::Release, &[&stamp]).await?;
    copy.session.run(Step::Check, &[&catalogue]).await?;
    let continued = match first.zip(stream) {
        Some((first, stream)) => Some(Continued {
            first,
            from: stream.present().await.max(stamp),
        }),
        None => None,
    };
    // A complete backup must not lack the erasures that ran beside it.
    erasures::catch_up(copy.session.target, store).await?;
    Ok(Created {
        written_bytes: copy.manifest.written_bytes,
        compressed_bytes: copy.manifest.compressed_bytes,
        summary: copy.manifest.commit(continued)?,
        pruned: None,
    })
}

/// The copying of one snapshot.
struct Copier<'a, 's> {
    session: &'a mut Session<'s>,
    progress: &'a Progress,
    manifest: Writer<'a>,
    selection: Box<dyn Selection>,
    chunker: Chunker,
    /// A continuous backup also copies the keys that the selection leaves out. They become visible if an
    /// index build or a repartitioning ends, or if a rollback undoes a drop.
    unlisted: Option<Chunker>,
    stamp: i64,
    partitions: i64,
    pace: u32,
    /// The end of the last pause.
    working_since: Instant,
    held_at: Instant,
}

impl Copier<'_, '_> {
    /// Adds records that have their slots, in chunks of their own.
    fn add_whole(&mut self, records: &[u8]) -> Result<(), Stop> {
        for record in Records(records) {
            self.manifest.add(self.chunker.push(record?))?;
        }
        Ok(self.manifest.add(self.chunker.take())?)
    }

    /// The first key from `key` on that may be wanted. The selection's last range is above all unlisted keys.
    fn seek(&self, key: &[u8]) -> Option<Vec<u8>> {
        let selected = self.selection.seek(key)?;
        Some(if self.unlisted.is_some() {
            key.to_vec()
        } else {
            selected
        })
    }

    async fn partition(&mut self, partition: i64) -> Result<(), Stop> {
        let mut from = self.seek(&[]);
        while let Some(key) = from {
            let resume = self.page(Step::UnchangedRows, partition, &key).await?;
            from = resume.and_then(|key| self.seek(&key));
        }
        self.manifest.add(self.chunker.take())?;
        let mut cursor = Some(Vec::new());
        while let Some(after) = cursor {
            cursor = self.page(Step::ReplacedRows, partition, &after).await?;
        }
        self.manifest
            .add_unlisted(self.unlisted.as_mut().and_then(Chunker::take))?;
        Ok(self.manifest.add(self.chunker.take())?)
    }

    /// Copies the records of one step. Returns where the next step resumes.
    async fn page(
        &mut self,
        step: Step,
        partition: i64,
        cursor: &[u8],
    ) -> Result<Option<Vec<u8>>, Stop> {
        self.pause().await;
        let stamp = self.stamp;
        if self.held_at.elapsed() >= HOLD_INTERVAL {
            self.held_at = Instant::now();
            self.session.run(Step::Hold, &[&stamp]).await?;
        }
        let page = (self.session.run(step, &[&stamp, &partition, &cursor])).await?;
        for record in Records(page.get("records")) {
            let record = record?;
            if let Some(record) = self.selection.select(record)? {
                self.manifest.add(self.chunker.push(record))?;
            } else if let Some(unlisted) = &mut self.unlisted {
                self.manifest.add_unlisted(unlisted.push(record))?;
            }
        }
        self.progress.update(format!(
            "partition {} of {}: {} read, {} written",
            partition + 1,
            self.partitions,
            HumanBytes(self.manifest.summary.bytes),
            HumanBytes(self.manifest.written_bytes),
        ));
        Ok(page.get("resume"))
    }

    /// Steps take longer on a busy cluster, so the pauses grow with its load.
    async fn pause(&mut self) {
        let pause = self.working_since.elapsed() * (100 - self.pace) / self.pace;
        if !pause.is_zero() {
            tokio::time::sleep(pause.min(PAUSE_MAX)).await;
        }
        self.working_since = Instant::now();
    }
}
