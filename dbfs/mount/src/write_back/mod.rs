//! `--write-back`: new inodes and changes of names are collected here, and stored in one transaction.
//!
//! The mount creates an inode in its own memory if its lease on the directory shows that the name is free.
//! Small writes, attributes, a rename and the removal of that inode stay there too (`local`). So do
//! the rename and the unlink of a stored file that has one name, and `rmdir` (`names`). Before its
//! first such change in a directory, the mount takes a **claim** on it. The database then holds back every
//! reader of the directory, and recalls the claim, so no other client can see that an entry is missing.
//!
//! The batch is stored after [`DELAY`], when it is full, at an fsync, at a recall, and before any other
//! change. A crash therefore loses only the newest changes, and keeps their order. The next batch is
//! filled while one is on its way, and is sent after it.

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
use tokio::sync::{Notify, OwnedMutexGuard, RwLock};
use tokio::task::JoinHandle;

pub(crate) use batch::Batch;
use batch::Contents;
pub(crate) use local::now;

use crate::callers::{self, Caller};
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
    /// Shared by local changes. Held exclusively while the batch is replaced by an empty one.
    gate: RwLock<()>,
    /// Held while a batch is on its way to the database.
    turn: Arc<tokio::sync::Mutex<()>>,
    begun: Notify,
    stored: Notify,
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
        let Some(write_back) = &self.write_back else {
            return;
        };
        if lock(&self.known).batches().all(Batch::is_empty) {
            return;
        }
        let turn = Arc::clone(&write_back.turn).lock_owned().await;
        if let Some(task) = self.start_sending(turn).await {
            let _ = task.await;
        }
    }

    /// Returns when the batch has room again.
    async fn send_full_batch(&self) {
        if let Some(write_back) = &self.write_back {
            let turn = Arc::clone(&write_back.turn).lock_owned().await;
            if lock(&self.known).batch.is_full() {
                self.start_sending(turn).await;
            }
        }
    }

    /// Replaces the batch by an empty one. The task that stores it goes on if the caller is killed.
    async fn start_sending(&self, turn: OwnedMutexGuard<()>) -> Option<JoinHandle<()>> {
        let state = self.shared.upgrade()?;
        let gate = self.write_back.as_ref()?.gate.write().await;
        let mut known = lock(&self.known);
        let batch = std::mem::take(&mut known.batch);
        known.sent = Some(batch).filter(|batch| !batch.is_empty());
        let is_sent = known.sent.is_some();
        drop((known, gate));
        is_sent.then(|| {
            tokio::spawn(async move {
                state.send_batch().await;
                drop(turn);
            })
        })
    }

    /// Before a read of an inode, or of its entries, from the database.
    pub async fn store_batch_with(&self, number: i64) {
        if lock(&self.known).is_unstored(number) {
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

    /// Stores the batch that was sent, and gives back the claims that its successor does not share.
    async fn send_batch(&self) {
        let (Some(write_back), Some(leases)) = (&self.write_back, &self.leases) else {
            return;
        };
        let mut passing = Passing::new(self);
        let Some((caller, contents)) = self.prepare_batch(&mut passing) else {
            return;
        };
        passing.has_ended = contents.touched.is_empty()
            || callers::acting(caller, self.send(&passing, &contents)).await;
        if !passing.has_ended {
            *lock(&write_back.paused_until) = Some(Instant::now() + PAUSE);
        }
        drop(passing);
        let (claims, removed) = {
            let mut known = lock(&self.known);
            let sent = known.sent.take().unwrap_or_default();
            let claims = sent.claims().map(|(_, claim)| claim);
            known.returning = Vec::from_iter(claims.filter(|own| !known.batch.has_claim(own.id)));
            let ids = Vec::from_iter(known.returning.iter().map(|claim| claim.id));
            (ids, sent.removed)
        };
        write_back.stored.notify_waiters();
        let lasted = leases.give_back(&claims).await;
        let returned = std::mem::take(&mut lock(&self.known).returning);
        let has_lapsed = returned.iter().any(|claim| !lasted.contains(&claim.id));
        if let Some(observed) = self.observed.as_ref().filter(|_| has_lapsed) {
            observed.note_lapsed_claim();
        }
        self.close_later(removed);
    }

    /// Lets the batch that was sent pass the mount's leases and claims.
    fn prepare_batch(&self, passing: &mut Passing<'_>) -> Option<(Caller, Contents)> {
        let mut known = lock(&self.known);
        let sent = known.sent.as_ref()?;
        let caller = sent.caller.flatten();
        let contents = sent.contents();
        for (directory, claim) in Vec::from_iter(sent.claims()) {
            passing.add(&mut known, directory);
            passing.leases.push(claim.id);
        }
        let directories = contents.touched.iter().map(|(inode, _)| inode);
        for inode in directories.chain(contents.new.iter().map(|new| &new.inode)) {
            passing.add_covers(&mut known, inode);
            // The row was read again after its directory had stopped answering. The next batch may
            // have a newer one.
            let is_other = known
                .covered(inode.number)
                .is_none_or(|(row, ..)| row != inode);
            if is_other && !known.batch.involves(inode.number) {
                known.remove_row(inode.number);
                self.promises.withdraw_attributes(self.ino(inode.number));
            }
        }
        Some((caller, contents))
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
