//! Reads every partition of a cluster at one commit stamp.

use std::time::{Duration, Instant};

use dbos_operation::Result;
use kernel_api::records::{Record, Records, Step};

use crate::checksum::{Checksum, Summer};
use crate::session::{Session, Stop};
use crate::{Catalogues, Selection};

/// As a partition's number.
const SYSTEM_GROUP: i64 = -1;
/// A restarted node learns of the backup's hold on the history within this time.
const HOLD_INTERVAL: Duration = Duration::from_secs(2);
/// A step that has waited for a failover earns no longer pause than this.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// What a scan passes on.
pub enum Piece<'a> {
    /// A record that belongs to the snapshot's catalogue.
    Listed(Record<'a>),
    /// Any other record. It becomes visible if an index build or a repartitioning ends, or if a
    /// rollback undoes a drop.
    Unlisted(Record<'a>),
    /// The next record does not continue the order of the last one.
    Break,
    /// A step has ended. Partitions count from 1.
    Progress { partition: i64, partitions: i64 },
}

pub type Sink<'a> = &'a mut dyn FnMut(Piece<'_>) -> Result<()>;

pub struct Scan<'a, 's> {
    session: &'a mut Session<'s>,
    pub stamp: i64,
    pub catalogue: Vec<u8>,
    sequences: Vec<u8>,
    partitions: i64,
    selection: Box<dyn Selection>,
    summer: Summer,
    pub reads_unlisted: bool,
    /// Work for this percentage of the time, from 1 to 100.
    pub pace: u32,
    /// The end of the last pause.
    working_since: Instant,
    held_at: Instant,
}

impl<'a, 's> Scan<'a, 's> {
    /// Takes the snapshot.
    pub async fn start(
        session: &'a mut Session<'s>,
        catalogues: &dyn Catalogues,
    ) -> Result<Self, Stop> {
        let started = Instant::now();
        let snapshot = session.run(Step::Snapshot, &[]).await?;
        let catalogue: Vec<u8> = snapshot.get("catalogue");
        Ok(Self {
            session,
            stamp: snapshot.get("stamp"),
            selection: catalogues.selection(&catalogue)?,
            catalogue,
            sequences: snapshot.get("sequences"),
            partitions: snapshot.get("partitions"),
            summer: Summer::default(),
            reads_unlisted: false,
            pace: 100,
            working_since: started,
            held_at: started,
        })
    }

    pub fn session(&mut self) -> &mut Session<'s> {
        self.session
    }

    /// Reads all records, and releases the snapshot.
    pub async fn run(mut self, sink: Sink<'_>) -> Result<Checksum, Stop> {
        for record in Records(&self.sequences) {
            let record = record?;
            self.summer.add_unchanged(record)?;
            sink(Piece::Listed(record))?;
        }
        sink(Piece::Break)?;
        let first = if self.reads_unlisted { SYSTEM_GROUP } else { 0 };
        for partition in first..self.partitions {
            self.partition(partition, sink).await?;
        }
        for record in Records(&self.selection.counter_records()) {
            sink(Piece::Listed(record?))?;
        }
        sink(Piece::Break)?;
        self.session.run(Step::Release, &[&self.stamp]).await?;
        self.session.run(Step::Check, &[&self.catalogue]).await?;
        Ok(self.summer.total)
    }

    /// The first key from `key` on that may be wanted. The selection's last range is above all unlisted keys.
    fn seek(&self, key: &[u8]) -> Option<Vec<u8>> {
        let selected = self.selection.seek(key)?;
        Some(if self.reads_unlisted {
            key.to_vec()
        } else {
            selected
        })
    }

    async fn partition(&mut self, partition: i64, sink: Sink<'_>) -> Result<(), Stop> {
        let mut from = self.seek(&[]);
        while let Some(key) = from {
            let resume = self
                .page(Step::UnchangedRows, partition, &key, sink)
                .await?;
            from = resume.and_then(|key| self.seek(&key));
        }
        sink(Piece::Break)?;
        let mut cursor = Some(Vec::new());
        while let Some(after) = cursor {
            cursor = self
                .page(Step::ReplacedRows, partition, &after, sink)
                .await?;
        }
        self.summer.end_partition()?;
        Ok(sink(Piece::Break)?)
    }

    /// Reads the records of one step. Returns where the next step resumes.
    async fn page(
        &mut self,
        step: Step,
        partition: i64,
        cursor: &[u8],
        sink: Sink<'_>,
    ) -> Result<Option<Vec<u8>>, Stop> {
        self.pause().await;
        let stamp = self.stamp;
        self.hold().await?;
        let page = (self.session.run(step, &[&stamp, &partition, &cursor])).await?;
        for record in Records(page.get("records")) {
            let record = record?;
            if let Some(record) = self.selection.select(record)? {
                match step {
                    _ if self.selection.is_audit(record.key) => {}
                    Step::UnchangedRows => self.summer.add_unchanged(record)?,
                    _ => self.summer.add_replaced(record),
                }
                sink(Piece::Listed(record))?;
            } else if self.reads_unlisted {
                sink(Piece::Unlisted(record))?;
            }
            // The sink may have waited for a slow link.
            self.hold().await?;
        }
        sink(Piece::Progress {
            partition: partition + 1,
            partitions: self.partitions,
        })?;
        Ok(page.get("resume"))
    }

    async fn hold(&mut self) -> Result<(), Stop> {
        if self.held_at.elapsed() >= HOLD_INTERVAL {
            self.held_at = Instant::now();
            self.session.run(Step::Hold, &[&self.stamp]).await?;
        }
        Ok(())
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
