//! Returns the disk space of large values that no version refers to any more.
//!
//! A sweep reads all references in RocksDB. It removes a segment without any, and replaces one that
//! is a tenth garbage, or half garbage in a busy store, by a file with only the bytes in use. Meanwhile
//! those segments get no new references. Nothing is counted durably, so a crash loses only the work of
//! one sweep.
//!
//! The same pass moves large values that RocksDB itself still holds into segments.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rocksdb::ReadOptions;

use super::RocksState;
use super::expiry::each_page;
use super::keys::{CURRENT, MIGRATED, RUN, current_key, encode_row, rocks_error};
use super::pacing::Background;
use super::reference::{Reference, is_reference};
use super::rows::read_row;
use super::runs::{AMENDED, KEPT, RunId, each_version};
use super::values::VALUE_BYTES_MIN;
use crate::files::require_free_bytes;
use crate::segments::{Extent, SegmentFiles};
use crate::state::{StateStore, Versioned, has_history};
use kernel_base::error::Result;

/// A sweep is due when this many bytes of values have expired, or a tenth of all if that is less.
const RELEASED_BYTES_MIN: u64 = 4 << 20;
/// The pause after a sweep, as a multiple of the time that it spent on reading references.
const REST_IF_DUE: u32 = 20;
const REST_OTHERWISE: u32 = 1000;
const REST_OTHERWISE_MIN: Duration = Duration::from_secs(60);
/// Apply waits while values of this size are moved into a segment.
const MIGRATED_BYTES_PER_STEP: usize = 1 << 20;

/// When the next sweep is due.
pub(super) struct Sweeps {
    /// Never held during I/O, because apply takes it.
    released: Mutex<Released>,
    /// Held during a sweep, and while a checkpoint links the segments.
    last: Mutex<Option<Sweep>>,
}

struct Released {
    /// The bytes of values that were overwritten or deleted up to each timestamp.
    pending: VecDeque<(u64, u64)>,
    /// An unknown amount has become garbage.
    is_unknown: bool,
}

pub(super) struct Sweep {
    ended: Instant,
    marking: Duration,
    applied_index: u64,
}

impl Sweeps {
    pub(super) fn new() -> Self {
        Self {
            released: Mutex::new(Released {
                pending: VecDeque::new(),
                is_unknown: true,
            }),
            last: Mutex::default(),
        }
    }

    fn released(&self) -> MutexGuard<'_, Released> {
        self.released.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn exclude(&self) -> MutexGuard<'_, Option<Sweep>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_released(&self, ts: u64, bytes: u64) {
        if bytes > 0 {
            self.released().pending.push_back((ts, bytes));
        }
    }

    /// Notes the values that a sweep has found in the runs, by each run's timestamp. A run outlives
    /// its older versions, and a restart forgets what was released before it.
    fn note_held(&self, held: BTreeMap<u64, u64>) {
        let pending = &mut self.released().pending;
        let newest = held.last_key_value().map_or(0, |(ts, _)| *ts);
        pending.retain(|(ts, _)| *ts > newest);
        held.into_iter()
            .rev()
            .for_each(|run| pending.push_front(run));
    }

    pub(super) fn note_unknown(&self) {
        self.released().is_unknown = true;
    }
}

impl RocksState {
    /// Sweeps if that is due. Returns true if it has freed anything.
    pub(super) fn sweep_if_due(&self) -> Result<bool> {
        let (mut last, bytes) = (self.sweeps.exclude(), self.values.files.bytes());
        let mut released = self.sweeps.released();
        let start = self.history_start();
        let expired = released.pending.partition_point(|(ts, _)| *ts <= start);
        let freed: u64 = released.pending.range(..expired).map(|(_, n)| n).sum();
        let is_due = released.is_unknown || freed > RELEASED_BYTES_MIN.min(bytes / 10);
        let has_rested = last.as_ref().is_none_or(|last| match is_due {
            true => last.ended.elapsed() >= last.marking * REST_IF_DUE,
            false => {
                let rest = (last.marking * REST_OTHERWISE).max(REST_OTHERWISE_MIN);
                last.ended.elapsed() >= rest && last.applied_index != self.meta().applied_index
            }
        });
        if bytes == 0 || !has_rested {
            return Ok(false);
        }
        released.pending.drain(..expired);
        released.is_unknown = false;
        // While more values are about to expire, a later sweep would copy the same bytes again.
        let is_sparse: fn(u64, u64) -> bool = match released.pending.is_empty() {
            true => |used, size| used < size - size / 10,
            false => |used, size| used < size / 2,
        };
        drop(released);
        let swept = self.sweep(&mut last, is_sparse);
        swept.inspect_err(|_| self.sweeps.note_unknown())
    }

