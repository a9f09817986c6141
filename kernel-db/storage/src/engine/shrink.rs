//! Shrinks the log of a quiet node to the files that it had at its first start.
//!
//! raft-engine purges nothing below its purge threshold, and keeps purged files for reuse. That
//! suits a busy node, but one burst of writes would occupy hundreds of megabytes forever.
//!
//! A purge uses the same means to replace every file, also on a busy node.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use raft_engine::LogBatch;
use raft_engine::env::FileSystem;
use raft_engine::internals::LogQueue;

use super::{EngineLog, EngineLogOptions, NODE_REGION, engine_error};
use crate::files::{remove_file, require_free_bytes, sync_dir};
use crate::log_file::QUEUES;
use crate::{spare_files, synced};
use kernel_base::error::{Error, Result};

/// Live entries are copied only up to this size, because appends wait meanwhile.
const COPIED_BYTES_MAX: u64 = 32 << 20;
/// An excess below one part in this many of a file is not worth a copy.
const FILE_PARTS: u64 = 32;
/// The steps of raft-engine's forced rewrite after which it can return early.
const UNTIL_ROTATED: Option<u64> = Some(1);
const UNTIL_COPIED: Option<u64> = Some(2);

/// What a log tracks in order to shrink.
pub(super) struct Shrink {
    dir: PathBuf,
    file_bytes: u64,
    /// The number of files that raft-engine preallocates.
    spares: usize,
    /// Truncations share it. raft-engine panics if a forced rewrite meets a running purge.
    purges: RwLock<()>,
    /// Appends share it. A forced rewrite could purge a record that is written but not yet indexed.
    appends: RwLock<()>,
    /// True if the log was opened, truncated or reset since it last shrank.
    has_freed: AtomicBool,
    pub(super) appended_bytes: AtomicU64,
}

impl Shrink {
    pub(super) fn new(dir: PathBuf, options: &EngineLogOptions) -> Self {
        Self {
            dir,
            file_bytes: options.file_bytes,
            spares: (options.prefill_bytes / options.file_bytes * 3 / 2) as usize,
            purges: RwLock::default(),
            appends: RwLock::default(),
            has_freed: AtomicBool::new(true),
            appended_bytes: AtomicU64::new(0),
        }
    }

    pub(super) fn begin_append(&self) -> RwLockReadGuard<'_, ()> {
        self.appends.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin_truncation(&self) -> RwLockReadGuard<'_, ()> {
        let guard = self.purges.read().unwrap_or_else(PoisonError::into_inner);
        self.note_freed();
        guard
    }

    pub(super) fn note_freed(&self) {
        self.has_freed.store(true, Ordering::Relaxed);
    }
}

impl<F: FileSystem> EngineLog<F> {
    /// See `LogStore::shrink`.
    pub(super) fn shrink_files(&self, live_bytes: u64) -> Result<()> {
        let shrink = &self.shrink;
        let _purges = shrink
            .purges
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        if !shrink.has_freed.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.release_spares()?;
        // With preallocation, the file in use has its full size from the start.
        let files = self.spares_kept() + usize::from(shrink.spares > 0);
        let allocated = spare_files::allocated_bytes(&shrink.dir)?;
        let excess = allocated.saturating_sub(files as u64 * shrink.file_bytes);
        let (oldest, newest) = self.engine.file_span(LogQueue::Append);
        // Old files are an excess even while the log has fewer spare files than it may keep.
        let excess = excess.max((newest - oldest) * shrink.file_bytes);
        let is_worthwhile = excess >= 2 * live_bytes + shrink.file_bytes / FILE_PARTS;
        if is_worthwhile && live_bytes <= COPIED_BYTES_MAX {
            // raft-engine panics if a forced rewrite fails.
            require_free_bytes(&shrink.dir, 2 * (live_bytes + shrink.file_bytes))?;
            self.rewrite_live_records()?;
            self.release_spares()?;
        }
        shrink.has_freed.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Copies the live records out of old files, which raft-engine then purges.
    fn rewrite_live_records(&self) -> Result<()> {
        let purge = self.engine.purge_manager();
        purge.must_rewrite_rewrite_queue();
        let appends = self.shrink.appends.write();
        let _appends = appends.unwrap_or_else(PoisonError::into_inner);
        self.delete_synced_position()?;
        let (oldest, newest) = self.engine.file_span(LogQueue::Append);
        if self.shrink.spares == 0 {
            // This also replaces the file in use by an empty one.
            purge.must_rewrite_append_queue(None, None);
        } else if oldest < newest {
            purge.must_rewrite_append_queue(Some(newest - 1), None);
        }
        Ok(())
    }

    /// See `LogStore::purge`.
    pub(super) fn replace_files(&self, live_bytes: u64) -> Result<()> {
        let (shrink, purge) = (&self.shrink, self.engine.purge_manager());
        let stop_appends = || {
            shrink
                .appends
                .write()
                .unwrap_or_else(PoisonError::into_inner)
        };
        let oldest = |queue| self.engine.file_span(queue).0;
        let release_all = || spare_files::release(&shrink.dir, oldest(LogQueue::Append), 0);
        let _purges = shrink
            .purges
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        // A recycled file keeps its old records after the new ones, so the next file must be new.
        release_all()?;
        self.orphans.iter().try_for_each(|path| remove_file(path))?;
        require_free_bytes(&shrink.dir, 2 * (live_bytes + shrink.file_bytes))?;
        let replaced = QUEUES.map(|queue| (queue, self.engine.file_span(queue).1));
        // The truncations must be durable before the entries that they cover disappear.
        self.delete_synced_position()?;
        purge.must_rewrite_rewrite_queue();

        let appends = stop_appends();
        self.delete_synced_position()?;
        let last = Some(self.engine.file_span(LogQueue::Append).1);
        purge.must_rewrite_append_queue(last, UNTIL_ROTATED);
        drop(appends);
        purge.must_rewrite_append_queue(last, UNTIL_COPIED);
        // Nothing is left to copy. No append may recycle an old file before it is deleted.
        let appends = stop_appends();
        self.delete_synced_position()?;
        purge.must_rewrite_append_queue(last, None);
        release_all()?;
        drop(appends);

        if replaced.iter().any(|(queue, last)| oldest(*queue) <= *last) {
            return Err(Error::retry(
                sqlstate::OBJECT_IN_USE,
                "an old log file is still in use",
            ));
        }
        sync_dir(&shrink.dir)
    }

    /// In a rewritten file, recovery could take the synced position for that file's own. This also
    /// syncs the log.
    fn delete_synced_position(&self) -> Result<()> {
        let mut batch = LogBatch::default();
        batch.delete(NODE_REGION, synced::KEY.to_vec());
        self.engine
            .write(&mut batch, true)
            .map(drop)
            .map_err(engine_error)
    }

    fn release_spares(&self) -> Result<()> {
        if let Some(filler) = self.filler.as_ref().filter(|_| self.shrink.spares == 0) {
            filler.discard()?;
        }
        let (oldest, _) = self.engine.file_span(LogQueue::Append);
        spare_files::release(&self.shrink.dir, oldest, self.spares_kept())
    }

    /// The file that the filler holds ready counts as one of the spare files.
    fn spares_kept(&self) -> usize {
        let is_filled = self.filler.as_ref().is_some_and(|filler| filler.is_ready());
        self.shrink.spares.saturating_sub(usize::from(is_filled))
    }
}
