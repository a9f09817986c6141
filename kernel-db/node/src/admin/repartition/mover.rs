//! The system group's leader copies the tables, and switches to the copies.
//!
//! All progress is in rows, so the next leader continues, and a deposed one does no harm.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use super::{AMEND, EXCLUSIVE, Repartitioning, bounds, lock_layout, slot_copy};
use kernel_base::error::{Error, Result};
use kernel_host::peers::placement::SYSTEM;
use kernel_replication::txn::messages::{Write, user_table_of};
use kernel_replication::txn_manager::{Bounds, Copied, Explicit, SlotCopy, may_pass};
use kernel_sql::catalog::{Catalog, Growth, Key, Layout, Table, TableMove};
use kernel_sql::schema::{Copies, catalog_lock_key, copy_of, counter_key};

/// Between two looks at the catalogue, and after a step that has failed.
const IDLE: Duration = Duration::from_millis(200);
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(10);
const STEPS_AT_ONCE: usize = 16;
/// The longest pause between two rounds of steps.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The percentage of the time in which the copy of one table works. A statement waits for it.
const TABLE_PACE: u32 = 50;
/// An attempt to switch waits this long for a lock. Writers wait behind it meanwhile.
const LOCK_WAIT: Duration = Duration::from_secs(1);
/// After this many attempts it waits three times as long, and wins its deadlocks.
const PATIENT_ATTEMPTS: u32 = 3;
/// For the last steps of the copy, during which all writers wait.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// The time between two attempts doubles up to this.
const ATTEMPT_INTERVAL_MAX: Duration = Duration::from_secs(16);

#[derive(Clone, Copy)]
pub(super) enum Goal {
    Growth(Growth),
    Table(TableMove),
}

pub(super) struct Mover<'a> {
    pub job: &'a Repartitioning,
    pub layout: Layout,
    pub goal: Goal,
    pub copy: SlotCopy,
    /// For a repartitioning, the part of its record that has been read. The record only grows.
    pub copies: RefCell<Copies>,
}

/// The transaction of a switch. The writers have stopped, and the copy is complete.
pub(super) struct Switch {
    pub txn: Explicit,
    /// The newest catalogue, which stays so.
    pub catalog: Arc<Catalog>,
    pub version_row: Option<Bytes>,
    pub bounds: Bounds,
}

impl Repartitioning {
    /// Runs the mover whenever the catalogue has a goal, until the node stops.
    pub async fn run(self: Rc<Self>) {
        loop {
            kernel_host::metronome::pause(IDLE).await;
            if !self.cluster.event_loop.leads(SYSTEM) {
                continue;
            }
            let layout = self.layout();
            if let Some(growth) = layout.growth {
                let mover = Mover {
                    job: &self,
                    layout,
                    goal: Goal::Growth(growth),
                    copy: slot_copy(layout, growth),
                    copies: RefCell::default(),
                };
                mover.run().await;
            } else if let Some(table_move) = layout.table_move
                && let Err(error) = self.move_table(layout, table_move).await
            {
                tracing::info!("moving a table: {}", error.message());
            }
        }
    }
}

