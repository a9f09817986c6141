//! The store that a transaction runs against: rows, locks, sequences and the journal.
//!
//! A store that only reads implements `get` and `scan`. The defaults of the other methods refuse
//! writes, and assume that no other transaction changes the rows. A store that wraps another one
//! must decide about every method, so it denies `clippy::missing_trait_methods`.

use std::sync::Arc;

use bytes::Bytes;

use super::{Slot, SplitRow};
use crate::branch::{Branch, Space, Writer};
use crate::error::{Error, Result};
use crate::heartbeats::Heartbeats;
use crate::journal::{self, Entry, PageBuilder};
use crate::link::RowCopy;
use crate::locks::{LockMode, WaitPolicy};
use crate::scratch::ScratchFile;
use crate::sequence::{Position, SequenceRow, Series};

/// A range read.
#[derive(Clone, Copy, Debug)]
pub struct Scan<'a> {
    /// Inclusive.
    pub from: &'a [u8],
    /// Exclusive.
    pub to: &'a [u8],
    pub reverse: bool,
    /// At most this many rows are appended; fewer mean that the range is exhausted.
    pub limit: usize,
    /// The slot all rows of the range belong to, if known; a view over many partitions asks only its owner.
    pub slot: Option<Slot>,
}

impl<'a> Scan<'a> {
    /// A scan in ascending order of the keys.
    #[inline]
    pub fn forward(from: &'a [u8], to: &'a [u8], limit: usize, slot: Option<Slot>) -> Self {
        Self {
            from,
            to,
            reverse: false,
            limit,
            slot,
        }
    }
}

/// The primary key of a new row, or the range of its values in a unique index.
#[derive(Clone, Debug)]
pub struct NewKey {
    pub key: Bytes,
    /// The exclusive end of a range.
    pub end: Option<Bytes>,
    pub slot: Option<Slot>,
}

impl NewKey {
    /// The scan that finds a row in the range. None for a primary key.
    pub fn range(&self) -> Option<Scan<'_>> {
        self.end
            .as_ref()
            .map(|end| Scan::forward(&self.key, end, 1, self.slot))
    }
}

/// A row lock that a statement asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowLock {
    pub mode: LockMode,
    pub wait: WaitPolicy,
}

/// How a store's transaction relates to other transactions. It is the same for a whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    /// The rows of one partition at its leader. Transactions run there one after another, a read
    /// needs no request, and slots are ignored.
    Overlay,
    /// A transaction at a gateway. Others run concurrently, so it locks rows before it changes them,
    /// and takes the numbers of counters with [`Store::draw`].
    Transaction,
    /// Rows that no other transaction changes meanwhile, such as those of a snapshot.
    Plain,
}

impl StoreKind {
    /// True if rows must be locked before they are changed.
    #[inline]
    pub fn takes_locks(self) -> bool {
        self == Self::Transaction
    }

    /// True if other transactions advance a counter before this one ends.
    #[inline]
    pub fn shares_counters(self) -> bool {
        self == Self::Transaction
    }
}

/// Why rows are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A statement looks at them, as with `get` and `scan`.
    Look,
    /// They are about to be written. The read returns the newest rows, which stay the newest until
    /// the transaction ends.
    Write,
    /// As `Look`, but the replay of a recorded call does not repeat the read.
    Unrecorded,
    /// The newest row of a counter or a sequence, read without a lock.
    Counter,
    /// The base of a branch. The read takes no lock, and sees none of the transaction's writes.
    Base(Branch),
}

/// What becomes of a key.
#[derive(Clone, Debug)]
pub enum RowWrite {
    Put(Bytes),
    /// The caller knows that the key is absent, so nobody need look for an old version.
    PutNew(Bytes),
    /// As `Put`. An overlay copies the row only into its log entry.
    PutSplit(Arc<SplitRow>),
    /// As `Put`. A gateway's transaction buffers and sends only a [link](crate::link).
    PutCopy(Arc<RowCopy>),
    /// As `Put`, for the row of a sequence. It should stay even if the transaction fails.
    PutSequence(Bytes),
    Delete,
}

impl RowWrite {
    #[inline]
    pub fn is_new(&self) -> bool {
        matches!(self, Self::PutNew(_))
    }

    #[inline]
    pub fn into_value(self) -> Option<Bytes> {
        match self {
            Self::Put(value) | Self::PutNew(value) | Self::PutSequence(value) => Some(value),
            Self::PutSplit(row) => Some(row.joined()),
            Self::PutCopy(copy) => Some(copy.value.clone()),
            Self::Delete => None,
        }
    }
}

/// What a range of a dropped or truncated table loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    /// Its current rows, without a history.
    Rows,
    /// Its place in memory, because only its past will be read. The call waits for the holders of
    /// locks and leases in the range, as a write would.
    CachedRows,
}

