//! The background check: slow passes over the replicas of one event loop.
//!
//! Each replica verifies its own checksums, and each leader compares its voters (`compare.rs`). The
//! check writes no log entry. It only notes damage in a state store, and `membership/rebuild.rs`
//! acts on that.

mod compare;
pub(crate) mod digests;

use std::rc::Rc;
use std::time::Duration;

use rand::seq::SliceRandom;

use crate::cluster::Cluster;
use kernel_base::error::{Error, Result};
use kernel_host::State;
use kernel_host::metronome::pause;
use kernel_host::tasks::spawn_blocking;
use kernel_storage::StateStore;

/// The bytes that one step reads.
const STEP_BYTES: usize = 256 << 10;

pub(super) async fn run(cluster: Rc<Cluster>) {
    if cluster.config.scrub_bytes_per_s == 0 {
        return;
    }
    loop {
        pause(Duration::from_secs(cluster.config.scrub_pause_s)).await;
        let mut groups: Vec<u32> = cluster
            .placement
            .groups()
            .filter(|group| cluster.event_loop.owns(*group))
            .collect();
        // A node that restarts within each pass still reaches every replica some time.
        groups.shuffle(&mut rand::rng());
        for group in groups {
            if let Err(error) = verify(&cluster, group).await {
                tracing::warn!(group, "the background check has stopped: {error}");
            }
            compare::run(&cluster, group).await;
        }
    }
}

/// Reads all of this node's replica, if it has one.
async fn verify(cluster: &Cluster, group: u32) -> Result<()> {
    let Some(ts) = last_ts(cluster, group) else {
        return Ok(());
    };
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let step = read(cluster, group, move |store| {
            store.scrub(&from, ts, STEP_BYTES)
        })
        .await?;
        rest(cluster, step.bytes as u64).await;
        next = step.resume;
    }
    Ok(())
}

fn last_ts(cluster: &Cluster, group: u32) -> Option<u64> {
    Some(cluster.event_loop.store(group)?.meta().last_ts)
}

fn no_replica() -> Error {
    Error::retry(sqlstate::NOT_LEADER, "no replica of this partition is here")
}

/// Runs `work` off the event loop. No store is held between steps, because that would delay its deletion.
async fn read<T: Send + 'static>(
    cluster: &Cluster,
    group: u32,
    work: impl FnOnce(&State) -> Result<T> + Send + 'static,
) -> Result<T> {
    let store = cluster.event_loop.store(group).ok_or_else(no_replica)?;
    let result = spawn_blocking(move || work(&store)).await;
    result.map_err(|error| Error::internal(format!("the check's task failed: {error}")))?
}

/// Waits for as long as `bytes` take at this loop's share of the rate.
async fn rest(cluster: &Cluster, bytes: u64) {
    let rate = cluster.config.scrub_bytes_per_s as f64 / cluster.event_loop.loops().count() as f64;
    pause(Duration::from_secs_f64(bytes as f64 / rate)).await;
}
