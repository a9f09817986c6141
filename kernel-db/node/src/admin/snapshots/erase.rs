//! Erases people's values inside the snapshots, for `dbos forget`.
//!
//! The erasure runs over a snapshot's rows and catalogue, as it does after the restore of a backup.
//! Its writes become [amendments](Amendment). The purge that follows removes the replaced versions.

use std::sync::Arc;

use tokio::time::Instant;

use super::NamedSnapshots;
use crate::admin::steps::on_thread;
use crate::cluster::{Kept, KeptList};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Budget;
use kernel_host::peers::placement::SYSTEM;
use kernel_replication::txn_manager::Explicit;
use kernel_sql::admin::Erasure;
use kernel_sql::catalog::{PG_TEMP, Table, oid};
use kernel_sql::quote::qualified;
use kernel_sql::schema::erase_in_snapshot;
use kernel_storage::Amendment;

impl NamedSnapshots {
    /// The first whole moment after the stamp `after`.
    pub async fn next_whole(&self, after: u64, deadline: Instant) -> Result<Option<Kept>> {
        let list = self.snapshots.kept(deadline).await?;
        list.require_stamps()?;
        let later = |kept: &&Kept| kept.is_whole && kept.stamp > Some(after);
        Ok((list.moments.iter().filter(later))
            .min_by_key(|kept| kept.stamp)
            .cloned())
    }

    pub async fn erase(&self, kept: &Kept, erasures: &[Erasure], deadline: Instant) -> Result<()> {
        let ts = kept.stamp.unwrap_or(0);
        let amendments = self.amendments(kept, erasures, deadline).await;
        let change = |list: &mut KeptList, txn: &mut Explicit| {
            // A snapshot that was removed meanwhile needs nothing, and may have failed the read.
            let Some(current) = list.at(ts).filter(|own| own.is_whole) else {
                return Ok(());
            };
            if current.erasures != kept.erasures {
                let message = "another erasure has changed the snapshot";
                return Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message));
            }
            let amendments = amendments.as_ref().map_err(Error::clone)?;
            let count = kept.erasures + u64::from(!amendments.is_empty());
            for (group, amendment) in amendments {
                let (key, value) = amendment.to_row(count);
                txn.write(*group, key, Some(value));
            }
            let same = list.moments.iter_mut().filter(|own| own.stamp == Some(ts));
            same.for_each(|own| own.erasures = count);
            Ok(())
        };
        self.snapshots.change_kept(deadline, change).await
    }

    /// The database and the name of each table that the moment at `stamp` holds without marks, and
    /// that was dropped since. It may have had marks in between, but `erasures` do not list them.
    pub async fn unsearched(
        &self,
        stamp: u64,
        erasures: &[Erasure],
        deadline: Instant,
    ) -> Result<Vec<[String; 2]>> {
        let list = self.snapshots.kept(deadline).await?;
        let Some(kept) = list.at(stamp) else {
            return Ok(Vec::new());
        };
        let then = self.snapshots.catalog_of(kept, deadline).await?;
        let now = self.schema.catalog();
        let is_dropped = |id| now.table_by_oid(id).is_none();
        let has_marks = |table: &Table| {
            let mut marked = erasures.iter().flat_map(|erasure| &erasure.tables);
            table.personal.is_some()
                || marked.any(|mark| {
                    // A migration may have replaced the table by another of the same name.
                    let is_replaced = mark.name == qualified(&table.schema, &table.name)
                        && table.column(&mark.subject.1).is_some();
                    is_replaced
                        || mark.oid == oid::table(table)
                            && table.position_of(mark.subject.0).is_some()
                })
        };
        let tables = then.all_tables().filter(|table| {
            !has_marks(table) && is_dropped(table.object_id()) && !table.schema.starts_with(PG_TEMP)
        });
        let named = tables.filter_map(|table| {
            let database = then.object(then.database_of(&table.meta)?)?;
            Some([
                database.name().to_owned(),
                qualified(&table.schema, &table.name),
            ])
        });
        Ok(named.collect())
    }

    /// Each with its group.
    async fn amendments(
        &self,
        kept: &Kept,
        erasures: &[Erasure],
        deadline: Instant,
    ) -> Result<Vec<(u32, Amendment)>> {
        let erasures = erasures.to_vec();
        let (ts, snapshots) = (kept.stamp.unwrap_or(0), &self.snapshots);
        let then = snapshots.catalog_of(kept, deadline).await?;
        let partitions = snapshots.partitions_in(&then);
        let groups: Vec<u32> = (1..=partitions).collect();
        let mut store = snapshots
            .open(&groups, ts, Arc::default(), deadline)
            .await?;
        store.route_among(partitions);
        let mut env = self.cluster.txn_env(None);
        (env.partitions, env.budget) = (partitions, Budget::until(Arc::default()));
        self.schema.refresh(deadline).await?;
        let now = self.schema.catalog();
        let erased =
            on_thread(move || erase_in_snapshot((&then, &now), &erasures, &mut store, &mut env));
        let erased = erased.await?;
        let mut all = Vec::new();
        for (key, value) in erased.objects {
            let value = Some(value);
            all.push((SYSTEM, Amendment { ts, key, value }));
        }
        for (key, slot, value) in erased.rows {
            let owner = slot.map(|slot| u32::from(slot) % partitions + 1);
            let groups = owner.map_or(1..=partitions, |group| group..=group);
            let amendment = Amendment { ts, key, value };
            all.extend(groups.map(|group| (group, amendment.clone())));
        }
        Ok(all)
    }
}
