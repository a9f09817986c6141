//! The writes of a transaction, with savepoints.
//!
//! The newest writes are in memory, with an undo log that holds the first value of each key since
//! the newest mark. When memory is full, the writes and the undo log move to a sorted run in a
//! scratch file. Every version has a write number, so a rollback into the runs only records which
//! numbers are undone.

mod run;
mod sent;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::iter::once;
use std::mem::take;
use std::ops::{Bound, Range};

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_base::link::RowCopy;
use kernel_base::scratch::{Scratch, ScratchFile, too_large};
use xxhash_rust::xxh3::xxh3_64;

use super::Overtime;
use super::dropping::{INLINE_ENTRIES_MAX, drop_on_thread};
use crate::txn::messages::{ChunkWrite, user_table_of};
use run::{Merge, Run, Version, Versions};

/// So many runs of one level are merged into one run of the next.
const MERGED_RUNS: usize = 8;
/// Above all keys, which start with a table id.
const KEYS_END: &[u8] = &[0xff; 8];

/// A buffered write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    pub group: u32,
    /// None: deleted.
    pub value: Option<Bytes>,
    /// The key has no committed row.
    pub fresh: bool,
    /// The write number. A rollback to a mark at or below it undoes this version.
    noted: usize,
}

impl Written {
    /// With its group.
    pub fn into_chunk_write(self, key: Bytes) -> (u32, ChunkWrite) {
        let write = ChunkWrite {
            key,
            value: self.value,
            fresh: self.fresh,
        };
        (self.group, write)
    }
}

/// What the buffer held in memory for a key.
struct Before {
    number: usize,
    key: Bytes,
    written: Option<Written>,
}

#[derive(Clone)]
pub struct BufferLimits {
    /// Bytes of keys and values in memory.
    pub memory_bytes: usize,
    /// Writes in memory.
    pub memory_writes: usize,
    /// Writes that commit without staging.
    pub entry_writes: usize,
    /// Bytes in scratch files.
    pub scratch_bytes: u64,
    pub scratch: Scratch,
}

pub struct Buffer {
    rows: BTreeMap<Bytes, Written>,
    /// The tables that it has written, also if that was undone, each with one of its groups.
    tables: BTreeMap<u32, u32>,
    /// In ascending order of numbers.
    undo: Vec<Before>,
    /// Counts writes and rollbacks.
    revision: u64,
    /// The next write number.
    next: usize,
    /// The newest mark that a rollback may return to.
    marked: usize,
    bytes: usize,
    undo_bytes: usize,
    /// Oldest first.
    runs: Vec<Run>,
    /// Write numbers from this one on are not in a run.
    spilled_to: usize,
    /// Write numbers in the runs that were rolled back, in ascending order.
    undone: Vec<Range<usize>>,
    has_links: bool,
    /// None once the rows of early chunks have changed.
    sent: Option<sent::SentRows>,
    limits: BufferLimits,
    /// Of the running statement.
    pub overtime: Overtime,
}

impl Buffer {
    pub fn new(limits: BufferLimits) -> Self {
        Self {
            rows: BTreeMap::new(),
            tables: BTreeMap::new(),
            undo: Vec::new(),
            revision: 0,
            next: 0,
            marked: 0,
            bytes: 0,
            undo_bytes: 0,
            runs: Vec::new(),
            spilled_to: 0,
            undone: Vec::new(),
            has_links: false,
            sent: Some(sent::SentRows::default()),
            limits,
            overtime: Overtime::default(),
        }
    }

    pub fn scratch_file(&self) -> Result<Box<dyn ScratchFile>> {
        Ok(self.overtime.meter((self.limits.scratch)()?))
    }

    /// Memory that it takes, roughly.
    pub fn memory(&self) -> usize {
        let entries = self.rows.len() + self.undo.len();
        let indexes: usize = self.runs.iter().map(|run| 2 * run.count).sum();
        self.bytes + self.undo_bytes + entries * size_of::<Before>() + indexes
    }

    /// The written tables, each with one of its groups.
    pub fn tables(&self) -> impl Iterator<Item = (u32, u32)> {
        self.tables.iter().map(|(table, group)| (*table, *group))
    }

    /// True if it has, or has had, a write under this storage id.
    pub fn has_written(&self, table: u32) -> bool {
        self.tables.contains_key(&table)
    }

    /// True if the writes need a staged commit, because they are too many for one log entry.
    pub fn is_large(&self) -> bool {
        !self.runs.is_empty()
            || self.has_links
            || self.bytes > self.limits.memory_bytes
            || self.rows.len() > self.limits.entry_writes
    }

