//! Fills a new index with the sorted entries of a snapshot, while its table does not change.
//!
//! Threads sort the entries and encode them as chunks. Each partition is sorted by itself, unless
//! the index places its entries by their own keys. The event loop collects the chunks, and commits
//! them in parts. Writers of the table wait for at most one part.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::{StreamExt, TryStreamExt};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::Instant;

use super::Gateway;
use super::backfill::state;
use crate::cluster::MAINTENANCE_TIMEOUT;
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::Pushdown;
use kernel_base::transaction::Budget;
use kernel_host::tasks::spawn_blocking;
use kernel_replication::partition::chunk_codec::{ChunkWriter, EncodedChunk};
use kernel_replication::txn::busy::LargeCommits;
use kernel_replication::txn_manager::{Bounds, Fresh, Overtime, SortedLoad, gone};
use kernel_sql::catalog::{Catalog, IndexState};
use kernel_sql::exec::{dropped_index, sort_index};
use kernel_sql::transaction::Backfill;

/// A smaller index is filled faster row by row.
const ENTRIES_MIN: usize = 8192;
const PART_BYTES: usize = 8 << 20;
/// Chunks that the threads encode while a part commits.
const CHUNKS_AHEAD: usize = 64;
/// Each thread has a sort buffer of up to 64 MiB.
const THREADS_MAX: usize = 4;

struct Build<'g> {
    gateway: &'g Gateway,
    /// The catalogue in which the entries are made.
    catalog: Arc<Catalog>,
    job: Backfill,
    snapshot: Fresh,
    cancel: Arc<AtomicBool>,
}

/// After an error the index has only correct entries, but may lack some.
pub(super) async fn fill(gateway: &Gateway, table: u32, index: u16) -> Result<()> {
    let catalog = gateway.schema.catalog();
    let groups: Vec<u32> = gateway.placement.partition_groups().collect();
    let deadline = (Instant::now() + MAINTENANCE_TIMEOUT).into_std();
    let build = Build {
        gateway,
        job: Backfill::new(&catalog, table, index, None, 0),
        catalog,
        snapshot: (gateway.txns.fresh(&groups, LargeCommits::Pass, deadline)).await?,
        cancel: Arc::default(),
    };
    let (sender, chunks) = channel(CHUNKS_AHEAD);
    // A failed sort must not interrupt a commit, so each side ends the other through `cancel`.
    let stop = |_: &Error| build.cancel.store(true, Ordering::Relaxed);
    let (sorted, loaded) = tokio::join!(
        async { build.sort_all(&groups, sender).await.inspect_err(stop) },
        async { build.load(chunks).await.inspect_err(stop) },
    );
    loaded.and(sorted)
}

pub(super) fn bounds(deadline: Instant) -> Bounds {
    Bounds {
        cancel: Arc::default(),
        deadline: deadline.into_std(),
        overtime: Overtime::default(),
        lock_wait: None,
    }
}

fn unsuited() -> Error {
    Error::unsupported("a sorted build of this index")
}

impl Build<'_> {
    async fn sort_all(&self, groups: &[u32], chunks: Sender<EncodedChunk>) -> Result<()> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let together = if self.job.is_global() {
            groups.len()
        } else {
            1
        };
        let sorts = (groups.chunks(together)).map(|some| self.sort(some.to_vec(), chunks.clone()));
        let sorts = futures::stream::iter(sorts).buffer_unordered(threads.min(THREADS_MAX));
        sorts.try_collect().await
    }

    async fn sort(&self, groups: Vec<u32>, chunks: Sender<EncodedChunk>) -> Result<()> {
        let (cluster, job) = (&self.gateway.cluster, self.job.clone());
        let mut store = cluster.store_of(self.snapshot.clone(), Arc::clone(&self.cancel));
        store.quota().lift();
        let mut env = cluster.txn_env(None);
        env.budget =
            Budget::until(Arc::clone(&self.cancel)).with_results(cluster.config.result_bytes_max);
        let placement = cluster.placement.clone();
        let sort = move || {
            let mut writer = ChunkWriter::default();
            let send = |chunk| chunks.blocking_send(chunk).map_err(|_| gone());
            let mut push = |slot, key: &[u8], value: &[u8]| {
                let full = writer.push(placement.group_of(slot), key, Some(value), true);
                full.map_or(Ok(()), send)
            };
            if !sort_index(&job, &groups, (&mut store, &mut env), &mut push)? {
                return Err(unsuited());
            }
            std::iter::from_fn(|| writer.pop()).try_for_each(send)
        };
        (spawn_blocking(sort).await).map_err(|_| gone())?
    }

    async fn load(&self, mut chunks: Receiver<EncodedChunk>) -> Result<()> {
        let (mut part, mut bytes, mut entries) = (Vec::new(), 0, 0);
        let mut since = self.snapshot.ts;
        while let Some(chunk) = chunks.recv().await {
            if bytes >= PART_BYTES {
                since = self.commit(&std::mem::take(&mut part), since).await?;
                bytes = 0;
            }
            (bytes, entries) = (bytes + chunk.bytes.len(), entries + chunk.writes);
            part.push(chunk);
        }
        if entries < ENTRIES_MIN || self.cancel.load(Ordering::Relaxed) {
            return Err(unsuited());
        }
        self.commit(&part, since).await.map(drop)
    }

    /// Returns the commit timestamp.
    async fn commit(&self, chunks: &[EncodedChunk], since: u64) -> Result<u64> {
        let (schema, table) = (&self.gateway.schema, self.job.table);
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        let bounds = bounds(deadline);
        loop {
            let catalog = schema.catalog();
            if state(&catalog, table, self.job.index) != Some(IndexState::WriteOnly)
                || !catalog.routes_like(&self.catalog)
            {
                return Err(dropped_index());
            }
            let load = SortedLoad {
                table,
                since,
                schema_version: catalog.version,
                chunks,
            };
            match load.commit(&self.gateway.txns, &bounds).await {
                Err(error)
                    if error.is_retry(sqlstate::SCHEMA_CHANGED) && Instant::now() < deadline =>
                {
                    schema.refresh(deadline).await?;
                }
                loaded => return loaded,
            }
        }
    }
}
