//! A RocksDB state store that a checkpoint can take the place of while it is in use.
//!
//! Directory of one replica: `FORMAT` (whose it is), `CURRENT` (name of the database in use, and the index and term of the
//! checkpoint that it began as; absent as long as it began empty), `rocksdb` or `rocksdb-<id>` (the databases),
//! `checkpoints/<id>` (offered to others), `incoming/<id>` (arriving).
//!
//! What holds: `CURRENT` is replaced by one rename, after the new database is in its place, synced, opened and known to be
//! what the checkpoint said; so a crash at any line leaves the old state or the new one. What `CURRENT` does not name is
//! removed at the next start, or when its last reader is done.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use bytes::Bytes;

use super::files::{make_dir, paths, remove_dir, remove_file, replace_text, sync_dir};
use super::format::{Identity, io_error, open_directory};
use super::rocks::{RocksShared, RocksState};
use super::state::{
    AppliedEntry, Checkpoint, Ended, Reading, StateMeta, StateSnapshot, StateStore, Versioned,
};
use super::transfer::{INCOMING, Manifest, OUTGOING, damaged, incoming_dir, outgoing_dir};
use crate::rocks::{NoPauses, RowsDigest, ScrubStep};
use kernel_base::column_cache::TableCache;
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::Scan;

/// For a client whose read has met damage.
const REBUILD_HINT: &str = "try again in a few seconds: a partition with three or more replicas \
    changes its leader and rebuilds the damaged replica. With fewer, restore a backup";

const CURRENT: &str = "CURRENT";
const FIRST: &str = "rocksdb";
/// An unfinished checkpoint while it is being deleted. A start removes it like an old database.
const ABANDONED: &str = "rocksdb-abandoned";
/// Before the name of a replica's directory that is to go.
const DROPPED: &str = "dropped-";
/// Checkpoints offered at once: somebody may still fetch the one before the newest.
const OFFERS_MAX: usize = 2;

/// See the module's description.
pub struct ReplaceableState {
    dir: PathBuf,
    group: u32,
    shared: RocksShared,
    now: RwLock<Arc<Held>>,
    /// Directories of the checkpoints that are offered, oldest first. One is made, or removed, at a time.
    offering: Mutex<Vec<PathBuf>>,
    // Dropped after the database.
    doomed: Garbage,
}

/// A database with what is to be done when nobody reads it any more.
struct Held {
    // Declared, and so dropped, before the directory is removed.
    state: RocksState,
    origin: (u64, u64),
    /// The applied index at the start of the last purge that succeeded.
    purged_index: AtomicU64,
    /// The first that a read has met.
    damage: OnceLock<Error>,
    garbage: Garbage,
}

impl Held {
    /// What a read gave.
    fn noted<T>(&self, read: Result<T>) -> Result<T> {
        read.map_err(|error| {
            if error.sqlstate() != sqlstate::DATA_CORRUPTED {
                return error;
            }
            let _ = self.damage.set(error.clone());
            error.hint(REBUILD_HINT)
        })
    }
}

/// Removes a directory at the end, if there is one to remove.
struct Garbage(OnceLock<PathBuf>);

impl Drop for Garbage {
    fn drop(&mut self) {
        if let Some(dir) = self.0.get()
            && let Err(error) = remove_dir(dir)
        {
            tracing::warn!("{error}");
        }
    }
}

fn dropped_dir(dir: &Path) -> PathBuf {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    dir.with_file_name(format!("{DROPPED}{name}"))
}

