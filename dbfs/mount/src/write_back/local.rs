//! The changes that a mount with `--write-back` makes in its own memory.
//!
//! Each function returns `None` or false if it cannot make its change. The caller then sends it as usual.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use dbfs::posix::{Changes, Inode, NewInode, Unstored, Version};
use dbos_client::Lease;
use tokio::sync::RwLockReadGuard;

use super::DELAY;
use super::batch::CLAIM_MARGIN;
use crate::buffer::Buffer;
use crate::leased::{Known, Name};
use crate::lock;
use crate::state::State;

/// A file that grows beyond this is stored, and then written as usual.
const FILE_BYTES_MAX: i64 = 128 << 10;
/// The database decides whether a path of more bytes is too long.
const PATH_BYTES_MAX: usize = 4096;

impl State {
    pub async fn create_locally(
        &self,
        (directory, name): (i64, &str),
        new: NewInode<'_>,
    ) -> Option<Inode> {
        let _gate = self.enter().await?;
        let above = free_name(&mut lock(&self.known), (directory, name))?;
        self.claim(directory).await?;
        if new.mode & libc::S_IFMT == Inode::DIRECTORY {
            let planned = self.volume.unstored((&above, name), new, now());
            // A removed directory still has the lease on this path.
            if lock(&self.known)
                .by_path
                .contains_key(&planned.inode.path())
            {
                return None;
            }
            self.lease(&planned.inode, true).await;
            self.take_claim(new.number).await?;
        }
        let mut known = lock(&self.known);
        let above = free_name(&mut known, (directory, name))?;
        let unstored = self.volume.unstored((&above, name), new, now());
        let inode = unstored.inode.clone();
        if inode.is_directory() {
            known.live(inode.number)?;
        }
        self.set_entry(&mut known, (above, name), Some(&inode), inode.created);
        known.set_row(inode.clone(), cover(&unstored));
        known.batch.add(unstored);
        Some(inode)
    }

    pub async fn change_locally(&self, number: i64, changes: Changes) -> Option<()> {
        let fits = changes.size.is_none_or(|size| size <= FILE_BYTES_MAX);
        self.update(number, |unstored| {
            fits.then(|| unstored.change(changes, now()))
        })
        .await
    }

    /// Returns the file's new version.
    pub async fn write_locally(&self, number: i64, buffer: &Buffer) -> Option<Version> {
        let write = |unstored: &mut Unstored| {
            let mut inode = unstored.inode.clone();
            buffer.apply_to(&mut inode);
            if inode.size > FILE_BYTES_MAX {
                return None;
            }
            let data = &mut unstored.data;
            for write in &buffer.writes {
                let start = write.offset.map_or(data.len(), |offset| offset as usize);
                let end = start + write.data.len();
                data.resize(data.len().max(end), 0);
                data[start..end].copy_from_slice(&write.data);
            }
            (inode.stored_bytes, inode.version) = (inode.size, inode.version + 1);
            unstored.inode = inode;
            Some(Version::from(&unstored.inode))
        };
        self.update(number, write).await
    }

    /// The bytes from `start` up to `stop` of a file that is not stored yet.
    pub async fn read_locally(&self, number: i64, (start, stop): (u64, u64)) -> Option<Bytes> {
        // Another job reads from the database, so that provenance sees it.
        let caller = Some(crate::callers::current());
        if lock(&self.known)
            .batches()
            .any(|batch| batch.caller.is_some() && batch.caller != caller)
        {
            self.store_batch_with(number).await;
        }
        let known = lock(&self.known);
        let data = known.batches().find_map(|batch| batch.content(number))?;
        let within = |at: u64| at.min(data.len() as u64) as usize;
        Some(Bytes::copy_from_slice(&data[within(start)..within(stop)]))
    }

    async fn update<T>(
        &self,
        number: i64,
        change: impl FnOnce(&mut Unstored) -> Option<T>,
    ) -> Option<T> {
        lock(&self.known).batch.get(number)?;
        let _gate = self.write_back.as_ref()?.gate.read().await;
        let mut known = lock(&self.known);
        let directory = known.batch.get(number)?.directory;
        (known.batch.is_claimed(directory) && known.batch.admits()).then_some(())?;
        known.covered(number)?;
        let unstored = known.batch.get(number)?;
        let before = unstored.data.len();
        let result = change(unstored)?;
        known.batch.bytes += unstored.data.len().saturating_sub(before);
        self.publish(&mut known, number)?;
        Some(result)
    }