    /// For a purge: rewrites every segment without the bytes that no version refers to.
    pub(super) fn sweep_all(&self) -> Result<()> {
        self.sweep(&mut self.sweeps.exclude(), |_, _| true)
            .map(drop)
    }

    /// `is_sparse` gets the bytes in use and the size of a segment.
    fn sweep(&self, last: &mut Option<Sweep>, is_sparse: fn(u64, u64) -> bool) -> Result<bool> {
        let swept = self.mark_and_shrink(last, is_sparse);
        self.values.freeze([]);
        swept
    }

    fn mark_and_shrink(
        &self,
        last: &mut Option<Sweep>,
        is_sparse: fn(u64, u64) -> bool,
    ) -> Result<bool> {
        let applied_index = self.meta().applied_index;
        let mut writer = self.lock_writer();
        self.spill(&mut writer)?;
        let sizes = self.values.files.sizes();
        self.values
            .freeze(sizes.iter().map(|(segment, _)| *segment));
        drop(writer);
        let started = Instant::now();
        let (mut used, mut held) = (BTreeMap::<u64, u64>::new(), BTreeMap::<u64, u64>::new());
        let expiring = self.forgotten.load(Ordering::SeqCst) + 1..KEPT.0;
        self.each_extent(|extent, run| {
            *used.entry(extent.segment).or_default() += extent.length;
            if let Some(RunId(ts, _)) = run.filter(|run| expiring.contains(&run.0)) {
                *held.entry(ts).or_default() += extent.length;
            }
        })?;
        self.sweeps.note_held(held);
        let is_victim = |(segment, size): &(u64, u64)| {
            used.get(segment).is_none_or(|used| is_sparse(*used, *size))
        };
        let victims = sizes.into_iter().filter(is_victim);
        let mut victims: BTreeMap<u64, Vec<Extent>> = victims.map(|(id, _)| (id, vec![])).collect();
        self.values.freeze(victims.keys().copied());
        if victims.keys().any(|segment| used.contains_key(segment)) {
            self.each_extent(|extent, _| {
                victims
                    .get_mut(&extent.segment)
                    .into_iter()
                    .for_each(|all| all.push(extent));
            })?;
        }
        let (marking, has_freed) = (started.elapsed(), !victims.is_empty());
        if has_freed {
            // A crash must not bring back a reference that the scan has not seen.
            self.db.flush().map_err(rocks_error)?;
        }
        for (segment, extents) in victims {
            self.shrink_segment(segment, extents)?;
        }
        crate::files::sync_dir(&self.path)?;
        *last = Some(Sweep {
            ended: Instant::now(),
            marking,
            applied_index,
        });
        Ok(has_freed)
    }

    fn shrink_segment(&self, segment: u64, extents: Vec<Extent>) -> Result<()> {
        let (files, is_used) = (&self.values.files, !extents.is_empty());
        self.reclaim.check_cancelled()?;
        if is_used {
            require_free_bytes(&self.path, extents.iter().map(|e| e.length).sum())?;
            (files.prepare(segment, extents)).inspect_err(|_| drop(files.abandon(segment)))?;
        }
        self.values.sweeps.fetch_add(1, Ordering::SeqCst);
        let shrunk = match is_used {
            true => files.replace(segment),
            false => files.remove(segment),
        };
        self.values.sweeps.fetch_add(1, Ordering::SeqCst);
        shrunk
    }

