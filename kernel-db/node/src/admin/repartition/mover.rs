//! The system group's leader copies the tables, and switches to the copies.
//!
//! All progress is in rows, so the next leader continues, and a deposed one does no harm.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use super::record::Record;
use super::{EXCLUSIVE, bounds, lock_layout, slot_copy};
use kernel_base::error::{Error, Result};
use kernel_host::peers::placement::SYSTEM;
use kernel_replication::txn::messages::{Write, schema_version_key, user_table_of};
use kernel_replication::txn_manager::{Bounds, Copied, Explicit, SlotCopy, may_pass};
use kernel_sql::catalog::{Catalog, Growth, Layout};

use super::Repartitioning;
use kernel_sql::schema::{
    Copies, Uncommitted, commit_rows, copy_of, counter_key, switch_to_copies,
};

/// Between two looks at the catalogue, and after a step that has failed.
const IDLE: Duration = Duration::from_millis(200);
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
const STEPS_AT_ONCE: usize = 16;
/// The longest pause between two rounds of steps.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// An attempt to switch waits this long for a lock. Writers wait behind it meanwhile.
const LOCK_WAIT: Duration = Duration::from_secs(1);
/// After this many attempts it waits three times as long, and wins its deadlocks.
const PATIENT_ATTEMPTS: u32 = 3;
/// For the last steps of the copy, during which all writers wait.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// The time between two attempts doubles up to this.
const ATTEMPT_INTERVAL_MAX: Duration = Duration::from_secs(16);

struct Mover<'a> {
    job: &'a Repartitioning,
    layout: Layout,
    growth: Growth,
    copy: SlotCopy,
    /// The part of the record that has been read. The record only grows.
    copies: RefCell<Copies>,
}

impl Repartitioning {
    /// Runs the mover whenever the catalogue has a goal, until the node stops.
    pub async fn run(self: Rc<Self>) {
        loop {
            kernel_host::metronome::pause(IDLE).await;
            let layout = self.layout();
            if let Some(growth) = layout.growth {
                let mover = Mover {
                    job: &self,
                    layout,
                    growth,
                    copy: slot_copy(layout, growth),
                    copies: RefCell::default(),
                };
                mover.run().await;
            }
        }
    }
}

