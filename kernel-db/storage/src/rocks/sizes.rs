//! Estimates of the space that tables take, without scanning them.
//!
//! A table's bytes are in four places:
//!
//! * Sorted files. RocksDB estimates a key range from their indexes, to within a block.
//! * Segments and blob files, which cannot be sized by key. The table's first rows show how many bytes in
//!   blobs belong to each byte in sorted files.
//! * The memtable and the recent changes. Apply counts by how much they grow each table.
//!
//! A table that ends within its first rows is measured exactly. Overwritten and deleted rows in
//! files count until a compaction removes them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{MutexGuard, PoisonError};

use rocksdb::Range;

use super::RocksState;
use super::keys::{current_bounds, current_key};
use super::reclaim::{BLOB_BYTES, BLOB_GARBAGE_BYTES};
use super::reference::{is_reference, value_len};
use super::shared::BLOB_BYTES_MIN;
use crate::state::StateStore;

/// Bounds on the rows that are read from the start of a key range.
const PROBE_ROWS_MAX: usize = 32;
const PROBE_BYTES_MAX: u64 = 128 << 10;
const PROBE_DELETED_MAX: u64 = 256;
/// RocksDB's estimate of a range is good enough from this size on.
const ESTIMATE_BYTES_MIN: u64 = 64 << 10;
/// What a sorted file holds for each record besides its key and value, and instead of a value that
/// is in a blob file.
const RECORD_OVERHEAD: u64 = 11;
const BLOB_REFERENCE_BYTES: u64 = 8;
/// RocksDB's estimate of a range may be too low by a block.
const BLOCK_BYTES: u64 = 4096;

/// The net change of each table's size in bytes, by storage id.
pub(crate) type Growth = BTreeMap<u32, i64>;

/// The spills that may still be in the memtable, each with its applied index.
pub(super) type Unflushed = VecDeque<(u64, Growth)>;

/// The first rows of a key range.
#[derive(Default)]
struct Probe {
    bytes: u64,
    /// The part of `bytes` in values that are large enough for blob files.
    blob_bytes: u64,
    /// What the rows take in a sorted file, with keys that share their prefixes.
    sorted_bytes: u64,
    /// The range has no other rows.
    is_complete: bool,
}

/// The bytes of a key range in RocksDB.
struct Extent {
    bytes: u64,
    /// In addition to `bytes`. It errs on the high side.
    blob_bytes: u64,
    /// All rows were read. Only then do the bytes include the memtable.
    is_exact: bool,
}

impl RocksState {
    /// The estimated bytes of the rows and index entries under each storage id. It may block.
    /// `tables` should be all tables, because they share out the blob files.
    pub fn table_bytes(&self, tables: &[u32]) -> Vec<u64> {
        let recent = self.read_recent().growth().clone();
        let mut unflushed = Growth::new();
        for (table, bytes) in self.unflushed().iter().flat_map(|(_, growth)| growth) {
            *unflushed.entry(*table).or_default() += bytes;
        }
        let blobs = (self.property(BLOB_BYTES)).saturating_sub(self.property(BLOB_GARBAGE_BYTES))
            + self.values.files.bytes();
        let estimate = |table: &u32| {
            let (first, end) = (table.to_be_bytes(), table.saturating_add(1).to_be_bytes());
            let first_index = [&first[..], &1u16.to_be_bytes()].concat();
            let rows = self.extent(&first, &first_index, blobs > 0);
            let indexes = self.extent(&first_index, &end, false);
            let growth = |of: &Growth| of.get(table).copied().unwrap_or(0);
            let in_memory = match rows.is_exact && indexes.is_exact {
                true => growth(&recent),
                false => growth(&recent) + growth(&unflushed),
            };
            (rows.bytes + indexes.bytes, rows.blob_bytes, in_memory)
        };
        let estimates: Vec<_> = tables.iter().map(estimate).collect();
        // Together the tables have no more bytes in blobs than the blob files hold.
        let claimed: f64 = estimates.iter().map(|(_, blobs, _)| *blobs as f64).sum();
        let scale = (blobs as f64 / claimed.max(1.0)).min(1.0);
        let total = |(bytes, blobs, in_memory): (u64, u64, i64)| {
            (bytes + (blobs as f64 * scale) as u64).saturating_add_signed(in_memory)
        };
        estimates.into_iter().map(total).collect()
    }

    /// The estimated bytes of the whole store, with old versions and stored responses.
    pub fn total_bytes(&self) -> u64 {
        let recent = self.read_recent().bytes() as u64;
        let files = self.file_bytes() + self.values.files.bytes();
        files + self.property("rocksdb.cur-size-all-mem-tables") + recent
    }

    /// Forgets the spills that RocksDB has flushed, and returns the others.
    pub(super) fn unflushed(&self) -> MutexGuard<'_, Unflushed> {
        let durable = self.durable_index();
        let mut spills = self
            .unflushed
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        spills.retain(|(applied, _)| *applied > durable);
        spills
    }

    fn extent(&self, from: &[u8], to: &[u8], may_have_blobs: bool) -> Extent {
        let (start, end) = (current_key(from), current_key(to));
        let sizes = self.db.get_approximate_sizes(&[Range::new(&start, &end)]);
        let sorted = sizes.first().copied().unwrap_or(0);
        let probe = match sorted < ESTIMATE_BYTES_MIN || may_have_blobs {
            true => self.probe(from, to),
            false => Probe::default(),
        };
        let (bytes, blob_bytes) = match probe.is_complete {
            true => (probe.bytes, 0),
            false => (
                sorted.max(probe.sorted_bytes),
                (sorted + BLOCK_BYTES).saturating_mul(probe.blob_bytes) / probe.sorted_bytes.max(1),
            ),
        };
        Extent {
            bytes,
            blob_bytes,
            is_exact: probe.is_complete,
        }
    }

    fn probe(&self, from: &[u8], to: &[u8]) -> Probe {
        let mut options = current_bounds(from, to);
        options.set_max_skippable_internal_keys(PROBE_DELETED_MAX);
        let mut rows = self.db.raw_iterator_opt(options);
        rows.seek_to_first();
        let (mut probe, mut previous) = (Probe::default(), current_key(from));
        for _ in 0..PROBE_ROWS_MAX {
            let Some((key, value)) = rows.item() else {
                probe.is_complete = rows.status().is_ok();
                break;
            };
            let stored = value.get(8..).unwrap_or_default();
            probe.bytes += (key.len() + 8 + value_len(stored)) as u64;
            let shared = previous.iter().zip(key).take_while(|(a, b)| a == b).count();
            probe.sorted_bytes += RECORD_OVERHEAD + (key.len() - shared) as u64;
            if is_reference(stored) {
                probe.blob_bytes += value_len(stored) as u64;
                probe.sorted_bytes += value.len() as u64;
            } else if value.len() as u64 >= BLOB_BYTES_MIN {
                probe.blob_bytes += value.len() as u64;
                probe.sorted_bytes += BLOB_REFERENCE_BYTES;
            } else {
                probe.sorted_bytes += value.len() as u64;
            }
            key.clone_into(&mut previous);
            if probe.bytes >= PROBE_BYTES_MAX {
                break;
            }
            rows.next();
        }
        probe
    }
}
