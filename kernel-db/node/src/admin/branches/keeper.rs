//! The leader of the registry's partition looks after all branches. Every step may be repeated.

use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::{BRIEF, BranchJobs};
use crate::cluster::{MAINTENANCE_TIMEOUT, Reach};
use kernel_base::branch::Branch;
use kernel_base::branch::registry::{HOME, Kind, Record};
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, Store};
use kernel_host::clock::wall_us;
use kernel_host::tasks::{join_all, try_join_all};
use kernel_replication::txn_manager::gone;
use kernel_sql::schema::{SchemaWork, decode};
use kernel_storage::StateSnapshot;

const HOME_GROUP: u32 = 1;
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// An open transaction in one branch must not hold up the work for the others.
const LOCK_WAIT: Duration = Duration::from_secs(1);
/// A large delta is dropped without history, so this waits until its readers have been disconnected.
const READERS_END_US: i64 = 30_000_000;
const BRANCHES_AT_ONCE: usize = 32;

fn deadline() -> Instant {
    Instant::now() + MAINTENANCE_TIMEOUT
}

impl BranchJobs {
    /// Runs until the node stops.
    pub async fn run(self: Rc<Self>) {
        loop {
            kernel_host::metronome::pause(POLL_INTERVAL).await;
            if self.cluster.event_loop.leads(HOME_GROUP)
                && let Err(error) = self.poll().await
            {
                tracing::warn!("could not maintain the branches: {error}");
            }
        }
    }

    /// From the replica here, which may lag a little.
    fn rows_here(&self, kind: Kind) -> Result<Vec<Bytes>> {
        let store = self.cluster.event_loop.store(HOME_GROUP).ok_or_else(gone)?;
        let ((from, to), mut rows) = (kind.bounds(), Vec::new());
        store.scan(&from, &to, false, 1 << 16, &mut rows)?;
        Ok(rows.into_iter().map(|(_, row)| row.value).collect())
    }

    fn records_here(&self, kind: Kind) -> Result<Vec<Record>> {
        self.rows_here(kind)?
            .iter()
            .map(|row| Record::from_bytes(row))
            .collect()
    }

    async fn poll(&self) -> Result<()> {
        let (open, now) = (self.records_here(Kind::Open)?, wall_us());
        let mut old = open.clone();
        old.retain(|record| now - record.created_us > BRIEF.as_micros() as i64);
        self.pin_all(&old, deadline()).await?;
        let expired = open
            .iter()
            .filter(|record| record.expires_us <= now)
            .cloned();
        // One that is in use stays until the next poll.
        join_all(
            expired
                .take(8 * BRANCHES_AT_ONCE)
                .map(|record| self.expire(record, now)),
        )
        .await;
        self.delete_ended(self.records_here(Kind::Ended)?, now - READERS_END_US)
            .await?;
        self.enforce_sizes(&open).await
    }

    async fn expire(&self, record: Record, now: i64) -> Result<()> {
        let (name, limits) = (
            record.name.clone(),
            (Reach::Registry, Instant::now() + LOCK_WAIT),
        );
        let ended = self.schema.branches.transact(limits, move |store, _| {
            store.get_to_write(&Record::key(&record.name), HOME)?;
            record
                .branch
                .fence(store)
                .and_then(|()| record.end(now, store))
        });
        ended
            .await
            .inspect(|()| tracing::info!(name, "a branch has expired"))
    }

    /// Frees the pins, the deltas and then the numbers. A large delta must have ended before `due_us`.
    pub(super) async fn delete_ended(&self, ended: Vec<Record>, due_us: i64) -> Result<()> {
        if ended.is_empty() {
            return Ok(());
        }
        let ids: HashSet<u64> = ended.iter().map(|record| record.branch.id).collect();
        (self
            .named
            .drop_where(|kept| kept.is_branch && ids.contains(&kept.id)))
        .await?;
        for some in ended.chunks(BRANCHES_AT_ONCE) {
            let deleted = some
                .iter()
                .map(|own| self.delete_delta(own.branch, own.expires_us < due_us));
            let deleted = Vec::from_iter(try_join_all(deleted).await?.into_iter().flatten());
            let freed = self.schema.branches.transact(
                (Reach::Registry, deadline()),
                move |store, mut budget| {
                    budget.leave_event_loop()?;
                    deleted
                        .iter()
                        .try_for_each(|branch| free_number(*branch, store))
                },
            );
            freed.await?;
        }
        Ok(())
    }

    /// Returns the branch if nothing is left of it.
    async fn delete_delta(&self, branch: Branch, may_drop: bool) -> Result<Option<Branch>> {
        let delete = async |group| {
            let work = SchemaWork::DeleteBranch {
                number: branch.number,
                may_drop,
            };
            decode::<bool>(&self.schema.work(group, work, deadline()).await?)
        };
        let done = try_join_all((1..=branch.partitions).map(delete)).await?;
        Ok((!done.contains(&false)).then_some(branch))
    }

    /// Marks the branches that may not grow. Only a branch that is in use can change its size.
    async fn enforce_sizes(&self, open: &[Record]) -> Result<()> {
        let mut full = self.rows_here(Kind::Marker)?;
        full.retain(|marker| marker.last() == Some(&1));
        let catalog = self.schema.catalog();
        let is_over_quota = |record: &Record| {
            (catalog.quota_holder(record.owner)).is_some_and(|role| role.quotas.is_storage_full())
        };
        if full.is_empty()
            && self.rows_here(Kind::Reader)?.is_empty()
            && !open.iter().any(is_over_quota)
        {
            return Ok(());
        }
        let sizes = self.status.branch_sizes().await;
        for record in open {
            let branch = record.branch;
            let is_full = is_over_quota(record)
                || sizes.of(branch) > self.cluster.config.transaction_bytes_max;
            if is_full
                != full
                    .iter()
                    .any(|marker| branch.check_marker(Some(marker)).is_ok())
            {
                let limits = (Reach::Registry, Instant::now() + LOCK_WAIT);
                // The next poll repeats what fails here.
                let _ = self
                    .schema
                    .branches
                    .transact(limits, move |store, _| mark(branch, is_full, store))
                    .await;
            }
        }
        Ok(())
    }
}

fn mark(branch: Branch, is_full: bool, store: &mut dyn Store) -> Result<()> {
    store.announce(
        Purpose::Write,
        &Vec::from_iter(branch.slots().map(|slot| branch.marker(slot))),
        &[],
    )?;
    branch.hold(0, store)?;
    branch.write_markers(is_full, store)
}

fn free_number(branch: Branch, store: &mut dyn Store) -> Result<()> {
    let key = Kind::Ended.key_of(branch, &[]);
    let record = store
        .get_to_write(&key, HOME)?
        .map(|row| Record::from_bytes(&row));
    if record
        .transpose()?
        .is_none_or(|record| record.branch != branch)
    {
        return Ok(());
    }
    for kind in [Kind::Mark, Kind::Object, Kind::Reader] {
        for (key, _) in kind.rows_of(branch, store)? {
            store.delete(&key, HOME)?;
        }
    }
    store.delete(&key, HOME)
}
