//! Erases people's values inside branches, for `dbos forget`.
//!
//! The erasure runs in the branch first, so that it also reaches the indexes that only the branch has.
//! Then it amends the base as it does a snapshot, and fits the delta to that. A row that only the
//! erasure has changed is then the same in the delta, the base and the trunk, and is no conflict.

use std::sync::Arc;

use tokio::time::Instant;

use super::BranchJobs;
use crate::cluster::Reach;
use kernel_base::branch::registry::{Kind, Record};
use kernel_base::branch::{Branch, BranchStore, Writer, table_of};
use kernel_base::error::Result;
use kernel_base::transaction::{RowWrite, Store, StoreMode, TxnEnv};
use kernel_sql::admin::Erasure;
use kernel_sql::catalog::Catalog;
use kernel_sql::exec::branch::{Base, own_objects, repair_delta};
use kernel_sql::schema::erase_in_snapshot;

impl BranchJobs {
    /// Changes the first whole moment after the stamp `after`, with its branches. Returns its stamp,
    /// if there is one.
    pub async fn erase_next(
        &self,
        erasures: &[Erasure],
        after: u64,
        deadline: Instant,
    ) -> Result<Option<u64>> {
        if after == 0 {
            self.prepare_purge(deadline).await?;
        }
        let Some(kept) = self.named.next_whole(after, deadline).await? else {
            return Ok(None);
        };
        let mut records = self.schema.branches.list(Kind::Open, deadline).await?;
        records.retain(|record| Some(record.branch.stamp) == kept.stamp);
        for record in &records {
            let (erasures, today) = (erasures.to_vec(), self.schema.catalog());
            let erased = self.fenced(record, deadline, move |own, catalog, store, env| {
                erase(own, (catalog, &today), &erasures, store, env)
            });
            erased.await?;
        }
        self.named.erase(&kept, erasures, deadline).await?;
        for record in &records {
            self.fenced(record, deadline, repair_delta).await?;
        }
        Ok(kept.stamp)
    }

    /// Runs `work` with the branch's catalogue, while nobody else writes in the branch.
    async fn fenced(
        &self,
        record: &Record,
        deadline: Instant,
        work: impl Fn((Branch, &Base), &Arc<Catalog>, &mut dyn Store, &mut TxnEnv) -> Result<()>
        + Send
        + Sync
        + 'static,
    ) -> Result<()> {
        let (branches, today) = (&self.schema.branches, self.schema.catalog());
        let base = Arc::clone(
            &branches
                .base(record, Arc::clone(&today), deadline)
                .await?
                .base,
        );
        let (branch, env) = (record.branch, self.cluster.txn_env(None));
        // A follower here may not have applied the amendments yet.
        let groups = Vec::from_iter(1..=branch.partitions);
        self.snapshots.await_replicas(&groups, deadline).await?;
        let done = branches.transact((Reach::All, deadline), move |store, mut budget| {
            budget.leave_event_loop()?;
            store.set(StoreMode::ReadNewest(true));
            match branch.fence(store) {
                Err(error) if error.sqlstate() == sqlstate::UNDEFINED_OBJECT => return Ok(()),
                fenced => fenced?,
            }
            let catalog = Arc::new(base.catalog(&today, &own_objects(branch, store)?, None));
            work(
                (branch, &base),
                &catalog,
                store,
                &mut TxnEnv {
                    budget,
                    ..env.clone()
                },
            )
        });
        done.await
    }
}

fn erase(
    (branch, base): (Branch, &Base),
    catalogs: (&Catalog, &Catalog),
    erasures: &[Erasure],
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Result<()> {
    let modes = &base.rules.modes;
    let erased = erase_in_snapshot(
        catalogs,
        erasures,
        &mut BranchStore::new(store, branch, modes, 0),
        env,
    )?;
    for (key, slot, value) in erased.rows {
        let Some(lane) = modes.of(table_of(&key)).lane(branch) else {
            continue;
        };
        // The merge still checks the rights of the row's previous writer.
        let writer = store
            .get(&lane.key(&key), slot)?
            .and_then(|value| Writer::of(&value));
        let mut own = BranchStore::new(store, branch, modes, 0);
        own.set(StoreMode::WriteAs(writer.unwrap_or_default()));
        match value {
            Some(value) => own.write(&key, slot, RowWrite::Put(value))?,
            None => own.write(&key, slot, RowWrite::Delete)?,
        }
    }
    Ok(())
}
