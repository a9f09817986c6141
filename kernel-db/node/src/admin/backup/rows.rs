//! Reading a partition as it was at the stamp of a backup, in two passes.
//!
//! An ordinary snapshot scan walks all later history for each batch, which is quadratic for a long
//! backup of a busy cluster. So the first pass reads only the current rows that are older than the
//! stamp. The second pass walks the history once, for the versions that were replaced since. A row
//! that changes between the passes appears in both, with the same value.

use bytes::{Buf, Bytes};
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Backups;
use crate::admin::steps::{invalid, on_thread};
use crate::protocol::{BackupScan, Page, SnapshotScan, answer, call};
use kernel_api::records::{Record, Step};
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::RowBatch;
use kernel_host::peers::OnLoss;
use kernel_replication::txn_manager::Source;
use kernel_replication::txn_manager::gone;
use kernel_sql::Value;
use kernel_sql::backup::may_be_restored;
use kernel_storage::StateSnapshot;

/// Keys or versions that one step visits.
const STEP_KEYS: usize = 16 << 10;
/// A step ends with the record that exceeds this size.
const STEP_BYTES: usize = 1 << 20;
/// Versions that are read at once. The apply thread waits meanwhile.
const VERSIONS_MAX: usize = 256;
/// Above the keys of all tables.
const KEYS_END: [u8; 4] = [0xff; 4];

impl Backups {
    /// The row of `Step::UnchangedRows` or `Step::ReplacedRows`.
    pub async fn backup_rows(
        &self,
        step: Step,
        ts: u64,
        partition: i64,
        mut cursor: Bytes,
        deadline: Instant,
    ) -> Result<Vec<Value>> {
        let mut groups = self.cluster.placement.groups();
        let group = groups.find(|group| i64::from(*group) - 1 == partition);
        let group = group.ok_or_else(|| invalid("partition"))?;
        // A promise for a time in the future would move the partition's clock.
        if ts > self.cluster.event_loop.clock().seen() {
            let wall_us = kernel_host::clock::wall_us().cast_unsigned();
            if ts > wall_us.max(self.snapshots.newest_of(&[group], deadline).await?) {
                return Err(Error::retry(
                    sqlstate::SERIALIZATION_FAILURE,
                    "the backup's stamp is in the future",
                ));
            }
        }
        let replaced = step == Step::ReplacedRows;
        let mut promised = ts;
        if replaced {
            // Every row that the first pass has missed was replaced before this time.
            let newest = self.snapshots.newest_of(&[group], deadline).await?;
            promised = newest.max(ts);
            if cursor.is_empty() {
                cursor = Bytes::copy_from_slice(&promised.to_be_bytes());
            }
        }
        let (node, applied) = match self.cluster.promise(group, promised, deadline).await? {
            Source::Here(state) => (None, state.last_applied()),
            Source::Node(far) => (Some(far.node), far.applied),
        };
        let scan = Some(SnapshotScan {
            group,
            ts,
            from: cursor,
            applied,
            ..SnapshotScan::default()
        });
        let request = BackupScan { scan, replaced };
        let response = match node.filter(|node| *node != self.cluster.config.node_id) {
            None => self.backup_scan(request).await,
            Some(node) => {
                let body = call::Body::BackupScan(request);
                let (_, response) =
                    self.cluster
                        .peers
                        .call_leader(Some(group), node, body, OnLoss::Retry);
                response.await.unwrap_or_else(|_| Err(gone()))
            }
        };
        let answer::Body::Page(page) = response? else {
            return Err(Error::internal("unexpected response to a backup's read"));
        };
        let resume = page.resume.map_or(Value::Null, Value::Bytea);
        Ok(vec![Value::Bytea(page.output), resume])
    }

    /// Reads the replica on this node. The records have no slots yet.
    pub fn backup_scan(
        &self,
        request: BackupScan,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let BackupScan { scan, replaced } = request;
        self.cluster
            .replicas
            .read_replica(scan.unwrap_or_default(), async move |store, scan| {
                let read = move || {
                    let mut out = Vec::new();
                    let resume = match replaced {
                        true => read_replaced(&*store, scan.ts, &scan.from, &mut out)?,
                        false => read_unchanged(&*store, scan.ts, &scan.from, &mut out)?,
                    };
                    Ok(Page {
                        output: out.into(),
                        resume: resume.map(Bytes::from),
                        ..Page::default()
                    })
                };
                on_thread(read).await
            })
    }
}

fn append(out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    if may_be_restored(key) {
        let slot = 0;
        Record { slot, key, value }.append_to(out);
    }
}

/// Returns the key to resume at.
fn read_unchanged(
    state: &dyn StateSnapshot,
    ts: u64,
    from: &[u8],
    out: &mut Vec<u8>,
) -> Result<Option<Vec<u8>>> {
    let mut batch = RowBatch::default();
    let resume = state.scan_unchanged(from, &KEYS_END, STEP_KEYS, ts, &mut batch)?;
    for (key, value) in batch.rows() {
        append(out, key, value);
    }
    Ok(resume)
}

/// A cursor is the time up to which versions count (u64). After the first step, the store's cursor
/// follows. Returns the next cursor.
fn read_replaced(
    state: &dyn StateSnapshot,
    ts: u64,
    mut cursor: &[u8],
    out: &mut Vec<u8>,
) -> Result<Option<Vec<u8>>> {
    let until = cursor.try_get_u64().map_err(|_| invalid("cursor"))?;
    let mut last = Bytes::copy_from_slice(cursor);
    let (mut visited, mut limit) = (0, 1);
    while visited < STEP_KEYS && out.len() < STEP_BYTES {
        let mut versions = Vec::new();
        state.ended_after(ts, &last, limit, &mut versions)?;
        let is_last = versions.len() < limit;
        let mut largest = 1;
        for version in versions {
            if out.len() >= STEP_BYTES {
                return Ok(Some(next_cursor(until, &last)));
            }
            if version.row.ts <= ts && version.end <= until {
                append(out, &version.key, &version.row.value);
            }
            largest = largest.max(version.key.len() + version.row.value.len());
            last = version.cursor(ts);
            visited += 1;
        }
        if is_last {
            return Ok(None);
        }
        // The sizes of the next versions are unknown, so the limit grows gradually.
        limit = (STEP_BYTES / largest).clamp(1, VERSIONS_MAX.min(limit * 4));
    }
    Ok(Some(next_cursor(until, &last)))
}

fn next_cursor(until: u64, last: &[u8]) -> Vec<u8> {
    [&until.to_be_bytes(), last].concat()
}
