//! Expires history, and retains what the [pins](crate::Pins) see.
//!
//! Before a run is deleted, the versions that a pin sees are copied to the run `KEPT`. Without a pin
//! nothing is read. `KEPT` is swept after a pin or an amendment has changed what is seen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use rocksdb::{DB, WriteBatch};

use super::keys::{PINS, RUN, WATERMARK, be_u64, rocks_error};
use super::reference::value_len;
use super::runs::{self, AMENDED, KEPT, RunId, Stored, each_version, push_version};
use super::{RocksState, amended};
use crate::recent::Past;
use crate::{ALL_PINS, Pins};
use kernel_base::error::Result;

/// Apply waits while a batch of this size is written.
const BATCH_BYTES: usize = 256 << 10;
/// A spill merges its versions with the newest run if that is smaller, so that frequent small
/// spills do not multiply the runs.
const SMALL_RUN_BYTES: usize = 128 << 10;

/// The keys of a run's pages, and its versions.
type SmallRun = (Vec<Vec<u8>>, Vec<Past>);

/// A store's pins, and what they retain.
pub(super) struct Retention {
    /// Those of the replicated row whose history was complete when this replica applied them.
    pins: RwLock<Arc<Pins>>,
    /// `KEPT` may hold versions that no pin sees.
    needs_sweep: AtomicBool,
    /// Held while history expires or `KEPT` is swept. It has the bytes that each pin retains.
    bytes: Mutex<BTreeMap<u64, u64>>,
}

impl Retention {
    pub(super) fn load(db: &DB) -> Result<Self> {
        let stored = db.get(PINS).map_err(rocks_error)?;
        Ok(Self {
            pins: RwLock::new(Arc::new(Pins::from_bytes(&stored.unwrap_or_default())?)),
            needs_sweep: AtomicBool::new(true),
            bytes: Mutex::default(),
        })
    }

