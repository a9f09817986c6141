//! The locks and the commit of a schema change. Nothing here knows SQL.
//!
//! * A table lock is a distributed reader-writer lock. A writer of rows shares the table's lock key
//!   in one partition. A schema change takes that key in all partitions, and only then the table's
//!   key range. So a writer that has begun can finish, and later ones queue. The range lock stops
//!   single-partition transactions, which take no locks.
//! * Objects and names are locked in the system group.
//! * The lock on the system group's version row orders the commits. Each writes the next version
//!   row to every group, so a partition's rows and its version always change together.

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::future::try_join_all;

use super::{Bounds, Explicit};
use crate::txn::messages::{LockMode, Span, WaitPolicy, schema_version_key, table_lock_key};
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::transaction::RowLock;

pub(super) const EXCLUSIVE: RowLock = RowLock {
    mode: LockMode::Update,
    wait: WaitPolicy::Wait,
};

impl Explicit {
    /// Locks objects or names of the catalogue.
    pub async fn lock_names(&self, keys: Vec<Bytes>, lock: RowLock, bounds: &Bounds) -> Result<()> {
        let locked = self.lock(self.system_group(), keys, Vec::new(), lock, bounds);
        locked.await.map(drop)
    }

    /// `KeyShare` excludes schema changes, `Share` also writers, and `Update` all other lockers.
    pub fn lock_tables<'a>(
        &'a self,
        tables: &'a [u32],
        lock: RowLock,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let keys: Vec<Bytes> = tables.iter().map(|table| table_lock_key(*table)).collect();
            let injected = self
                .manager
                .config
                .injected
                .is(InjectedBug::TableLockedInOnePartition);
            if lock.mode == LockMode::Update && !injected {
                self.lock_everywhere(&keys, &[], lock, bounds).await?;
            } else {
                let shared = RowLock {
                    mode: LockMode::KeyShare,
                    ..lock
                };
                self.lock(1, keys, Vec::new(), shared, bounds).await?;
            }
            self.holds.note(tables, 0);
            if lock.mode == LockMode::KeyShare {
                return Ok(());
            }
            let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
            let range = |&table: &u32| Span::range(start(table), start(table + 1));
            let ranges: Vec<Span> = tables.iter().map(range).collect();
            self.lock_everywhere(&[], &ranges, lock, bounds).await
        })
    }

    /// Waits for this transaction's turn to commit a schema change. Returns the current version row.
    pub async fn lock_version(&self, bounds: &Bounds) -> Result<Option<Bytes>> {
        let key = [schema_version_key()];
        let row = self.lock(
            self.system_group(),
            key.to_vec(),
            Vec::new(),
            EXCLUSIVE,
            bounds,
        );
        let row = row.await?.pop().flatten();
        self.lock_everywhere(&key, &[], EXCLUSIVE, bounds).await?;
        Ok(row)
    }

    /// Adds the next version row and the system group's `writes` to the commit.
    pub fn write_schema(&mut self, version_row: &Bytes, writes: Vec<(Bytes, Option<Bytes>)>) {
        for group in self.system_group()..=self.manager.partitions() {
            self.write(group, schema_version_key(), Some(version_row.clone()));
        }
        for (key, value) in writes {
            self.write(self.system_group(), key, value);
        }
    }

    /// The first group. In the simulator it is also a partition.
    fn system_group(&self) -> u32 {
        *self.manager.config.groups.start()
    }

    async fn lock_everywhere(
        &self,
        keys: &[Bytes],
        ranges: &[Span],
        lock: RowLock,
        bounds: &Bounds,
    ) -> Result<()> {
        let one = |group| self.lock(group, keys.to_vec(), ranges.to_vec(), lock, bounds);
        let groups = 1..=self.manager.partitions();
        try_join_all(groups.map(one)).await.map(drop)
    }
}
