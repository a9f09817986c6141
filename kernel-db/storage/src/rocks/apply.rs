//! Applies entries to the recent changes, and spills those to RocksDB.

use std::borrow::Cow;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rocksdb::WriteBatch;

use super::keys::{FORGETFUL, PINS, rocks_error};
use super::pacing::Background;
use super::rows::{read_ascending, read_row, read_rows};
use super::shared::BLOB_BYTES_MIN;
use super::values::VALUE_BYTES_MIN;
use super::write::{NextRun, apply_rare, is_rare, spill_as_batch, spill_as_file, write};
use super::{RECENT_BYTES_MAX, RocksState, Writer, amended};
use crate::gaps::Gaps;
use crate::pins::{Amendment, PINS_KEY, Pins};
use crate::recent::Recent;
use crate::segments::SegmentFiles;
use crate::sorted_run::SortedRun;
use crate::state::{AppliedEntry, Op, StateMeta, StateStore, Versioned, has_history};
use kernel_base::error::{Error, Result};
use kernel_base::journal::is_journal_key;

/// While all partitions together are over their bound, those with more than this, or more than
/// their share, spill.
const RECENT_BYTES_MIN: usize = 1 << 20;
/// A spill that may pause is a file from this size on, because a memtable's flush cannot pause.
const PACED_FILE_BYTES_MIN: usize = 1 << 20;
/// Changes written under one lock of the recent ones, which readers on the event loop may wait for.
const LOCK_OPS: usize = 16;

/// True for a write whose value goes to a segment. A row without history is too short-lived.
fn is_large(op: &Op) -> bool {
    matches!(op, Op::Put { key, value, .. } if value.len() >= VALUE_BYTES_MIN && has_history(key))
}

/// True if the entry has only small puts and deletes, and stored responses.
fn is_plain(entry: &AppliedEntry) -> bool {
    let is_small = |op: &Op| !is_large(op) && !matches!(op, Op::DeleteRange { .. });
    entry.runs.is_empty()
        && !is_rare(entry)
        && entry.ops.iter().all(is_small)
        && entry
            .sections
            .iter()
            .all(|section| section.ops.iter().all(is_small))
}

/// True if the history needs a row that only RocksDB has.
fn needs_stored_rows(entry: &AppliedEntry, recent: &Recent) -> bool {
    let needs_row = |op: &Op| match op {
        Op::Put { fresh: true, .. } => false,
        Op::Put { key, .. } | Op::Delete { key } => has_history(key) && !recent.knows(key),
        Op::DeleteRange { .. } => true,
    };
    entry.ops.iter().any(needs_row)
        || entry
            .sections
            .iter()
            .any(|section| section.ops.iter().any(needs_row))
}

