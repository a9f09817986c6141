//! `dbos.snapshots`, and the space that the snapshots retain.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;

use super::{Rows, SNAPSHOT_PARTS, unsigned};
use crate::cluster::{Kept, MAINTENANCE_TIMEOUT};
use crate::system_tables::ClusterStatus;
use kernel_base::error::Result;
use kernel_host::tasks::spawn_blocking;
use kernel_sql::Value;
use kernel_storage::{ALL_PINS, disk_bytes};

impl ClusterStatus {
    /// This node's rows of (stamp, group, bytes). One more row has the stamp [`ALL_PINS`], the size
    /// of the disk, and the bytes of all snapshots in all replicas.
    pub(super) async fn snapshot_parts(&self) -> Rows {
        let replica = |group| Some((group, self.cluster.event_loop.store(group)?));
        let replicas: Vec<(u32, Arc<kernel_host::State>)> =
            (self.cluster.placement.groups().filter_map(replica)).collect();
        let dir = self.cluster.config.data_dir.clone();
        let measure = move || {
            let (mut rows, mut total) = (Vec::new(), 0);
            for (group, store) in replicas {
                let mut pins = store.pinned_bytes().unwrap_or_default();
                total += pins.remove(&ALL_PINS).unwrap_or(0);
                rows.extend(pins.into_iter().map(|(ts, own)| [ts, group.into(), own]));
            }
            rows.extend(disk_bytes(&dir).ok().map(|disk| [ALL_PINS, disk, total]));
            let row = |row: [u64; 3]| row.map(|own| Value::Int8(own.cast_signed())).to_vec();
            rows.into_iter().map(row).collect()
        };
        let measured = spawn_blocking(measure).await;
        measured.unwrap_or_default()
    }

    async fn snapshot_sizes(&self) -> impl Iterator<Item = [u64; 3]> {
        let parts = self.gather(&[SNAPSHOT_PARTS]).await.remove(SNAPSHOT_PARTS);
        let numbers = |row: Vec<Value>| Some(row.first_chunk()?.each_ref().map(unsigned));
        parts.into_iter().flatten().filter_map(numbers)
    }

    /// The largest share of a reachable node's disk that the snapshots retain.
    pub async fn snapshot_disk_share(&self) -> f64 {
        let totals = self
            .snapshot_sizes()
            .await
            .filter(|[ts, ..]| *ts == ALL_PINS);
        let shares = totals.map(|[_, disk, bytes]| bytes as f64 / disk.max(1) as f64);
        shares.fold(0.0, f64::max)
    }

    pub async fn snapshot_rows(&self) -> Result<Rows> {
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        let list = self.snapshots.kept(deadline).await?;
        // The largest replica stands for its group.
        let mut sizes: BTreeMap<(u64, u64), u64> = BTreeMap::new();
        if list.has_whole() {
            for [ts, group, bytes] in self.snapshot_sizes().await {
                let size = sizes.entry((ts, group)).or_default();
                *size = bytes.max(*size);
            }
        }
        let time = |us: u64| Value::Timestamptz(us.cast_signed());
        let row = |kept: &Kept| {
            let (name, ts) = (kept.name.as_deref()?, kept.stamp?);
            let bytes = sizes.range((ts, 0)..(ts + 1, 0)).map(|(_, bytes)| bytes);
            Some(vec![
                Value::text(name),
                Value::Int8(ts.cast_signed()),
                time(ts),
                kept.expires_us.map_or(Value::Null, time),
                Value::Bool(kept.is_scheduled),
                Value::Int8(bytes.sum::<u64>().cast_signed()),
            ])
        };
        Ok(list.moments.iter().filter_map(row).collect())
    }
}
