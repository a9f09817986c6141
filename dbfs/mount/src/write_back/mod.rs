//! `--write-back`: new files and directories are collected here, and stored in one transaction.
//!
//! The mount creates an inode in its own memory if its lease on the directory shows that the name is free.
//! Small writes, attributes, a rename and the removal of that inode stay there too (`local`). Before its
//! first such change in a directory, the mount takes a **claim** on it. The database then holds back every
//! reader of the directory, and recalls the claim, so no other client can see that an entry is missing.
//!
//! The batch is stored after [`DELAY`], when it is full, at an fsync, at a recall, and before any other
//! change. A crash therefore loses only the newest changes, and keeps their order.

mod batch;
mod local;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dbfs::posix::{Inode, Unstored};
use fuser::Errno;
use fuser::asynchronous::Result;
use futures::future::{join, join_all};
use tokio::sync::{Notify, RwLock};

pub(crate) use batch::Batch;
pub(crate) use local::now;

use crate::errno::errno;
use crate::leased::Passing;
use crate::lock;
use crate::state::State;

/// The longest time for which a change is held back.
const DELAY: Duration = Duration::from_millis(50);
/// After a failure, changes are sent one by one for this time, so that programs get their errors.
const PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct WriteBack {
    /// Shared by local changes. Held exclusively while the batch is on its way to the database.
    gate: RwLock<()>,
    begun: Notify,
    paused_until: Mutex<Option<Instant>>,
    /// The directories that have lost new entries, until an fsync has reported that.
    failures: Mutex<HashMap<i64, Errno>>,
}

impl State {
    /// Stores each batch in time. It runs as long as the mount.
    pub async fn store_batches(self: Arc<Self>) {
        while let Some(write_back) = &self.write_back {
            write_back.begun.notified().await;
            tokio::time::sleep(DELAY).await;
            self.store_batch().await;
        }
    }

    /// Returns when all earlier local changes are stored, or have failed.
    pub async fn store_batch(&self) {
        if self.write_back.is_none() || lock(&self.known).batch.is_empty() {
            return;
        }
        // The task goes on if the caller is killed.
        if let Some(state) = self.shared.upgrade() {
            let _ = tokio::spawn(async move { state.send_batch().await }).await;
        }
    }

    /// Before a read of an inode, or of its entries, from the database.
    pub async fn store_batch_with(&self, number: i64) {
        if lock(&self.known).batch.involves(number) {
            self.store_batch().await;
        }
    }

    /// The fsync of a directory.
    pub async fn sync_directory(&self, number: i64) -> Result<()> {
        self.store_batch().await;
        let failed = |write_back: &WriteBack| lock(&write_back.failures).remove(&number);
        self.write_back
            .as_ref()
            .and_then(failed)
            .map_or(Ok(()), Err)
    }

    pub fn has_lost_entries(&self) -> bool {
        self.write_back
            .as_ref()
            .is_some_and(|own| !lock(&own.failures).is_empty())
    }

    async fn send_batch(&self) {
        let (Some(write_back), Some(leases)) = (&self.write_back, &self.leases) else {
            return;
        };
        let _gate = write_back.gate.write().await;
        let mut passing = Passing::new(self);
        let (claims, (new, touched)) = {
            let mut known = lock(&self.known);
            let claims: Vec<_> = known.batch.claims().collect();
            claims
                .iter()
                .for_each(|(directory, _)| passing.add(&mut known, *directory));
            let (new, touched) = known.batch.contents();
            let directories = touched.iter().map(|(inode, _)| inode);
            for inode in directories.chain(new.iter().map(|new| &new.inode)) {
                passing.add_covers(&mut known, inode);
                // The row was read again after its directory had stopped answering.
                if known
                    .covered(inode.number)
                    .is_none_or(|(row, ..)| row != inode)
                {
                    known.remove_row(inode.number);
                    self.promises.withdraw_attributes(self.ino(inode.number));
                }
            }
            (
                Vec::from_iter(claims.into_iter().map(|(_, id)| id)),
                (new, touched),
            )
        };
        passing.leases.extend(&claims);
        let caller = lock(&self.known).batch.caller.flatten();
        passing.has_ended = touched.is_empty()
            || crate::callers::acting(caller, self.send(&passing, &new, &touched)).await;
        if !passing.has_ended {
            *lock(&write_back.paused_until) = Some(Instant::now() + PAUSE);
        }
        drop(passing);
        lock(&self.known).batch = Batch::default();
        leases.give_back(&claims).await;
    }

    /// False if the database does not have exactly what the mount has shown.
    async fn send(
        &self,
        passing: &Passing<'_>,
        new: &[Unstored],
        touched: &[(Inode, i32)],
    ) -> bool {
        let evictions = join_all(touched.iter().map(|(inode, _)| self.volume.evict(inode)));
        let strays = match join(evictions, passing.volume().store_batch(new, touched))
            .await
            .1
        {
            Ok(strays) => strays,
            Err(error) => {
                tracing::warn!(%error, files = new.len(), "new files could not be stored");
                let error = errno(error);
                new.iter().for_each(|lost| self.note_lost(lost, error));
                return false;
            }
        };
        for (number, stored_as) in &strays {
            for stray in new.iter().filter(|new| new.inode.number == *number) {
                let path = stray.inode.path();
                tracing::warn!(
                    ?path,
                    ?stored_as,
                    "another client has changed the directory of a new file"
                );
                self.note_lost(stray, Errno::EIO);
            }
        }
        strays.is_empty()
    }

    fn note_lost(&self, lost: &Unstored, error: Errno) {
        self.open_file(lost.inode.number)
            .iter()
            .for_each(|file| file.note_failure(error));
        if let Some(write_back) = &self.write_back {
            lock(&write_back.failures).insert(lost.directory, error);
        }
    }
}