    pub(super) fn pins(&self) -> Arc<Pins> {
        Arc::clone(&self.pins.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Call it under the writer's lock.
    pub(super) fn set_pins(&self, pins: Pins) {
        let mut own = self.pins.write().unwrap_or_else(PoisonError::into_inner);
        if own.stamps.iter().any(|ts| !pins.contains(*ts)) {
            self.request_sweep();
        }
        *own = Arc::new(pins);
    }

    pub(super) fn request_sweep(&self) {
        self.needs_sweep.store(true, Ordering::SeqCst);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, u64>> {
        self.bytes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The record of a version in `KEPT` or `AMENDED`.
pub(super) fn single(run: RunId, place: (&[u8], u64), row: [&[u8]; 2]) -> (Vec<u8>, Vec<u8>) {
    let mut page = Vec::new();
    push_version(&mut page, None, place, row);
    (run.at(place.0, place.1), page)
}

/// Adds a version to the bytes of the pins that see it.
fn count(bytes: &mut BTreeMap<u64, u64>, seeing: &[u64], version: &Stored<'_>) {
    let size = (version.key.len() + value_len(&version.row[8..])) as u64;
    for ts in seeing.iter().chain(seeing.first().map(|_| &ALL_PINS)) {
        *bytes.entry(*ts).or_default() += size;
    }
}

/// Collects changes, and writes them in pieces between which apply may run.
struct Edits<'s> {
    state: &'s RocksState,
    batch: WriteBatch,
}

impl<'s> Edits<'s> {
    fn new(state: &'s RocksState) -> Self {
        let batch = WriteBatch::default();
        Self { state, batch }
    }

    /// Copies `version` to `KEPT` if a pin sees it.
    fn keep(
        &mut self,
        version: Stored<'_>,
        pins: &Pins,
        bytes: &mut BTreeMap<u64, u64>,
    ) -> Result<()> {
        let seeing = pins.seeing(version.key, be_u64(version.row, 0)?, version.end);
        count(bytes, seeing, &version);
        if !seeing.is_empty() {
            let (record, page) = single(KEPT, (version.key, version.end), [version.row, &[]]);
            self.batch.put(record, page);
        }
        Ok(())
    }

    fn write_if_full(&mut self) -> Result<()> {
        match self.batch.size_in_bytes() >= BATCH_BYTES {
            true => self.write(),
            false => Ok(()),
        }
    }

    fn write(&mut self) -> Result<()> {
        if self.batch.is_empty() {
            return Ok(());
        }
        self.state.edit(|batch| {
            *batch = std::mem::take(&mut self.batch);
            Ok(())
        })
    }
}

/// Visits the pages from the record key `from` up to `to`.
pub(super) fn each_page(
    db: &DB,
    (from, to): (Vec<u8>, Vec<u8>),
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let mut pages = runs::pages(db, from, to);
    pages.seek_to_first();
    while let Some((record, page)) = pages.item() {
        visit(record, page)?;
        pages.next();
    }
    pages.status().map_err(rocks_error)
}

impl RocksState {
    /// See `StateStore::drop_history`. Returns false if an open pin has prevented it.
    pub(super) fn expire(&self, ts: u64) -> Result<bool> {
        let mut bytes = self.retention.lock();
        // A pin that is applied later is not below the new watermark, and so sees nothing that expires.
        let raised = self.edit(|batch| {
            let pins = self.retention.pins();
            if pins.is_open {
                return Ok(None);
            }
            let before = self.watermark.fetch_max(ts, Ordering::SeqCst);
            if ts > before {
                self.write_recent().drop_history(ts, &pins);
                batch.put(WATERMARK, ts.to_be_bytes());
            }
            Ok(Some((pins, before)))
        })?;
        let Some((pins, before)) = raised else {
            return Ok(false);
        };
        let (ts, mut edits) = (ts.max(before), Edits::new(self));
        let expired = RunId(ts.saturating_add(1), 0).min(KEPT).prefix();
        for run in runs::list(&mut runs::pages(&self.db, vec![RUN], expired))? {
            if pins.stamps.first().is_some_and(|first| *first < run.0) {
                each_page(&self.db, (run.prefix(), run.behind()), |_, page| {
                    each_version(page, |version| edits.keep(version, &pins, &mut bytes))?;
                    edits.write_if_full()
                })?;
            }
            edits.batch.delete_range(run.prefix(), run.behind());
        }
        edits.write()?;
        Ok(true)
    }

    /// For a purge: removes the versions up to `ts` from the runs that also have later ones.
    pub(super) fn trim_runs(&self, ts: u64) -> Result<()> {
        let (mut bytes, pins) = (self.retention.lock(), self.retention.pins());
        // A spill that has begun may be merging a run.
        drop(self.lock_writer());
        let mut edits = Edits::new(self);
        each_page(&self.db, (vec![RUN], KEPT.prefix()), |record, page| {
            let (mut rest, mut last, mut is_changed) = (Vec::new(), None, false);
            each_version(page, |version| {
                if version.end <= ts {
                    is_changed = true;
                    return edits.keep(version, &pins, &mut bytes);
                }
                let (previous, place) = (last.map(|(key, _)| key), (version.key, version.end));
                push_version(&mut rest, previous, place, [version.row, &[]]);
                last = Some(place);
                Ok(())
            })?;
            if is_changed {
                edits.batch.delete(record);
                if let Some((key, end)) = last {
                    edits.batch.put(RunId::of_page(record)?.at(key, end), rest);
                }
            }
            edits.write_if_full()
        })?;
        edits.write()
    }

    /// Deletes the kept versions and the amendments that have no effect, if there may be any. Returns
    /// true if it has deleted some.
    pub(super) fn sweep_kept(&self) -> Result<bool> {
        let mut bytes = self.retention.lock();
        if !self.retention.needs_sweep.swap(false, Ordering::SeqCst) {
            return Ok(false);
        }
        let swept = self.delete_unseen(&mut bytes);
        swept.inspect_err(|_| self.retention.request_sweep())
    }

    fn delete_unseen(&self, bytes: &mut BTreeMap<u64, u64>) -> Result<bool> {
        let pins = self.retention.pins();
        let (mut edits, mut has_deleted) = (Edits::new(self), false);
        let mut amended: BTreeSet<(u64, Bytes)> = BTreeSet::new();
        let mut hiding = Vec::new();
        bytes.clear();
        for run in [AMENDED, KEPT] {
            each_page(&self.db, (run.prefix(), run.behind()), |record, page| {
                each_version(page, |version| {
                    let (start, key) =
                        (be_u64(version.row, 0)?, Bytes::copy_from_slice(version.key));
                    let mut seeing = pins.seeing(&key, start, version.end).to_vec();
                    if run == KEPT {
                        seeing.retain(|ts| !amended.contains(&(*ts, key.clone())));
                    } else {
                        if !seeing.is_empty() && amended::hides(version.row) {
                            hiding.push((record.to_vec(), start, key.clone()));
                        }
                        amended.insert((start, key));
                    }
                    count(bytes, &seeing, &version);
                    if seeing.is_empty() {
                        edits.batch.delete(record);
                        has_deleted = true;
                    }
                    Ok(())
                })?;
                edits.write_if_full()
            })?;
        }
        edits.write()?;
        // The key of an index entry holds the erased value itself.
        for (record, ts, key) in hiding {
            if self.retention.pins().contains(ts) && !self.had_row(&key, ts)? {
                edits.batch.delete(record);
                has_deleted = true;
            }
        }
        edits.write().map(|()| has_deleted)
    }

    /// The bytes of the expired versions that each pin retains. Two pins may share a version,
    /// which [`ALL_PINS`] counts once.
    pub fn pinned_bytes(&self) -> Result<BTreeMap<u64, u64>> {
        self.sweep_kept()?;
        Ok(self.retention.lock().clone())
    }

    /// The newest run and its versions that are still needed, if it is small and nothing else works on
    /// the runs. Call it under the writer's lock.
    pub(super) fn small_run(&self) -> Result<Option<SmallRun>> {
        let Ok(_idle) = self.retention.bytes.try_lock() else {
            return Ok(None);
        };
        let mut pages = runs::pages(&self.db, vec![RUN], KEPT.prefix());
        pages.seek_to_last();
        let Some(newest) = pages.key().map(RunId::of_page).transpose()? else {
            return pages.status().map(|()| None).map_err(rocks_error);
        };
        let (pins, watermark) = (self.retention.pins(), self.watermark.load(Ordering::SeqCst));
        let (mut records, mut versions, mut bytes) = (Vec::new(), Vec::new(), 0);
        while let Some((record, page)) = pages.item().filter(|(r, _)| **r >= *newest.prefix()) {
            bytes += page.len();
            if bytes > SMALL_RUN_BYTES {
                return Ok(None);
            }
            records.push(record.to_vec());
            each_version(page, |version| {
                let past = version.decode()?;
                versions.extend(past.is_needed(watermark, &pins).then_some(past));
                Ok(())
            })?;
            pages.prev();
        }
        pages.status().map_err(rocks_error)?;
        Ok(Some((records, versions)))
    }
}
