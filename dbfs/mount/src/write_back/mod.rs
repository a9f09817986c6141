//! `--write-back`: new inodes and changes of names are collected here, and stored in one transaction.
//!
//! The mount creates an inode in its own memory if its lease on the directory shows that the name is free.
//! Small writes, attributes, a rename and the removal of that inode stay there too (`local`). So do
//! the rename and the unlink of a stored file that has one name (`names`). Before its
//! first such change in a directory, the mount takes a **claim** on it. The database then holds back every
//! reader of the directory, and recalls the claim, so no other client can see that an entry is missing.
//!
//! The batch is stored after [`DELAY`], when it is full, at an fsync, at a recall, and before any other
//! change. A crash therefore loses only the newest changes, and keeps their order.

mod batch;
mod local;
mod names;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dbfs::posix::{NameChange, Unstored};
use fuser::Errno;
use fuser::asynchronous::Result;
use futures::future::{join, join_all};
use tokio::sync::{Notify, RwLock};

pub(crate) use batch::Batch;
use batch::Contents;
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
        let (claims, contents) = {
            let mut known = lock(&self.known);
            let claims: Vec<_> = known.batch.claims().collect();
            claims
                .iter()
                .for_each(|(directory, _)| passing.add(&mut known, *directory));
            let contents = known.batch.contents();
            let directories = contents.touched.iter().map(|(inode, _)| inode);
            for inode in directories.chain(contents.new.iter().map(|new| &new.inode)) {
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
                contents,
            )
        };
        passing.leases.extend(&claims);
        let caller = lock(&self.known).batch.caller.flatten();
        passing.has_ended = contents.touched.is_empty()
            || crate::callers::acting(caller, self.send(&passing, &contents)).await;
        if !passing.has_ended {
            *lock(&write_back.paused_until) = Some(Instant::now() + PAUSE);
        }
        drop(passing);
        lock(&self.known).batch = Batch::default();
        leases.give_back(&claims).await;
    }

    /// False if the database does not have exactly what the mount has shown.
    async fn send(&self, passing: &Passing<'_>, contents: &Contents) -> bool {
        let Contents {
            changes,
            new,
            touched,
        } = contents;
        let directories = touched.iter().map(|(inode, _)| inode);
        let rows = directories.chain(changes.iter().map(|change| &change.file));
        let evictions = join_all(rows.map(|inode| self.volume.evict(inode)));
        let volume = passing.volume();
        let stored = volume.store_names_and_batch(changes, new, touched);
        let strays = match join(evictions, stored).await.1 {
            Ok(strays) => strays,
            Err(error) => {
                let files = new.len() + changes.len();
                tracing::warn!(%error, files, "new files and names could not be stored");
                let error = errno(error);
                new.iter().for_each(|lost| self.note_lost(lost, error));
                changes
                    .iter()
                    .for_each(|lost| self.note_lost_change(lost, error));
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
            for stray in changes
                .iter()
                .filter(|change| change.file.number == *number)
            {
                let path = stray.file.path();
                tracing::warn!(?path, "another client has prevented a rename or an unlink");
                self.note_lost_change(stray, Errno::EIO);
            }
        }
        strays.is_empty()
    }

    fn note_lost_change(&self, lost: &NameChange, error: Errno) {
        if let Some(write_back) = &self.write_back {
            let target = lost.target.iter().map(|(directory, _)| *directory);
            let directories = target.chain([lost.directory]);
            lock(&write_back.failures).extend(directories.map(|directory| (directory, error)));
        }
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
