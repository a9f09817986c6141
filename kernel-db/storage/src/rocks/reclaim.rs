//! Returns the disk space of deleted rows, dropped tables and expired history.
//!
//! RocksDB's universal compaction starts only when new files arrive, and it ignores the size of
//! blob files. A store with few writes would keep its garbage forever.
//!
//! A manual universal compaction always rewrites every sorted file, whatever range it is given. It
//! therefore runs only when a tenth of the store is garbage, which bounds its cost by a multiple of
//! the garbage. It has up to two rounds:
//!
//! 1. The first copies no blobs. It deletes the blob files that hold only garbage.
//! 2. The second copies the live blobs, if partly dead blob files still waste a tenth of the store.
//!
//! Deleted rows also cost each scan time, although the history still needs their space. A store
//! that scans have found [gaps](crate::gaps) in is therefore compacted as soon as it has many
//! deletions for its size.
//!
//! No compaction holds the writer's lock, so apply continues. A crash at any point loses only the
//! work done so far.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::RocksState;
use super::garbage::{Estimate, Scan};
use super::keys::rocks_error;
use super::pacing::Background;
use super::shared::BLOB_GC_AGE_CUTOFF;
use crate::files::require_free_bytes;
use kernel_base::error::{Error, Result};

/// A store is compacted when one part in this many is garbage.
const GARBAGE_PARTS: u64 = 10;
/// Less garbage is never worth a compaction.
const GARBAGE_BYTES_MIN: u64 = 256 << 10;
/// A store may also keep as much garbage as it writes in this many seconds. A busy store is thus
/// left to RocksDB's own compactions, and a trickle of writes delays nothing.
const WRITE_SECONDS: f64 = 600.0;

/// Fewer deleted rows are never worth a compaction for the scans' sake.
const DELETIONS_MIN: u64 = 16_384;
/// Such a compaction rewrites at most this many records for each deletion that it removes.
const RECORDS_PER_DELETION: u64 = 8;
/// A compaction spends as much on this many bytes as on one record.
const BYTES_PER_RECORD: u64 = 512;

const SORTED_BYTES: &str = "rocksdb.live-sst-files-size";
pub(super) const BLOB_BYTES: &str = "rocksdb.live-blob-file-size";
pub(super) const BLOB_GARBAGE_BYTES: &str = "rocksdb.live-blob-file-garbage-size";

/// What a store tracks in order to reclaim space.
pub(super) struct Reclaim {
    /// Never held during I/O, because apply takes it.
    estimate: Mutex<Estimate>,
    /// Bytes applied since the previous pass.
    written: AtomicU64,
    /// Held for a whole pass.
    previous: Mutex<Pass>,
    cancelled: AtomicBool,
    compacting: AtomicBool,
    /// A scan has recorded a gap since the previous pass.
    has_gaps: AtomicBool,
}

struct Pass {
    started: Instant,
    /// The garbage in blob files that the last scan has already seen.
    blob_garbage: u64,
}

impl Reclaim {
    pub(super) fn new() -> Self {
        Self {
            estimate: Mutex::new(Estimate::unknown()),
            written: AtomicU64::new(0),
            previous: Mutex::new(Pass {
                started: Instant::now(),
                blob_garbage: 0,
            }),
            cancelled: AtomicBool::new(false),
            compacting: AtomicBool::new(false),
            has_gaps: AtomicBool::new(false),
        }
    }

    pub(super) fn estimate(&self) -> MutexGuard<'_, Estimate> {
        self.estimate.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.cancelled.load(Ordering::SeqCst)
    }

    pub(super) fn check_cancelled(&self) -> Result<()> {
        match self.is_cancelled() {
            true => Err(Error::retry(
                sqlstate::OBJECT_IN_USE,
                "the store is being closed",
            )),
            false => Ok(()),
        }
    }

    pub(super) fn note_gap(&self) {
        self.has_gaps.store(true, Ordering::Relaxed);
    }

    pub(super) fn wrote(&self, bytes: usize) {
        self.written.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The garbage that the write rate since the previous pass excuses.
    fn write_allowance(&self, previous: &mut Pass) -> u64 {
        let elapsed = std::mem::replace(&mut previous.started, Instant::now()).elapsed();
        let written = self.written.swap(0, Ordering::Relaxed) as f64;
        (written * WRITE_SECONDS / elapsed.as_secs_f64().max(0.001)) as u64
    }
}

