//! The mover's steps that only a repartitioning has: its record, and its switch of all tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;

use super::mover::{Goal, Mover, STEP_TIMEOUT, Switch, ended};
use super::record::Record;
use super::{EXCLUSIVE, bounds};
use kernel_base::error::{Error, Result};
use kernel_replication::txn::messages::schema_version_key;
use kernel_sql::catalog::{Catalog, Growth, Layout, Sequence};
use kernel_sql::exec::sequences::sequence_key;
use kernel_sql::schema::{Copies, Uncommitted, commit_rows, moving_sequences, switch_to_copies};

impl Mover<'_> {
    pub(super) fn require_new_replicas(&self, growth: Growth) -> Result<()> {
        let topology = self.job.cluster.placement.topology();
        if topology.has_replicas_of(self.layout.partitions + 1..=growth.partitions) {
            return Ok(());
        }
        let message = "the new partitions do not have all their replicas yet";
        Err(Error::retry(sqlstate::CANNOT_CONNECT_NOW, message))
    }

    pub(super) async fn record_obstacle(
        &self,
        growth: Growth,
        obstacle: &Option<String>,
    ) -> Result<()> {
        if let Some(obstacle) = obstacle {
            tracing::info!("repartitioning: {obstacle}");
        }
        let change = |record: &mut Record| {
            record.obstacle.clone_from(obstacle);
            Ok(())
        };
        self.change_record(growth, change).await
    }

    async fn change_record(
        &self,
        growth: Growth,
        change: impl FnOnce(&mut Record) -> Result<()>,
    ) -> Result<()> {
        let mut txn = self.job.txns.begin(0);
        let bounds = bounds(STEP_TIMEOUT);
        let record = Record::lock(&txn, growth, &bounds).await?;
        let mut record = record.ok_or_else(ended)?;
        change(&mut record)?;
        record.write(&mut txn)?;
        txn.commit(&[], &bounds).await?;
        self.copies.borrow_mut().extend(record.copies());
        Ok(())
    }

    /// Gives each of these storage ids a copy.
    pub(super) async fn provide_copies(&self, mut ids: BTreeSet<u32>) -> Result<()> {
        ids.retain(|id| !self.copies.borrow().contains_key(id));
        match self.goal {
            Goal::Growth(growth) if !ids.is_empty() => {
                let add = |record: &mut Record| record.add(ids.into_iter());
                self.change_record(growth, add).await
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn provide_all_copies(&self, catalog: &Catalog, growth: Growth) -> Result<()> {
        let sequences = moving_sequences(catalog, self.layout.partitions, growth.partitions);
        let tables = catalog.all_tables().map(|table| table.id);
        let ids = tables.chain(sequences.iter().map(|sequence| sequence.id));
        self.provide_copies(ids.collect()).await
    }

    pub(super) async fn commit_growth(&self, mut switch: Switch, growth: Growth) -> Result<()> {
        let record = Record::lock(&switch.txn, growth, &switch.bounds).await?;
        let copies = record.ok_or_else(ended)?.copies();
        Record::delete(&mut switch.txn);
        let catalog = Arc::clone(&switch.catalog);
        let has_row_ids = |id: u32| catalog.table_by_id(id).is_some_and(|t| t.hidden_row_id);
        let mut with_row_ids = copies.clone();
        with_row_ids.retain(|id, _| has_row_ids(*id));
        self.copy_row_ids(&mut switch, &with_row_ids, 0).await?;
        let partitions = growth.partitions;
        let sequences = moving_sequences(&catalog, self.layout.partitions, partitions);
        self.copy_sequences(&mut switch, &sequences, &copies, partitions)
            .await?;
        let layout = Layout {
            partitions,
            growth: None,
            ..self.layout
        };
        let mut change = Uncommitted::with_layout(&catalog, layout)?;
        switch_to_copies(&mut change, &sequences, &copies)?;
        let mut rows = commit_rows(&change, &catalog, switch.version_row.as_deref(), 0)?;
        // A version row that lists no changes makes every partition refuse all older plans.
        rows.version_row = Bytes::copy_from_slice(&rows.version.to_be_bytes());
        for group in self.layout.partitions + 1..=partitions {
            let row = Some(rows.version_row.clone());
            switch.txn.write(group, schema_version_key(), row);
        }
        rows.summary = Some(format!("repartitioned to {partitions} partitions"));
        self.job.commit_layout(switch.txn, rows).await
    }

    /// Locks the row of each sequence, and writes it to its new partition under its new id.
    async fn copy_sequences(
        &self,
        switch: &mut Switch,
        sequences: &[Arc<Sequence>],
        copies: &Copies,
        partitions: u32,
    ) -> Result<()> {
        let Switch { txn, bounds, .. } = switch;
        let mut sorted = sequences.to_vec();
        sorted.sort_by_key(|sequence| sequence.slot());
        for same_slot in sorted.chunk_by(|a, b| a.slot() == b.slot()) {
            let slot = u32::from(same_slot[0].slot());
            let keys = same_slot.iter().map(|sequence| sequence_key(sequence.id));
            let group = slot % self.layout.partitions + 1;
            txn.lock(group, keys.collect(), Vec::new(), EXCLUSIVE, bounds)
                .await?;
            // The stored rows may hold ceilings, which would leave gaps.
            let exact = same_slot.iter().map(|sequence| {
                let key = sequence_key(sequence.id);
                let deadline = bounds.end().into();
                self.job
                    .cluster
                    .sequence_row(key, sequence.slot(), deadline)
            });
            for (sequence, row) in same_slot.iter().zip(try_join_all(exact).await?) {
                let copy = copies.get(&sequence.id).ok_or_else(ended)?;
                txn.write(slot % partitions + 1, sequence_key(*copy), row);
            }
        }
        Ok(())
    }
}
