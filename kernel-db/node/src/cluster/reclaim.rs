//! Returns disk space in the background: compacts the state stores, and shrinks the log.
//!
//! Each node does this for its own replicas, whether they lead or follow. The stores decide whether
//! the work is worthwhile. `maintenance` flushes the stores and expires their history.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::event_loop::EventLoop;
use crate::event_loop::loops::FIRST;
use kernel_base::error::{Error, Result};
use kernel_host::State;
use kernel_host::clock::wall_us;
use kernel_host::tasks::spawn_blocking;
use kernel_replication::partition::Role;
use kernel_storage::StateStore;

/// The pause between two passes is a tenth of the history window, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The pause after a failure, such as a disk without room for the compaction.
const RETRY_PAUSE: Duration = Duration::from_secs(30);
/// The log shrinks after this many pauses in which it grew more slowly than the next constant. A
/// busier node needs its spare log files.
const QUIET_PAUSES: u32 = 3;
const QUIET_BYTES_PER_S: f64 = 65_536.0;
/// An idle follower with this much log asks its leader how far it may truncate.
const IDLE_LOG_BYTES_MAX: u64 = 2 << 20;

/// Runs until the node stops. Drop it only after the stores' last flush.
pub async fn run(cluster: Rc<Cluster>) {
    let (config, event_loop) = (&cluster.config, &cluster.event_loop);
    let pause = (config.history_kept() / 10).clamp(PAUSE_MIN, PAUSE_MAX);
    futures::future::join3(
        compact_stores(event_loop, pause),
        shrink_log(event_loop, pause),
        refresh_floors(&cluster, pause),
    )
    .await;
}

/// Cancels a store's compaction when the node stops. The runtime would otherwise wait for it.
struct CancelOnDrop(Option<Arc<State>>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        if let Some(store) = &self.0 {
            store.cancel_reclaim();
        }
    }
}

/// Visits one store at a time, and rests for as long as each one took.
async fn compact_stores(event_loop: &EventLoop, pause: Duration) {
    let mut retry_at = BTreeMap::new();
    loop {
        sleep(pause).await;
        let groups: Vec<u32> = event_loop.groups().keys().copied().collect();
        for group in groups {
            let started = Instant::now();
            if retry_at.get(&group).is_some_and(|at| started < *at) {
                continue;
            }
            if let Err(error) = compact_store(event_loop, group).await {
                tracing::warn!(group, "cannot reclaim disk space: {error}");
                retry_at.insert(group, Instant::now() + RETRY_PAUSE);
            }
            sleep(started.elapsed()).await;
        }
    }
}

async fn compact_store(event_loop: &EventLoop, group: u32) -> Result<()> {
    let Some(store) = event_loop
        .group(group)
        .map(|group| Arc::clone(&group.store))
    else {
        return Ok(());
    };
    on_thread(store, move |store| {
        let bytes_before = store.size_bytes();
        match store.reclaim() {
            Ok(true) => {
                let bytes = store.size_bytes();
                tracing::info!(group, bytes_before, bytes, "compacted the state store");
                Ok(())
            }
            Err(error) if !store.is_doomed() => Err(error),
            _ => Ok(()),
        }
    })
    .await
}

/// Runs a compaction of `store` on another thread. Drop the future only when the node stops.
pub async fn on_thread(
    store: Arc<State>,
    work: impl FnOnce(&State) -> Result<()> + Send + 'static,
) -> Result<()> {
    let mut running = CancelOnDrop(Some(Arc::clone(&store)));
    let result = spawn_blocking(move || work(&store)).await;
    running.0 = None;
    result.map_err(|error| Error::internal(format!("the compaction task failed: {error}")))?
}

async fn shrink_log(event_loop: &EventLoop, pause: Duration) {
    // All loops share the log.
    if event_loop.index() != FIRST {
        return;
    }
    let mut quiet_pauses = 0;
    loop {
        let before = event_loop.log_appended_bytes();
        sleep(pause).await;
        let rate = (event_loop.log_appended_bytes() - before) as f64 / pause.as_secs_f64();
        quiet_pauses = match rate < QUIET_BYTES_PER_S {
            true => QUIET_PAUSES.min(quiet_pauses + 1),
            false => 0,
        };
        if quiet_pauses == QUIET_PAUSES
            && let Err(error) = event_loop.shrink_log().await
        {
            tracing::warn!("cannot shrink the log: {error}");
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// A follower truncates its log only up to the floor: the index that all members hold. It learns
/// the floor from later entries, which an idle partition lacks. A promise for the current time
/// makes the leader append an empty entry.
async fn refresh_floors(cluster: &Cluster, pause: Duration) {
    let event_loop = &cluster.event_loop;
    let mut previous = BTreeMap::new();
    loop {
        sleep(pause).await;
        let flushed: BTreeMap<u32, u64> = event_loop
            .groups()
            .keys()
            .filter_map(|group| event_loop.status(*group))
            .filter(|status| status.role == Role::Follower && status.durable == status.last_index)
            .filter(|status| status.log_bytes >= IDLE_LOG_BYTES_MAX)
            .map(|status| (status.group, status.last_index))
            .collect();
        for (&group, last_index) in &flushed {
            if previous.get(&group) != Some(last_index) {
                continue;
            }
            let now = u64::try_from(wall_us()).unwrap_or(0);
            let deadline = Instant::now() + PAUSE_MAX;
            if let Err(error) = cluster.promise(group, now, deadline).await {
                tracing::debug!(group, "cannot ask the leader for the log's floor: {error}");
            }
        }
        previous = flushed;
    }
}