impl RocksState {
    /// Compacts the store if enough of it is garbage, and returns true if it did. Call it
    /// periodically on a thread that may block. Changes count once they are spilled.
    ///
    /// 53100 if the disk has no room for the compaction's output; a later call tries again.
    pub fn reclaim(&self) -> Result<bool> {
        if self.reclaim.is_cancelled() {
            return Ok(false);
        }
        self.migrate_values()?;
        if self.sweep_kept()? {
            self.reclaim.estimate().add_bytes(u64::MAX);
            self.sweeps.note_unknown();
        }
        // `|` runs all.
        Ok(self.sweep_if_due()? | self.compact_for_scans()? | self.compact_if_due()?)
    }

    /// Removes the deleted rows if scans pass them, and if they are many for the store's size.
    pub(super) fn compact_for_scans(&self) -> Result<bool> {
        if !self.reclaim.has_gaps.swap(false, Ordering::Relaxed) {
            return Ok(false);
        }
        let mut deletions = self.read_recent().deletions();
        deletions += self.property("rocksdb.num-deletes-active-mem-table");
        let mut records = 0;
        for file in self.db.live_files().map_err(rocks_error)? {
            deletions += file.num_deletions;
            records += file.num_entries + file.size as u64 / BYTES_PER_RECORD;
        }
        if deletions < DELETIONS_MIN.max(records / RECORDS_PER_DELETION) {
            return Ok(false);
        }
        let previous = self.reclaim.previous.lock();
        let _previous = previous.unwrap_or_else(PoisonError::into_inner);
        self.flush_with_pauses()?;
        self.require_room_to_compact()?;
        self.compact(0.0)?;
        // Each gap costs a scan a seek, which now spares it nothing.
        self.read_recent().gaps().clear();
        Ok(true)
    }

    fn compact_if_due(&self) -> Result<bool> {
        let previous = self.reclaim.previous.lock();
        let mut previous = previous.unwrap_or_else(PoisonError::into_inner);
        let allowance = self.reclaim.write_allowance(&mut previous);
        let allowance = kernel_base::disk_space::shortage().map_or(allowance, |_| 0);
        let size = self.file_bytes();
        let threshold = garbage_threshold(size).saturating_add(allowance);
        if threshold > size || !self.may_have_garbage(threshold / 2, &mut previous)? {
            return Ok(false);
        }
        self.require_room_to_compact()?;
        self.reclaim.estimate().reset();
        previous.blob_garbage = self.property(BLOB_GARBAGE_BYTES);
        if !self.has_garbage(threshold)? {
            return Ok(false);
        }
        self.compact(0.0)?;
        previous.blob_garbage = self.property(BLOB_GARBAGE_BYTES);
        let size = self.file_bytes();
        if previous.blob_garbage >= garbage_threshold(size) {
            let live = size.saturating_sub(previous.blob_garbage);
            // The blob garbage stays in the estimate if this round fails.
            previous.blob_garbage = 0;
            require_free_bytes(&self.path, live + live / 2)?;
            self.compact(1.0)?;
        }
        Ok(true)
    }

    /// Rewrites every sorted file and every blob file. 53100 if the disk has no room for that.
    pub(super) fn compact_all(&self) -> Result<()> {
        let previous = self.reclaim.previous.lock();
        let _previous = previous.unwrap_or_else(PoisonError::into_inner);
        require_free_bytes(&self.path, self.file_bytes() * 3 / 2)?;
        self.compact(1.0)
    }

