//! Fills an index with the sorted entries of one snapshot.
//!
//! Threads sort the entries and cut them into parts. Each partition is sorted by itself, unless the
//! index places its entries by their own keys. Each part is one transaction:
//!
//! 1. The gateway locks the part's range of the index. Only writers of that range wait.
//! 2. On a new snapshot, a thread leaves out the entries that are stored or obsolete by now. It
//!    looks up only the rows that have changed since the first snapshot.
//! 3. The gateway commits the other entries as staged chunks.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::Instant;

use super::changes::Changes;
use super::{IndexId, RETRY_PAUSE, bounds_until, is_lasting, patience};
use crate::cluster::{ClusterStore, MAINTENANCE_TIMEOUT};
use crate::gateway::Gateway;
use kernel_base::error::{Error, Result, caught};
use kernel_base::pushdown::Pushdown;
use kernel_base::transaction::{Budget, TxnEnv};
use kernel_host::tasks::spawn_blocking;
use kernel_replication::partition::chunk_codec::{ChunkWriter, EncodedChunk};
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::messages::Span;
use kernel_replication::txn_manager::{Bounds, Fresh, SortedLoad, gone};
use kernel_sql::catalog::{Catalog, IndexState};
use kernel_sql::exec::backfill::{Backfill, Part, dropped_index};

const THREADS_MAX: usize = 4;
/// A part that commits has copies in the log and in the queues of its replica. One commits at a time
/// for so many bytes of the node's memory.
const MEMORY_PER_PART: u64 = 256 << 20;
const PARTS_IN_FLIGHT_MAX: u64 = 4;
/// The sort buffers together get this fraction of the node's memory. They take up to three times
/// as much while they grow and are sorted.
const MEMORY_DIVISOR: u64 = 32;
/// Writers queue behind a part that waits for its lock.
const LOCK_WAIT: Duration = Duration::from_millis(100);
/// The rows that are looked up under one lock. A part that needs more is split.
const LOOKUPS_MAX: usize = 4096;
/// Between two looks at the statement's cancel flag.
const WATCH_INTERVAL: Duration = Duration::from_millis(20);

struct Pass<'g> {
    gateway: &'g Gateway,
    id: IndexId,
    statement: &'g Bounds,
    /// The catalogue in which the entries are made.
    catalog: Arc<Catalog>,
    snapshot: Fresh,
    is_global: bool,
    changes: Arc<Mutex<Changes>>,
    /// An error or a cancel sets it. The work then ends, but no commit is interrupted.
    stop: Arc<AtomicBool>,
}

pub(super) async fn run(gateway: &Gateway, id: IndexId, statement: &Bounds) -> Result<()> {
    let groups: Vec<u32> = gateway.placement.partition_groups().collect();
    let snapshot = fresh(gateway, &groups).await?;
    // An older definition could not read all rows of the snapshot.
    gateway.schema.refresh(patience(statement)).await?;
    let catalog = gateway.schema.catalog();
    if groups.len() != gateway.placement.partitions() as usize {
        return Err(repartitioned());
    }
    let pass = Pass {
        gateway,
        id,
        statement,
        is_global: Backfill::new(&catalog, id.table, id.index).is_global(),
        catalog,
        changes: Arc::new(Mutex::new(Changes::since(id.table, snapshot.ts))),
        snapshot,
        stop: Arc::default(),
    };
    let (sender, parts) = channel(1);
    let work = async { tokio::join!(pass.sort_all(&groups, sender), pass.load_all(parts)) };
    let (sorted, loaded) = tokio::select! {
        results = work => results,
        never = pass.watch_statement() => match never {},
    };
    loaded.and(sorted)?;
    pass.check_stop()
}

async fn fresh(gateway: &Gateway, groups: &[u32]) -> Result<Fresh> {
    let deadline = (Instant::now() + MAINTENANCE_TIMEOUT).into_std();
    (gateway
        .txns
        .fresh(groups, LargeCommits::Await, None, deadline))
    .await
}

fn repartitioned() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "the cluster was repartitioned during an index build",
    )
}