impl Mover<'_> {
    async fn run(&self) {
        let job = self.job;
        let (mut attempts, mut next_attempt, mut reported) = (0, Instant::now(), None);
        while job.cluster.event_loop.leads(SYSTEM) && job.layout() == self.layout {
            let obstacle = match self.round().await {
                Ok(Copied::Nearly | Copied::All) if Instant::now() >= next_attempt => {
                    let Err(error) = self.switch(attempts).await else {
                        return;
                    };
                    let interval = Duration::from_secs(1 << attempts.min(8));
                    next_attempt = Instant::now() + interval.min(ATTEMPT_INTERVAL_MAX);
                    attempts += 1;
                    Some(format!("cannot switch yet: {}", error.message()))
                }
                Ok(Copied::Nearly | Copied::All) => {
                    sleep(IDLE / 4).await;
                    continue;
                }
                Ok(_) if attempts > 0 => continue,
                Ok(_) => None,
                Err(error) => {
                    sleep(IDLE).await;
                    Some(error.message().to_string())
                }
            };
            if reported.as_ref() != Some(&obstacle) && self.report(&obstacle).await.is_ok() {
                reported = Some(obstacle);
            }
        }
    }

    async fn report(&self, obstacle: &Option<String>) -> Result<()> {
        if let Some(obstacle) = obstacle {
            tracing::info!("repartitioning: {obstacle}");
        }
        let change = |record: &mut Record| {
            record.obstacle.clone_from(obstacle);
            Ok(())
        };
        self.change_record(change).await
    }

    async fn change_record(&self, change: impl FnOnce(&mut Record) -> Result<()>) -> Result<()> {
        let (mut txn, bounds) = (self.job.txns.begin(0), bounds(STEP_TIMEOUT));
        let record = Record::lock(&txn, self.growth, &bounds).await?;
        let mut record = record.ok_or_else(ended)?;
        change(&mut record)?;
        record.write(&mut txn)?;
        txn.commit(&[], &bounds).await?;
        self.copies.borrow_mut().extend(record.copies());
        Ok(())
    }

    /// One step in each partition, and the pause for the pace. Returns the least progress.
    async fn round(&self) -> Result<Copied> {
        let topology = self.job.cluster.placement.topology();
        if !topology.has_replicas_of(self.layout.partitions + 1..=self.growth.partitions) {
            let message = "the new partitions do not have all their replicas yet";
            return Err(Error::retry(sqlstate::CANNOT_CONNECT_NOW, message));
        }
        let began = Instant::now();
        let steps = stream::iter(1..=self.copy.sources).map(|group| self.step(group));
        // A step must not be dropped in its commit, so all of them end before an error counts.
        let steps: Vec<_> = steps.buffer_unordered(STEPS_AT_ONCE).collect().await;
        let steps: Vec<Copied> = steps.into_iter().collect::<Result<_>>()?;
        let least = steps.into_iter().min().unwrap_or(Copied::All);
        if least == Copied::Scanning {
            let pace = self.growth.pace;
            sleep((began.elapsed() * (100 - pace) / pace).min(PAUSE_MAX)).await;
        }
        Ok(least)
    }

    async fn step(&self, group: u32) -> Result<Copied> {
        let relocate = async |writes| self.relocate(writes).await;
        let (txns, bounds) = (&self.job.txns, bounds(STEP_TIMEOUT));
        match txns.copy_step(&self.copy, group, &relocate, &bounds).await {
            Err(error) if may_pass(&error) => Ok(Copied::Behind),
            result => result,
        }
    }

    async fn relocate(&self, writes: Vec<Write>) -> Result<Vec<(u32, Write)>> {
        // The keys may belong to a table or an index that was created a moment ago.
        let deadline = Instant::now() + STEP_TIMEOUT;
        self.job.schema.refresh(deadline).await?;
        let catalog = self.job.schema.catalog();
        let tables = writes.iter().filter_map(|write| user_table_of(&write.key));
        let mut tables: BTreeSet<u32> = tables.collect();
        tables.retain(|id| catalog.table_by_id(*id).is_some());
        self.provide_copies(tables).await?;
        let (copies, partitions) = (self.copies.borrow(), self.growth.partitions);
        let mut relocated = Vec::with_capacity(writes.len());
        for Write { key, value } in writes {
            let Some((key, slot)) = copy_of(&catalog, &copies, &key, value.as_deref())? else {
                continue;
            };
            let owner = slot.map(|slot| u32::from(slot) % partitions + 1);
            // A deletion without a slot goes to all partitions.
            let groups = owner.map_or(1..=partitions, |group| group..=group);
            let write = Write { key, value };
            relocated.extend(groups.map(|group| (group, write.clone())));
        }
        Ok(relocated)
    }

    async fn provide_copies(&self, mut tables: BTreeSet<u32>) -> Result<()> {
        tables.retain(|id| !self.copies.borrow().contains_key(id));
        match tables.is_empty() {
            true => Ok(()),
            false => (self.change_record(|record| record.add(tables.into_iter()))).await,
        }
    }

    /// One attempt at the schema change that ends the repartitioning.
    async fn switch(&self, attempts: u32) -> Result<()> {
        let job = self.job;
        let (mut txn, lock_wait) = match attempts < PATIENT_ATTEMPTS {
            true => (job.txns.begin(0), LOCK_WAIT),
            false => (job.txns.begin_oldest(), 3 * LOCK_WAIT),
        };
        let brief = Bounds {
            lock_wait: Some(lock_wait),
            ..bounds(STEP_TIMEOUT)
        };
        let began = Instant::now();
        let version_row = self.stop_writers(&txn, &brief).await?;
        let catalog = job.schema.catalog();
        let tables = catalog.all_tables().map(|table| table.id);
        self.provide_copies(tables.collect()).await?;
        let (relocate, drain) = (
            async |writes| self.relocate(writes).await,
            bounds(DRAIN_TIMEOUT),
        );
        (job.txns.drain_copy(&self.copy, &relocate, &drain)).await?;
        txn.end_copy(&self.copy, &brief).await?;
        let record = Record::lock(&txn, self.growth, &brief).await?;
        let copies = record.ok_or_else(ended)?.copies();
        Record::delete(&mut txn);
        self.copy_row_ids(&mut txn, &catalog, &copies, &brief)
            .await?;
        let partitions = self.growth.partitions;
        let layout = Layout {
            partitions,
            growth: None,
            ..self.layout
        };
        let mut change = Uncommitted::with_layout(&catalog, layout)?;
        switch_to_copies(&mut change, &copies)?;
        let mut rows = commit_rows(&change, &catalog, version_row.as_deref(), 0)?;
        // A version row that lists no changes makes every partition refuse all older plans.
        rows.version_row = Bytes::copy_from_slice(&rows.version.to_be_bytes());
        for group in self.layout.partitions + 1..=partitions {
            txn.write(group, schema_version_key(), Some(rows.version_row.clone()));
        }
        rows.summary = Some(format!("repartitioned to {partitions} partitions"));
        job.commit_layout(txn, rows).await?;
        tracing::info!(partitions, took = ?began.elapsed(), "repartitioned");
        Ok(())
    }

    /// Takes the locks of the switch, and returns the version row. Afterwards the catalogue is the
    /// newest, and stays so.
    async fn stop_writers(&self, txn: &Explicit, bounds: &Bounds) -> Result<Option<Bytes>> {
        let job = self.job;
        let check = || match job.schema.catalog().unfinished_indexes().is_empty() {
            _ if job.layout() != self.layout => Err(ended()),
            true => Ok(()),
            false => Err(Error::retry(
                sqlstate::LOCK_NOT_AVAILABLE,
                "an index is being built",
            )),
        };
        check()?;
        let locked = async {
            lock_layout(txn, bounds).await?;
            txn.freeze(&self.copy, bounds).await?;
            txn.lock_version(bounds).await
        };
        let version_row = locked.await.map_err(|error| match error.sqlstate() {
            sqlstate::LOCK_NOT_AVAILABLE | sqlstate::DEADLOCK_DETECTED => Error::retry(
                sqlstate::LOCK_NOT_AVAILABLE,
                "open transactions hold locks on tables",
            ),
            _ => error,
        })?;

        job.schema.refresh(bounds.end().into()).await?;
        check().map(|()| version_row)
    }

    /// Every partition continues above the hidden row ids of all, because it may get rows of any.
    async fn copy_row_ids(
        &self,
        txn: &mut Explicit,
        catalog: &Catalog,
        copies: &Copies,
        bounds: &Bounds,
    ) -> Result<()> {
        let tables = catalog.all_tables().filter(|table| table.hidden_row_id);
        let tables: Vec<u32> = tables.map(|table| table.id).collect();
        if tables.is_empty() {
            return Ok(());
        }
        let keys: Vec<Bytes> = tables.iter().map(|id| counter_key(*id)).collect();
        let read = |group| txn.lock(group, keys.clone(), Vec::new(), EXCLUSIVE, bounds);
        let reads = stream::iter(1..=self.copy.sources).map(read);
        let counters: Vec<_> = reads.buffer_unordered(STEPS_AT_ONCE).try_collect().await?;
        for (index, table) in tables.iter().enumerate() {
            // A counter is a big-endian number.
            let highest = counters.iter().filter_map(|rows| rows[index].clone()).max();
            if let (Some(highest), Some(copy)) = (highest, copies.get(table)) {
                for group in 1..=self.growth.partitions {
                    txn.write(group, counter_key(*copy), Some(highest.clone()));
                }
            }
        }
        Ok(())
    }
}

fn ended() -> Error {
    Error::retry(sqlstate::LOCK_NOT_AVAILABLE, "the repartitioning has ended")
}
