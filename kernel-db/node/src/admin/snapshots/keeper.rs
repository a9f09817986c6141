//! The system group's leader expires kept moments, and follows the schedule.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::{NamedSnapshots, now_us};
use crate::cluster::{Kept, KeptList, MAINTENANCE_TIMEOUT, Schedule};
use kernel_base::error::Result;
use kernel_host::peers::placement::SYSTEM;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Between two measurements of the disks, unless a snapshot was taken or removed.
const MEASURE_INTERVAL: Duration = Duration::from_secs(30);

impl NamedSnapshots {
    /// Runs until the node stops.
    pub async fn run(self: Rc<Self>) {
        let mut measure_at = Instant::now();
        loop {
            kernel_host::metronome::pause(POLL_INTERVAL).await;
            if self.cluster.event_loop.leads(SYSTEM)
                && let Err(error) = self.poll(&mut measure_at).await
            {
                tracing::warn!("could not maintain the snapshots: {error}");
            }
        }
    }

    async fn poll(&self, measure_at: &mut Instant) -> Result<()> {
        let (list, now) = (self.snapshots.kept_here()?, now_us());
        let is_expired = |kept: &Kept| kept.expires_us.is_some_and(|end| end <= now);
        if list.moments.iter().any(is_expired) {
            self.drop_where(is_expired).await?;
        }
        let Some(schedule) = list.schedule else {
            return Ok(());
        };
        // A full disk or list must not prevent the removal that would make room.
        let is_over = scheduled(&list).count() as u64 > schedule.keep;
        if is_over || Instant::now() >= *measure_at {
            match scheduled(&list).next() {
                Some(oldest) if is_over || self.exceeds(schedule).await => {
                    self.drop_where(|kept| kept.id == oldest.id).await?;
                    tracing::info!(name = oldest.name, "removed a scheduled snapshot");
                }
                _ => *measure_at = Instant::now() + MEASURE_INTERVAL,
            }
        }
        if now.saturating_sub(schedule.last_us) / 1_000_000 >= schedule.every_s {
            let finish = |kept: &mut Kept, schedule: Option<&mut Schedule>| {
                kept.is_scheduled = true;
                schedule.into_iter().for_each(|own| own.last_us = now);
            };
            let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
            self.take(&scheduled_name(now), &finish, deadline).await?;
            *measure_at = Instant::now();
        }
        Ok(())
    }

    async fn exceeds(&self, schedule: Schedule) -> bool {
        self.status.snapshot_disk_share().await * 100.0 > schedule.disk_percent as f64
    }
}

/// Oldest first.
fn scheduled(list: &KeptList) -> impl Iterator<Item = &Kept> {
    list.moments.iter().filter(|kept| kept.is_scheduled)
}

/// For example `auto-2026-01-31-140000`, in UTC.
fn scheduled_name(wall_us: u64) -> String {
    let mut time = String::new();
    kernel_sql::time::write_timestamp(&mut time, (wall_us - wall_us % 1_000_000).cast_signed());
    format!("auto-{}", time.replace(' ', "-").replace(':', ""))
}