    /// Ends a running [`Self::reclaim`] soon, and prevents later ones. The store may refuse to
    /// flush afterwards, so call this only when it is about to be closed.
    pub fn cancel_reclaim(&self) {
        self.reclaim.cancelled.store(true, Ordering::SeqCst);
        if self.reclaim.compacting.load(Ordering::SeqCst) {
            self.db.cancel_all_background_work(false);
        }
    }

    /// The output holds only live records, so a store that is mostly garbage needs little room.
    fn require_room_to_compact(&self) -> Result<()> {
        require_free_bytes(&self.path, 2 * self.property(SORTED_BYTES)).or_else(|error| {
            let room = crate::free_bytes(&self.path)? / 2;
            let live = self.scan_up_to(room).live()?;
            if live.bytes <= room {
                Ok(())
            } else {
                Err(error)
            }
        })
    }

    /// True if the estimate has reached `bytes`. It reads at most that much of the deleted ranges.
    fn may_have_garbage(&self, bytes: u64, previous: &mut Pass) -> Result<bool> {
        let watermark = self.watermark.load(Ordering::SeqCst);
        let ranges = self.reclaim.estimate().take_ranges(watermark);
        let deleted = self.scan_up_to(bytes).deleted(&ranges)?.bytes;
        // RocksDB's own compactions turn deleted ranges into garbage in blob files.
        let blob_garbage = self.property(BLOB_GARBAGE_BYTES);
        previous.blob_garbage = previous.blob_garbage.min(blob_garbage);
        let mut estimate = self.reclaim.estimate();
        // A scan that ended early has found only a lower bound.
        estimate.add_bytes(if deleted > bytes { u64::MAX } else { deleted });
        Ok(estimate.bytes() >= bytes.saturating_sub(blob_garbage - previous.blob_garbage))
    }

    /// True if a scan of the live records shows that the files hold `bytes` of garbage.
    fn has_garbage(&self, bytes: u64) -> Result<bool> {
        // The scan sees the memtable's records, so the size must include them.
        self.db.flush().map_err(rocks_error)?;
        let bytes_max = self.file_bytes().saturating_sub(bytes);
        let live = self.scan_up_to(bytes_max).live()?;
        self.reclaim.estimate().note_row(live.largest_row_bytes);
        Ok(live.bytes <= bytes_max && !self.reclaim.cancelled.load(Ordering::SeqCst))
    }

    /// Merges all sorted files. It copies the live values out of the oldest blob files, whose share
    /// is `blob_age_cutoff`.
    fn compact(&self, blob_age_cutoff: f64) -> Result<()> {
        self.set_blob_age_cutoff(blob_age_cutoff)?;
        // `cancel_reclaim` uses the two flags in the opposite order, so one side sees the other.
        self.reclaim.compacting.store(true, Ordering::SeqCst);
        if !self.reclaim.cancelled.load(Ordering::SeqCst) {
            self.db.compact_range(None::<&[u8]>, None::<&[u8]>);
        }
        self.reclaim.compacting.store(false, Ordering::SeqCst);
        self.set_blob_age_cutoff(BLOB_GC_AGE_CUTOFF)
    }

    fn set_blob_age_cutoff(&self, cutoff: f64) -> Result<()> {
        let cutoff = cutoff.to_string();
        let option = ("blob_garbage_collection_age_cutoff", cutoff.as_str());
        self.db.set_options(&[option]).map_err(rocks_error)
    }

    fn scan_up_to(&self, bytes_max: u64) -> Scan<'_> {
        Scan {
            db: &self.db,
            bytes_max,
            cancelled: &self.reclaim.cancelled,
            pacer: self.shared.pacing.pacer(Background::Compaction),
        }
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.property(SORTED_BYTES) + self.property(BLOB_BYTES)
    }

    /// A numeric property of RocksDB, or 0 if it is unavailable.
    pub(super) fn property(&self, name: &str) -> u64 {
        self.db.property_int_value(name).ok().flatten().unwrap_or(0)
    }
}

/// The garbage at which an idle store of `size` bytes is compacted.
fn garbage_threshold(size: u64) -> u64 {
    (size / GARBAGE_PARTS).max(GARBAGE_BYTES_MIN)
}
