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
//! Left out on purpose: snapshot objects (reads take a timestamp instead) and an index of history by key: a read at `ts`
//! walks what stopped being current since, which is short for the fresh snapshots that statements use.

mod batch;
mod copy;
mod garbage;
mod history;
mod keys;
mod past;
mod purge;
mod reclaim;
#[cfg(test)]
mod reclaim_tests;
mod rows;
mod sessions;
mod shared;
pub(crate) mod sizes;
#[cfg(test)]
mod tests;
mod torn_blobs;
pub(crate) mod write;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use rocksdb::{DB, ReadOptions, ReadTier, WriteBatch};

use self::history::delete_history;
use self::keys::{
    FORGETFUL, META, WATERMARK, be_u64, current_bounds, decode_meta, evicted_key, read_meta,
    rocks_error, session_key,
};
use self::past::AsOf;
use self::reclaim::Reclaim;
use self::rows::{Merged, ended, read_row, read_rows, scan};
use self::sessions::{complete_newest, note, read_newest};
use self::shared::BLOB_BYTES_MIN;
pub use self::shared::RocksShared;
use self::write::{apply_rare, is_rare, spill_as_batch, spill_as_file, write};
use crate::format::{Identity, open_directory};
use crate::gaps::Gaps;
use crate::recent::Recent;
use crate::state::{
    AppliedEntry, Ended, Op, SESSION_RING, StateMeta, StateSnapshot, StateStore, Versioned,
    has_history,
};
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::RowBatch;

