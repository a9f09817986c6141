//! Keeps the snapshot of a streamed result readable beyond the history window.
//!
//! A dump takes as long as its tables are large. Once its snapshot has used up a quarter of the
//! window, a task adds it to the [kept moments](super::kept) as a hold, and renews that until the
//! snapshot ends. A short dump therefore writes nothing.
//!
//! A hold may fail, and a purge ends it. Neither can spoil a result, because a store refuses a
//! read whose history it lacks.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{HOLD_TIME, HOLDS_MAX, KeptList, MAINTENANCE_TIMEOUT, Snapshots};
use kernel_base::error::Result;
use kernel_host::clock::wall_us;
use kernel_host::tasks::spawn_local;

/// The other holds stay free for mounts, restores and rollbacks.
const STREAM_HOLDS_MAX: usize = HOLDS_MAX / 2;
/// The least time before an attempt. A quiet cluster gives even a new snapshot an old stamp.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The hold ends with the last clone.
#[derive(Clone)]
pub struct SnapshotHold(watch::Sender<Option<u64>>);

impl SnapshotHold {
    pub fn new(snapshots: &Rc<Snapshots>) -> Self {
        let (sender, stamps) = watch::channel(None);
        if snapshots.cluster.config.history_window_s > 0 {
            spawn_local(follow(Rc::clone(snapshots), stamps));
        }
        Self(sender)
    }

    /// Names the snapshot that is in use from now on. Any thread may call it.
    pub fn set(&self, stamp: Option<u64>) {
        self.0
            .send_if_modified(|own| std::mem::replace(own, stamp) != stamp);
    }
}

async fn follow(snapshots: Rc<Snapshots>, mut stamps: watch::Receiver<Option<u64>>) {
    let window = snapshots.cluster.config.history_kept();
    while let Ok(Some(ts)) = stamps.wait_for(Option::is_some).await.map(|stamp| *stamp) {
        let age = Duration::from_micros(wall_us().unsigned_abs().saturating_sub(ts));
        let (mut pause, mut id) = ((window / 4).saturating_sub(age), None);
        while (timeout(pause.max(PAUSE_MIN), stamps.changed()).await).is_err() {
            pause = HOLD_TIME / 4;
            if let Err(error) = renew(&snapshots, ts, *id.get_or_insert_with(rand::random)).await {
                tracing::debug!("could not hold the snapshot of a streamed result: {error}");
                pause = pause.min(window / 8);
            }
        }
        if let Some(id) = id {
            // After a failure the hold expires at its usual time.
            let _ = expire(&snapshots, id).await;
        }
        if stamps.has_changed().is_err() {
            return;
        }
    }
}

async fn renew(snapshots: &Snapshots, ts: u64, id: u64) -> Result<bool> {
    let until_us = wall_us().unsigned_abs() + HOLD_TIME.as_micros() as u64;
    let change = |list: &mut KeptList, _: &mut _| list.hold(ts, id, until_us, STREAM_HOLDS_MAX);
    (snapshots.change_kept(Instant::now() + MAINTENANCE_TIMEOUT, change)).await
}

/// The system group's leader then removes the hold, as it does after a crash of this node.
async fn expire(snapshots: &Snapshots, id: u64) -> Result<()> {
    let change = |list: &mut KeptList, _: &mut _| {
        let own = list.moments.iter_mut().filter(|kept| kept.id == id);
        own.for_each(|kept| kept.expires_us = Some(0));
        Ok(())
    };
    (snapshots.change_kept(Instant::now() + MAINTENANCE_TIMEOUT, change)).await
}
