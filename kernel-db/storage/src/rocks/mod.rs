//! The state store on RocksDB: one database per partition replica, one column family, no WAL (the Raft log is the WAL).
//!
//! What was applied since the last spill is in memory (`recent.rs`); a spill gives its net effect to RocksDB, mostly as a
//! file of sorted records. Readers see both.
//!
//! What holds: a spill is atomic and carries the applied index (I8), so that what is on disk after a crash is the state
//! after some whole `apply` call; which one, `durable_index` reads from what was flushed. A checkpoint of the RocksDB
//! directory has the state of the last spill: call `flush` before, or take the applied index from the checkpoint.
//!
//! Memory: up to `RECENT_BYTES_MAX` per partition and `buffer_bytes` over all partitions of the node (and
//! `RECENT_BYTES_MIN` per partition beyond that), plus one `apply` call each.
//!
//! Reads take a timestamp, so there are no snapshot objects. `runs.rs` has the old versions, `expiry.rs`
//! their end, `values.rs` the large values, and `pacing.rs` the pauses of spills and compactions.

mod amended;
mod apply;
mod batch;
mod copy;
mod expiry;
mod garbage;
mod keys;
mod pacing;
mod past;
#[cfg(test)]
mod pin_tests;
mod purge;
mod reclaim;
#[cfg(test)]
mod reclaim_tests;
pub(crate) mod reference;
mod released;
#[cfg(test)]
mod released_tests;
mod rows;
#[cfg(test)]
mod run_tests;
mod runs;
mod scrub;
mod sessions;
mod shared;
pub(crate) mod sizes;
mod sweep;
#[cfg(test)]
mod tests;
mod torn_blobs;
mod values;
mod walk;
pub(crate) mod write;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use rocksdb::{DB, ReadOptions, ReadTier, WriteBatch};

use self::expiry::Retention;
use self::keys::{
    FORGETFUL, META, WATERMARK, be_u64, decode_meta, evicted_key, read_meta, rocks_error,
    session_key,
};
pub use self::pacing::NoPauses;
pub(crate) use self::pacing::Pacer;
use self::reclaim::Reclaim;
use self::reference::{is_reference, value_len};
pub use self::scrub::{RowsDigest, ScrubStep};
use self::sessions::{complete_newest, note, read_newest};
pub use self::shared::RocksShared;
use self::sweep::Sweeps;
pub(crate) use self::values::VALUE_BYTES_MIN;
use self::values::Values;
use self::walk::{Page, Walk};
use self::write::write;
use crate::column_cache::Watches;
use crate::format::{Identity, open_directory};
use crate::recent::Recent;
use crate::state::{
    AppliedEntry, Ended, Reading, SESSION_RING, StateMeta, StateSnapshot, StateStore, Versioned,
};
use kernel_base::column_cache::TableCache;
use kernel_base::error::Result;
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::Scan;

/// Memory of one partition's recent changes: past it they are spilled. A larger one spares more rewrites of hot rows, and
/// makes the log that a restart replays longer.
const RECENT_BYTES_MAX: usize = 32 << 20;

/// `scan_whole` reads at most this much from segments. Its caller may need none of those values.
const LOADED_BYTES_MAX: usize = 256 << 10;

/// See the module's description. Locks are taken in the order of the fields.
pub struct RocksState {
    pub(crate) path: PathBuf,
    pub(crate) db: DB,
    shared: RocksShared,
    /// A spill's file before RocksDB takes it over.
    spill_path: PathBuf,
    /// Held by whoever changes anything.
    writer: Mutex<Writer>,
    recent: RwLock<Recent>,
    meta: Mutex<StateMeta>,
    /// Applied index that RocksDB has, and one that it is known to have on the disk.
    spilled: AtomicU64,
    durable: AtomicU64,
    /// The number of RocksDB's super version at which `durable` was read, or 0.
    durable_version: AtomicU64,
    /// No version in RocksDB has ended later. Raised before a write, so that no reader misses one.
    stored_ts: AtomicU64,
    watermark: AtomicU64,
    /// The watermark in the row `PURGE_KEY`.
    purged_ts: AtomicU64,
    /// See `StateStore::keep_history`.
    forgetful: AtomicBool,
    /// The last timestamp whose changes left no history.
    forgotten: AtomicU64,
    /// False if RocksDB holds no amendment. Raised before a write.
    has_amendments: AtomicBool,
    retention: Retention,
    values: Values,
    /// It was opened without rows, so it has none of an older release.
    is_new: AtomicBool,
    sweeps: Sweeps,
    reclaim: Reclaim,
    unflushed: Mutex<sizes::Unflushed>,
    watches: Watches,
}

