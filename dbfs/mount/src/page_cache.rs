//! Decides which descriptors use Linux's page cache.
//!
//! A descriptor that only reads a file at rest uses it, so its reads cost no request.
//! All others use direct I/O. The page cache would split their appends at page boundaries,
//! and each change of the size delays its readers (`sizes`).
//!
//! `FOPEN_NOFLUSH` would save the request for each `close` too. But that request ends the process's
//! `fcntl` locks, and the release that follows it is asynchronous.
//!
//! Before Linux 6.6, direct I/O rules out shared mappings. Only write-only appenders use it there.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dbfs::posix::Inode;
use fuser::{INodeNo, Notifier};

use crate::state::State;

/// A file is at rest if it has not changed for this time, and no program of the mount may write it.
const REST: Duration = Duration::from_secs(5);
/// The time that Linux gets to apply a reply.
pub(crate) const APPLY: Duration = Duration::from_millis(25);

#[derive(Default)]
pub(crate) struct PageCache {
    pub maps_direct_files: AtomicBool,
    pub notifier: OnceLock<Notifier>,
}

impl PageCache {
    /// Makes Linux drop an inode's pages and attributes, and waits for that. Linux first sends the dirty
    /// pages of shared mappings.
    pub async fn drop_pages(&self, ino: INodeNo) {
        if let Some(notifier) = self.notifier.get().cloned() {
            // It fails if Linux has forgotten the inode, which then has no pages.
            let _ = tokio::task::spawn_blocking(move || notifier.inval_inode(ino, 0, 0)).await;
        }
    }
}

impl State {
    /// True if a new descriptor with these flags uses direct I/O.
    pub fn bypasses_page_cache(&self, inode: &Inode, flags: i32) -> bool {
        let access = flags & libc::O_ACCMODE;
        if !self.page_cache.maps_direct_files.load(Ordering::Relaxed) {
            return flags & libc::O_APPEND != 0 && access == libc::O_WRONLY;
        }
        let is_written = || {
            self.open_file(inode.number)
                .is_some_and(|file| file.is_open_for_writing())
        };
        let is_old = self.volume.is_past() || inode.changed.elapsed().is_ok_and(|age| age >= REST);
        access != libc::O_RDONLY || !is_old || is_written()
    }
}