impl ReplaceableState {
    /// Opens the state in `dir`, making it if the directory is empty. F0000 if it belongs to someone else, 55006 if another
    /// process has it open, XX001 if `CURRENT` is damaged.
    pub fn open(dir: &Path, shared: &RocksShared, identity: Identity) -> Result<Self> {
        // Left by a process that ended too early.
        Self::remove_dropped(dir)?;
        open_directory(dir, "state", identity)?;
        let (name, origin) = current(dir)?;
        let wanted = dir.join(&name);
        remove_other_databases(dir, &wanted)?;
        // Offers end with the process that made them; what was arriving may go on.
        remove_dir(&dir.join(OUTGOING))?;
        let state = RocksState::open_database(&wanted, shared)?;
        if state.meta().applied_index < origin.0 {
            return Err(Error::new(
                sqlstate::DATA_CORRUPTED,
                format!(
                    "{} has applied entries up to {}, but was installed from a checkpoint at entry {}",
                    wanted.display(),
                    state.meta().applied_index,
                    origin.0
                ),
            )
            .hint(REPLACE_NODE_HINT));
        }
        Ok(Self {
            dir: dir.to_path_buf(),
            group: identity.number,
            shared: shared.clone(),
            now: RwLock::new(Arc::new(Held {
                state,
                origin,
                purged_index: AtomicU64::new(0),
                damage: OnceLock::new(),
                garbage: Garbage(OnceLock::new()),
            })),
            offering: Mutex::default(),
            doomed: Garbage(OnceLock::new()),
        })
    }