/// What an executor can ask a store. The answer may change during a run.
#[derive(Clone, Copy, Debug)]
pub enum Property<'a> {
    /// A statement may replace a row without any read of its key.
    AllowsBlindWrites,
    /// A read may be a request to another node, so that `announce` saves round trips.
    Prefetches,
    /// The run has few steps, and its lookups on other nodes share their requests. They cost less
    /// than an attempt to read the whole table.
    SharesLookups,
    /// The transaction does not see later commits: from REPEATABLE READ on.
    SeesOneMoment,
    /// Another transaction may hold a row lock. Otherwise FOR UPDATE has nothing to ask.
    MayBeLocked,
    /// A row is read under a lock, and its index entry is not, so the entry may be older.
    ReadsApart,
    /// The store reads an earlier time that the statement has chosen.
    IsPast,
    /// A long scan of the table with this storage id may use `pushdown`. A transaction's own writes
    /// are not in the partitions, so a table that it has written may not.
    MayPushDown(u32),
    /// The key is among the reads that the transaction's commit will validate.
    HasRead(&'a [u8], Option<Slot>),
}

impl Property<'_> {
    /// The answer of a store that has nothing special to say.
    #[inline]
    pub fn default_for(self, kind: StoreKind) -> bool {
        match self {
            Self::MayBeLocked => kind.takes_locks(),
            Self::MayPushDown(_) => !kind.takes_locks(),
            _ => false,
        }
    }
}

/// What an executor tells a store about its later calls.
#[derive(Clone, Debug)]
pub enum StoreMode {
    /// While this is on, a read may return the [head](crate::head) of a large row in its place.
    AcceptHeads(bool),
    /// While this is on, every read locks and returns the newest rows, at any isolation level.
    ReadNewest(bool),
    /// The next scan is the first of several that will probably read so many rows of its range.
    ExpectRows(usize),
    /// In a branch: the rights with which rows are written.
    WriteAs(Writer),
    /// In a branch: the further reads of this run are not recorded.
    SkipReads,
    /// The transaction's lock requests and its commit pass these read leases of `holder`.
    KeepLeases { holder: i64, numbers: Vec<i64> },
}

/// A key with the slot of its partition. A store of one partition ignores the slot.
pub type SlotKey = (Bytes, Option<Slot>);

/// Rows by key, as one transaction sees them, with its own writes.
pub trait Store {
    fn kind(&self) -> StoreKind {
        StoreKind::Plain
    }

    fn has(&self, property: Property<'_>) -> bool {
        property.default_for(self.kind())
    }

    fn set(&mut self, _mode: StoreMode) {}

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>>;

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()>;

    /// As `get`, for a row that every transaction reads and few write. A store may keep it at hand.
    fn get_common(&mut self, key: &'static [u8]) -> Result<Option<Bytes>> {
        self.get(key, None)
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        match purpose {
            Purpose::Base(_) => Err(no_branches()),
            _ => self.get(key, slot),
        }
    }

