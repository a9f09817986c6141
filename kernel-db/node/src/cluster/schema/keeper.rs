//! Background work on the catalogue: polling it, removing garbage, and finishing the index
//! backfills of dead nodes.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::MAINTENANCE_TIMEOUT;
use super::Schema;
use kernel_base::error::{Error, Result};
use kernel_host::peers::placement::SYSTEM;
use kernel_host::tasks::try_join_all;
use kernel_sql::schema::{GARBAGE_MAX, Garbage, SchemaWork, decode};

/// Between two polls. A poll that finds no change reads one row.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// An index that is unfinished in this many polls is resumed, unless its builder is alive.
const ABANDONED_POLLS: u32 = 5;
/// Garbage that a snapshot sees stays listed, with its counters, so that a rollback can take it back.
/// It is examined again after this time.
const SEEN_GARBAGE_WAITS_US: u64 = 3_600_000_000;

impl Schema {
    /// Runs until the node stops. `build_index` finishes or removes an abandoned index.
    pub async fn maintain(
        self: Rc<Self>,
        build_index: impl AsyncFn(u32, u16, Instant) -> Result<()>,
    ) {
        let mut unfinished: HashMap<(u32, u16), u32> = HashMap::new();
        loop {
            if let Err(error) = self.refresh(Instant::now() + MAINTENANCE_TIMEOUT).await {
                tracing::debug!("could not read the catalogue: {error}");
            }
            kernel_host::metronome::pause(POLL_INTERVAL).await;
            if !self.cluster.event_loop.leads(SYSTEM) {
                unfinished.clear();
                continue;
            }
            if let Err(error) = self.collect_garbage().await {
                tracing::debug!("could not remove the rows of dropped tables: {error}");
            }
            let found = self.catalog().unfinished_indexes().into_iter();
            let polls = |index| (index, unfinished.get(&index).unwrap_or(&0) + 1);
            unfinished = found.map(|(table, id)| polls((table.id, id))).collect();
            for (&(table, index), polls) in &mut unfinished {
                if *polls >= ABANDONED_POLLS {
                    *polls = 0;
                    let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
                    if let Err(error) = build_index(table, index, deadline).await {
                        // The message may quote a row, which no purge could remove from the output.
                        tracing::warn!(table, index, code = error.sqlstate(), "unfinished index");
                    }
                }
            }
        }
    }

    /// When the keys that a commit drops now may be purged.
    pub fn garbage_due_us(&self) -> u64 {
        Garbage::due_after(
            kernel_host::clock::wall_us(),
            self.cluster.config.history_window_s,
        )
    }

    /// All garbage that is not purged yet.
    pub async fn list_garbage(&self, deadline: Instant) -> Result<Vec<Garbage>> {
        let mut all: Vec<Garbage> = Vec::new();
        loop {
            let work = SchemaWork::ListGarbage(all.last().copied());
            let page: Vec<Garbage> = decode(&self.work(SYSTEM, work, deadline).await?)?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    /// Removes what a commit has dropped. What fails here is left to `collect_garbage`.
    pub(super) async fn retire(self: Rc<Self>, mut garbage: Vec<Garbage>, after_restore: bool) {
        if garbage.iter().any(|garbage| garbage.due_us == 0) {
            let kept = self
                .snapshots
                .kept(Instant::now() + MAINTENANCE_TIMEOUT)
                .await;
            if kept.map_or(true, |list| list.has_whole()) {
                garbage.retain(|garbage| garbage.due_us > 0);
            }
        }
        for part in garbage.chunks(GARBAGE_MAX) {
            let purged = part.iter().filter(|garbage| garbage.due_us == 0);
            let work = SchemaWork::Retire(part.to_vec());
            if let Err(error) = self
                .purge(work, purged.copied().collect(), after_restore)
                .await
            {
                return tracing::debug!("could not remove the rows of dropped tables: {error}");
            }
        }
    }

    pub async fn collect_garbage(&self) -> Result<()> {
        loop {
            let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
            let known = self.catalog();
            let due = self.work(SYSTEM, SchemaWork::DueGarbage, deadline);
            let due: Vec<Garbage> = decode(&due.await?)?;
            if due.is_empty() {
                return Ok(());
            }
            let (seen, due) = self.snapshots.split_garbage(due, deadline).await?;
            if !due.is_empty() {
                let work = SchemaWork::Purge(due.clone());
                self.purge(work, due, known.restore().is_some()).await?;
            }
            for garbage in seen {
                self.empty(garbage, known.version).await?;
                let due_us = kernel_host::clock::wall_us().unsigned_abs() + SEEN_GARBAGE_WAITS_US;
                let postpone = SchemaWork::Postpone(vec![garbage], due_us);
                (self.work(SYSTEM, postpone, Instant::now() + MAINTENANCE_TIMEOUT)).await?;
            }
        }
    }

    /// Deletes the rows of garbage that a snapshot sees. They become history, of which the snapshot
    /// retains its part. The garbage was listed after the schema version `version` was known.
    pub async fn empty(&self, garbage: Garbage, version: u64) -> Result<()> {
        let empty = async |group| {
            let mut next = Some(Vec::new());
            while let Some(from) = next {
                let work = SchemaWork::Empty {
                    garbage,
                    from,
                    version,
                };
                let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
                next = decode(&self.work(group, work, deadline).await?)?;
            }
            Ok::<_, Error>(())
        };
        let groups = self.cluster.placement.partition_groups();
        try_join_all(groups.map(empty)).await.map(drop)
    }

    /// Runs `work` in every partition, then deletes the system group's records of `purged`.
    /// `after_restore`: the garbage is known to be newer than a restore of this cluster.
    async fn purge(
        &self,
        work: SchemaWork,
        purged: Vec<Garbage>,
        after_restore: bool,
    ) -> Result<()> {
        let work = match after_restore {
            true => work,
            false => SchemaWork::UnlessRestored(Box::new(work)),
        };
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        // The copies of a cancelled repartitioning are in groups that hold no slots.
        let groups = self.cluster.placement.groups().skip(1);
        try_join_all(groups.map(|group| self.work(group, work.clone(), deadline))).await?;
        let forget = self.work(SYSTEM, SchemaWork::Forget(purged), deadline);
        forget.await.map(drop)
    }
}