/// Writes a put or a delete. Returns its key and value if it needs RocksDB's row first.
#[inline]
fn write_op<'o>(
    recent: &mut Recent,
    op: &'o Op,
    ts: u64,
    history: bool,
) -> Option<(&'o Bytes, Option<&'o Bytes>)> {
    let (key, value, fresh) = match op {
        Op::Put { key, value, fresh } => (key, Some(value), *fresh),
        Op::Delete { key } => (key, None, false),
        Op::DeleteRange { .. } => unreachable!("both callers exclude range deletions"),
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
    (!recent.write(key, value, (ts, history), stored)).then_some((key, value))
}

fn keep_responses(recent: &mut Recent, entry: &AppliedEntry) {
    for record in &entry.sessions {
        recent.keep_reply(record);
    }
    for &(session, below) in &entry.released {
        recent.release(session, below);
    }
}

impl RocksState {
    /// See `StateStore::apply`.
    pub(super) fn apply_all(&self, entries: &[AppliedEntry]) -> Result<()> {
        // Before the lock, which a flush that pauses may hold.
        self.shared.pacing.note_entries(entries);
        let mut writer = self.lock_writer();
        let mut meta = self.meta();
        let start = meta.applied_index;
        let new = entries.iter().filter(|e| e.index > start);
        let new: Vec<_> = new
            .map(|e| self.with_references(e))
            .collect::<Result<_>>()?;
        let new: Vec<&AppliedEntry> = new.iter().map(|entry| &**entry).collect();
        for entry in &new {
            meta.advance(entry);
        }
        self.watches.note(&new);
        if new.iter().any(|entry| is_rare(entry)) {
            let new = Vec::from_iter(new.iter().map(|entry| entry.without_runs()));
            let new = Vec::from_iter(new.iter().map(|entry| &**entry));
            return self.apply_directly(&mut writer, &new, meta);
        }
        // Until the applied index is there too: I8.
        writer.broken = true;
        for entry in &new {
            self.apply_entry(entry)?;
        }
        *self.lock_meta() = meta;
        writer.broken = false;
        let bytes = self.read_recent().bytes();
        self.note_recent_bytes(&mut writer, bytes);
        if self.must_spill(&writer) {
            writer.head_start = 0;
            self.spill(&mut writer)?;
        }
        Ok(())
    }

    /// See `StateStore::apply_in_memory`. Returns the number of entries that it is done with.
    pub(super) fn apply_without_waiting(&self, entries: &[AppliedEntry]) -> Option<usize> {
        let mut writer = self.writer.try_lock().ok()?;
        if writer.broken || self.must_spill(&writer) {
            return None;
        }
        let mut meta = self.meta();
        let mut done = entries.partition_point(|entry| entry.index <= meta.applied_index);
        let plain = Vec::from_iter(entries[done..].iter().take_while(|entry| is_plain(entry)));
        // A watch may hear of a change early, and twice.
        self.watches.note(&plain);
        let mut recent = self.recent.try_write().ok()?;
        let history = self.keeps_history();
        // Until the applied index is there too: I8.
        writer.broken = true;
        for entry in plain {
            // These rows are in RocksDB, so they are right even if the entry is not applied here.
            for (key, row) in &entry.replaced {
                recent.learn(key, row);
            }
            if history && needs_stored_rows(entry, &recent) {
                break;
            }
            self.write_known(&mut recent, entry.ts, &entry.ops, history);
            for section in &entry.sections {
                self.write_known(&mut recent, section.ts, &section.ops, history);
            }
            keep_responses(&mut recent, entry);
            meta.advance(entry);
            done += 1;
        }
        let bytes = recent.bytes();
        drop(recent);
        *self.lock_meta() = meta;
        writer.broken = false;
        self.note_recent_bytes(&mut writer, bytes);
        Some(done)
    }

    /// Writes changes that need no stored row.
    #[inline]
    fn write_known(&self, recent: &mut Recent, ts: u64, ops: &[Op], history: bool) {
        if !history && !ops.is_empty() {
            self.forgotten.fetch_max(ts, Ordering::SeqCst);
        }
        for op in ops {
            // Only the deletion of a row that RocksDB lacks makes a known key unknown.
            if let Some((key, value)) = write_op(recent, op, ts, history) {
                recent.write(key, value, (ts, history), Some(None));
            }
        }
    }

    fn note_recent_bytes(&self, writer: &mut Writer, bytes: usize) {
        self.reclaim.wrote(bytes.saturating_sub(writer.counted));
        self.count(writer, bytes);
    }

    fn must_spill(&self, writer: &Writer) -> bool {
        let all = self.shared.recent_bytes.load(Ordering::Relaxed);
        let bound = self.shared.buffer_bytes;
        let bytes_max = (RECENT_BYTES_MAX - writer.head_start).min(bound);
        let spared_bytes = RECENT_BYTES_MIN.min(self.shared.partition_share / 2);
        writer.counted > bytes_max || (all > bound && writer.counted > spared_bytes)
    }

    /// The entry with references in place of its large values.
    fn with_references<'e>(&self, entry: &'e AppliedEntry) -> Result<Cow<'e, AppliedEntry>> {
        if !entry.changes().any(|(_, op)| is_large(op)) {
            return Ok(Cow::Borrowed(entry));
        }
        let mut references = Vec::new();
        for (_, op) in entry.changes().filter(|(_, op)| is_large(op)) {
            let Op::Put { key, value, .. } = op else {
                continue;
            };
            if let Some(source) = entry.sources.get(key)
                && let Some(source) = self.stored_row(source)?
            {
                references.push(self.values.shared(value, &source.value)?);
                continue;
            }
            let patch = entry.patches.get(key);
            let old = patch.map(|_| self.stored_row(key)).transpose()?.flatten();
            references.push(match patch.zip(old) {
                Some((patch, old)) => self.values.patched(value, &old.value, patch)?,
                None => self.values.whole(value),
            });
        }
        self.values.store(&mut references)?;
        // The rest is copied, because a slice would keep the whole log entry in memory.
        let (mut entry, mut references) = (entry.clone(), references.iter());
        let copy = |bytes: &mut Bytes| *bytes = Bytes::copy_from_slice(bytes);
        let settled = entry.sections.iter_mut().flat_map(|s| &mut s.ops);
        for op in entry.ops.iter_mut().chain(settled) {
            let reference = is_large(op).then(|| references.next()).flatten();
            match op {
                Op::Put { key, value, .. } => {
                    copy(key);
                    match reference {
                        Some(reference) => *value = reference.encode(),
                        None if value.len() < VALUE_BYTES_MIN => copy(value),
                        None => {}
                    }
                }
                Op::Delete { key } => copy(key),
                Op::DeleteRange { .. } => {}
            }
        }
        for (key, row) in &mut entry.replaced {
            copy(key);
            copy(&mut row.value);
        }
        entry.sessions.iter_mut().for_each(|s| copy(&mut s.reply));
        Ok(Cow::Owned(entry))
    }

    /// The current row, with a reference in place of a large value.
    pub(super) fn stored_row(&self, key: &[u8]) -> Result<Option<Versioned>> {
        if let Some(row) = self.read_recent().get(key) {
            return Ok(row);
        }
        self.shared.count_lookups(1);
        read_row(&self.db, key)
    }

    /// Writes entries with rare changes to RocksDB at once.
    fn apply_directly(
        &self,
        writer: &mut Writer,
        entries: &[&AppliedEntry],
        meta: StateMeta,
    ) -> Result<()> {
        self.spill(writer)?;
        // These rows bypass the recent changes, so a gap would hide them.
        *self.write_recent().gaps() = Gaps::disabled();
        self.stored_ts.store(meta.last_ts, Ordering::SeqCst);
        let mut batch = WriteBatch::default();
        let (mut pins, mut is_amended) = (None, false);
        for (_, op) in entries.iter().flat_map(|entry| entry.changes()) {
            match op {
                Op::Put { key, value, .. } if key == PINS_KEY => {
                    let before = pins.unwrap_or_else(|| Pins::clone(&self.retention.pins()));
                    pins = Some(self.complete_pins(&before, Pins::from_bytes(value)?));
                }
                Op::Put { key, value, .. } => {
                    if let Some(amendment) = Amendment::of_row(key, value) {
                        amended::put(&mut batch, &amendment);
                        self.has_amendments.store(true, Ordering::SeqCst);
                        is_amended = true;
                    }
                }
                Op::DeleteRange { from, .. } if !is_journal_key(from) => self.sweeps.note_unknown(),
                Op::Delete { .. } | Op::DeleteRange { .. } => {}
            }
        }
        if let Some(pins) = &pins {
            batch.put(PINS, pins.to_bytes());
        }
        self.raise_purge_watermark(entries)?;
        let pacer = self.shared.pacing.pacer(Background::Spill);
        apply_rare(
            &self.db,
            batch,
            entries,
            &meta,
            self.next_run(true)?,
            &pacer,
        )?;
        if let Some(pins) = pins {
            self.retention.set_pins(pins);
        }
        if is_amended {
            self.retention.request_sweep();
        }
        self.reclaim.estimate().add_entries(entries);
        *self.write_recent().gaps() = Gaps::default();
        self.spilled.store(meta.applied_index, Ordering::SeqCst);
        writer.unflushed = true;
        *self.lock_meta() = meta;
        Ok(())
    }

    /// `wanted` without the new stamps whose history this replica has lost or is about to purge.
    fn complete_pins(&self, before: &Pins, mut wanted: Pins) -> Pins {
        let (start, purged) = (self.history_start(), self.purged_ts.load(Ordering::SeqCst));
        let is_complete = |ts: u64| ts >= start && (before.is_open || ts >= purged);
        wanted
            .stamps
            .retain(|ts| before.contains(*ts) || is_complete(*ts));
        wanted
    }

    /// The run for the next write's old versions. A small write may `merge` them with the newest
    /// run.
    fn next_run(&self, merge: bool) -> Result<NextRun> {
        let small = if merge { self.small_run()? } else { None };
        let (replaced, versions) = small.unwrap_or_default();
        Ok(NextRun { replaced, versions })
    }

    /// Gives the recent changes to RocksDB; they are then durable if they went as a file.
    pub(super) fn spill(&self, writer: &mut Writer) -> Result<()> {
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
        // After a failed sync, a later one may succeed although bytes are lost.
        self.values
            .files
            .sync()
            .inspect_err(|_| writer.broken = true)?;
        let recent = self.read_recent();
        let meta = self.meta();
        self.stored_ts.store(meta.last_ts, Ordering::SeqCst);
        let pacer = self.shared.pacing.pacer(Background::Spill);
        let mut file_bytes_min = self.shared.file_bytes_min;
        if pacer.may_pause() {
            file_bytes_min = file_bytes_min.min(PACED_FILE_BYTES_MIN);
        }
        // I8: rows, history, sessions and the applied index are one atomic write.
        // A flush gives large values files of their own at once; out of a file of all records they would be copied once more.
        let by_flush = recent.bytes() < file_bytes_min || recent.is_of_large(BLOB_BYTES_MIN);
        if by_flush {
            if recent.bytes() > 0 {
                let run = self.next_run(!recent.ended_after(0).is_empty())?;
                spill_as_batch(&self.db, &recent, &meta, run, &pacer)?;
                self.spilled.store(meta.applied_index, Ordering::SeqCst);
                writer.unflushed = true;
            }
        } else {
            if std::mem::take(&mut writer.unflushed) {
                self.db.flush().map_err(rocks_error)?;
            }
            let options = self.shared.options();
            let run = self.next_run(false)?;
            spill_as_file(
                &self.db,
                (&options, &self.spill_path),
                &recent,
                &meta,
                run,
                &pacer,
            )?;
            self.spilled.store(meta.applied_index, Ordering::SeqCst);
        }
        drop(recent);
        // Freed behind the lock: readers on the event loop would wait for it.
        let spilled = std::mem::take(&mut *self.write_recent());
        self.reclaim.estimate().add_spill(spilled.superseded());
        self.sweeps
            .note_released(meta.last_ts, spilled.released_bytes());
        if by_flush && !spilled.growth().is_empty() {
            let growth = spilled.growth().clone();
            self.unflushed().push_back((meta.applied_index, growth));
        }
        spilled.free(&pacer);
        self.count(writer, 0);
        let files = self.property("rocksdb.num-files-at-level0");
        self.shared.pacing.note_files(files);
        self.shared.pacing.note_spill();
        Ok(())
    }

    fn apply_entry(&self, entry: &AppliedEntry) -> Result<()> {
        for versions in entry.replaced.chunks(LOCK_OPS) {
            let mut recent = self.write_recent();
            for (key, row) in versions {
                recent.learn(key, row);
            }
        }
        for section in &entry.sections {
            self.apply_ops(section.ts, &section.ops)?;
        }
        for run in &entry.runs {
            self.apply_run(run)?;
        }
        // Last, because they delete the staged rows that the sections and runs were read from.
        self.apply_ops(entry.ts, &entry.ops)?;
        keep_responses(&mut self.write_recent(), entry);
        Ok(())
    }

    fn apply_run(&self, run: &SortedRun) -> Result<()> {
        let plan = self.read_recent().plan_run(run);
        let Some(mut plan) = plan else {
            return self.apply_ops(run.ts, &run.to_ops());
        };
        let unread = std::mem::take(&mut plan.unread);
        let lookups = read_ascending(&self.db, &unread, |key, row| plan.add_stored(key, row))?;
        self.shared.count_lookups(lookups);
        let mut recent = self.write_recent();
        let history = self.keeps_history();
        // New rows leave no history, whether or not the store keeps one.
        if !history && plan.replaces_rows() {
            self.forgotten.fetch_max(run.ts, Ordering::SeqCst);
        }
        recent.add_run(plan, history);
        Ok(())
    }

    fn apply_ops(&self, ts: u64, ops: &[Op]) -> Result<()> {
        if ops.iter().any(|op| matches!(op, Op::DeleteRange { .. })) {
            return Err(Error::internal(
                "a range deletion cannot be buffered with row changes",
            ));
        }
        for ops in ops.chunks(LOCK_OPS) {
            let mut unread = Vec::new();
            let mut recent = self.write_recent();
            // Apply records the missing history under the lock, so the next reader sees the record.
            let history = self.keeps_history();
            if !history {
                self.forgotten.fetch_max(ts, Ordering::SeqCst);
            }
            for op in ops {
                unread.extend(write_op(&mut recent, op, ts, history));
            }
            drop(recent);
            if unread.is_empty() {
                continue;
            }
            self.shared.count_lookups(unread.len());
            // Without the lock: readers on the event loop would wait for the disk.
            let stored = read_rows(&self.db, unread.iter().map(|(key, _)| &key[..]))?;
            let mut recent = self.write_recent();
            for ((key, value), stored) in unread.into_iter().zip(stored) {
                recent.write(key, value, (ts, history), Some(stored));
            }
        }
        Ok(())
    }
}