    fn held(&self) -> Arc<Held> {
        // Only whole values are assigned under this lock.
        Arc::clone(&self.now.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Why some of it cannot be read, once that is known.
    pub fn damage(&self) -> Option<Error> {
        self.held().damage.get().cloned()
    }

    /// Records damage that no read here can see.
    pub fn note_damage(&self, damage: Error) {
        let _ = self.held().damage.set(damage);
    }

    /// Verifies the checksums of about `bytes_max` that were written up to `ts`. `from` is empty, or where
    /// the last step has ended. It blocks.
    pub fn scrub(&self, from: &[u8], ts: u64, bytes_max: usize) -> Result<ScrubStep> {
        let held = self.held();
        held.noted(held.state.scrub(from, ts, bytes_max))
    }

    /// Digests about the first `bytes_max` of a range, whose end may be empty for none. It blocks.
    pub fn digest(&self, range: (&[u8], &[u8]), ts: u64, bytes_max: usize) -> Result<RowsDigest> {
        let held = self.held();
        held.noted(held.state.digest(range, ts, bytes_max))
    }

    /// The replica's directory, for `transfer`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Reads all of an arrived checkpoint, so that a damaged one is known before it is installed.
    pub fn verify(&self, path: &Path) -> Result<()> {
        RocksState::read_all(path)
    }

    /// Writes down the first members of the group, unless members are known: a configuration that changes later must not
    /// change them.
    pub fn found(&self, voters: &[u64]) -> Result<()> {
        if voters.is_empty() {
            return Ok(());
        }
        let conf = raft::eraftpb::ConfState::from((voters.to_vec(), Vec::new()));
        let members = protobuf::Message::write_to_bytes(&conf)
            .map_err(|e| Error::internal(format!("cannot encode the group's members: {e}")))?;
        self.held().state.adopt_members(&members.into())
    }

    /// The replica is no member any more: its directory makes room at once, durably, and goes when nobody reads it any more.
    pub fn doom(&self) -> Result<()> {
        let aside = dropped_dir(&self.dir);
        remove_dir(&aside)?;
        // First: whoever writes behind the rename fails, and is to know why.
        let _ = self.doomed.0.set(aside);
        self.cancel_reclaim();
        Self::set_aside(&self.dir)
    }

    /// Durably renames a replica's directory, so that [`Self::was_dropped`] is true.
    pub fn set_aside(dir: &Path) -> Result<()> {
        fs::rename(dir, dropped_dir(dir)).map_err(|error| io_error("rename", dir, &error))?;
        dir.parent().map_or(Ok(()), sync_dir)
    }

    /// Nothing that is applied from now on matters, or need succeed.
    pub fn is_doomed(&self) -> bool {
        self.doomed.0.get().is_some()
    }

    /// True if a replica in `dir` was dropped, and the process ended before it was quite gone.
    pub fn was_dropped(dir: &Path) -> bool {
        dropped_dir(dir).exists()
    }

    /// Removes what is left of a dropped replica in `dir`. Reset the replica's log first: the
    /// leftover directory is the only sign that the log is stale.
    pub fn remove_dropped(dir: &Path) -> Result<()> {
        remove_dir(&dropped_dir(dir))
    }

    /// See [`RocksState::table_bytes`].
    pub fn table_bytes(&self, tables: &[u32]) -> Vec<u64> {
        self.held().state.table_bytes(tables)
    }

    /// See [`RocksState::total_bytes`].
    pub fn total_bytes(&self) -> u64 {
        self.held().state.total_bytes()
    }

    /// See [`RocksState::flush_with_pauses`].
    pub fn flush_with_pauses(&self) -> Result<()> {
        self.held().state.flush_with_pauses()
    }

    /// See [`RocksState::suspend_pauses`].
    pub fn suspend_pauses(&self) -> NoPauses {
        self.held().state.suspend_pauses()
    }

    /// See [`RocksState::pause_in_catch_up`].
    pub fn pause_in_catch_up(&self) -> bool {
        self.held().state.pause_in_catch_up()
    }

    /// See [`RocksState::hurry_spills`].
    pub fn hurry_spills(&self) {
        self.held().state.hurry_spills();
    }

    /// See [`RocksState::reclaim`].
    pub fn reclaim(&self) -> Result<bool> {
        let held = self.held();
        held.noted(held.state.reclaim())
    }

    /// See [`RocksState::pinned_bytes`].
    pub fn pinned_bytes(&self) -> Result<std::collections::BTreeMap<u64, u64>> {
        self.held().state.pinned_bytes()
    }

    /// See [`RocksState::cancel_reclaim`].
    pub fn cancel_reclaim(&self) {
        self.held().state.cancel_reclaim();
    }

    /// Rewrites the database without deleted data, stored responses and purged history, and deletes
    /// the offered checkpoints. It blocks. 53100 if the disk has no room for the copy.
    pub fn purge(&self) -> Result<()> {
        let held = self.held();
        let index = held.state.meta().applied_index;
        remove_dir(&self.dir.join(ABANDONED))?;
        held.noted(held.state.purge())?;
        self.withdraw()?;
        sync_dir(&self.dir)?;
        held.purged_index.fetch_max(index, Ordering::SeqCst);
        Ok(())
    }

    /// True if this process has purged the database in use after it had applied entry `index`.
    pub fn is_purged(&self, index: u64) -> bool {
        self.held().purged_index.load(Ordering::SeqCst) >= index
    }

    /// Sets the rest of an interrupted transfer aside. Returns true if there is such a rest for
    /// [`Self::purge`] to delete. No checkpoint may be arriving.
    pub fn abandon_incoming(&self) -> Result<bool> {
        let (incoming, abandoned) = (self.dir.join(INCOMING), self.dir.join(ABANDONED));
        if incoming.exists() && !abandoned.exists() {
            fs::rename(&incoming, &abandoned).map_err(|e| io_error("rename", &incoming, &e))?;
        }
        Ok(abandoned.exists())
    }

    /// True while a database that a checkpoint has replaced is still on the disk.
    pub fn has_replaced_state(&self) -> Result<bool> {
        let held = self.held();
        Ok(paths(&self.dir)?.iter().any(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with(FIRST) && path.is_dir() && path != held.state.path()
        }))
    }

    /// Stops offering checkpoints.
    pub fn withdraw(&self) -> Result<()> {
        let mut offers = self.offering.lock().unwrap_or_else(PoisonError::into_inner);
        offers.clear();
        remove_dir(&self.dir.join(OUTGOING))
    }

    /// True if a checkpoint is offered.
    pub fn offers(&self) -> bool {
        self.dir.join(OUTGOING).exists()
    }
}

/// Removes every database in `dir` but `wanted`, with their unfinished spill files.
fn remove_other_databases(dir: &Path, wanted: &Path) -> Result<()> {
    for entry in fs::read_dir(dir).map_err(|error| io_error("read", dir, &error))? {
        let entry = entry.map_err(|error| io_error("read", dir, &error))?;
        let path = entry.path();
        if !entry.file_name().to_string_lossy().starts_with(FIRST) || path == wanted {
            continue;
        }
        if path.is_dir() {
            remove_dir(&path)?;
        } else if path
            .extension()
            .is_some_and(|extension| extension == "spill")
            && path.with_extension("") != wanted
        {
            remove_file(&path)?;
        }
    }
    Ok(())
}

/// Name of the database in use, and index and term of the checkpoint it began as.
fn current(dir: &Path) -> Result<(String, (u64, u64))> {
    let path = dir.join(CURRENT);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok((FIRST.into(), (0, 0))),
        Err(error) => return Err(io_error("read", &path, &error)),
    };
    let words: Vec<&str> = text.split_whitespace().collect();
    if let [name, index, term] = words[..]
        && name.starts_with(FIRST)
        && !name.contains('/')
        && let (Ok(index), Ok(term)) = (index.parse(), term.parse())
    {
        return Ok((name.into(), (index, term)));
    }
    Err(Error::new(
        sqlstate::DATA_CORRUPTED,
        format!("{} is damaged", path.display()),
    )
    .hint(REPLACE_NODE_HINT))
}