impl Mover<'_> {
    /// False once the goal is reached, withdrawn or out of date.
    pub fn is_wanted(&self) -> bool {
        self.job.layout() == self.layout
            && match self.goal {
                Goal::Growth(_) => true,
                Goal::Table(goal) => self.job.schema.catalog().moving_table(goal).is_some(),
            }
    }

    pub async fn run(&self) {
        let (mut attempts, mut next_attempt, mut reported) = (0, Instant::now(), None);
        while self.job.cluster.event_loop.leads(SYSTEM) && self.is_wanted() {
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
        match (self.goal, obstacle) {
            (Goal::Growth(growth), _) => return self.record_obstacle(growth, obstacle).await,
            (Goal::Table(_), Some(obstacle)) => tracing::info!("moving a table: {obstacle}"),
            (Goal::Table(_), None) => {}
        }
        Ok(())
    }

    /// The number of partitions that the copy is placed for.
    fn partitions(&self) -> u32 {
        match self.goal {
            Goal::Growth(growth) => growth.partitions,
            Goal::Table(_) => self.layout.partitions,
        }
    }

    /// One step in each partition, and the pause for the pace. Returns the least progress.
    async fn round(&self) -> Result<Copied> {
        let pace = match self.goal {
            Goal::Growth(growth) => self.require_new_replicas(growth).map(|()| growth.pace)?,
            Goal::Table(_) => TABLE_PACE,
        };
        let began = Instant::now();
        let steps = stream::iter(1..=self.copy.sources).map(|group| self.step(group));
        // A step must not be dropped in its commit, so all of them end before an error counts.
        let steps: Vec<_> = steps.buffer_unordered(STEPS_AT_ONCE).collect().await;
        let steps: Vec<Copied> = steps.into_iter().collect::<Result<_>>()?;
        let least = steps.into_iter().min().unwrap_or(Copied::All);
        if least == Copied::Scanning {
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

    /// The definitions of the copies of the tables that `writes` belong to, by their storage ids.
    async fn copied_tables(&self, writes: &[Write]) -> Result<BTreeMap<u32, Arc<Table>>> {
        if let Goal::Table(goal) = self.goal {
            let catalog = self.job.schema.catalog();
            let mut table = Table::clone(catalog.moving_table(goal).ok_or_else(ended)?);
            table.home = goal.home;
            return Ok([(goal.source, Arc::new(table))].into());
        }
        // The keys may belong to a table or an index that was created a moment ago.
        let deadline = Instant::now() + STEP_TIMEOUT;
        self.job.schema.refresh(deadline).await?;
        let catalog = self.job.schema.catalog();
        let ids = writes.iter().filter_map(|write| user_table_of(&write.key));
        let tables = ids.filter_map(|id| Some((id, Arc::clone(catalog.table_by_id(id)?))));
        let tables: BTreeMap<_, _> = tables.collect();
        self.provide_copies(tables.keys().copied().collect())
            .await?;
        Ok(tables)
    }

    async fn relocate(&self, writes: Vec<Write>) -> Result<Vec<(u32, Write)>> {
        let tables = self.copied_tables(&writes).await?;
        let copies = self.copies.borrow();
        let partitions = self.partitions();
        let mut relocated = Vec::with_capacity(writes.len());
        for Write { key, value } in writes {
            let Some(table) = user_table_of(&key).and_then(|id| tables.get(&id)) else {
                continue;
            };
            let Some((key, slot)) = copy_of(table, &copies, &key, value.as_deref())? else {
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

    /// One attempt at the schema change that ends the move.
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
        if let Goal::Growth(growth) = self.goal {
            self.provide_all_copies(&catalog, growth).await?;
        }
        let (relocate, drain) = (
            async |writes| self.relocate(writes).await,
            bounds(DRAIN_TIMEOUT),
        );
        (job.txns.drain_copy(&self.copy, &relocate, &drain)).await?;
        txn.end_copy(&self.copy, &brief).await?;
        let switch = Switch {
            txn,
            catalog,
            version_row,
            bounds: brief,
        };
        match self.goal {
            Goal::Growth(growth) => self.commit_growth(switch, growth).await?,
            Goal::Table(goal) => self.commit_table(switch, goal).await?,
        }
        tracing::info!(took = ?began.elapsed(), "switched to the copied rows");
        Ok(())
    }

    /// Takes the locks of the switch, and returns the version row. Afterwards the catalogue is the
    /// newest, and stays so.
    async fn stop_writers(&self, txn: &Explicit, bounds: &Bounds) -> Result<Option<Bytes>> {
        let job = self.job;
        let is_copied = |id: u32| self.copy.tables.iter().any(|ids| ids.contains(&id));
        let check = || {
            let unfinished = job.schema.catalog().unfinished_indexes();
            if !self.is_wanted() {
                Err(ended())
            } else if unfinished.iter().any(|(table, _)| is_copied(table.id)) {
                let message = "an index is being built";
                Err(Error::retry(sqlstate::LOCK_NOT_AVAILABLE, message))
            } else {
                Ok(())
            }
        };
        check()?;
        let locked = async {
            if let Goal::Table(goal) = self.goal {
                lock_layout(txn, AMEND, bounds).await?;
                let catalog = job.schema.catalog();
                let oid = catalog.moving_table(goal).ok_or_else(ended)?.meta.oid;
                let name = catalog_lock_key(Key::object(oid));
                txn.lock_names(vec![name], EXCLUSIVE, bounds).await?;
            } else {
                lock_layout(txn, EXCLUSIVE, bounds).await?;
            }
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

    /// Every partition continues `gap` above the hidden row ids of all, because it may get rows of
    /// any. `copies` has the storage ids of the tables with such ids, and those of their copies.
    pub async fn copy_row_ids(&self, switch: &mut Switch, copies: &Copies, gap: u64) -> Result<()> {
        if copies.is_empty() {
            return Ok(());
        }
        let Switch { txn, bounds, .. } = switch;
        let keys: Vec<Bytes> = copies.keys().map(|id| counter_key(*id)).collect();
        let read = |group| txn.lock(group, keys.clone(), Vec::new(), EXCLUSIVE, bounds);
        let reads = stream::iter(1..=self.copy.sources).map(read);
        let counters: Vec<_> = reads.buffer_unordered(STEPS_AT_ONCE).try_collect().await?;
        for (index, copy) in copies.values().enumerate() {
            // A counter is a big-endian number.
            let highest = counters.iter().filter_map(|rows| rows[index].clone()).max();
            let count = kernel_base::sequence::count_of(highest.as_ref())? + gap;
            let row = Bytes::copy_from_slice(&count.to_be_bytes());
            for group in (1..=self.partitions()).filter(|_| count > 0) {
                txn.write(group, counter_key(*copy), Some(row.clone()));
            }
        }
        Ok(())
    }
}

pub(super) fn ended() -> Error {
    Error::retry(sqlstate::LOCK_NOT_AVAILABLE, "the move has ended")
}
