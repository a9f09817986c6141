//! The state store: current rows, history, sessions and the applied index of one partition replica.
//!
//! Current rows carry the commit timestamp of the entry that wrote them. What an entry overwrites or deletes goes to the
//! history, with the time at which it stopped being current. A read of an earlier time merges both.

use std::borrow::Cow;
use std::collections::HashMap;

use bytes::Bytes;

use crate::{Patch, SortedRun};
use kernel_base::column_cache::TableCache;
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::Scan;

/// Keys of this table have no history: nobody reads them as of a time. It holds what partitions keep of transactions that
/// are not finished.
pub const UNVERSIONED_TABLE_ID: u32 = 2;

/// A row of the unversioned table. It begins with the purge watermark (u64, big-endian), below which
/// a RocksDB store refuses reads.
pub const PURGE_KEY: &[u8] = b"\0\0\0\x02purge";

/// True if what replaces a row of this key leaves it to the history.
pub(super) fn has_history(key: &[u8]) -> bool {
    !key.starts_with(&UNVERSIONED_TABLE_ID.to_be_bytes())
}

/// Above all keys, which start with a storage id.
pub(crate) const KEYS_END: &[u8] = &[0xff; 8];

/// Places in a session's ring of replies.
pub const SESSION_RING: u64 = 1024;

/// A current row or index entry with its commit timestamp (hybrid logical, microseconds since the epoch).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioned {
    pub ts: u64,
    pub value: Bytes,
}

/// A version that stopped being current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// It was current from `row.ts` until just before this.
    pub end: u64,
    pub key: Bytes,
    pub row: Versioned,
    /// An amendment says that the key had no row, although it may have a current one from before.
    pub is_hidden: bool,
}

impl Ended {
    /// Where a walk of [`StateSnapshot::ended_after`] after `ts` continues behind this version.
    pub fn cursor(&self, ts: u64) -> Bytes {
        cursor_behind(ts, &self.key)
    }
}

pub(crate) fn cursor_behind(ts: u64, key: &[u8]) -> Bytes {
    [&ts.to_be_bytes(), KEYS_END, key].concat().into()
}

/// The key of an [`Ended::cursor`]. None for the empty cursor, with which a walk starts.
pub(crate) fn cursor_key(ts: u64, cursor: &[u8]) -> Option<&[u8]> {
    let rest = cursor.strip_prefix(&ts.to_be_bytes())?;
    rest.strip_prefix(KEYS_END)
}

/// One physical change. Keys are the kernel's own (table, index, columns); the store adds its key space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// `fresh`: the key was absent before, so the store need not look for an old version.
    Put {
        key: Bytes,
        value: Bytes,
        fresh: bool,
    },
    Delete {
        key: Bytes,
    },
    /// Drops current rows in `from..to` without history (dropped tables).
    DeleteRange {
        from: Bytes,
        to: Bytes,
    },
}

/// Changes of a settled transaction in an entry of a later timestamp.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    /// Commit timestamp of the changes.
    pub ts: u64,
    pub ops: Vec<Op>,
}

/// (session, number) -> reply, kept in a ring of 1,024 places per session (I11).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRecord {
    pub session: u128,
    pub number: u64,
    pub reply: Bytes,
}

/// One committed entry, ready to be applied.
#[derive(Clone, Debug, Default)]
pub struct AppliedEntry {
    pub index: u64,
    pub term: u64,
    /// Commit timestamp of every change in `ops`; 0 for entries without data.
    pub ts: u64,
    /// Reads and commits of this leader stay at or below it (I13).
    pub ceiling: u64,
    pub ops: Vec<Op>,
    /// Changes with timestamps of their own; no key is in two of them, or in `ops` too.
    pub sections: Vec<Section>,
    /// Further such changes.
    pub runs: Vec<SortedRun>,
    pub sessions: Vec<SessionRecord>,
    /// Sessions, each with the oldest request id that its client still awaits. The store may erase
    /// the responses of older ids. It keeps the ids, so those requests never run again (I11).
    pub released: Vec<(u128, u64)>,
    /// Some of the versions that the entry overwrites or deletes. They spare the store a lookup.
    pub replaced: Vec<(Bytes, Versioned)>,
    /// How some of the values were made from the current ones. The store may share their bytes.
    pub patches: HashMap<Bytes, Patch>,
    /// For some of the keys, a current row that begins with the value. The store may share its bytes.
    pub sources: HashMap<Bytes, Bytes>,
    /// Sessions forgotten by this entry; a later request under one is an error, never a second execution.
    pub evicted: Vec<u128>,
    /// The group's members from this entry on, as raft-rs encodes its `ConfState`.
    pub members: Option<Bytes>,
}

