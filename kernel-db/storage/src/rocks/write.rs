//! Writing to RocksDB: the net effect of many entries as one file or one batch, and entries with rare changes one by one.
//!
//! What holds: either way rows, history, sessions and the applied index arrive together (I8): a file is taken in whole or
//! not at all, and a batch lands in one memtable.

use std::collections::HashMap;
use std::path::Path;

use bytes::Bytes;
use rocksdb::{DB, IngestExternalFileOptions, Options, SstFileWriter, WriteBatch, WriteOptions};

use super::keys::{
    CURRENT, MEMBERS, META, NEWEST, current_key, encode_meta, encode_row, evicted_key, newest_key,
    rocks_error, session_key,
};
use super::pacing::Pacer;
use super::rows::read_row;
use super::runs::run_records;
use super::sessions::{Newest, note_stored};
use crate::pins::{Amendment, PINS_KEY};
use crate::recent::{Past, Recent};
use crate::state::{
    AppliedEntry, Op, PURGE_KEY, SESSION_RING, SessionRecord, StateMeta, Versioned, has_history,
};
use kernel_base::error::Result;

/// Writes a batch without RocksDB's own log: the Raft log is it.
pub(crate) fn write(db: &DB, batch: WriteBatch) -> Result<()> {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    db.write_opt(batch, &options).map_err(rocks_error)
}

/// Receives records in order of keys; without a value the key is deleted.
pub(crate) type Record<'r> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<()> + 'r;

/// The run in which old versions are written. It also takes the `versions` of the pages that it has
/// `replaced`. Only a batch can replace pages.
pub(crate) struct NextRun {
    pub(super) replaced: Vec<Vec<u8>>,
    pub(super) versions: Vec<Past>,
}

impl NextRun {
    fn write(
        &self,
        new: &[Past],
        meta: &StateMeta,
        pacer: &Pacer,
        record: &mut Record<'_>,
    ) -> Result<()> {
        if new.is_empty() {
            return Ok(());
        }
        for page in &self.replaced {
            record(page, None)?;
        }
        let all = new.iter().chain(&self.versions).collect();
        run_records(all, meta.applied_index, pacer, record)
    }
}

/// Everything in `recent`, and `meta`, in order of RocksDB's keys: `c`, `m`, `n`, `s`, `v`.
fn records(
    db: &DB,
    (recent, meta): (&Recent, &StateMeta),
    run: NextRun,
    pacer: &Pacer,
    record: &mut Record<'_>,
) -> Result<()> {
    let (mut key, mut value) = (Vec::new(), Vec::new());
    for row in recent.rows() {
        pacer.step();
        key.clear();
        key.push(CURRENT);
        key.extend_from_slice(row.key());
        match row.version() {
            Some(row) => record(&key, Some(fill_row(&mut value, row)))?,
            None => record(&key, None)?,
        }
    }
    record(META, Some(&encode_meta(meta)))?;
    let mut replies: Vec<_> = recent.replies().collect();
    replies.sort_unstable_by_key(|(place, _)| {
        pacer.step();
        **place
    });
    let mut newest = Newest::new();
    for ((session, _), (number, _)) in &replies {
        pacer.step();
        note_stored(db, &mut newest, *session, *number)?;
    }
    record(NEWEST, Some(&meta.applied_index.to_be_bytes()))?;
    for (session, number) in newest {
        record(&newest_key(session), Some(&number.to_be_bytes()))?;
    }
    for ((session, place), (number, reply)) in replies {
        pacer.step();
        let key = session_key(*session, *place);
        value.clear();
        value.extend_from_slice(&number.to_be_bytes());
        value.extend_from_slice(reply);
        record(&key, Some(&value))?;
    }
    run.write(recent.ended_after(0), meta, pacer, record)
}

fn fill_row<'v>(value: &'v mut Vec<u8>, (ts, row): (u64, &[u8])) -> &'v [u8] {
    value.clear();
    value.extend_from_slice(&ts.to_be_bytes());
    value.extend_from_slice(row);
    value
}

/// Gives `recent` to RocksDB as a batch: applied, not yet durable.
pub(crate) fn spill_as_batch(
    db: &DB,
    recent: &Recent,
    meta: &StateMeta,
    run: NextRun,
    pacer: &Pacer,
) -> Result<()> {
    // One that grows copies what it holds, again and again. It gets what was written and, as history, what that replaced; room that is
    // not used costs nothing.
    let mut batch = WriteBatch::with_capacity_bytes(2 * recent.bytes());
    records(db, (recent, meta), run, pacer, &mut into(&mut batch))?;
    write(db, batch)
}

fn into(batch: &mut WriteBatch) -> impl FnMut(&[u8], Option<&[u8]>) -> Result<()> {
    |key, value| {
        match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        }
        Ok(())
    }
}

/// Gives `recent` to RocksDB as a file of sorted records: applied and durable, and dearer by one fsync, but without a
/// search in a memtable for every record. The memtable must hold nothing that is not flushed.
pub(crate) fn spill_as_file(
    db: &DB,
    (options, path): (&Options, &Path),
    recent: &Recent,
    meta: &StateMeta,
    run: NextRun,
    pacer: &Pacer,
) -> Result<()> {
    let mut file = SstFileWriter::create(options);
    file.open(path).map_err(rocks_error)?;
    records(db, (recent, meta), run, pacer, &mut |key, value| {
        match value {
            Some(value) => file.put(key, value),
            None => file.delete(key),
        }
        .map_err(rocks_error)
    })?;
    file.finish().map_err(rocks_error)?;
    let mut ingest = IngestExternalFileOptions::default();
    ingest.set_move_files(true);
    db.ingest_external_file_opts(&ingest, vec![path])
        .map_err(rocks_error)
}