    /// While this stays the same, so do the writes.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The written keys, unless the buffer has spilled.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.runs.is_empty()
    }

    /// True if the buffer must spill before the next write.
    pub fn is_full(&self) -> bool {
        const WRITE_OVERHEAD_BYTES: usize = 100;
        const UNMETERED_BYTES_MAX: usize = 1 << 20;
        let (bytes, writes) = (
            self.bytes.max(self.undo_bytes),
            self.rows.len().max(self.undo.len()),
        );
        let held = bytes + writes * WRITE_OVERHEAD_BYTES;
        bytes > self.limits.memory_bytes
            || writes > self.limits.memory_writes
            || (held > UNMETERED_BYTES_MAX && held as u64 > kernel_base::meter::spill_bytes())
    }

    /// The keys that were first written since `mark`, unless the buffer has spilled since.
    pub fn new_keys(&self, mark: usize) -> impl Iterator<Item = &Bytes> {
        let newer = self.undo.partition_point(|b| b.number < mark);
        let new = self.undo[newer..].iter().filter(|b| b.written.is_none());
        new.map(|before| &before.key)
    }

    /// The newest write of each key that was written since `mark`, unless the buffer has spilled.
    pub fn written_since(&self, mark: usize) -> impl Iterator<Item = (&Bytes, &Written)> {
        let rows = self.rows.iter();
        rows.filter(move |(_, written)| written.noted >= mark)
    }

    /// A mark for `rollback_to`.
    pub fn mark(&mut self) -> usize {
        self.marked = self.next;
        self.marked
    }

    pub fn rollback_to(&mut self, mark: usize) {
        self.marked = mark;
        self.revision += 1;
        while let Some(Before { key, written, .. }) = self.undo.pop_if(|b| b.number >= mark) {
            let after = match written {
                Some(before) => {
                    self.undo_bytes -= size(&key, &before);
                    self.bytes += size(&key, &before);
                    self.rows.insert(key.clone(), before)
                }
                None => self.rows.remove(&key),
            };
            if let Some(after) = after {
                self.bytes -= size(&key, &after);
            }
        }
        if mark < self.spilled_to {
            self.sent = None;
            self.undone.retain(|numbers| numbers.start < mark);
            self.undone.push(mark..self.spilled_to);
        }
        if mark == 0 {
            self.runs.clear();
        }
    }

    /// Forgets the tables whose writes are all undone. The buffer must not have spilled.
    pub fn forget_unwritten_tables(&mut self) {
        self.tables.retain(|table, _| {
            let prefix = table.to_be_bytes();
            let first = self.rows.range(Bytes::copy_from_slice(&prefix)..).next();
            first.is_some_and(|(key, _)| key.starts_with(&prefix))
        });
    }

    /// No rollback will return to `mark` or a later one. `older` is the newest mark before it.
    pub fn release(&mut self, mark: usize, older: usize) {
        self.marked = older;
        let newer = self.undo.partition_point(|b| b.number < mark);
        // The value at `older` is in an entry from before `mark`.
        let is_later = |written: &Written| written.noted >= older;
        let is_needless = |before: &mut Before| before.written.as_ref().is_some_and(is_later);
        for before in self.undo.extract_if(newer.., is_needless) {
            self.undo_bytes -= before
                .written
                .map_or(0, |written| size(&before.key, &written));
        }
    }

    /// `absent`: the transaction sees no row under the key.
    pub fn write(&mut self, key: Bytes, group: u32, value: Option<Bytes>, absent: bool) {
        let mut written = Written {
            group,
            value,
            fresh: absent,
            noted: self.next,
        };
        self.revision += 1;
        self.bytes += size(&key, &written);
        if let Some(table) = user_table_of(&key) {
            self.tables.insert(table, group);
        }
        let before = match self.rows.entry(key.clone()) {
            Entry::Vacant(entry) => {
                entry.insert(written);
                None
            }
            Entry::Occupied(mut entry) => {
                let before = entry.get_mut();
                written.fresh = before.fresh;
                self.bytes -= size(&key, before);
                if before.noted >= self.marked {
                    before.value = written.value;
                    return;
                }
                self.undo_bytes += size(&key, before);
                Some(std::mem::replace(before, written))
            }
        };
        self.undo.push(Before {
            number: self.next,
            key,
            written: before,
        });
        self.next += 1;
    }

    /// As `write`, with a link in place of the value. The transaction is large from now on.
    pub fn write_link(&mut self, key: Bytes, group: u32, copy: &RowCopy) {
        self.has_links = true;
        self.write(key, group, Some(copy.to_link()), copy.is_new);
    }

    /// Moves all writes from memory to a scratch file. After an error the buffer is unchanged.
    pub fn spill(&mut self) -> Result<()> {
        let stored: u64 = self.runs.iter().map(|run| run.bytes).sum();
        let max = self.limits.scratch_bytes;
        if stored + (self.bytes + self.undo_bytes) as u64 > max {
            return Err(too_large(max));
        }
        let older = self
            .undo
            .iter()
            .filter_map(|b| Some((b.key.clone(), b.written.clone()?)));
        let mut older: Vec<Version> = older.collect();
        older.sort_by(|a, b| a.0.cmp(&b.0));
        let count = self.rows.len() + older.len();
        let sources = [
            self.in_memory(&[], KEYS_END, false),
            Box::new(older.into_iter().map(Ok)),
        ];
        let versions = Merge::new(sources.into_iter(), false);
        let run = Run::write(self.scratch_file()?, versions, count, 0)?;
        self.runs.push(run);
        self.sent = None;
        (self.rows, self.undo) = (BTreeMap::new(), Vec::new());
        (self.bytes, self.undo_bytes, self.spilled_to) = (0, 0, self.next);
        self.merge_runs()
    }

    /// Keeps the number of runs, which a range read must all consult, logarithmic.
    fn merge_runs(&mut self) -> Result<()> {
        while let Some(first) = self.runs.len().checked_sub(MERGED_RUNS)
            && self.runs[first].level == self.runs[self.runs.len() - 1].level
        {
            let runs = &self.runs[first..];
            let sources = runs
                .iter()
                .filter_map(|run| run.range(&[], KEYS_END, false));
            let versions = Merge::new(sources, false).filter(|version| self.is_live(version));
            let (count, level) = (runs.iter().map(|run| run.count).sum(), runs[0].level + 1);
            let merged = Run::write(self.scratch_file()?, versions, count, level)?;
            self.runs.splice(first.., once(merged));
        }
        Ok(())
    }

    fn is_live(&self, version: &Result<Version>) -> bool {
        let Ok((_, Written { noted, .. })) = version else {
            return true;
        };
        let later = self
            .undone
            .partition_point(|numbers| numbers.start <= *noted);
        later == 0 || !self.undone[later - 1].contains(noted)
    }

    /// The newest write of a key. Its `fresh` is not meaningful.
    pub fn get(&self, key: &[u8]) -> Result<Option<Written>> {
        // A load in key order asks only for keys above all that it has written.
        let is_above = self
            .rows
            .last_key_value()
            .is_none_or(|(last, _)| last[..] < *key);
        let found = if is_above { None } else { self.rows.get(key) };
        if found.is_some() || self.runs.is_empty() {
            return Ok(found.cloned());
        }
        let hash = xxh3_64(key);
        for run in self
            .runs
            .iter()
            .rev()
            .filter(|run| run.may_contain(key, hash))
        {
            let end = [key, &[0]].concat();
            let versions = run.range(key, &end, false).into_iter().flatten();
            if let Some(version) = newest(versions.filter(|v| self.is_live(v))).next() {
                return Ok(Some(version?.1));
            }
        }
        Ok(None)
    }

    /// The newest write of each key in `from..to`.
    pub fn range<'a>(&'a self, from: &'a [u8], to: &'a [u8], reverse: bool) -> Versions<'a> {
        let in_memory = self.in_memory(from, to, reverse);
        if self.runs.is_empty() || from >= to {
            return in_memory;
        }
        let runs = self
            .runs
            .iter()
            .filter_map(|run| run.range(from, to, reverse));
        let versions = Merge::new(runs.chain(once(in_memory)), reverse);
        Box::new(newest(versions.filter(|version| self.is_live(version))))
    }

    /// The newest write of each key from `from` on, in ascending order.
    pub fn writes_from<'a>(&'a self, from: &'a [u8]) -> Versions<'a> {
        self.range(from, KEYS_END, false)
    }

    fn in_memory<'a>(&'a self, from: &[u8], to: &[u8], reverse: bool) -> Versions<'a> {
        // A reversed range would panic.
        let bounds = (Bound::Included(from), Bound::Excluded(to.max(from)));
        let rows = self.rows.range::<[u8], _>(bounds);
        let rows = rows.map(|(key, written)| Ok((key.clone(), written.clone())));
        match reverse {
            true => Box::new(rows.rev()),
            false => Box::new(rows),
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.rows.len() + self.undo.len() > INLINE_ENTRIES_MAX || !self.runs.is_empty() {
            drop_on_thread((
                take(&mut self.rows),
                take(&mut self.undo),
                take(&mut self.runs),
            ));
        }
    }
}

/// Reduces adjacent versions of a key to the newest. Only the oldest knows whether the key is fresh.
fn newest(
    versions: impl Iterator<Item = Result<Version>>,
) -> impl Iterator<Item = Result<Version>> {
    let mut versions = versions.peekable();
    std::iter::from_fn(move || {
        let (key, mut newest) = match versions.next()? {
            Ok(version) => version,
            failed => return Some(failed),
        };
        let mut oldest = (newest.noted, newest.fresh);
        let is_same = |next: &Result<Version>| next.as_ref().map_or(true, |next| next.0 == key);
        while let Some(next) = versions.next_if(is_same) {
            let Ok((_, other)) = next else {
                return Some(next);
            };
            oldest = oldest.min((other.noted, other.fresh));
            if other.noted > newest.noted {
                newest = other;
            }
        }
        newest.fresh = oldest.1;
        Some(Ok((key, newest)))
    })
}

fn size(key: &Bytes, written: &Written) -> usize {
    key.len() + written.value.as_ref().map_or(0, Bytes::len)
}