impl Pass<'_> {
    /// Passes a cancel on, and postpones the node's statement timeout.
    async fn watch_statement(&self) -> Infallible {
        loop {
            if self.statement.cancel.load(Ordering::Relaxed) {
                self.stop.store(true, Ordering::Relaxed);
            }
            let began = Instant::now();
            tokio::time::sleep(WATCH_INTERVAL).await;
            self.statement.overtime.earn(began.elapsed());
        }
    }

    fn check_stop(&self) -> Result<()> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(Error::cancelled());
        }
        Ok(())
    }

    async fn on_thread<T: Send + 'static>(
        &self,
        snapshot: Fresh,
        work: impl FnOnce(&mut ClusterStore, &mut TxnEnv) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let cluster = &self.gateway.cluster;
        let mut store = cluster.store_of(snapshot, Arc::clone(&self.stop));
        store.quota().lift();
        if cluster.config.history_window_s == 0 {
            // Only the leaders retain old versions then.
            store.avoid_followers();
        }
        let mut env = cluster.txn_env(None);
        env.budget =
            Budget::until(Arc::clone(&self.stop)).with_results(cluster.config.result_bytes_max);
        let thread = spawn_blocking(move || caught(|| work(&mut store, &mut env)));
        thread.await.map_err(|_| gone())?
    }

    async fn sort_all(&self, groups: &[u32], parts: Sender<Part>) -> Result<()> {
        let together = groups.chunks(if self.is_global { groups.len() } else { 1 });
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = processors.min(THREADS_MAX).min(together.len());
        let buffer_bytes = match self.gateway.config.memory_bytes_max {
            0 => usize::MAX,
            bytes => (bytes / MEMORY_DIVISOR) as usize / threads,
        };
        let sort = |groups: &[u32]| {
            let backfill = Backfill::new(&self.catalog, self.id.table, self.id.index);
            let groups = groups.to_vec();
            let parts = parts.clone();
            self.on_thread(self.snapshot.clone(), move |store, env| {
                let mut send = |part| parts.blocking_send(part).map_err(|_| gone());
                backfill.sort(&groups, buffer_bytes, store, env, &mut send)
            })
        };
        let sorts = futures::stream::iter(together.map(sort)).buffer_unordered(threads);
        let sorted: Result<()> = sorts.try_collect().await;
        sorted.inspect_err(|_| self.stop.store(true, Ordering::Relaxed))
    }

    /// Returns the error that has stopped the pass, if that came from a load.
    async fn load_all(&self, mut parts: Receiver<Part>) -> Result<()> {
        let parts = futures::stream::poll_fn(|context| parts.poll_recv(context));
        let loads = parts.map(|part| self.load_in_pieces(part));
        let affordable = self.gateway.config.memory_bytes_max / MEMORY_PER_PART;
        let in_flight = affordable.clamp(1, PARTS_IN_FLIGHT_MAX) as usize;
        let mut loads = std::pin::pin!(loads.buffer_unordered(in_flight));
        let mut result = Ok(());
        while let Some(loaded) = loads.next().await {
            if loaded.is_err() && !self.stop.swap(true, Ordering::Relaxed) {
                result = loaded;
            }
        }
        result
    }

    /// Splits a part that meets an obstacle, so that its other entries get past it.
    async fn load_in_pieces(&self, part: Part) -> Result<()> {
        let mut pieces = VecDeque::from([part]);
        let mut deadline = patience(self.statement);
        while let Some(part) = pieces.pop_front() {
            self.check_stop()?;
            let part = Arc::new(part);
            match self.load(&part).await {
                Ok(true) => deadline = patience(self.statement),
                Ok(false) => pieces.extend(part.halves()),
                Err(error) if is_lasting(&error) || Instant::now() >= deadline => {
                    return Err(error);
                }
                Err(_) if !self.gateway.schema.catalog().routes_like(&self.catalog) => {
                    return Err(repartitioned());
                }
                Err(_) => {
                    for half in part.halves() {
                        pieces.push_front(half);
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        Ok(())
    }

    /// Returns false, and does nothing, if too many of the part's rows have changed.
    async fn load(&self, part: &Arc<Part>) -> Result<bool> {
        // Most changes are read here, so that few are left for the time under the lock.
        let (_, doubtful) = self.snapshot_for(part).await?;
        if doubtful.len() > LOOKUPS_MAX {
            return Ok(false);
        }
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        let bounds = Bounds {
            lock_wait: Some(LOCK_WAIT),
            ..bounds_until(deadline)
        };
        let (from, to) = part.range();
        let range = Span::range(from.into(), to.into());
        let load = SortedLoad::lock(&self.gateway.txns, part.group, range, &bounds).await?;
        let schema = &self.gateway.schema;
        schema.catch_up(load.schema_version(), deadline).await?;
        let catalog = schema.catalog();
        match self.id.state(&catalog) {
            None => return Err(dropped_index()),
            // Another node has finished it.
            Some(IndexState::Ready) => return Ok(true),
            Some(_) if !catalog.routes_like(&self.catalog) => return Err(repartitioned()),
            Some(IndexState::WriteOnly) => {}
        }
        let chunks = self.missing_entries(part, &catalog).await?;
        load.commit(chunks, &bounds).await.map(|()| true)
    }

    async fn missing_entries(
        &self,
        part: &Arc<Part>,
        catalog: &Arc<Catalog>,
    ) -> Result<Vec<EncodedChunk>> {
        let (snapshot, doubtful) = self.snapshot_for(part).await?;
        let backfill = Backfill::new(catalog, self.id.table, self.id.index);
        let part = Arc::clone(part);
        let select = self.on_thread(snapshot, move |store, env| {
            let mut writer = ChunkWriter::default();
            let mut chunks = Vec::new();
            backfill.select(&part, &doubtful, store, env, &mut |key, value| {
                chunks.extend(writer.push(part.group, key, Some(value), true));
            })?;
            chunks.extend(writer.pop());
            Ok(chunks)
        });
        select.await
    }

    /// A new snapshot of the part's rows, and the entries whose rows may differ from the first one.
    async fn snapshot_for(&self, part: &Arc<Part>) -> Result<(Fresh, Vec<usize>)> {
        let groups: Vec<u32> = if self.is_global {
            self.snapshot.sources.keys().copied().collect()
        } else {
            vec![part.group]
        };
        let snapshot = fresh(self.gateway, &groups).await?;
        let ts = snapshot.ts;
        let changes = Arc::clone(&self.changes);
        let part = Arc::clone(part);
        let doubtful = self.on_thread(snapshot.clone(), move |store, _| {
            let mut changes = changes.lock().unwrap_or_else(PoisonError::into_inner);
            for group in groups {
                changes.follow(group, ts, store)?;
            }
            Ok(changes.rows.doubtful(&part))
        });
        Ok((snapshot, doubtful.await?))
    }
}