/// Entries that drop ranges or history, change pins, evict sessions or change the members go to RocksDB at once, where nothing is recent: with all others of their call.
pub(crate) fn is_rare(entry: &AppliedEntry) -> bool {
    let is_rare = |op: &Op| match op {
        Op::Put { key, .. } => key == PURGE_KEY || key == PINS_KEY || Amendment::is_key(key),
        Op::Delete { .. } => false,
        Op::DeleteRange { .. } => true,
    };
    let mut settled = entry.sections.iter().flat_map(|section| &section.ops);
    !entry.evicted.is_empty()
        || entry.members.is_some()
        || entry.ops.iter().any(is_rare)
        || settled.any(|op| matches!(op, Op::Put { .. }) && is_rare(op))
}

/// Adds entries to `batch`, and writes it. `meta` is as it is after them.
pub(crate) fn apply_rare(
    db: &DB,
    batch: WriteBatch,
    entries: &[&AppliedEntry],
    meta: &StateMeta,
    run: NextRun,
    pacer: &Pacer,
) -> Result<()> {
    let mut gather = Gather {
        db,
        batch,
        ended: Vec::new(),
        records: Vec::new(),
        rows: HashMap::new(),
        last: false,
        dropped: Vec::new(),
        newest: Newest::new(),
    };
    for (place, entry) in entries.iter().enumerate() {
        gather.last = place + 1 == entries.len();
        gather.entry(entry)?;
    }
    gather.put(META.to_vec(), encode_meta(meta));
    gather.put(NEWEST.to_vec(), meta.applied_index.to_be_bytes().to_vec());
    for (session, number) in std::mem::take(&mut gather.newest) {
        gather.put(newest_key(session), number.to_be_bytes().to_vec());
    }
    if !meta.members.is_empty() {
        gather.put(MEMBERS.to_vec(), meta.members.to_vec());
    }
    gather.sort_in();
    run.write(&gather.ended, meta, pacer, &mut into(&mut gather.batch))?;
    write(db, gather.batch)
}

/// The changes of one `apply` call while they are gathered.
struct Gather<'a> {
    db: &'a DB,
    batch: WriteBatch,
    ended: Vec<Past>,
    /// Records put (or, without a value, deleted) and not in `batch` yet.
    records: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Current rows as the entries before the last leave them, so that later entries of the call see earlier ones.
    rows: HashMap<Bytes, Option<Versioned>>,
    /// This entry is the call's last one.
    last: bool,
    dropped: Vec<(Bytes, Bytes)>,
    newest: Newest,
}

impl Gather<'_> {
    fn entry(&mut self, entry: &AppliedEntry) -> Result<()> {
        for (ts, op) in entry.changes() {
            match op {
                // The caller has put it among the pinned versions.
                Op::Put { key, .. } if Amendment::is_key(key) => {}
                Op::Put { key, value, fresh } => {
                    self.retire(key, *fresh, ts)?;
                    let row = Versioned {
                        ts,
                        value: value.clone(),
                    };
                    self.put(current_key(key), encode_row(&row));
                    self.note(key, Some(row));
                }
                Op::Delete { key } => {
                    self.retire(key, false, ts)?;
                    self.records.push((current_key(key), None));
                    self.note(key, None);
                }
                Op::DeleteRange { from, to } => {
                    self.sort_in();
                    self.batch.delete_range(current_key(from), current_key(to));
                    self.rows.retain(|key, _| key < from || key >= to);
                    self.dropped.push((from.clone(), to.clone()));
                }
            }
        }
        for SessionRecord {
            session,
            number,
            reply,
        } in &entry.sessions
        {
            let value = [&number.to_be_bytes()[..], reply].concat();
            self.put(session_key(*session, number % SESSION_RING), value);
            note_stored(self.db, &mut self.newest, *session, *number)?;
        }
        for session in &entry.evicted {
            self.sort_in();
            self.batch.delete_range(
                session_key(*session, 0),
                session_key(*session, SESSION_RING),
            );
            self.newest.remove(session);
            self.records.push((newest_key(*session), None));
            self.put(evicted_key(*session), Vec::new());
        }
        Ok(())
    }

    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.records.push((key, Some(value)));
    }

    fn note(&mut self, key: &Bytes, row: Option<Versioned>) {
        if !self.last {
            self.rows.insert(key.clone(), row);
        }
    }

    /// Moves the records to the batch: in order of keys, which a memtable takes faster, and of each key only the last.
    fn sort_in(&mut self) {
        self.records
            .sort_by(|(left, _), (right, _)| left.cmp(right));
        let mut records = self.records.drain(..).peekable();
        while let Some((key, value)) = records.next() {
            if records.peek().is_some_and(|(next, _)| *next == key) {
                continue;
            }
            match value {
                Some(value) => self.batch.put(key, value),
                None => self.batch.delete(key),
            }
        }
    }

    /// Moves the current version of `key`, if there is one, to the history, which it enters at `ts`.
    fn retire(&mut self, key: &Bytes, fresh: bool, ts: u64) -> Result<()> {
        let old = match self.rows.get(key) {
            Some(row) => row.clone(),
            None if fresh
                || self
                    .dropped
                    .iter()
                    .any(|(from, to)| from <= key && to > key) =>
            {
                None
            }
            None => read_row(self.db, key)?,
        };
        if let Some(old) = old
            && old.ts < ts
            && has_history(key)
        {
            let (end, key) = (ts, key.clone());
            self.ended.push(Past { end, key, row: old });
        }
        Ok(())
    }
}