/// Memory of one partition's recent changes: past it they are spilled. A larger one spares more rewrites of hot rows, and
/// makes the log that a restart replays longer.
const RECENT_BYTES_MAX: usize = 32 << 20;
/// While all partitions together are over their bound, those with more than this spill.
const RECENT_BYTES_MIN: usize = 1 << 20;
/// Changes written under one lock of the recent ones, which readers on the event loop may wait for.
const LOCK_OPS: usize = 16;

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
    /// No version in RocksDB has ended later. Raised before a write, so that no reader misses one.
    stored_ts: AtomicU64,
    watermark: AtomicU64,
    /// The watermark in the row `PURGE_KEY`.
    purged_ts: AtomicU64,
    /// See `StateStore::keep_history`.
    forgetful: AtomicBool,
    /// The last timestamp whose changes left no history.
    forgotten: AtomicU64,
    reclaim: Reclaim,
    unflushed: Mutex<sizes::Unflushed>,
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
        };
        if forgetful {
            state.drop_history(last_ts)?;
            let mut batch = WriteBatch::default();
            batch.delete(FORGETFUL);
            write(&state.db, batch)?;
        }
        Ok(state)
    }

    /// Gives the recent changes to RocksDB; they are then durable if they went as a file.
    fn spill(&self, writer: &mut Writer) -> Result<()> {
        if writer.broken {
            return Err(Error::internal(
                "the state store cannot flush after a failed apply",
            ));
        }
        if !writer.forgetful && self.forgotten.load(Ordering::SeqCst) > 0 {
            let mut batch = WriteBatch::default();
            batch.put(FORGETFUL, []);
            write(&self.db, batch)?;
            (writer.forgetful, writer.unflushed) = (true, true);
        }
        let recent = self.read_recent();
        let meta = self.meta();
        self.stored_ts.store(meta.last_ts, Ordering::SeqCst);
        // I8: rows, history, sessions and the applied index are one atomic write.
        // A flush gives large values files of their own at once; out of a file of all records they would be copied once more.
        let by_flush =
            recent.bytes() < self.shared.file_bytes_min || recent.is_of_large(BLOB_BYTES_MIN);
        if by_flush {
            if recent.bytes() > 0 {
                spill_as_batch(&self.db, &recent, &meta)?;
                self.spilled.store(meta.applied_index, Ordering::SeqCst);
                writer.unflushed = true;
            }
        } else {
            if std::mem::take(&mut writer.unflushed) {
                self.db.flush().map_err(rocks_error)?;
            }
            let options = self.shared.options();
            spill_as_file(&self.db, &options, &self.spill_path, &recent, &meta)?;
            self.spilled.store(meta.applied_index, Ordering::SeqCst);
        }
        drop(recent);
        // Freed behind the lock: readers on the event loop would wait for it.
        let spilled = std::mem::take(&mut *self.write_recent());
        self.reclaim.estimate().add_spill(spilled.superseded());
        if by_flush && !spilled.growth().is_empty() {
            let growth = spilled.growth().clone();
            self.unflushed().push_back((meta.applied_index, growth));
        }
        drop(spilled);
        self.count(writer, 0);
        Ok(())
    }

    /// Keeps the sum over all partitions.
    fn count(&self, writer: &mut Writer, bytes: usize) -> usize {
        let before = std::mem::replace(&mut writer.counted, bytes);
        let all = &self.shared.recent_bytes;
        all.fetch_sub(before, Ordering::Relaxed);
        all.fetch_add(bytes, Ordering::Relaxed) + bytes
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

    fn apply_entry(&self, entry: &AppliedEntry) -> Result<()> {
        for versions in entry.replaced.chunks(LOCK_OPS) {
            let mut recent = self.write_recent();
            for (key, row) in versions {
                recent.learn(key, row);
            }
        }
        let own = std::iter::once((entry.ts, &entry.ops));
        let settled = entry
            .sections
            .iter()
            .map(|section| (section.ts, &section.ops));
        let pieces = own
            .chain(settled)
            .flat_map(|(ts, ops)| ops.chunks(LOCK_OPS).map(move |ops| (ts, ops)));
        for (ts, ops) in pieces {
            let mut unread = Vec::new();
            let mut recent = self.write_recent();
            // Under the lock: whoever reads next knows what is gone.
            let history = !self.forgetful.load(Ordering::SeqCst);
            if !history {
                self.forgotten.fetch_max(ts, Ordering::SeqCst);
            }
            for op in ops {
                let (key, value, fresh) = match op {
                    Op::Put { key, value, fresh } => (key, Some(value), *fresh),
                    Op::Delete { key } => (key, None, false),
                    Op::DeleteRange { .. } => {
                        return Err(Error::internal(
                            "a range deletion cannot be buffered with row changes",
                        ));
                    }
                };
                let stored = match (fresh, history && has_history(key)) {
                    (true, _) => Some(None),
                    (false, true) => None,
                    // That there may be one is enough.
                    (false, false) => Some(Some(Versioned {
                        ts,
                        value: Bytes::new(),
                    })),
                };
                if !recent.write(key, value, (ts, history), stored) {
                    unread.push((key, value));
                }
            }
            drop(recent);
            if unread.is_empty() {
                continue;
            }
            self.shared.count_lookups(unread.len());
            // Without the lock: readers on the event loop would wait for the disk.
            let stored = read_rows(&self.db, unread.iter().map(|(key, _)| *key))?;
            let mut recent = self.write_recent();
            for ((key, value), stored) in unread.into_iter().zip(stored) {
                recent.write(key, value, (ts, history), Some(stored));
            }
        }
        let mut recent = self.write_recent();
        for record in &entry.sessions {
            recent.keep_reply(record);
        }
        for &(session, below) in &entry.released {
            recent.release(session, below);
        }
        Ok(())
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
    fn get(&self, key: &[u8]) -> Result<Option<Versioned>> {
        if let Some(row) = self.read_recent().get(key) {
            return Ok(row.clone());
        }
        self.shared.count_lookups(1);
        read_row(&self.db, key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        if from >= to || limit == 0 {
            return Ok(());
        }
        self.shared.count_lookups(1);
        // The lock comes first: what a spill takes out of the recent changes is then in what the iterator sees.
        let recent = self.read_recent();
        scan(&self.db, &recent, (from, to), reverse, limit, out)
    }

    fn scan_whole(
        &self,
        from: &[u8],
        to: &[u8],
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<(Bytes, Versioned)>>> {
        self.shared.count_lookups(1);
        let bounds = current_bounds(from, to);
        let recent = self.read_recent();
        let stored = self.db.raw_iterator_opt(bounds);
        let mut merged = Merged::start(stored, &recent, from, to, false);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some((key, row)) = merged.next()? {
            bytes += key.len() + row.value.len();
            if rows.len() == rows_max || bytes > bytes_max {
                return Ok(None);
            }
            rows.push((key, row));
        }
        Ok(Some(rows))
    }

    fn get_at(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        let to = [key, &[0]].concat();
        let mut rows = Vec::new();
        self.scan_at(key, &to, false, 1, ts, &mut rows)?;
        Ok(rows.pop().map(|(_, row)| row))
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
        if from >= to || limit == 0 {
            return Ok(());
        }
        // Rows of entries that are half applied are above `ts`, what they replace is in the history.
        self.read_past(AsOf::new(from, to, ts, reverse, limit), out)
    }

    fn scan_batch(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.read_batch((from, to), limit, ts, batch)
    }

    fn scan_unchanged(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.read_unchanged((from, to), limit, ts, batch)
    }

    fn ended_after(
        &self,
        ts: u64,
        after: Option<(u64, &[u8])>,
        limit: usize,
        out: &mut Vec<Ended>,
    ) -> Result<()> {
        // As in `scan`.
        let recent = self.read_recent();
        let found = ended(&self.db, &recent, ts, after, limit)?;
        // Behind the read: history may have been dropped meanwhile.
        self.check_history(ts)?;
        out.extend(found);
        Ok(())
    }
}

impl StateStore for RocksState {
    fn apply(&self, entries: &[AppliedEntry]) -> Result<()> {
        let mut writer = self.lock_writer();
        let mut meta = self.meta();
        let start = meta.applied_index;
        let new: Vec<&AppliedEntry> = entries.iter().filter(|e| e.index > start).collect();
        for entry in &new {
            meta.advance(entry);
        }
        if new.iter().any(|entry| is_rare(entry)) {
            self.spill(&mut writer)?;
            self.stored_ts.store(meta.last_ts, Ordering::SeqCst);
            self.raise_purge_watermark(&new)?;
            apply_rare(&self.db, &new, &meta)?;
            self.reclaim.estimate().add_entries(&new);
            // These rows bypass the recent changes, so gaps that were found meanwhile may be wrong.
            *self.write_recent().gaps() = Gaps::default();
            self.spilled.store(meta.applied_index, Ordering::SeqCst);
            writer.unflushed = true;
            *self.lock_meta() = meta;
            return Ok(());
        }
        // Until the applied index is there too: I8.
        writer.broken = true;
        for entry in &new {
            self.apply_entry(entry)?;
        }
        *self.lock_meta() = meta;
        writer.broken = false;
        let own = self.read_recent().bytes();
        self.reclaim.wrote(own.saturating_sub(writer.counted));
        let all = self.count(&mut writer, own);
        let bound = self.shared.buffer_bytes;
        let own_max = (RECENT_BYTES_MAX - writer.head_start).min(bound);
        if own > own_max || (all > bound && own > RECENT_BYTES_MIN) {
            writer.head_start = 0;
            self.spill(&mut writer)?;
        }
        Ok(())
    }

    fn meta(&self) -> StateMeta {
        self.lock_meta().clone()
    }

    fn durable_index(&self) -> u64 {
        let known = self.durable.load(Ordering::SeqCst);
        if known == self.spilled.load(Ordering::SeqCst) {
            return known;
        }
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::Persisted);
        // Unreadable means not known to be durable.
        let flushed = self.db.get_opt(META, &options).ok().flatten();
        let durable = flushed
            .and_then(|bytes| decode_meta(&bytes).ok())
            .map_or(0, |meta| meta.applied_index);
        self.durable.fetch_max(durable, Ordering::SeqCst);
        durable
    }

    fn cold_ts(&self) -> u64 {
        let keeps_history = !self.forgetful.load(Ordering::SeqCst);
        u64::from(keeps_history) * self.stored_ts.load(Ordering::SeqCst)
    }

    fn flush(&self) -> Result<()> {
        let mut writer = self.lock_writer();
        self.spill(&mut writer)?;
        if std::mem::take(&mut writer.unflushed) {
            self.db.flush().map_err(rocks_error)?;
        }
        Ok(())
    }

    fn newest_requests(&self) -> Result<Vec<(u128, u64)>> {
        // As in `scan`: the lock comes first.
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
        let mut writer = self.lock_writer();
        let before = self.watermark.fetch_max(ts, Ordering::SeqCst);
        if ts <= before {
            return Ok(());
        }
        self.write_recent().drop_history(ts);
        let mut batch = WriteBatch::default();
        delete_history(&mut batch, before, ts);
        batch.put(WATERMARK, ts.to_be_bytes());
        writer.unflushed = true;
        write(&self.db, batch)
    }

    fn keep_history(&self, keep: bool) {
        self.forgetful.store(!keep, Ordering::SeqCst);
    }

    fn size_bytes(&self) -> u64 {
        self.property("rocksdb.total-sst-files-size")
            + self.property("rocksdb.total-blob-file-size")
            + self.property("rocksdb.cur-size-all-mem-tables")
            + self.read_recent().bytes() as u64
    }
}

impl Drop for RocksState {
    fn drop(&mut self) {
        let mut writer = self.lock_writer();
        // What cannot be spilled is in the log, and is replayed from there.
        let _ = self.spill(&mut writer);
        self.count(&mut writer, 0);
    }
}