impl StateSnapshot for ReplaceableState {
    fn last_applied(&self) -> u64 {
        self.meta().applied_index
    }

    fn get(&self, key: &[u8]) -> Result<Option<Versioned>> {
        let held = self.held();
        held.noted(held.state.get(key))
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        let held = self.held();
        held.noted(held.state.scan(from, to, reverse, limit, out))
    }

    fn scan_whole(
        &self,
        from: &[u8],
        to: &[u8],
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<(Bytes, Versioned)>>> {
        let held = self.held();
        held.noted(held.state.scan_whole(from, to, rows_max, bytes_max))
    }

    fn get_at(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        let held = self.held();
        held.noted(held.state.get_at(key, ts))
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
        let held = self.held();
        held.noted(held.state.scan_at(from, to, reverse, limit, ts, out))
    }

    fn get_as(&self, key: &[u8], reading: Reading) -> Result<Option<Versioned>> {
        let held = self.held();
        held.noted(held.state.get_as(key, reading))
    }

    fn get_near(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        let held = self.held();
        held.noted(held.state.get_near(key, ts))
    }

    fn scan_as(
        &self,
        scan: Scan<'_>,
        reading: Reading,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        let held = self.held();
        held.noted(held.state.scan_as(scan, reading, out))
    }

    fn scan_batch(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        let held = self.held();
        held.noted(held.state.scan_batch(from, to, limit, ts, batch))
    }

    fn scan_unchanged(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        let held = self.held();
        held.noted(held.state.scan_unchanged(from, to, limit, ts, batch))
    }

    fn column_cache(&self, table: u32, ts: u64) -> Result<Option<Box<dyn TableCache>>> {
        self.held().state.column_cache(table, ts)
    }

    fn is_unchanged_since(&self, table: u32, ts: u64) -> bool {
        self.held().state.is_unchanged_since(table, ts)
    }

    fn is_past_intact(&self, ts: u64) -> bool {
        self.held().state.is_past_intact(ts)
    }

    fn cached_rows(&self, table: u32) -> u64 {
        self.held().state.cached_rows(table)
    }

    fn stored_bytes(&self, table: u32) -> u64 {
        self.held().state.stored_bytes(table)
    }

    fn ended_keys(&self, ts: u64, after: &[u8], limit: usize) -> Result<Vec<Bytes>> {
        let held = self.held();
        held.noted(held.state.ended_keys(ts, after, limit))
    }

    fn ended_after(
        &self,
        ts: u64,
        cursor: &[u8],
        limit: usize,
        out: &mut Vec<Ended>,
    ) -> Result<()> {
        let held = self.held();
        held.noted(held.state.ended_after(ts, cursor, limit, out))
    }
}

impl StateStore for ReplaceableState {
    fn apply(&self, entries: &[AppliedEntry]) -> Result<()> {
        self.held().state.apply(entries)?;
        if !entries.is_empty() {
            self.shared.observe(self.group, entries, self);
        }
        Ok(())
    }

    fn apply_in_memory(&self, entries: &[AppliedEntry]) -> crate::AppliedInMemory {
        if self.shared.is_observed() {
            return crate::AppliedInMemory::default();
        }
        let applied = self.held().state.apply_in_memory(entries);
        if applied.entries > 0 {
            self.shared
                .observe(self.group, &entries[..applied.entries], self);
        }
        applied
    }

    fn meta(&self) -> StateMeta {
        self.held().state.meta()
    }

    fn durable_index(&self) -> u64 {
        self.held().state.durable_index()
    }