#[derive(Default)]
struct Writer {
    /// `FORGETFUL` is written.
    forgetful: bool,
    /// The memtable holds records that are not flushed.
    unflushed: bool,
    /// An `apply` ended half-way: nothing of it may reach the disk.
    broken: bool,
    /// What this store has added to `RocksShared::recent_bytes`.
    counted: usize,
    /// The first spill comes so much earlier. Partitions, and replicas of one, grow alike, and would always spill at the same time.
    head_start: usize,
}

impl RocksState {
    /// Opens the store in `dir`, making it if the directory is empty. F0000 if it belongs to someone else, 55006 if another
    /// process has it open.
    pub fn open(dir: &Path, shared: &RocksShared, identity: Identity) -> Result<Self> {
        open_directory(dir, "state", identity)?;
        Self::open_database(&dir.join("rocksdb"), shared)
    }

    /// As `open`, but of the database's own directory.
    pub(crate) fn open_database(path: &Path, shared: &RocksShared) -> Result<Self> {
        let torn = torn_blobs::find(path);
        let db = shared.open(path)?;
        torn_blobs::remove(&db, &torn)?;
        let spill_path = path.with_extension("spill");
        // Left by a crash before RocksDB ingested it.
        crate::files::remove_file(&spill_path)?;
        released::convert_history(&db)?;
        let meta = read_meta(&db)?;
        complete_newest(&db, meta.applied_index)?;
        let watermark = match db.get(WATERMARK).map_err(rocks_error)? {
            Some(bytes) => be_u64(&bytes, 0)?,
            None => 0,
        };
        let forgetful = db.get(FORGETFUL).map_err(rocks_error)?.is_some();
        let (applied_index, last_ts) = (meta.applied_index, meta.last_ts);
        let state = Self {
            path: path.to_path_buf(),
            purged_ts: AtomicU64::new(purge::read_purge_watermark(&db)?),
            has_amendments: AtomicBool::new(amended::has_any(&db)?),
            retention: Retention::load(&db)?,
            values: Values::open(path, shared.placed(), Arc::clone(&shared.loaded_bytes))?,
            is_new: AtomicBool::new(applied_index == 0),
            sweeps: Sweeps::new(),
            db,
            shared: shared.clone(),
            spill_path,
            writer: Mutex::new(Writer {
                head_start: rand::random_range(0..RECENT_BYTES_MAX * 3 / 4),
                ..Writer::default()
            }),
            recent: RwLock::default(),
            meta: Mutex::new(meta),
            spilled: AtomicU64::new(applied_index),
            durable: AtomicU64::new(0),
            stored_ts: AtomicU64::new(last_ts),
            watermark: AtomicU64::new(watermark),
            forgetful: AtomicBool::new(false),
            forgotten: AtomicU64::new(0),
            reclaim: Reclaim::new(),
            unflushed: Mutex::default(),
            durable_version: AtomicU64::new(0),
            watches: Watches::new(Arc::clone(&shared.row_groups), last_ts),
        };
        if forgetful && !state.expire(last_ts)? {
            state.forgotten.store(last_ts, Ordering::SeqCst);
        } else if forgetful {
            let mut batch = WriteBatch::default();
            batch.delete(FORGETFUL);
            write(&state.db, batch)?;
        }
        Ok(state)
    }

