//! Background work on the journals: the events of reads that ran at this gateway, the index, and
//! retention.

mod backlog;

use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::WhenFull;
use crate::cluster::Cluster;
use crate::cluster::MaintenanceWork;
use crate::protocol::maintain;
use kernel_base::error::Result;
use kernel_base::journal::{Action, Command, Entry, Limits, PageBuilder, Reader};
use kernel_host::clock::wall_us;
use kernel_host::tasks::spawn_blocking;
use kernel_replication::partition::AppliedRows;
use kernel_replication::txn_manager::gone;
use kernel_sql::provenance::{index_pages, writers_up_to};

const PAGE_BYTES: usize = 512 << 10;
const QUEUED_PAGES_MAX: usize = 64;
/// Lets the events of several reads share a log entry.
const GATHER_PAUSE: Duration = Duration::from_millis(20);
const TRIM_INTERVAL: Duration = Duration::from_secs(1);
/// The journal of a partition without new entries is checked only for expired events.
const IDLE_TRIM_INTERVAL_MAX: Duration = Duration::from_secs(60);
const INDEX_INTERVAL: Duration = Duration::from_millis(500);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// Events of reads on their way to a partition. The queue outlasts a time without a leader, but not
/// the process.
#[derive(Debug, Default)]
pub struct ReadQueue {
    queued: Mutex<Queued>,
    added: Notify,
}

#[derive(Debug, Default)]
struct Queued {
    pages: VecDeque<PageBuilder>,
    /// Events that found the queue full since the last page left.
    lost: u64,
}

impl ReadQueue {
    fn lock(&self) -> MutexGuard<'_, Queued> {
        self.queued.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, entry: Entry<'_>) {
        let ts = wall_us().cast_unsigned();
        let mut queued = self.lock();
        if queued.pages.back().is_none_or(|p| p.size() >= PAGE_BYTES) {
            if queued.pages.len() >= QUEUED_PAGES_MAX {
                queued.lost += u64::from(entry.events);
                return;
            }
            queued.pages.push_back(PageBuilder::default());
        }
        if let Some(page) = queued.pages.back_mut() {
            page.push(Entry { ts, ..entry });
        }
        self.added.notify_one();
    }

    fn take(&self) -> Option<PageBuilder> {
        let mut queued = self.lock();
        let mut page = queued.pages.pop_front()?;
        if queued.lost > 0 {
            page.push_gap(std::mem::take(&mut queued.lost));
        }
        Some(page)
    }
}

/// Appends to the partitions' journals, and trims them.
pub struct Journals {
    cluster: Rc<Cluster>,
}

impl Journals {
    pub fn new(cluster: &Rc<Cluster>) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
        })
    }

    pub async fn change(&self, group: u32, action: Action) -> Result<()> {
        let command = Command::new(action);
        let work = MaintenanceWork {
            wire: maintain::Work::Journal(command.to_bytes()),
            txn: Arc::new(command),
        };
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        self.cluster
            .maintain(group, &work, deadline)
            .await
            .map(drop)
    }

    pub async fn record_reads(self: Rc<Self>, queue: Arc<ReadQueue>) {
        loop {
            queue.added.notified().await;
            sleep(GATHER_PAUSE).await;
            while let Some(page) = queue.take() {
                let action = Action::AddReads(page.encode());
                while let Err(error) = self
                    .change(self.cluster.any_group(None), action.clone())
                    .await
                {
                    tracing::debug!("cannot record the events of reads yet: {error}");
                    sleep(TRIM_INTERVAL).await;
                }
            }
        }
    }

    /// Keeps the index up to date from the local replicas, once a query has used it.
    pub async fn follow_indexes(self: Rc<Self>) {
        let event_loop = &self.cluster.event_loop;
        loop {
            kernel_host::metronome::pause(INDEX_INTERVAL).await;
            for partition in event_loop.loops().node.journal_indexes.partitions() {
                let Some(state) = event_loop.store(partition + 1) else {
                    continue;
                };
                let indexes = Arc::clone(&event_loop.loops().node.journal_indexes);
                let extend = move || -> Result<()> {
                    let store = &mut AppliedRows(&*state);
                    let mut reader = Reader { store, partition };
                    while index_pages(&mut reader, &indexes)? > 0 {}
                    Ok(())
                };
                // The next round or the next query continues.
                if let Ok(Err(error)) = spawn_blocking(extend).await {
                    tracing::debug!(partition, "cannot index provenance events: {error}");
                }
            }
        }
    }

    /// Applies the limits to the journals of the partitions that this event loop leads.
    pub async fn trim_all(self: Rc<Self>) {
        let mut warnings = backlog::Warnings::default();
        let retention = Duration::from_secs(self.cluster.config.provenance_retention_s);
        let idle_interval = (retention / 100).min(IDLE_TRIM_INTERVAL_MAX);
        // By group, the applied index and the time of the last check.
        let mut checked: HashMap<u32, (u64, Instant)> = HashMap::new();
        let event_loop = &self.cluster.event_loop;
        loop {
            kernel_host::metronome::pause(TRIM_INTERVAL).await;
            for group in self.cluster.placement.partition_groups() {
                let Some(status) = event_loop.status(group).filter(|_| event_loop.leads(group))
                else {
                    warnings.remove(&group);
                    checked.remove(&group);
                    continue;
                };
                let is_current = |(applied, at): &(u64, Instant)| {
                    *applied == status.applied && at.elapsed() < idle_interval
                };
                if checked.get(&group).is_some_and(is_current) {
                    continue;
                }
                self.check_backlogs(group, warnings.entry(group).or_default())
                    .await;
                match self.trim_journal(group).await {
                    Ok(()) => _ = checked.insert(group, (status.applied, Instant::now())),
                    Err(error) => {
                        tracing::debug!(group, "cannot remove old provenance events: {error}");
                    }
                }
            }
        }
    }

    async fn trim_journal(&self, group: u32) -> Result<()> {
        let Some(state) = self.cluster.event_loop.store(group) else {
            return Ok(());
        };
        let limits = Limits {
            retention_us: self.cluster.config.provenance_retention_s * 1_000_000,
            bytes_max: self.cluster.config.provenance_bytes_max,
            allows_gaps: self.cluster.config.provenance_when_full == WhenFull::Gap,
        };
        let plan = move || {
            let mut reader = Reader {
                store: &mut AppliedRows(&*state),
                partition: group - 1,
            };
            let mut trim = reader.plan_trim(limits, wall_us().cast_unsigned())?;
            if let Some(trim) = &mut trim {
                // A damaged page must not prevent its own removal.
                trim.writers = writers_up_to(&mut reader, trim.position).ok();
            }
            Result::Ok(trim)
        };
        let planned = spawn_blocking(plan).await;
        match planned.map_err(|_| gone())?? {
            Some(trim) => self.change(group, Action::Trim(trim)).await,
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_base::journal::Page;

    #[test]
    fn a_full_queue_reports_what_it_drops() {
        let (queue, body) = (ReadQueue::default(), vec![1; PAGE_BYTES]);
        for _ in 0..QUEUED_PAGES_MAX + 2 {
            queue.add(Entry {
                ts: 0,
                events: 3,
                shapes: &[],
                body: &body,
            });
        }
        let page = Page::decode(queue.take().unwrap().encode()).unwrap();
        assert_eq!(page.records[1].lost(), Some(6));
    }
}