    /// Visits the extents of all references. A reference only moves from the current rows to the
    /// runs, and one iterator reads all runs, so none is missed.
    fn each_extent(&self, mut visit: impl FnMut(Extent, Option<RunId>)) -> Result<()> {
        let pacer = self.shared.pacing.pacer(Background::Compaction);
        each_value(&self.db, |stored, run| {
            pacer.step();
            self.reclaim.check_cancelled()?;
            let reference = Reference::decode(stored)?;
            reference
                .iter()
                .flat_map(Reference::extents)
                .for_each(|extent| visit(extent, run));
            Ok(())
        })
    }

    /// Moves the large values that RocksDB still holds into segments, once.
    pub(super) fn migrate_values(&self) -> Result<()> {
        if self.db.get(MIGRATED).map_err(rocks_error)?.is_some() {
            return Ok(());
        }
        if !self.is_new.load(Ordering::Relaxed) {
            self.migrate_all_rows()?;
        }
        self.edit(|batch| {
            batch.put(MIGRATED, []);
            Ok(())
        })
    }

    fn migrate_all_rows(&self) -> Result<()> {
        self.spill(&mut self.lock_writer())?;
        let (mut keys, mut bytes) = (Vec::new(), 0);
        let pacer = self.shared.pacing.pacer(Background::Compaction);
        each_row(&self.db, |key, value| {
            pacer.step();
            self.reclaim.check_cancelled()?;
            if value.len() >= VALUE_BYTES_MIN && !is_reference(value) && has_history(key) {
                keys.push(Bytes::copy_from_slice(key));
                bytes += value.len();
            }
            if bytes >= MIGRATED_BYTES_PER_STEP {
                require_free_bytes(&self.path, 4 * crate::segments::SEGMENT_BYTES)?;
                self.migrate_rows(std::mem::take(&mut keys))?;
                bytes = 0;
            }
            Ok(())
        })?;
        self.migrate_rows(keys)
    }

    fn migrate_rows(&self, keys: Vec<Bytes>) -> Result<()> {
        self.edit(|batch| {
            let mut rows = Vec::new();
            for key in keys {
                let row = read_row(&self.db, &key)?;
                let is_large = |row: &Versioned| {
                    row.value.len() >= VALUE_BYTES_MIN && !is_reference(&row.value)
                };
                rows.extend(row.filter(is_large).map(|row| (key, row)));
            }
            let whole = |(_, row): &(Bytes, Versioned)| self.values.whole(&row.value);
            let mut references: Vec<Reference> = rows.iter().map(whole).collect();
            self.values.store(&mut references)?;
            self.values.files.sync()?;
            for ((key, row), reference) in rows.into_iter().zip(references) {
                self.reclaim.estimate().add_bytes(row.value.len() as u64);
                let value = reference.encode();
                batch.put(current_key(&key), encode_row(&Versioned { value, ..row }));
            }
            Ok(())
        })
    }
}

/// Visits the keys and the stored values of the current rows, past the block cache.
fn each_row(db: &rocksdb::DB, mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>) -> Result<()> {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options.set_iterate_lower_bound([CURRENT]);
    options.set_iterate_upper_bound([CURRENT + 1]);
    let mut rows = db.raw_iterator_opt(options);
    rows.seek_to_first();
    while let Some((key, row)) = rows.item() {
        visit(&key[1..], row.get(8..).unwrap_or_default())?;
        rows.next();
    }
    rows.status().map_err(rocks_error)
}

/// Visits every stored value of a database, with its run if it is a past version's.
pub(super) fn each_value(
    db: &rocksdb::DB,
    mut visit: impl FnMut(&[u8], Option<RunId>) -> Result<()>,
) -> Result<()> {
    each_row(db, |_, value| visit(value, None))?;
    each_page(db, (vec![RUN], AMENDED.prefix()), |record, page| {
        let run = RunId::of_page(record)?;
        each_version(page, |version| visit(&version.row[8..], Some(run)))
    })
}
