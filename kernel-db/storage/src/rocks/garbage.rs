//! Estimates and measures the garbage in a state store.
//!
//! RocksDB does not know how many bytes its tombstones and newer versions cover until it compacts
//! them. The store therefore keeps a cheap [`Estimate`] in memory, and a scan confirms it before a
//! compaction. The estimate is not persisted: a store that was just opened is always scanned.

use std::sync::atomic::{AtomicBool, Ordering};

use rocksdb::{DB, ReadOptions};

use super::keys::{current_key, rocks_error};
use super::pacing::Pacer;
use super::runs::RunId;
use super::shared::BLOB_BYTES_MIN;
use crate::recent::Superseded;
use crate::state::{AppliedEntry, Op};
use kernel_base::error::Result;

/// Deleted ranges that may wait to be measured. Beyond it, the whole store is scanned.
const RANGES_MAX: usize = 4096;
/// A record in a sorted file, beside key and value: lengths, sequence number and filter bits.
const RECORD_OVERHEAD: usize = 14;
/// RocksDB stores every 16th key whole, and the others without the prefix of the previous key.
const RESTART_INTERVAL: usize = 16;
/// A value in a blob file, beside a second copy of its key: the header and the reference.
const BLOB_OVERHEAD: usize = 44;

/// RocksDB keys from the first (inclusive) to the second (exclusive).
pub(super) type KeyRange = (Vec<u8>, Vec<u8>);

/// The garbage that has reached RocksDB since the last scan of the store. It errs on the high side.
#[derive(Default)]
pub(super) struct Estimate {
    superseded: Superseded,
    /// Deleted ranges whose size is not counted yet.
    ranges: Vec<KeyRange>,
    /// History that ended at this timestamp or before is counted.
    history_counted: u64,
}

impl Estimate {
    /// For a store whose garbage is unknown.
    pub(super) fn unknown() -> Self {
        let mut estimate = Self::default();
        estimate.add_bytes(u64::MAX);
        estimate
    }

    pub(super) fn bytes(&self) -> u64 {
        let rows = &self.superseded;
        let unread = rows.unread_rows.saturating_mul(rows.largest_row_bytes);
        rows.bytes.saturating_add(unread)
    }

    pub(super) fn add_bytes(&mut self, bytes: u64) {
        self.superseded.bytes = self.superseded.bytes.saturating_add(bytes);
    }

    /// Counts the stored rows that a spill has overwritten or deleted.
    pub(super) fn add_spill(&mut self, spilled: Superseded) {
        self.add_bytes(spilled.bytes);
        self.superseded.unread_rows += spilled.unread_rows;
        self.note_row(spilled.largest_row_bytes);
    }

    /// Counts entries that were written to RocksDB directly.
    pub(super) fn add_entries(&mut self, entries: &[&AppliedEntry]) {
        for (_, op) in entries.iter().flat_map(|entry| entry.changes()) {
            match op {
                Op::Put { key, value, fresh } => {
                    self.note_row((key.len() + value.len()) as u64);
                    self.superseded.unread_rows += u64::from(!fresh);
                }
                Op::Delete { .. } => self.superseded.unread_rows += 1,
                Op::DeleteRange { from, to } if self.ranges.len() < RANGES_MAX => {
                    self.ranges.push((current_key(from), current_key(to)));
                }
                Op::DeleteRange { .. } => self.add_bytes(u64::MAX),
            }
        }
    }

    pub(super) fn note_row(&mut self, bytes: u64) {
        self.superseded.largest_row_bytes = self.superseded.largest_row_bytes.max(bytes);
    }

    /// The deleted ranges and the history up to `watermark` that are not counted yet. The caller
    /// measures them and adds their bytes.
    pub(super) fn take_ranges(&mut self, watermark: u64) -> Vec<KeyRange> {
        let mut ranges = std::mem::take(&mut self.ranges);
        if watermark > self.history_counted {
            let counted = std::mem::replace(&mut self.history_counted, watermark);
            ranges.push((runs_after(counted), runs_after(watermark)));
        }
        ranges
    }

    /// Starts a new count. Call it before the scan, so that no concurrent change is missed.
    pub(super) fn reset(&mut self) {
        (self.superseded.bytes, self.superseded.unread_rows) = (0, 0);
    }
}

/// The first key of the runs that end after `ts`.
fn runs_after(ts: u64) -> Vec<u8> {
    RunId(ts.saturating_add(1), 0).prefix()
}

/// What a scan has found.
#[derive(Default)]
pub(super) struct Measured {
    /// The approximate size of the records on disk.
    pub(super) bytes: u64,
    pub(super) largest_row_bytes: u64,
}

/// A paced scan that adds up the sizes of records. It bypasses the block cache.
pub(super) struct Scan<'a> {
    pub(super) db: &'a DB,
    /// The scan ends when it has found more than this.
    pub(super) bytes_max: u64,
    /// The scan ends when this is set.
    pub(super) cancelled: &'a AtomicBool,
    pub(super) pacer: Pacer,
}

impl Scan<'_> {
    /// Measures all records that a reader can still see.
    pub(super) fn live(&self) -> Result<Measured> {
        self.measure(&[(Vec::new(), vec![u8::MAX])], ReadOptions::default)
    }

    /// Measures the records that deleted `ranges` still hold on disk.
    pub(super) fn deleted(&self, ranges: &[KeyRange]) -> Result<Measured> {
        self.measure(ranges, || {
            let mut options = ReadOptions::default();
            // RocksDB has no other way to size a range that includes values in blob files.
            #[allow(deprecated)]
            options.set_ignore_range_deletions(true);
            options
        })
    }

    fn measure(&self, ranges: &[KeyRange], options: fn() -> ReadOptions) -> Result<Measured> {
        let mut found = Measured::default();
        let mut previous = Vec::new();
        for (from, to) in ranges.iter().filter(|(from, to)| from < to) {
            let mut options = options();
            options.fill_cache(false);
            options.set_iterate_lower_bound(from.clone());
            options.set_iterate_upper_bound(to.clone());
            let mut records = self.db.raw_iterator_opt(options);
            records.seek_to_first();
            while let Some((key, value)) = records.item() {
                found.bytes += stored_bytes(&previous, key, value);
                let row_bytes = (key.len() + value.len()) as u64;
                found.largest_row_bytes = found.largest_row_bytes.max(row_bytes);
                if found.bytes > self.bytes_max || self.cancelled.load(Ordering::Relaxed) {
                    return Ok(found);
                }
                self.pacer.step();
                key.clone_into(&mut previous);
                records.next();
            }
            records.status().map_err(rocks_error)?;
        }
        Ok(found)
    }
}

/// The approximate size on disk of a record that follows the key `previous`.
fn stored_bytes(previous: &[u8], key: &[u8], value: &[u8]) -> u64 {
    let shared = previous.iter().zip(key).take_while(|(a, b)| a == b).count();
    let key_bytes = key.len() - shared + shared.div_ceil(RESTART_INTERVAL);
    let blob_bytes = match value.len() as u64 >= BLOB_BYTES_MIN {
        true => BLOB_OVERHEAD + key.len(),
        false => 0,
    };
    (RECORD_OVERHEAD + key_bytes + value.len() + blob_bytes) as u64
}