    /// Makes the row of an inode in the batch the one that the mount answers with.
    fn publish(&self, known: &mut Known, number: i64) -> Option<()> {
        let unstored = known.batch.get(number)?;
        let (inode, cover) = (unstored.inode.clone(), cover(unstored));
        self.note(&inode);
        known.set_row(inode, cover);
        self.promises.withdraw_attributes(self.ino(number));
        Some(())
    }

    /// Gives a name of the claimed directory `above` to an inode, or frees it.
    pub(super) fn set_entry(
        &self,
        known: &mut Known,
        (mut above, name): (Inode, &str),
        inode: Option<&Inode>,
        time: SystemTime,
    ) {
        if let Some(directory) = known.directories.get_mut(&above.number) {
            directory.set_name(
                name,
                inode.map_or(Name::Absent, |inode| Name::Is(inode.number)),
            );
            directory.changed = time;
            directory.generation += 1;
        }
        let subdirectories = u32::from(above.links > 1 && inode.is_some_and(Inode::is_directory));
        (above.modified, above.changed) = (time, time);
        above.links += subdirectories;
        known.batch.touch(&above, subdirectories as i32);
        let number = above.number;
        known.set_row(above, number);
        self.promises.withdraw_attributes(self.ino(number));
    }

    /// Makes room in the batch, and keeps it from being stored while the guard exists.
    pub(super) async fn enter(&self) -> Option<RwLockReadGuard<'_, ()>> {
        let write_back = self.write_back.as_ref()?;
        // Only the database can refuse a change that does not fit into a quota.
        self.refresh_quota().await.ok()?;
        if lock(&self.quota_left).is_some() {
            return None;
        }
        // A caller that has entered without adding anything must not keep the batch.
        if let Ok(_alone) = write_back.gate.try_write() {
            let batch = &mut lock(&self.known).batch;
            batch.caller = batch.caller.filter(|_| !batch.is_empty());
        }
        loop {
            let gate = write_back.gate.read().await;
            if !lock(&self.known).batch.is_full() {
                let is_paused =
                    lock(&write_back.paused_until).is_some_and(|end| Instant::now() < end);
                return (!is_paused && lock(&self.known).batch.admits()).then_some(gate);
            }
            drop(gate);
            self.send_full_batch().await;
        }
    }

    /// Makes sure that a directory may take another change. The caller has [entered](Self::enter).
    ///
    /// A batch that is on its way would wait for a new claim, whose recall would wait for that batch.
    /// So this shares the claim of that batch, or waits for its end.
    pub(super) async fn claim(&self, directory: i64) -> Option<()> {
        let write_back = self.write_back.as_ref()?;
        loop {
            let stored = write_back.stored.notified();
            {
                let mut known = lock(&self.known);
                if known.batch.claim(directory).is_some() {
                    return known.batch.is_claimed(directory).then_some(());
                }
                known.live(directory)?;
                let Some(sent) = &known.sent else {
                    break;
                };
                let needed = Instant::now() + CLAIM_MARGIN + 2 * DELAY;
                let lasts =
                    |claim: &Lease| claim.until > needed && !known.pauses.is_surprise(claim.id);
                if let Some(claim) = sent.claim(directory).filter(lasts) {
                    known.batch.add_claim(directory, claim);
                    write_back.begun.notify_one();
                    return Some(());
                }
            }
            stored.await;
        }
        self.take_claim(directory).await
    }

    async fn take_claim(&self, directory: i64) -> Option<()> {
        let lease = lock(&self.known).live(directory)?.lease.id;
        let leases = self.leases.as_ref()?;
        // Nobody reads the branch of a task from outside before its mount has ended.
        let is_local = self.observed.is_some();
        let claim = leases.claim(lease, "directory", is_local).await.ok()??;
        let mut known = lock(&self.known);
        if known.pauses.is_surprise(claim.id) {
            return None;
        }
        known.batch.add_claim(directory, claim);
        self.write_back.as_ref()?.begun.notify_one();
        known.batch.is_claimed(directory).then_some(())
    }
}

/// The row of the directory, if the name is known to be free in it.
pub(super) fn free_name(known: &mut Known, (directory, name): (i64, &str)) -> Option<Inode> {
    let above = known.live(directory)?;
    let is_free = above.name(name) == Name::Absent && above.path.len() < PATH_BYTES_MAX;
    is_free.then(|| known.row(directory))?
}

/// The directory whose lease covers a new inode.
fn cover(unstored: &Unstored) -> i64 {
    if unstored.inode.is_directory() {
        unstored.inode.number
    } else {
        unstored.directory
    }
}

/// The time in whole microseconds, as it will be stored.
pub(crate) fn now() -> SystemTime {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    UNIX_EPOCH + Duration::from_micros(now.as_micros() as u64)
}