    /// As `StateStore::flush`, if nobody waits for it.
    pub fn flush_with_pauses(&self) -> Result<()> {
        let mut writer = self.lock_writer();
        self.spill(&mut writer)?;
        if std::mem::take(&mut writer.unflushed) {
            self.db.flush().map_err(rocks_error)?;
        }
        Ok(())
    }

    /// Ends the pauses of the node's spills and compactions, also of those that are running.
    pub fn suspend_pauses(&self) -> NoPauses {
        self.shared.pacing.suspend()
    }

    /// A request waits for apply, so the node's spills do not pause for a moment.
    pub fn hurry_spills(&self) {
        self.shared.pacing.note_request();
    }

    /// Sleeps briefly and returns true if a spill of the node has just ended, and nothing is urgent.
    pub fn pause_in_catch_up(&self) -> bool {
        self.shared.pacing.pause_in_catch_up()
    }

    /// Keeps the sum over all partitions.
    fn count(&self, writer: &mut Writer, bytes: usize) {
        let before = std::mem::replace(&mut writer.counted, bytes);
        let all = &self.shared.recent_bytes;
        all.fetch_sub(before, Ordering::Relaxed);
        all.fetch_add(bytes, Ordering::Relaxed);
    }

    /// False if no version in RocksDB has ended after `ts`, as for most fresh snapshots.
    pub(crate) fn may_have_stored_after(&self, ts: u64) -> bool {
        ts < self.stored_ts.load(Ordering::SeqCst)
    }

    /// Reads below it would lack rows.
    pub(crate) fn history_start(&self) -> u64 {
        let forgotten = self.forgotten.load(Ordering::SeqCst);
        self.watermark.load(Ordering::SeqCst).max(forgotten)
    }

    /// A pin needs the old versions, whatever `StateStore::keep_history` was told.
    fn keeps_history(&self) -> bool {
        !self.forgetful.load(Ordering::SeqCst) || !self.retention.pins().is_empty()
    }

