//! Named snapshots and holds: the changes of the list in `cluster::kept`.
//!
//! * This file creates and removes them.
//! * `keeper` expires them, and follows the schedule.
//! * `erase` repeats an erasure inside them.

mod erase;
mod keeper;

use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::cluster::{
    Cluster, HOLD_TIME, HOLDS_MAX, Kept, KeptList, MAINTENANCE_TIMEOUT, Schedule, Schema, Snapshots,
};
use crate::system_tables::ClusterStatus;
use kernel_base::error::{Error, Result};
use kernel_host::clock::wall_us;
use kernel_sql::Value;
use kernel_sql::settings::{Moment, SNAPSHOT_NAME_HINT, is_snapshot_name};

const SNAPSHOTS_MAX: usize = 256;
/// A snapshot that has no stamp after this time is removed. No history expires meanwhile.
pub(super) const CREATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates and removes the kept moments.
pub struct NamedSnapshots {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    status: Rc<ClusterStatus>,
}

fn now_us() -> u64 {
    wall_us().unsigned_abs()
}

/// The wall time after `duration`, in microseconds.
pub(super) fn after(duration: Duration) -> u64 {
    let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    now_us().saturating_add(micros)
}

impl NamedSnapshots {
    pub fn new(
        cluster: &Rc<Cluster>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        status: &Rc<ClusterStatus>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            status: Rc::clone(status),
        })
    }

    pub(super) fn require_available(&self) -> Result<()> {
        let refusal = |message| Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        if self.cluster.config.history_window_s == 0 {
            return Err(refusal("the cluster keeps no history")
                .hint("set history_window_s above 0 in the nodes' configuration"));
        }
        let catalog = self.schema.catalog();
        catalog
            .unfinished_restore()
            .map_or(Ok(()), |restore| Err(restore.unfinished_error()))
    }

    /// Returns the stamp.
    pub async fn create(
        &self,
        name: &str,
        lifetime: Option<Duration>,
        deadline: Instant,
    ) -> Result<u64> {
        if !is_snapshot_name(name) {
            let message = format!("\"{name}\" cannot name a snapshot");
            return Err(Error::invalid_parameter(message).hint(SNAPSHOT_NAME_HINT));
        }
        let finish = |kept: &mut Kept, _: Option<&mut Schedule>| {
            kept.expires_us = lifetime.map(after);
        };
        self.take(name, &finish, deadline).await
    }

    /// `finish` completes the entry in the transaction that gives it its stamp.
    fn take<'a>(
        &'a self,
        name: &'a str,
        finish: &'a dyn Fn(&mut Kept, Option<&mut Schedule>),
        deadline: Instant,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            self.require_available()?;
            let snapshots = &self.snapshots;
            let id = rand::random();
            let deadline = deadline.min(Instant::now() + CREATION_TIMEOUT / 2);
            (snapshots.change_kept(deadline, |list, _| announce(list, id, name))).await?;
            let stamped = async {
                let stamp = snapshots.fresh_stamp(deadline).await?;
                // A repartitioning may have added partitions before the stamp. They need the pin too.
                self.schema.refresh(deadline).await?;
                let change = |list: &mut KeptList, _: &mut _| {
                    let kept = list.moments.iter_mut().find(|kept| kept.id == id);
                    let kept = kept.ok_or_else(|| no_snapshot(name))?;
                    (kept.stamp, kept.expires_us) = (Some(stamp), None);
                    finish(kept, list.schedule.as_mut());
                    Ok(stamp)
                };
                snapshots.change_kept(deadline, change).await
            };
            let stamped = stamped.await;
            match &stamped {
                Ok(stamp) => tracing::info!(name, stamp, "took a snapshot"),
                // If this fails too, the entry expires.
                Err(_) => drop(self.drop_where(|k| k.id == id && k.stamp.is_none()).await),
            }
            stamped
        })
    }

    pub async fn remove(&self, name: &str) -> Result<()> {
        match (self.drop_where(|kept| kept.name.as_deref() == Some(name))).await? {
            0 => Err(no_snapshot(name)),
            _ => Ok(()),
        }
    }

    /// Returns the number of the moments that it has removed.
    pub async fn drop_where(&self, is_over: impl Fn(&Kept) -> bool) -> Result<usize> {
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        if !(self.snapshots.kept(deadline).await?.moments.iter()).any(&is_over) {
            return Ok(0);
        }
        // Every partition that has the pin must lose it.
        self.schema.refresh(deadline).await?;
        let change = |list: &mut KeptList, _: &mut _| {
            let removed = list.moments.extract_if(.., |kept| is_over(kept));
            Ok(removed.count())
        };
        self.snapshots.change_kept(deadline, change).await
    }

    /// Begins or renews the hold `id`, and returns its stamp and whether it is held.
    pub async fn hold_for_client(
        &self,
        time: &str,
        id: u64,
        deadline: Instant,
    ) -> Result<(u64, bool)> {
        let moment = Moment::of(&Value::text(time), wall_us())?;
        let (ts, _) = self.snapshots.resolve(&moment, wall_us(), deadline).await?;
        // A read of the past works without a hold, and also while another partition is down.
        let deadline = deadline.min(Instant::now() + Duration::from_secs(2));
        let held = self.hold(ts, id, after(HOLD_TIME), deadline).await;
        Ok((ts, held.is_ok()))
    }

    /// See [`KeptList::hold`].
    pub async fn hold(&self, ts: u64, id: u64, until_us: u64, deadline: Instant) -> Result<bool> {
        self.require_available()?;
        let change = |list: &mut KeptList, _: &mut _| list.hold(ts, id, until_us, HOLDS_MAX);
        self.snapshots.change_kept(deadline, change).await
    }

    pub async fn release(&self, id: u64) -> Result<()> {
        let is_own = |kept: &Kept| kept.is_hold() && kept.id == id;
        self.drop_where(is_own).await.map(drop)
    }

    pub async fn schedule(&self, deadline: Instant) -> Result<Option<Schedule>> {
        Ok(self.snapshots.kept(deadline).await?.schedule)
    }

    /// None ends the schedule. The snapshots that it has taken stay.
    pub async fn set_schedule(&self, schedule: Option<Schedule>, deadline: Instant) -> Result<()> {
        if let Some(schedule) = schedule {
            self.require_available()?;
            // The new snapshot is taken before the oldest is removed.
            if !(1..SNAPSHOTS_MAX as u64).contains(&schedule.keep) {
                let most = SNAPSHOTS_MAX - 1;
                let message = format!("a schedule keeps from 1 to {most} snapshots");
                return Err(Error::invalid_parameter(message));
            }
            if !(1..=100).contains(&schedule.disk_percent) {
                let message = "the share of the disk must be from 1 to 100 percent";
                return Err(Error::invalid_parameter(message));
            }
        }
        let change = |list: &mut KeptList, _: &mut _| {
            let last_us = list.schedule.map_or(0, |old| old.last_us);
            list.schedule = schedule.map(|new| Schedule { last_us, ..new });
            Ok(())
        };
        self.snapshots.change_kept(deadline, change).await
    }
}

/// Adds a snapshot without a stamp, which stops the expiry of history in all groups.
fn announce(list: &mut KeptList, id: u64, name: &str) -> Result<()> {
    if list.named(name).is_some() {
        let message = format!("snapshot \"{name}\" already exists");
        return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
    }
    let named = list.moments.iter().filter(|kept| kept.name.is_some());
    if named.count() >= SNAPSHOTS_MAX {
        let message = format!("a cluster has at most {SNAPSHOTS_MAX} snapshots");
        return Err(Error::limit_exceeded(message).hint("remove one with `dbos snapshot rm`"));
    }
    list.moments.push(Kept {
        id,
        name: Some(name.to_owned()),
        expires_us: Some(after(CREATION_TIMEOUT)),
        is_whole: true,
        ..Kept::default()
    });
    Ok(())
}

pub(super) fn no_snapshot(name: &str) -> Error {
    let message = format!("snapshot \"{name}\" does not exist");
    Error::new(sqlstate::UNDEFINED_OBJECT, message).hint("`dbos snapshot list` shows the names")
}