/// A consistent copy of a whole state, as one replica offers it to another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// Last entry in it, and that entry's term.
    pub index: u64,
    pub term: u64,
    /// The group's members at that entry, as raft-rs encodes its `ConfState`.
    pub members: Bytes,
    /// What a store of the same kind needs to install it: a list of files with checksums (`transfer::Manifest`), whose
    /// contents travel by themselves, or for the fake the image itself.
    pub data: Bytes,
}

/// What a store knows about itself, written in the same batch as the rows (I8).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateMeta {
    pub applied_index: u64,
    pub applied_term: u64,
    pub last_ts: u64,
    pub ceiling: u64,
    /// The group's members, as raft-rs encodes its `ConfState`; empty until the first change of them.
    pub members: Bytes,
}

impl AppliedEntry {
    /// The same entry with the rows of its runs in sections.
    pub(super) fn without_runs(&self) -> Cow<'_, Self> {
        let mut entry = Cow::Borrowed(self);
        for run in &self.runs {
            let (entry, ts, ops) = (entry.to_mut(), run.ts, run.to_ops());
            entry.runs.clear();
            entry.sections.push(Section { ts, ops });
        }
        entry
    }

    /// All changes outside the runs, with their timestamps.
    pub fn changes(&self) -> impl Iterator<Item = (u64, &Op)> {
        let own = self.ops.iter().map(|op| (self.ts, op));
        own.chain(
            self.sections
                .iter()
                .flat_map(|section| section.ops.iter().map(|op| (section.ts, op))),
        )
    }
}

#[cfg(test)]
impl AppliedEntry {
    /// Makes the last change one of a transaction that committed at `ts`, if no other change is of its key.
    pub(super) fn settle_last(&mut self, ts: u64) {
        let key_of = |op: &Op| match op {
            Op::Put { key, .. } | Op::Delete { key } => Some(key.clone()),
            Op::DeleteRange { .. } => None,
        };
        let key = self.ops.last().and_then(key_of);
        let same = |op: &&Op| key.is_some() && key_of(op) == key;
        if self.ops.iter().filter(same).count() == 1 {
            let ops = self.ops.pop().into_iter().collect();
            self.sections.push(Section { ts, ops });
        }
    }
}

impl StateMeta {
    /// As it is once `entry` is applied.
    pub(super) fn advance(&mut self, entry: &AppliedEntry) {
        self.applied_index = entry.index;
        self.applied_term = entry.term;
        self.last_ts = self.last_ts.max(entry.ts);
        self.ceiling = self.ceiling.max(entry.ceiling);
        if let Some(members) = &entry.members {
            self.members = members.clone();
        }
    }
}

/// Which versions a read returns, and in which form.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reading {
    /// None for the current rows.
    pub ts: Option<u64>,
    /// A large value may come as its [head](kernel_base::head).
    pub heads: bool,
    /// A scan of the past fails with `Restart::TooLong` rather than pass many later versions.
    pub is_brief: bool,
}

impl Reading {
    pub fn current(heads: bool) -> Self {
        Self {
            heads,
            ..Self::default()
        }
    }

    pub fn at(ts: u64, heads: bool) -> Self {
        let ts = Some(ts);
        Self {
            ts,
            ..Self::current(heads)
        }
    }

    /// For an event loop.
    pub fn brief(self, is_brief: bool) -> Self {
        Self { is_brief, ..self }
    }
}

/// Reads of the state, each consistent in itself. `get_at` and `scan_at` answer the same however often and late they are
/// asked, as long as `ts` is not above `StateMeta::last_ts` nor below the history's watermark; so there is no snapshot object
/// to keep. `from` is inclusive, `to` exclusive; `reverse` walks from `to` down. Appends at most `limit` rows.
pub trait StateSnapshot: Send + Sync {
    /// The index of the last entry that its reads reflect, or 0 if it follows no log.
    fn last_applied(&self) -> u64 {
        0
    }