    fn scan_for(
        &mut self,
        purpose: Purpose,
        scan: Scan<'_>,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        match purpose {
            Purpose::Base(_) => Err(no_branches()),
            _ => self.scan(scan, out),
        }
    }

    /// Says that these keys and ranges are about to be read, so that they can be fetched together.
    /// All ranges have the same limit.
    fn announce(&mut self, _: Purpose, _keys: &[SlotKey], _ranges: &[Scan<'_>]) -> Result<()> {
        Ok(())
    }

    /// How many reads of this run got no rows because the store has yet to fetch them. After such a
    /// guess the run only shows what else it needs: the store discards its result, and repeats it.
    fn guesses(&self) -> usize {
        0
    }

    /// Some if the store reads a snapshot, and can run parts of a query in its partitions.
    fn pushdown(&mut self) -> Option<&mut dyn crate::pushdown::Pushdown> {
        None
    }

    /// Makes a store of the past read the present. The next call returns to the earlier time.
    fn switch_time(&mut self) -> Result<()> {
        Ok(())
    }

    /// A temporary file for rows that a statement collects. None: they stay in memory.
    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        Ok(None)
    }

    /// 25006 in a store that cannot write.
    fn write(&mut self, _key: &[u8], _: Option<Slot>, _: RowWrite) -> Result<()> {
        Err(read_only())
    }

    /// Writes a row unless its key is taken. False if it is.
    fn insert(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>) -> Result<bool> {
        let is_free = self.get_for(Purpose::Write, key, slot)?.is_none();
        if is_free {
            self.write(key, slot, RowWrite::PutNew(row))?;
        }
        Ok(is_free)
    }

    fn drop_range(&mut self, _from: &[u8], _to: &[u8], dropped: Dropped) -> Result<()> {
        match dropped {
            Dropped::Rows => Err(read_only()),
            Dropped::CachedRows => Ok(()),
        }
    }

    /// In a branch: keeps something other than a row for the merge.
    fn write_note(&mut self, _: Space, _key: &[u8], _value: Bytes) -> Result<()> {
        Err(no_branches())
    }

    /// A mark in the transaction's writes, to return to with `rollback_to`.
    fn savepoint(&mut self) -> usize {
        0
    }

    fn rollback_to(&mut self, _savepoint: usize) {}

    /// Says how the rows that are read from now on will be locked. Returns what was said before.
    fn will_lock(&mut self, _lock: Option<RowLock>) -> Option<RowLock> {
        None
    }

    /// Locks rows until the transaction ends. False for those that SKIP LOCKED leaves out. A row
    /// may have changed before its lock was granted. Transactions that run one after another in a
    /// partition need no locks of their own, but wait for those of others.
    fn lock_rows(&mut self, rows: &[SlotKey], _: RowLock) -> Result<Vec<bool>> {
        Ok(vec![true; rows.len()])
    }

    /// Locks a key that has no row. A read-only transaction may take this lock too.
    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        let key = (Bytes::copy_from_slice(key), Some(slot));
        Ok(self.lock_rows(&[key], lock)? == [true])
    }

    /// The newest rows of keys that a foreign key refers to, locked FOR KEY SHARE. A change of their
    /// other columns does not conflict with this transaction.
    fn get_referenced(&mut self, rows: &[SlotKey]) -> Result<Vec<Option<Bytes>>> {
        if self.has(Property::MayBeLocked) {
            let lock = RowLock {
                mode: LockMode::KeyShare,
                wait: WaitPolicy::Wait,
            };
            self.lock_rows(rows, lock)?;
        }
        rows.iter()
            .map(|(key, slot)| self.get(key, *slot))
            .collect()
    }

    /// True if the caller may write the key first, and pass it to `first_taken` later.
    fn may_check_late(&mut self, _key: &NewKey) -> Result<bool> {
        Ok(false)
    }

    /// Locks the keys as a read for [`Purpose::Write`] does. Returns the position of the first one
    /// that holds a committed row.
    fn first_taken(&mut self, _keys: &[NewKey]) -> Result<Option<usize>> {
        Ok(None)
    }

    /// The next row id of the counter under this key. It stays taken if the transaction aborts.
    fn draw(&mut self, _key: &[u8], _slot: Slot) -> Result<u64> {
        Err(read_only())
    }

    /// The next value of the sequence under this key. None if it has reached its limit. By default
    /// the transaction writes the sequence's row itself.
    fn next_value(&mut self, key: &[u8], slot: Slot, series: Series) -> Result<Option<i64>> {
        let row = self.get_for(Purpose::Counter, key, Some(slot))?;
        let row = SequenceRow::from_bytes(row.as_ref())?;
        let run = series.run(row.map_or(series.initial, |row| row.position), 1);
        if let Some(position) = run.position_after(1) {
            let after = SequenceRow::after(row, position).to_bytes();
            self.write(key, Some(slot), RowWrite::PutSequence(after))?;
        }
        Ok(run.get(0))
    }

    /// Moves the sequence under this key, as `setval` does.
    fn set_position(&mut self, key: &[u8], slot: Slot, position: Position) -> Result<()> {
        let row = self.get_for(Purpose::Counter, key, Some(slot))?;
        let after = SequenceRow::after(SequenceRow::from_bytes(row.as_ref())?, position);
        self.write(key, Some(slot), RowWrite::PutSequence(after.to_bytes()))
    }

    /// Adds events of writes to the journal of the slot's partition, as a write of this transaction.
    /// `id` is the transaction's id and a number that ascends within it. A full journal accepts
    /// only essential events.
    fn journal_writes(
        &mut self,
        entry: Entry<'_>,
        id: (u64, u64),
        slot: Slot,
        is_essential: bool,
    ) -> Result<()> {
        let mut page = PageBuilder::default();
        page.push(entry);
        let key = journal::inbox_key(id.0, id.1, is_essential);
        self.write(&key, Some(slot), RowWrite::PutNew(page.encode()))
    }

    /// Adds events of reads to a journal, whatever becomes of the transaction. False if this store
    /// has no journal.
    fn journal_reads(&mut self, _entry: Entry<'_>) -> bool {
        false
    }

    /// Some at a partition's leader. A change to them stays, whatever becomes of the transaction.
    fn heartbeats(&mut self) -> Option<&mut Heartbeats> {
        None
    }
}

/// Short forms of frequent calls. No store can override them.
impl dyn Store + '_ {
    #[inline]
    pub fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_for(Purpose::Write, key, slot)
    }

    #[inline]
    pub fn put(&mut self, key: &[u8], value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.write(key, slot, RowWrite::Put(value))
    }

    #[inline]
    pub fn delete(&mut self, key: &[u8], slot: Option<Slot>) -> Result<()> {
        self.write(key, slot, RowWrite::Delete)
    }
}

pub fn no_branches() -> Error {
    Error::internal("this store cannot serve a branch")
}

pub fn read_only() -> Error {
    Error::new(
        sqlstate::READ_ONLY_SQL_TRANSACTION,
        "cannot write in a read-only transaction",
    )
}
