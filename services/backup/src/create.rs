//! Takes a backup: reads every partition at one commit stamp, and writes chunks and a manifest.

use std::path::Path;
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Progress, Result, Servers};
use dbos_text::escape;
use futures::future::LocalBoxFuture;
use indicatif::HumanBytes;
use kernel_api::records::{Records, Step};

use crate::chunks::Chunker;
use crate::directory::Directory;
use crate::manifest::{Summary, Writer};
use crate::session::{Session, Stop};
use crate::{Catalogues, Selection};

/// Snapshots that one command tries.
const ATTEMPTS_MAX: u32 = 3;
/// A restarted node learns of the backup's hold on the history within this time.
const HOLD_INTERVAL: Duration = Duration::from_secs(2);
/// A step that has waited for a failover earns no longer pause than this.
const PAUSE_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub struct CreateOptions {
    /// Add a backup to the directory's earlier ones. Without it, the directory must have none.
    pub incremental: bool,
    /// Work for this percentage of the time, from 1 to 100, and pause for the rest.
    pub pace: u32,
}

pub struct Created {
    pub summary: Summary,
    /// The size of the chunks that the directory did not have yet.
    pub written_bytes: u64,
}

/// Copies all databases and roles of `target` into `directory`. It needs a superuser.
pub fn create<'a>(
    target: &'a dyn Servers,
    directory: &'a Path,
    options: CreateOptions,
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Created>> {
    Box::pin(run(target, directory, options, catalogues))
}

async fn run(
    target: &dyn Servers,
    directory: &Path,
    CreateOptions { incremental, pace }: CreateOptions,
    catalogues: &dyn Catalogues,
) -> Result<Created> {
    let mut session = Session::open(target).await?;
    let directory = Directory::for_writing(directory)?;
    let (number, pace) = (next_number(&directory, incremental)?, pace.clamp(1, 100));
    let progress = Progress::start("backup");
    let mut attempts = 1;
    loop {
        match take(
            &mut session,
            &directory,
            number,
            pace,
            catalogues,
            &progress,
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

fn next_number(directory: &Directory, incremental: bool) -> Result<u32> {
    let path = escape::path(directory.path());
    match directory.numbers()?.last() {
        None => Ok(1),
        Some(last) if incremental => (last.checked_add(1))
            .ok_or_else(|| Failure::new(format!("{path} has no backup numbers left"))),
        Some(_) => Err(Failure::new(format!("{path} already holds a backup"))
            .hint("pass --incremental to add one, or name a new directory for a full backup")),
    }
}

/// Takes one snapshot and copies it.
async fn take(
    session: &mut Session<'_>,
    directory: &Directory,
    number: u32,
    pace: u32,
    catalogues: &dyn Catalogues,
    progress: &Progress,
) -> Result<Created, Stop> {
    let started = Instant::now();
    let snapshot = session.run(Step::Snapshot, &[]).await?;
    let (stamp, partitions): (i64, i64) = (snapshot.get("stamp"), snapshot.get("partitions"));
    let catalogue: &[u8] = snapshot.get("catalogue");
    session.register(stamp, directory).await?;
    let mut copy = Copier {
        selection: catalogues.selection(catalogue)?,
        manifest: Writer::new(directory, number, stamp, catalogue)?,
        chunker: Chunker::default(),
        session,
        progress,
        stamp,
        partitions,
        pace,
        working_since: started,
        held_at: started,
    };
    copy.add_whole(snapshot.get("sequences"))?;
    for partition in 0..partitions {
        copy.partition(partition).await?;
    }
    let counters = copy.selection.counter_records();
    copy.add_whole(&counters)?;
    copy.session.run(Step::Release, &[&stamp]).await?;
    copy.session.run(Step::Check, &[&catalogue]).await?;
    let written_bytes = copy.manifest.written_bytes;
    Ok(Created {
        summary: copy.manifest.commit()?,
        written_bytes,
    })
}

/// The copying of one snapshot.
struct Copier<'a, 's> {
    session: &'a mut Session<'s>,
    progress: &'a Progress,
    manifest: Writer<'a>,
    selection: Box<dyn Selection>,
    chunker: Chunker,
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

    async fn partition(&mut self, partition: i64) -> Result<(), Stop> {
        let mut from = self.selection.seek(&[]);
        while let Some(key) = from {
            let resume = self.page(Step::UnchangedRows, partition, &key).await?;
            from = resume.and_then(|key| self.selection.seek(&key));
        }
        self.manifest.add(self.chunker.take())?;
        let mut cursor = Some(Vec::new());
        while let Some(after) = cursor {
            cursor = self.page(Step::ReplacedRows, partition, &after).await?;
        }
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
            if let Some(record) = self.selection.select(record?)? {
                self.manifest.add(self.chunker.push(record))?;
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