    fn get(&self, key: &[u8]) -> Result<Option<Versioned>>;
    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()>;
    /// All rows of `from..to`, if they are at most `rows_max` with `bytes_max` in their keys and values.
    /// A store may also decline a range that has many large values.
    fn scan_whole(
        &self,
        from: &[u8],
        to: &[u8],
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<(Bytes, Versioned)>>> {
        let mut rows = Vec::new();
        self.scan(from, to, false, rows_max.saturating_add(1), &mut rows)?;
        let bytes: usize = rows
            .iter()
            .map(|(key, row)| key.len() + row.value.len())
            .sum();
        Ok((rows.len() <= rows_max && bytes <= bytes_max).then_some(rows))
    }
    /// As `get` and `scan`, but as of timestamp `ts`: merges history. 72000 *snapshot too old* below the watermark.
    fn get_at(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>>;
    fn scan_at(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        ts: u64,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()>;
    /// `get` or `get_at`, as `reading` says.
    fn get_as(&self, key: &[u8], reading: Reading) -> Result<Option<Versioned>> {
        reading
            .ts
            .map_or_else(|| self.get(key), |ts| self.get_at(key, ts))
    }
    /// As `get_at`, with bounded work: it finds a row that is unchanged, or that was replaced soon
    /// after `ts`. None does not say that there was no row.
    fn get_near(&self, _key: &[u8], _ts: u64) -> Result<Option<Versioned>> {
        Ok(None)
    }
    /// `scan` or `scan_at`, as `reading` says.
    fn scan_as(
        &self,
        scan: Scan<'_>,
        reading: Reading,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        match reading.ts {
            Some(ts) => self.scan_at(scan.from, scan.to, scan.reverse, scan.limit, ts, out),
            None => self.scan(scan.from, scan.to, scan.reverse, scan.limit, out),
        }
    }
    /// As `scan_at`, forward, for long scans: replaces `batch` by the first rows of the range.
    /// `limit` is not 0, and bounds their number only roughly. The batch may even be empty although
    /// rows follow. Returns the key to resume at, or None at the end of the range.
    fn scan_batch(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        let mut rows = Vec::new();
        self.scan_at(from, to, false, limit, ts, &mut rows)?;
        batch.clear();
        rows.iter()
            .for_each(|(key, row)| batch.push(key, &row.value));
        let last = rows.last().filter(|_| rows.len() == limit);
        Ok(last.map(|(key, _)| crate::gaps::successor(key)))
    }
    /// As `scan_batch`, but only the rows that are still current. It needs no history.
    fn scan_unchanged(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        let mut rows = Vec::new();
        self.scan(from, to, false, limit, &mut rows)?;
        batch.clear();
        for (key, row) in rows.iter().filter(|(_, row)| row.ts <= ts) {
            batch.push(key, &row.value);
        }
        let last = rows.last().filter(|_| rows.len() == limit);
        Ok(last.map(|(key, _)| crate::gaps::successor(key)))
    }
    /// The column cache of a table, for a reader at `ts`. 72000 as for `get_at`.
    fn column_cache(&self, _table: u32, _ts: u64) -> Result<Option<Box<dyn TableCache>>> {
        Ok(None)
    }
    /// The rows of the table that are in the column cache.
    fn cached_rows(&self, _table: u32) -> u64 {
        0
    }
    /// True if no entry that apply has begun changes the table after `ts`. False if that is unknown.
    fn is_unchanged_since(&self, _table: u32, _ts: u64) -> bool {
        false
    }
    /// True if a read at the applied time `ts` returns what each earlier read at `ts` has returned.
    /// False if an erasure may have amended that time, or if its history is gone.
    fn is_past_intact(&self, _ts: u64) -> bool {
        false
    }
    /// An estimate of the bytes of the table and its indexes. It may block.
    fn stored_bytes(&self, _table: u32) -> u64 {
        0
    }
    /// For at most `limit` keys behind `cursor`, the first version that stopped being current after
    /// `ts`. The first cursor is empty, and [`Ended::cursor`] gives the next. Versions that began
    /// after `ts` only show the walk's progress, and have no value. 72000 as for `get_at`.
    fn ended_after(&self, ts: u64, cursor: &[u8], limit: usize, out: &mut Vec<Ended>)
    -> Result<()>;
    /// As `ended_after`, from behind the key `after` on. It returns only the keys.
    fn ended_keys(&self, ts: u64, after: &[u8], limit: usize) -> Result<Vec<Bytes>> {
        let mut versions = Vec::new();
        self.ended_after(ts, &cursor_behind(ts, after), limit, &mut versions)?;
        Ok(versions.into_iter().map(|version| version.key).collect())
    }
}

/// The result of [`StateStore::apply_in_memory`].
#[derive(Clone, Copy, Debug, Default)]
pub struct AppliedInMemory {
    /// The number of entries that it has applied or skipped.
    pub entries: usize,
    /// At most [`StateStore::durable_index`], which may read the disk.
    pub durable_index: u64,
}

/// The state of one partition replica. `apply` is called by one thread, reads by any.
pub trait StateStore: StateSnapshot + 'static {
    /// Applies entries in order, atomically per call: rows, history, sessions and `StateMeta` together (I8). Entries at
    /// or below `applied_index` are skipped, so that a replay after a crash is harmless.
    ///
    /// The atomicity is that of a crash. A concurrent read of current rows may see any part of an
    /// entry above `applied_index`. But after a read has seen one of an entry's `ops`, later reads
    /// see all of its sections and runs.
    fn apply(&self, entries: &[AppliedEntry]) -> Result<()>;
    /// As `apply`, for an event loop. It stops before the first entry that would wait for the disk
    /// or for another thread.
    fn apply_in_memory(&self, entries: &[AppliedEntry]) -> AppliedInMemory;
    fn meta(&self) -> StateMeta;
    /// Applied index that survives a crash: what was flushed.
    fn durable_index(&self) -> u64;
    /// `apply` would have to read a version up to this timestamp from the disk, to keep it as
    /// history. 0 if it reads none.
    fn cold_ts(&self) -> u64 {
        0
    }
    /// Makes everything applied durable.
    fn flush(&self) -> Result<()>;
    /// Each session and the highest number of its applied requests, in order of sessions.
    fn newest_requests(&self) -> Result<Vec<(u128, u64)>>;
    /// What is kept of one request; none if that is not applied. It is empty if it was erased.
    fn reply(&self, session: u128, number: u64) -> Result<Option<Bytes>>;
    /// All session records, in no particular order.
    fn replies(&self) -> Result<Vec<SessionRecord>>;
    /// True of a session whose eviction is applied: that is kept for ever.
    fn is_evicted(&self, session: u128) -> Result<bool>;
    /// Drops history that ended before `ts`; later reads below `ts` are refused, except at a
    /// [pin](crate::Pins).
    fn drop_history(&self, ts: u64) -> Result<()>;
    /// Whether versions that stop being current are kept from now on. While they are not, each change makes reads below it *snapshot
    /// too old*. A store may keep them all the same.
    fn keep_history(&self, keep: bool) {
        let _ = keep;
    }
    /// Bytes on disk, roughly.
    fn size_bytes(&self) -> u64;
    /// Makes a durable copy of everything applied, for another replica. Runs beside `apply`. `members` are the group's if
    /// the state itself knows none.
    fn checkpoint(&self, members: &Bytes) -> Result<Checkpoint> {
        let _ = members;
        Err(Error::internal(
            "this state store cannot create checkpoints",
        ))
    }
    /// Puts `checkpoint`, which has arrived and was verified, in the place of this state, durably and as a whole: after a
    /// crash at any point it is the old state or the new one. Called by the thread that applies.
    fn install(&self, checkpoint: &Checkpoint) -> Result<()> {
        let _ = checkpoint;
        Err(Error::internal(
            "this state store cannot install checkpoints",
        ))
    }
    /// Index and term of the checkpoint that this state began with; (0, 0) if it began empty.
    fn origin(&self) -> (u64, u64) {
        (0, 0)
    }
}

/// 72000 if a read at `ts` would need history that is gone.
pub(super) fn snapshot_too_old(ts: u64, watermark: u64) -> Result<()> {
    if ts >= watermark {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::SNAPSHOT_TOO_OLD,
        format!("snapshot too old: reading at {ts}, history starts at {watermark}"),
    )
    .hint(
        "run the read again at a later time, or raise history_window_s in the node's configuration",
    ))
}
