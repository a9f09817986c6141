//! The start and the end of a backup: its commit stamp, its catalogue, and the hold on its history.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::Backups;
use crate::admin::steps::on_thread;
use crate::clients::audit;
use crate::protocol::call;
use kernel_base::error::{Error, Result};
use kernel_host::clock::wall_us;
use kernel_host::peers::OnLoss;
use kernel_host::tasks::join_all;
use kernel_pg_server::ConnInfo;
use kernel_sql::Value;
use kernel_sql::audit::{AuditEvent, AuditRecord};
use kernel_sql::backup;
use kernel_sql::catalog::Catalog;

/// A node that misses a hold gets the next one.
const HOLD_TIMEOUT: Duration = Duration::from_millis(250);

impl Backups {
    /// The row of `Step::Identify`. The name hides the cluster's id, which is a secret. Nodes that are
    /// configured by hand may share that id with a restored copy, so the restore counts too.
    pub fn identify(&self) -> Vec<Value> {
        let catalog = self.schema.catalog();
        let restored = catalog.restore().map(|restore| restore.backup.clone());
        let id = self.cluster.config.cluster_number();
        let restored_id = restored.as_deref().unwrap_or_default();
        let digest = Sha256::digest(format!("owner of a store {id:032x} {restored_id}"));
        let name = digest[..16].iter().map(|byte| format!("{byte:02x}"));
        vec![name.collect::<String>().into(), restored.into()]
    }

    /// The row of `Step::Snapshot`. The catalogue has just been refreshed.
    pub async fn backup_snapshot(&self, info: &ConnInfo, deadline: Instant) -> Result<Vec<Value>> {
        let catalog = self.schema.catalog();
        if let Some(restore) = catalog.unfinished_restore() {
            return Err(restore.unfinished_error());
        }
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        // The backup holds the stored rows of sequences. A ceiling that returns meanwhile stays: a
        // continuous backup would not see the values that are taken below it.
        self.cluster.end_reservations(&groups).await;
        // The stamp is chosen after the catalogue was read, so it has that version or a later one.
        let ts = self.snapshots.fresh_stamp(deadline).await?;
        self.hold_history(ts).await;
        if self.schema.version_at(ts, deadline).await? > catalog.version {
            let message = "the schema changed at the start of the backup";
            return Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message));
        }
        let store = self.snapshots.open(&groups, ts, Arc::default(), deadline);
        let mut store = store.await?;
        let next_id = self.schema.reserve_ids(0, deadline).await?.end;
        let mut env = self.cluster.txn_env(None);
        let (catalogue, sequences) = on_thread(move || {
            let exported = backup::exported(&catalog, next_id);
            let sequences = backup::sequence_records(&catalog, &exported, &mut store, &mut env)?;
            Ok((backup::encoded(&exported)?, sequences))
        })
        .await?;
        self.audit_step(info, AuditEvent::Backup, &format!("snapshot at stamp {ts}"));
        Ok(vec![
            Value::Int8(ts.cast_signed()),
            Value::Int8(self.cluster.placement.partitions().into()),
            Value::Bytea(catalogue.into()),
            Value::Bytea(sequences.into()),
        ])
    }

    /// Records a client's step in the audit table.
    pub fn audit_step(&self, info: &ConnInfo, event: AuditEvent, detail: &str) {
        self.audit.add(&AuditRecord {
            user: &info.user,
            role: &info.scope().user,
            database: &info.database,
            pid: info.pid,
            client: &info.peer,
            detail,
            ..audit::record(event)
        });
    }

    /// Unlike the other audit records of a gateway, this one is durable before the response.
    pub async fn register_backup(&self, info: &ConnInfo, ts: i64, directory: &str) -> Result<()> {
        let record = AuditRecord {
            user: &info.user,
            client: &info.peer,
            detail: &format!("{ts} {directory}"),
            ..audit::record(AuditEvent::BackupDirectory)
        };
        let insert = kernel_sql::audit::insert(&[record.row()]);
        self.sql.run_as_auditor(&insert).await
    }

    /// Followers hold the history too, because they may become leaders.
    pub async fn hold_history(&self, ts: u64) {
        self.cluster
            .event_loop
            .loops()
            .node
            .holds
            .renew(ts, std::time::Instant::now());
        self.spread_hold(call::Body::HoldHistory(ts)).await;
    }

    /// A purge waits for every hold, so a backup does not leave its own to expire.
    pub async fn release_history(&self, ts: u64) {
        self.cluster
            .event_loop
            .loops()
            .node
            .holds
            .release(ts, std::time::Instant::now());
        self.spread_hold(call::Body::ReleaseHistory(ts)).await;
    }

    async fn spread_hold(&self, change: call::Body) {
        let hold = |node| self.cluster.peers.call(node, change.clone(), OnLoss::Retry);
        let others = join_all(self.cluster.peers.nodes().into_iter().map(hold));
        // A read of history that is gone fails, so a lost hold cannot spoil a backup.
        let _ = tokio::time::timeout(HOLD_TIMEOUT, others).await;
    }

    /// The catalogue has just been refreshed.
    pub async fn check_backup(&self, catalogue: Bytes) -> Result<()> {
        let now = self.schema.catalog();
        on_thread(move || backup::check_intact(&Catalog::from_bytes(&catalogue)?, &now, wall_us()))
            .await
    }
}
