//! Restoring a backup: marking a new cluster, loading the rows, and committing the catalogue.
//!
//! Objects keep their ids. So the cluster must have no objects and no garbage, and nodes must give
//! up the ids that they reserved before the restore.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use super::Backups;
use crate::admin::repartition::check_no_copy;
use crate::admin::steps::{invalid, on_thread};
use crate::cluster::MaintenanceWork;
use crate::protocol::maintain;
use kernel_base::error::{Error, Result};
use kernel_host::peers::placement::SYSTEM;
use kernel_pg_server::ConnInfo;
use kernel_sql::backup::{self, Load};
use kernel_sql::catalog::{Catalog, FIRST_TABLE_ID, Object, Restore};
use kernel_sql::prepare::prepare;
use kernel_sql::schema::{SchemaWork, decode};

const BACKUP_ID_BYTES_MAX: usize = 64;
const LOADS_AT_ONCE: usize = 16;

impl Backups {
    /// Returns true if this backup is restored already. The catalogue has just been refreshed.
    pub async fn begin_restore(
        &self,
        info: &ConnInfo,
        backup: &str,
        next_id: i64,
        deadline: Instant,
    ) -> Result<bool> {
        let id_floor = u32::try_from(next_id).map_err(|_| invalid("object id"))?;
        if backup.len() > BACKUP_ID_BYTES_MAX || !backup.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(invalid("backup id"));
        }
        check_no_copy(&self.schema.catalog())?;
        let catalog = self.schema.catalog();
        match catalog.restore() {
            Some(restore) if restore.backup == backup => return Ok(restore.finished),
            Some(restore) if !restore.finished => return Err(restore.unfinished_error()),
            Some(_) => return Err(not_empty("another backup was restored into it")),
            None if self.snapshots.kept(deadline).await?.has_whole() => {
                return Err(not_empty("it has snapshots or branches"));
            }
            None => self.drop_join_objects(&catalog, deadline).await?,
        }
        self.check_no_garbage(deadline).await?;
        let unreserved = self.schema.reserve_ids(0, deadline).await?.end;
        (self
            .schema
            .reserve_ids(id_floor.saturating_sub(unreserved), deadline))
        .await?;
        let restore = Restore {
            backup: backup.to_string(),
            id_floor,
            finished: false,
        };
        let begin = backup::begin_restore(&catalog, restore)?;
        (self.sql.run(begin, Some(info.context()), deadline)).await?;
        Ok(false)
    }

    /// Succeeds only if the cluster has no objects. If they all serve for joining, it drops them and
    /// asks for another attempt. Otherwise it changes nothing.
    async fn drop_join_objects(&self, catalog: &Catalog, deadline: Instant) -> Result<()> {
        let mut objects: Vec<&Object> = catalog.objects().collect();
        objects.retain(|object| object.oid() >= FIRST_TABLE_ID);
        if objects.is_empty() {
            return Ok(());
        }
        // A schema can be dropped only after its tables.
        objects.sort_by_key(|object| object.as_schema().is_some());
        let statement = |object: &Object| {
            backup::drop_join_object(catalog, object).ok_or_else(|| {
                not_empty(&format!(
                    "it has the {} \"{}\"",
                    object.kind(),
                    object.name()
                ))
            })
        };
        let statements: Result<Vec<String>> = objects.into_iter().map(statement).collect();
        for statement in statements? {
            let prepared = prepare(&self.schema.catalog(), &statement, &[])?;
            self.sql.run(prepared, None, deadline).await?;
        }
        Err(Error::retry(
            sqlstate::LOCK_NOT_AVAILABLE,
            "the join tokens are being revoked",
        ))
    }

    async fn check_no_garbage(&self, deadline: Instant) -> Result<()> {
        let response = self.schema.work(SYSTEM, SchemaWork::HasGarbage, deadline);
        match decode(&response.await?)? {
            true => {
                // No rollback crosses a restore, so the garbage need not wait for the history window.
                (self
                    .schema
                    .work(SYSTEM, SchemaWork::ExpireGarbage, deadline))
                .await?;
                let message = "the rows of dropped or truncated tables are not removed yet";
                Err(Error::retry(sqlstate::LOCK_NOT_AVAILABLE, message))
            }
            false => Ok(()),
        }
    }

    pub async fn restore_rows(
        &self,
        backup: &str,
        records: &[u8],
        deadline: Instant,
    ) -> Result<()> {
        let catalog = self.schema.catalog();
        let Some(restore) = catalog.unfinished_restore().filter(|r| r.backup == backup) else {
            return Err(Error::new(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "this backup is not being restored",
            ));
        };
        let groups = self.cluster.placement.partition_groups();
        let group_of = |slot| self.cluster.placement.group_of(slot);
        let loads = Load::split(records, catalog.version, restore.id_floor, groups, group_of)?;
        let load = |(group, load): (u32, Load)| async move {
            let work = MaintenanceWork {
                wire: maintain::Work::RestoreRows(load.0.clone()),
                txn: Arc::new(load),
            };
            self.cluster
                .maintain(group, &work, deadline)
                .await
                .map(drop)
        };
        let loads = stream::iter(loads).map(load);
        loads.buffer_unordered(LOADS_AT_ONCE).try_collect().await
    }

    pub async fn finish_restore(
        &self,
        info: &ConnInfo,
        backup: &str,
        catalogue: Bytes,
        erasures: &str,
        deadline: Instant,
    ) -> Result<()> {
        let objects = on_thread(move || Catalog::from_bytes(&catalogue)).await?;
        let erasures = serde_json::from_str(erasures).map_err(|_| invalid("list of erasures"))?;
        let finish = backup::finish_restore(&self.schema.catalog(), backup, objects, erasures)?;
        (self.sql.run(finish, Some(info.context()), deadline)).await
    }
}

fn not_empty(cause: &str) -> Error {
    let message = format!("cannot restore into a cluster that is not empty: {cause}");
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(
        "restore into a new cluster from `dbos cluster up --name NAME` or `dbos cluster init`",
    )
}