    fn cold_ts(&self) -> u64 {
        self.held().state.cold_ts()
    }

    fn flush(&self) -> Result<()> {
        self.held().state.flush()
    }

    fn newest_requests(&self) -> Result<Vec<(u128, u64)>> {
        self.held().state.newest_requests()
    }

    fn replies(&self) -> Result<Vec<super::SessionRecord>> {
        self.held().state.replies()
    }

    fn reply(&self, session: u128, number: u64) -> Result<Option<Bytes>> {
        self.held().state.reply(session, number)
    }

    fn is_evicted(&self, session: u128) -> Result<bool> {
        self.held().state.is_evicted(session)
    }

    fn drop_history(&self, ts: u64) -> Result<()> {
        self.held().state.drop_history(ts)
    }

    /// Forgotten with the state: to be said again.
    fn keep_history(&self, keep: bool) {
        self.held().state.keep_history(keep);
    }

    fn size_bytes(&self) -> u64 {
        self.held().state.size_bytes()
    }

    fn checkpoint(&self, members: &Bytes) -> Result<Checkpoint> {
        let mut offers = self.offering.lock().unwrap_or_else(PoisonError::into_inner);
        while offers.len() >= OFFERS_MAX {
            remove_dir(&offers.remove(0))?;
        }
        let making = self.dir.join(OUTGOING).join("making");
        remove_dir(&making)?;
        make_dir(&self.dir.join(OUTGOING))?;
        let held = self.held();
        held.state.copy_to(&making)?;
        // Nobody could install what is damaged here.
        held.noted(RocksState::read_all(&making))?;
        // What it holds is read from itself: entries were applied while it was made.
        let meta = RocksState::meta_of(&making)?;
        let manifest = Manifest::of(&making)?;
        let offered = outgoing_dir(&self.dir, manifest.id());
        remove_dir(&offered)?;
        fs::rename(&making, &offered).map_err(|error| io_error("rename", &making, &error))?;
        offers.retain(|offer| *offer != offered);
        offers.push(offered);
        Ok(Checkpoint {
            index: meta.applied_index,
            term: meta.applied_term,
            members: match meta.members.is_empty() {
                true => members.clone(),
                false => meta.members,
            },
            data: prost::Message::encode_to_vec(&manifest).into(),
        })
    }

    fn install(&self, checkpoint: &Checkpoint) -> Result<()> {
        let manifest = Manifest::decode_checked(&checkpoint.data)?;
        let arrived = incoming_dir(&self.dir, &manifest);
        let name = format!("{FIRST}-{:016x}", manifest.id());
        let path = self.dir.join(&name);
        remove_dir(&path)?;
        fs::rename(&arrived, &path).map_err(|error| io_error("rename", &arrived, &error))?;
        let state = RocksState::open_database(&path, &self.shared)?;
        state.adopt_members(&checkpoint.members)?;
        let meta = state.meta();
        if (meta.applied_index, meta.applied_term) != (checkpoint.index, checkpoint.term) {
            return Err(damaged(format!(
                "it ends at entry {} of term {}, but the leader announced entry {} of term {}",
                meta.applied_index, meta.applied_term, checkpoint.index, checkpoint.term
            )));
        }
        sync_dir(&self.dir)?;
        let line = format!("{name} {} {}\n", checkpoint.index, checkpoint.term);
        replace_text(&self.dir.join(CURRENT), &line)?;
        // As long as this one is not told of: another may arrive from then on.
        remove_dir(&self.dir.join(INCOMING))?;
        let new = Arc::new(Held {
            state,
            origin: (checkpoint.index, checkpoint.term),
            purged_index: AtomicU64::new(0),
            damage: OnceLock::new(),
            garbage: Garbage(OnceLock::new()),
        });
        let old = {
            let mut now = self.now.write().unwrap_or_else(PoisonError::into_inner);
            std::mem::replace(&mut *now, new)
        };
        // Reads that began on the old state may finish on it.
        let _ = old.garbage.0.set(old.state.path().to_path_buf());
        self.shared.observe(self.group, &[], self);
        Ok(())
    }

    fn origin(&self) -> (u64, u64) {
        self.held().origin
    }
}
