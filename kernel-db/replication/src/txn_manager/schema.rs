//! The locks and the commit of a schema change. Nothing here knows SQL.
//!
//! * A table lock is a distributed reader-writer lock. A writer of rows shares the table's lock key
//!   in one partition. A schema change takes that key in all partitions, and only then the table's
//!   key range. So a writer that has begun can finish, and later ones queue. The range lock stops
//!   single-partition transactions, which take no locks. For a table with a home, both sides use
//!   only that partition.
//! * Objects and names are locked in the system group.
//! * The lock on the system group's version row orders the commits. Each writes the next version
//!   row there and to the partitions that it concerns, so a table's rows and its partition's version
//!   always change together.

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
            let injected = &self.manager.config.injected;
            let is_misplaced = injected.is(InjectedBug::TableLockedOutsideHome);
            for (home, tables) in self.manager.by_home(tables) {
                let home = home.map(|home| if is_misplaced { 1 } else { home });
                let groups = home.map_or_else(|| self.partition_groups(), |home| vec![home]);
                self.lock_tables_in(&groups, &tables, lock, bounds).await?;
            }
            Ok(())
        })
    }

    /// `groups` have all keys of the tables.
    async fn lock_tables_in(
        &self,
        groups: &[u32],
        tables: &[u32],
        lock: RowLock,
        bounds: &Bounds,
    ) -> Result<()> {
        let keys: Vec<Bytes> = tables.iter().map(|table| table_lock_key(*table)).collect();
        let injected = self
            .manager
            .config
            .injected
            .is(InjectedBug::TableLockedInOnePartition);
        if lock.mode == LockMode::Update && !injected {
            self.lock_in(groups, &keys, &[], lock, bounds).await?;
        } else {
            let shared = RowLock {
                mode: LockMode::KeyShare,
                ..lock
            };
            self.lock(groups[0], keys, Vec::new(), shared, bounds)
                .await?;
        }
        self.holds.note(tables, 0);
        if lock.mode == LockMode::KeyShare {
            return Ok(());
        }
        let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
        let range = |&table: &u32| Span::range(start(table), start(table + 1));
        let ranges: Vec<Span> = tables.iter().map(range).collect();
        self.lock_in(groups, &[], &ranges, lock, bounds).await
    }

    /// Locks the version rows of all groups, and returns the system group's.
    pub async fn lock_version(&self, bounds: &Bounds) -> Result<Option<Bytes>> {
        let row = self.lock_system_version(bounds).await?;
        let groups = self.partition_groups();
        self.lock_version_in(&groups, bounds).await?;
        Ok(row)
    }

    /// Waits for this transaction's turn to commit a schema change. Returns the current version row.
    pub async fn lock_system_version(&self, bounds: &Bounds) -> Result<Option<Bytes>> {
        let keys = vec![schema_version_key()];
        let row = self.lock(self.system_group(), keys, Vec::new(), EXCLUSIVE, bounds);
        Ok(row.await?.pop().flatten())
    }

    /// Locks the version rows of some partitions. The system group's must be locked already.
    pub async fn lock_version_in(&self, groups: &[u32], bounds: &Bounds) -> Result<()> {
        let key = [schema_version_key()];
        self.lock_in(groups, &key, &[], EXCLUSIVE, bounds).await
    }

    /// Adds the next version row of all groups and the system group's `writes` to the commit.
    pub fn write_schema(&mut self, version_row: &Bytes, writes: Vec<(Bytes, Option<Bytes>)>) {
        self.write_schema_in(&self.partition_groups(), version_row, writes);
    }

    /// As `write_schema`. Of the partitions, only `groups` get the version row.
    pub fn write_schema_in(
        &mut self,
        groups: &[u32],
        version_row: &Bytes,
        writes: Vec<(Bytes, Option<Bytes>)>,
    ) {
        let system = self.system_group();
        self.write(system, schema_version_key(), Some(version_row.clone()));
        for &group in groups.iter().filter(|group| **group != system) {
            self.write(group, schema_version_key(), Some(version_row.clone()));
        }
        for (key, value) in writes {
            self.write(system, key, value);
        }
    }

    /// The first group. In the simulator it is also a partition.
    fn system_group(&self) -> u32 {
        *self.manager.config.groups.start()
    }

    fn partition_groups(&self) -> Vec<u32> {
        (1..=self.manager.partitions()).collect()
    }

    async fn lock_in(
        &self,
        groups: &[u32],
        keys: &[Bytes],
        ranges: &[Span],
        lock: RowLock,
        bounds: &Bounds,
    ) -> Result<()> {
        let one = |group| self.lock(group, keys.to_vec(), ranges.to_vec(), lock, bounds);
        try_join_all(groups.iter().copied().map(one))
            .await
            .map(drop)
    }
}
