//! Decides which descriptors use Linux's page cache, and works around its races.
//!
//! Linux fills up a short read with zeros, and updates a file's size and its pages in separate
//! steps. A reader of cached pages can therefore see zeros that nobody wrote while the size changes.
//! The page cache also splits an append at page boundaries. So a descriptor uses direct I/O unless
//! it only reads a file that is at rest, and that is large or is being executed.
//!
//! Before Linux 6.6, direct I/O rules out shared mappings. Only write-only appenders use it there.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use dbfs::posix::Inode;
use fuser::{INodeNo, Notifier};

use crate::lock;

/// A smaller file fits well into the mount's own cache.
const LARGE_BYTES: i64 = 16 << 20;
/// A file is at rest if it has not changed for this time.
const REST: Duration = Duration::from_secs(5);
/// The flag of an open by `execve`.
const FMODE_EXEC: i32 = 0x20;
/// The time that Linux gets to apply a reply.
pub(crate) const APPLY: Duration = Duration::from_millis(25);

#[derive(Default)]
pub(crate) struct PageCache {
    pub maps_direct_files: AtomicBool,
    pub notifier: OnceLock<Notifier>,
}

impl PageCache {
    /// True if a descriptor with these flags bypasses the page cache.
    pub fn is_bypassed(&self, inode: &Inode, flags: i32) -> bool {
        let access = flags & libc::O_ACCMODE;
        if !self.maps_direct_files.load(Ordering::Relaxed) {
            return flags & libc::O_APPEND != 0 && access == libc::O_WRONLY;
        }
        let is_at_rest = inode.changed.elapsed().is_ok_and(|age| age >= REST);
        let gains = inode.size > LARGE_BYTES || flags & FMODE_EXEC != 0;
        !(access == libc::O_RDONLY && is_at_rest && gains)
    }

    /// Makes Linux drop an inode's pages and attributes, and waits for that. Linux first sends the dirty
    /// pages of shared mappings.
    pub async fn drop_pages(&self, ino: INodeNo) {
        if let Some(notifier) = self.notifier.get().cloned() {
            // It fails if Linux has forgotten the inode, which then has no pages.
            let _ = tokio::task::spawn_blocking(move || notifier.inval_inode(ino, 0, 0)).await;
        }
    }
}

/// The requests of one file that may shorten Linux's idea of its size, each by the offset at which
/// it begins. A truncation has the offset -1.
///
/// Linux takes the size from a short read only if no truncation is running, and if no other reply
/// has changed the size since the read was sent. Otherwise the rest of the read becomes zeros within
/// the file. A short read therefore lets the requests below it go first.
#[derive(Default)]
pub(crate) struct Shrinking(Mutex<Vec<i64>>);

/// A request's entry in [`Shrinking`].
pub(crate) struct Turn(Arc<Shrinking>, i64);

impl Shrinking {
    pub fn read(self: &Arc<Self>, offset: i64) -> Turn {
        lock(&self.0).push(offset);
        Turn(self.clone(), offset)
    }

    pub fn truncation(self: &Arc<Self>) -> Turn {
        self.read(-1)
    }
}

impl Turn {
    /// For a short read: waits for the requests that must go first. Returns false if there were none.
    /// A read that has found bytes contains the end of the file, so it waits only for truncations.
    pub async fn wait(&self, is_empty: bool) -> bool {
        let below = if is_empty { self.1 } else { 0 };
        let is_behind = || lock(&self.0.0).iter().any(|offset| *offset < below);
        let waits = is_behind();
        while is_behind() {
            tokio::time::sleep(APPLY / 5).await;
        }
        waits
    }

    /// Keeps the entry until Linux has had time to apply the reply that is about to be sent.
    pub fn end_after_reply(self) {
        tokio::spawn(async move {
            tokio::time::sleep(APPLY).await;
            drop(self);
        });
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut offsets = lock(&self.0.0);
        if let Some(index) = offsets.iter().position(|offset| *offset == self.1) {
            offsets.swap_remove(index);
        }
    }
}