    fn lock_writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn read_recent(&self) -> RwLockReadGuard<'_, Recent> {
        self.recent.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_recent(&self) -> RwLockWriteGuard<'_, Recent> {
        self.recent.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn lock_meta(&self) -> MutexGuard<'_, StateMeta> {
        // Only whole values are assigned under this lock.
        self.meta.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateSnapshot for RocksState {
    fn last_applied(&self) -> u64 {
        self.meta().applied_index
    }

    fn get(&self, key: &[u8]) -> Result<Option<Versioned>> {
        self.get_as(key, Reading::default())
    }

    fn get_as(&self, key: &[u8], reading: Reading) -> Result<Option<Versioned>> {
        self.values.reading(|| {
            let mut row = match reading.ts {
                Some(ts) => self.stored_row_at(key, ts)?,
                None => self.stored_row(key)?,
            };
            if let Some(row) = &mut row {
                self.values.resolve_as(&mut row.value, reading.heads)?;
            }
            Ok(row)
        })
    }

    fn get_near(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        self.values.reading(|| {
            let mut row = self.near_row(key, ts)?;
            row.iter_mut()
                .try_for_each(|row| self.values.resolve(&mut row.value))?;
            Ok(row)
        })
    }

    fn scan_as(
        &self,
        range: Scan<'_>,
        reading: Reading,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        let (keys, reverse, limit) = ((range.from, range.to), range.reverse, range.limit);
        if range.from >= range.to || limit == 0 {
            return Ok(());
        }
        let start = out.len();
        self.values.reading(|| {
            out.truncate(start);
            if let Some(ts) = reading.ts {
                // Rows of entries that are half applied are above `ts`, what they replace is in the history.
                out.append(&mut self.read_past(keys, reverse, limit, (ts, reading.is_brief))?);
            } else {
                self.shared.count_lookups(1);
                let page = Page {
                    rows: limit,
                    ts: u64::MAX,
                };
                Walk::new(self, &self.read_recent(), keys, reverse, Some(page)).run(|row| {
                    out.extend(row.to_row());
                    Ok(out.len() - start < limit)
                })?;
            }
            let mut rows = out[start..].iter_mut();
            rows.try_for_each(|(_, row)| self.values.resolve_as(&mut row.value, reading.heads))
        })
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        let range = Scan::forward(from, to, limit, None);
        self.scan_as(Scan { reverse, ..range }, Reading::default(), out)
    }

    fn scan_whole(
        &self,
        from: &[u8],
        to: &[u8],
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<(Bytes, Versioned)>>> {
        self.shared.count_lookups(1);
        self.values.reading(|| {
            let (mut rows, mut bytes, mut loaded) = (Vec::new(), 0, 0);
            let mut fits = true;
            Walk::new(self, &self.read_recent(), (from, to), false, None).run(|row| {
                if let Some((key, row)) = row.to_row() {
                    bytes += key.len() + value_len(&row.value);
                    loaded += usize::from(is_reference(&row.value)) * value_len(&row.value);
                    fits =
                        rows.len() < rows_max && bytes <= bytes_max && loaded <= LOADED_BYTES_MAX;
                    rows.push((key, row));
                }
                Ok(fits)
            })?;
            if !fits {
                return Ok(None);
            }
            rows.iter_mut()
                .try_for_each(|(_, row)| self.values.resolve(&mut row.value))?;
            Ok(Some(rows))
        })
    }

    fn get_at(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        self.get_as(key, Reading::at(ts, false))
    }

    fn scan_at(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        ts: u64,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        let range = Scan::forward(from, to, limit, None);
        self.scan_as(Scan { reverse, ..range }, Reading::at(ts, false), out)
    }

    fn scan_batch(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.values
            .reading(|| self.read_batch((from, to), limit, ts, batch))
    }

    fn scan_unchanged(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.values
            .reading(|| self.read_unchanged((from, to), limit, ts, batch))
    }

    fn column_cache(&self, table: u32, ts: u64) -> Result<Option<Box<dyn TableCache>>> {
        self.check_history(ts)?;
        Ok(Some(self.watches.open(table, ts)))
    }

    fn is_unchanged_since(&self, table: u32, ts: u64) -> bool {
        self.watches.is_unchanged_since(table, ts)
    }

    fn is_past_intact(&self, ts: u64) -> bool {
        !self.may_be_amended(ts) && self.check_history(ts).is_ok()
    }

    fn cached_rows(&self, table: u32) -> u64 {
        self.watches.cached_rows(table)
    }

    fn stored_bytes(&self, table: u32) -> u64 {
        self.table_bytes(&[table]).into_iter().sum()
    }

    /// It loads no large value.
    fn ended_keys(&self, ts: u64, after: &[u8], limit: usize) -> Result<Vec<Bytes>> {
        let versions = self.read_ended(ts, &crate::state::cursor_behind(ts, after), limit)?;
        Ok(versions.into_iter().map(|version| version.key).collect())
    }

    fn ended_after(
        &self,
        ts: u64,
        cursor: &[u8],
        limit: usize,
        out: &mut Vec<Ended>,
    ) -> Result<()> {
        self.values.reading(|| {
            let mut found = self.read_ended(ts, cursor, limit)?;
            for version in &mut found {
                match version.row.ts <= ts {
                    true => self.values.resolve(&mut version.row.value)?,
                    false => version.row.value.clear(),
                }
            }
            out.append(&mut found);
            Ok(())
        })
    }
}

impl StateStore for RocksState {
    fn apply(&self, entries: &[AppliedEntry]) -> Result<()> {
        self.apply_all(entries)
    }

    fn apply_in_memory(&self, entries: &[AppliedEntry]) -> crate::AppliedInMemory {
        crate::AppliedInMemory {
            entries: self.apply_without_waiting(entries).unwrap_or(0),
            durable_index: self.durable.load(Ordering::SeqCst),
        }
    }

    fn meta(&self) -> StateMeta {
        self.lock_meta().clone()
    }

    fn durable_index(&self) -> u64 {
        let known = self.durable.load(Ordering::SeqCst);
        if known == self.spilled.load(Ordering::SeqCst) {
            return known;
        }
        // Every apply asks, and the read is expensive. Its result changes only with RocksDB's files.
        let version = self.property("rocksdb.current-super-version-number");
        if version == 0 || version != self.durable_version.load(Ordering::SeqCst) {
            let mut options = ReadOptions::default();
            options.set_read_tier(ReadTier::Persisted);
            // Unreadable means not known to be durable.
            if let Ok(flushed) = self.db.get_opt(META, &options) {
                let meta = flushed.and_then(|bytes| decode_meta(&bytes).ok());
                let durable = meta.map_or(0, |meta| meta.applied_index);
                self.durable.fetch_max(durable, Ordering::SeqCst);
                self.durable_version.store(version, Ordering::SeqCst);
            }
        }
        self.durable.load(Ordering::SeqCst)
    }

    fn cold_ts(&self) -> u64 {
        u64::from(self.keeps_history()) * self.stored_ts.load(Ordering::SeqCst)
    }

    fn flush(&self) -> Result<()> {
        let _waiting = self.suspend_pauses();
        self.flush_with_pauses()
    }

    fn newest_requests(&self) -> Result<Vec<(u128, u64)>> {
        // As in a `Walk`: the lock comes first.
        let recent = self.read_recent();
        let mut newest = read_newest(&self.db)?;
        for (&(session, _), &(number, _)) in recent.replies() {
            note(&mut newest, session, number);
        }
        Ok(newest.into_iter().collect())
    }

    fn replies(&self) -> Result<Vec<crate::SessionRecord>> {
        let recent = self.read_recent();
        let record = |session, number, reply| crate::SessionRecord {
            session,
            number,
            reply,
        };
        let held = recent.replies();
        let mut records: Vec<_> = held
            .map(|(&(session, _), (number, reply))| record(session, *number, reply.clone()))
            .collect();
        self::rows::each(&self.db, self::keys::SESSION, |key, value| {
            let (session, number) = (self::keys::be_u128(key, 1)?, be_u64(value, 0)?);
            if recent.reply(session, number).is_none() {
                let reply = Bytes::copy_from_slice(&value[8..]);
                records.push(record(session, number, reply));
            }
            Ok(())
        })?;
        Ok(records)
    }

    fn reply(&self, session: u128, number: u64) -> Result<Option<Bytes>> {
        let recent = self.read_recent();
        if let Some((held, reply)) = recent.reply(session, number) {
            return Ok((*held == number).then(|| reply.clone()));
        }
        let key = session_key(session, number % SESSION_RING);
        match self.db.get_pinned(key).map_err(rocks_error)? {
            Some(value) if be_u64(&value, 0)? == number => {
                Ok(Some(Bytes::copy_from_slice(&value[8..])))
            }
            _ => Ok(None),
        }
    }

    fn is_evicted(&self, session: u128) -> Result<bool> {
        let found = self.db.get_pinned(evicted_key(session));
        Ok(found.map_err(rocks_error)?.is_some())
    }

    fn drop_history(&self, ts: u64) -> Result<()> {
        self.expire(ts).map(drop)
    }

    fn keep_history(&self, keep: bool) {
        self.forgetful.store(!keep, Ordering::SeqCst);
    }

    fn size_bytes(&self) -> u64 {
        self.property("rocksdb.total-sst-files-size")
            + self.property("rocksdb.total-blob-file-size")
            + self.property("rocksdb.cur-size-all-mem-tables")
            + self.values.files.bytes()
            + self.read_recent().bytes() as u64
    }
}

impl Drop for RocksState {
    fn drop(&mut self) {
        let _waiting = self.suspend_pauses();
        let mut writer = self.lock_writer();
        // What cannot be spilled is in the log, and is replayed from there.
        let _ = self.spill(&mut writer);
        self.count(&mut writer, 0);
    }
}
