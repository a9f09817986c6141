//! The reads of the background check. They fill no cache of the store, and hold no lock during I/O.
//!
//! Both take the timestamp at which their pass began. They hurry over later data, so that a pass
//! ends although the store grows.

use std::collections::BTreeMap;

use rocksdb::ReadOptions;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::RocksState;
use super::keys::{CURRENT, RUN, be_u64, current_bounds, rocks_error};
use super::reference::{Reference, is_reference};
use super::runs::{AMENDED, KEPT, RunId, each_version};
use crate::gaps::successor;
use crate::state::{KEYS_END, StateStore, has_history};
use kernel_base::error::Result;

/// Keys visited under one lock of the recent changes.
const PIECE_KEYS: usize = 256;
/// A row that is newer than the pass costs its size divided by this.
const NEWER_DIVISOR: usize = 8;

/// What one step has read.
#[derive(Debug, Default)]
pub struct ScrubStep {
    /// The bytes to charge against the check's rate.
    pub bytes: usize,
    /// The key to continue at. None at the end.
    pub resume: Option<Vec<u8>>,
}

/// A summary of the current rows of a range that were written up to a timestamp. It omits the
/// unversioned table, and does not depend on where a value is stored.
#[derive(Debug, Default)]
pub struct RowsDigest {
    pub sum: u64,
    /// The read has seen no part of a later entry.
    pub applied: u64,
    pub step: ScrubStep,
}

/// A row's term of the sum, and its cost.
fn summarize(key: &[u8], (written, value): (u64, &[u8]), ts: u64) -> Result<(u64, usize)> {
    let bytes = key.len() + value.len();
    if written > ts || !has_history(key) {
        return Ok((0, bytes.div_ceil(NEWER_DIVISOR)));
    }
    let checksum = Reference::decode(value)?.map_or_else(|| xxh3_64(value), |large| large.checksum);
    let version = xxh3_64_with_seed(&written.to_be_bytes(), checksum);
    Ok((xxh3_64_with_seed(key, version), bytes))
}

impl RocksState {
    /// Verifies about `bytes_max` of the records from the RocksDB key `from` on, with their large
    /// values. XX001 for damage.
    pub(crate) fn scrub(&self, from: &[u8], ts: u64, bytes_max: usize) -> Result<ScrubStep> {
        self.values.reading(|| {
            let mut options = ReadOptions::default();
            options.set_verify_checksums(true);
            options.fill_cache(false);
            let (mut records, mut bytes) = (self.db.raw_iterator_opt(options), 0);
            records.seek(from);
            while let Some((key, value)) = records.item().filter(|_| bytes < bytes_max) {
                if key.starts_with(&[RUN]) && (ts + 1..KEPT.0).contains(&RunId::of_page(key)?.0) {
                    records.seek(KEPT.prefix());
                } else {
                    bytes += self.scrub_record(key, value, ts)?;
                    records.next();
                }
            }
            records.status().map_err(rocks_error)?;
            let resume = records.key().map(<[u8]>::to_vec);
            Ok(ScrubStep { bytes, resume })
        })
    }

    /// Loads the large values of a record, and returns its cost.
    fn scrub_record(&self, key: &[u8], value: &[u8], ts: u64) -> Result<usize> {
        let size = key.len() + value.len();
        let mut loaded = 0;
        let mut load = |stored: &[u8]| -> Result<()> {
            if is_reference(stored) {
                loaded += self.values.load(stored)?.len();
            }
            Ok(())
        };
        match key {
            [CURRENT, ..] if be_u64(value, 0)? > ts => return Ok(size.div_ceil(NEWER_DIVISOR)),
            [CURRENT, ..] => load(&value[8..])?,
            [RUN, ..] if RunId::of_page(key)? < AMENDED => {
                each_version(value, |version| load(&version.row[8..]))?
            }
            _ => {}
        }
        Ok(size + loaded)
    }

    /// Digests about the first `bytes_max` of `from..to`. An empty `to` is the end of all keys.
    pub(crate) fn digest(
        &self,
        (from, to): (&[u8], &[u8]),
        ts: u64,
        bytes_max: usize,
    ) -> Result<RowsDigest> {
        let to = if to.is_empty() { KEYS_END } else { to };
        let (mut digest, mut from) = (RowsDigest::default(), from.to_vec());
        while from.as_slice() < to && digest.step.bytes < bytes_max {
            from = self.digest_piece((&from, to), ts, bytes_max, &mut digest)?;
        }
        digest.step.resume = (from.as_slice() < to).then_some(from);
        // Waits for an apply of which the read may have seen a part.
        drop(self.lock_writer());
        digest.applied = self.meta().applied_index;
        Ok(digest)
    }

    /// Adds the first rows of the range, and returns the key to continue at.
    fn digest_piece(
        &self,
        (from, to): (&[u8], &[u8]),
        ts: u64,
        bytes_max: usize,
        digest: &mut RowsDigest,
    ) -> Result<Vec<u8>> {
        let (mut changed, mut end) = (BTreeMap::new(), to.to_vec());
        // The iterator is made under the lock, so it has what a flush takes out of the recent changes.
        let recent = self.read_recent();
        for row in recent.range(from, to, false) {
            let key = row.key();
            if changed.len() == PIECE_KEYS {
                end = key.to_vec();
                break;
            }
            let summary = row
                .version()
                .map_or(Ok((0, 1)), |version| summarize(key, version, ts))?;
            changed.insert(key.to_vec(), summary);
        }
        let mut options = current_bounds(from, &end);
        options.fill_cache(false);
        let mut stored = self.db.raw_iterator_opt(options);
        drop(recent);
        stored.seek_to_first();
        while let Some(([_, key @ ..], row)) = stored.item() {
            if !changed.contains_key(key) {
                digest.add(summarize(key, (be_u64(row, 0)?, &row[8..]), ts)?);
            }
            if digest.step.bytes >= bytes_max {
                end = successor(key);
                break;
            }
            stored.next();
        }
        stored.status().map_err(rocks_error)?;
        changed
            .into_iter()
            .take_while(|(key, _)| *key < end)
            .for_each(|(_, summary)| digest.add(summary));
        Ok(end)
    }
}

impl RowsDigest {
    fn add(&mut self, (term, bytes): (u64, usize)) {
        self.sum = self.sum.wrapping_add(term);
        self.step.bytes += bytes;
    }
}
