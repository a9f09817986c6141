//! The store that a transaction runs against: rows, locks, sequences and the journal.
//!
//! A store implements the four traits, and the executor calls them through one `dyn Store`.

use bytes::Bytes;

use super::Slot;
use crate::branch::{Branch, Writer};
use crate::error::{Error, Result};
use crate::journal::{self, Entry, PageBuilder};
use crate::locks::{LockMode, WaitPolicy};
use crate::scratch::ScratchFile;
use crate::sequence::{Position, SequenceRow, Series};
use crate::shared;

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
    /// and takes the numbers of counters with [`SequenceStore::draw`].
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

/// All four parts of a store.
pub trait Store: LockStore + SequenceStore + JournalStore {}

impl<T: LockStore + SequenceStore + JournalStore> Store for T {}

/// Rows by key, as one transaction sees them, with its own writes. A store that cannot write fails
/// with 25006.
pub trait RowStore {
    fn kind(&self) -> StoreKind {
        StoreKind::Plain
    }
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>>;
    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()>;
    /// As `get`, in the base of a branch. It takes no lock, and sees none of the transaction's writes.
    fn get_base(&mut self, _: Branch, _key: &[u8], _: Option<Slot>) -> Result<Option<Bytes>> {
        Err(no_branches())
    }
    /// As `get_base`, for a range.
    fn scan_base(&mut self, _: Branch, _: Scan<'_>, _: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        Err(no_branches())
    }
    /// In a branch: names the rights with which the next rows are written.
    fn write_as(&mut self, _writer: Writer) {}
    /// In a branch: keeps a notification for the merge, which sends them in the order of `order`.
    fn defer_notification(&mut self, _order: &[u8], _encoded: Bytes) -> Result<()> {
        Err(no_branches())
    }
    /// While this is on, a read may return the [head](crate::head) of a large row in its place.
    fn accept_heads(&mut self, _accepts: bool) {}
    /// True if a statement may replace a row by `put_row` without any read of its key.
    fn allows_blind_writes(&self) -> bool {
        false
    }
    fn put(&mut self, _key: Bytes, _value: Bytes) -> Result<()> {
        Err(read_only())
    }
    /// As `put`, of a key that the caller knows to be absent: nobody need look for an old version.
    fn put_new(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.put(key, value)
    }
    fn delete(&mut self, _key: &[u8]) -> Result<()> {
        Err(read_only())
    }
    /// As `put`, where the slot says which partition the row belongs to. A view of one partition need not know.
    fn put_at(&mut self, key: Bytes, value: Bytes, _slot: Option<Slot>) -> Result<()> {
        self.put(key, value)
    }
    fn put_new_at(&mut self, key: Bytes, value: Bytes, _slot: Option<Slot>) -> Result<()> {
        self.put_new(key, value)
    }
    /// `put_at`, or `put_new_at` if `is_new`, with a key that the caller keeps.
    fn put_row(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>, is_new: bool) -> Result<()> {
        match is_new {
            true => self.put_new_at(shared::copy(key), row, slot),
            false => self.put_at(shared::copy(key), row, slot),
        }
    }
    /// Writes a row unless its key is taken. False if it is.
    fn insert(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>) -> Result<bool> {
        let is_free = self.get_to_write(key, slot)?.is_none();
        if is_free {
            self.put_row(key, row, slot, true)?;
        }
        Ok(is_free)
    }
    fn delete_at(&mut self, key: &[u8], _slot: Option<Slot>) -> Result<()> {
        self.delete(key)
    }
    /// As `get`, for a read that the replay of a recorded call does not repeat.
    fn get_unrecorded(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get(key, slot)
    }
    /// As `get`, for a key that is about to be written: its newest row, which stays the newest until this transaction ends.
    fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get(key, slot)
    }
    /// Says that these keys are about to be asked for by `get_to_write`, so that they can come together.
    fn expect(&mut self, _keys: &[(Bytes, Option<Slot>)]) -> Result<()> {
        Ok(())
    }
    /// As `expect`, of ranges for `scan_to_write`.
    fn expect_ranges(&mut self, _ranges: &[Scan<'_>]) -> Result<()> {
        Ok(())
    }
    /// True if a read may be a request to another node, so that `prefetch` saves round trips.
    fn prefetches(&self) -> bool {
        false
    }
    /// Says that `get` and `scan` are about to ask for these keys and ranges, so that they can be
    /// fetched together. All ranges have the same limit.
    fn prefetch(&mut self, _keys: &[(Bytes, Option<Slot>)], _ranges: &[Scan<'_>]) -> Result<()> {
        Ok(())
    }
    /// As `scan`, for a range that is about to be written into.
    fn scan_to_write(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        self.scan(scan, out)
    }
    /// Drops current rows of a range without history: for dropped tables and indexes.
    fn delete_range(&mut self, _from: &[u8], _to: &[u8]) -> Result<()> {
        Err(read_only())
    }
    /// Some if the store reads a snapshot, and can run parts of a query in its partitions.
    fn pushdown(&mut self) -> Option<&mut dyn crate::pushdown::Pushdown> {
        None
    }
    /// True if a long scan of the table with this storage id may use `pushdown`. A transaction's
    /// own writes are not in the partitions, so a table that it has written may not.
    fn may_push_down(&self, _table: u32) -> bool {
        !self.kind().takes_locks()
    }
    /// True while the store reads an earlier time that the statement has chosen.
    fn is_past(&self) -> bool {
        false
    }
    /// Makes a store that `is_past` read the present. The next call returns to the earlier time.
    fn switch_time(&mut self) -> Result<()> {
        Ok(())
    }
    /// A temporary file for rows that a statement collects. None: they stay in memory.
    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        Ok(None)
    }
    /// A mark in the transaction's writes, to return to with `rollback_to`.
    fn savepoint(&mut self) -> usize {
        0
    }
    fn rollback_to(&mut self, _savepoint: usize) {}
}

/// Row locks, and the isolation from other transactions. The defaults suit a store that has no
/// concurrent writers.
pub trait LockStore: RowStore {
    /// The transaction's later lock requests, and its commit, pass these read leases of `holder`.
    fn keep_leases(&mut self, _holder: i64, _numbers: Vec<i64>) {}
    /// True if the key is among the reads that the transaction's commit will validate.
    fn has_read(&self, _key: &[u8], _slot: Option<Slot>) -> bool {
        false
    }
    /// The newest rows of keys that a foreign key refers to, locked FOR KEY SHARE. A change of their
    /// other columns does not conflict with this transaction.
    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        let get = |(key, slot): &(Bytes, Option<Slot>)| {
            self.lock(key, *slot, LockMode::KeyShare, WaitPolicy::Wait)?;
            self.get(key, *slot)
        };
        rows.iter().map(get).collect()
    }
    /// True if the caller may write the key first, and pass it to `first_taken` later.
    fn may_check_late(&mut self, _key: &NewKey) -> Result<bool> {
        Ok(false)
    }
    /// Locks the keys as `get_to_write` and `scan_to_write` do. Returns the position of the first
    /// one that holds a committed row.
    fn first_taken(&mut self, _keys: &[NewKey]) -> Result<Option<usize>> {
        Ok(None)
    }
    /// True if what others commit after this transaction's snapshot is not for it: from REPEATABLE READ on.
    fn sees_one_moment(&self) -> bool {
        false
    }
    /// False if no row is locked by anybody else now: FOR UPDATE has nothing to ask.
    fn may_be_locked(&self) -> bool {
        self.kind().takes_locks()
    }
    /// Locks rows that a statement found, before it shows or changes them; false for those that it has to leave out
    /// (SKIP LOCKED).
    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], lock: RowLock) -> Result<Vec<bool>> {
        let one = |(key, slot): &(Bytes, Option<Slot>)| self.lock(key, *slot, lock.mode, lock.wait);
        rows.iter().map(one).collect()
    }
    /// Says that what is read from now on will be locked so, until it says None. Returns what was said before.
    fn will_lock(&mut self, _lock: Option<RowLock>) -> Option<RowLock> {
        None
    }
    /// While this is on, every read locks and returns the newest rows, at any isolation level.
    fn read_newest(&mut self, _is_on: bool) {}
    /// True if an entry of an index may be older than the row that it leads to: that is read under a lock, the entry is not.
    fn reads_apart(&self) -> bool {
        false
    }
    /// From now on only the past of a range is read: waits for whoever has locks or leases in it, as a write of all of it would, and its
    /// rows are the first to go from memory.
    fn leave_range(&mut self, _from: &[u8], _to: &[u8]) -> Result<()> {
        Ok(())
    }
    /// Locks a row until the end of the transaction, as FOR UPDATE and its kin ask. False: it was left out, because another
    /// transaction holds it (`SkipLocked`). The row may be another one than was read before: read it again after the lock.
    /// Transactions run one after another in a partition need no lock of their own; they see those of others.
    fn lock(
        &mut self,
        _key: &[u8],
        _slot: Option<Slot>,
        _mode: LockMode,
        _wait: WaitPolicy,
    ) -> Result<bool> {
        Ok(true)
    }
    /// As `lock`, of a key that has no row. A read-only transaction may take it too.
    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        self.lock(key, Some(slot), lock.mode, lock.wait)
    }
}

/// Sequences and the counters of row ids. By default they are ordinary rows of the transaction.
pub trait SequenceStore: RowStore {
    /// The next number of the counter under this key. It stays taken, whatever becomes of the transaction.
    fn draw(&mut self, _key: &[u8], _slot: Slot) -> Result<u64> {
        Err(read_only())
    }
    /// The next value of the sequence under this key. None if it has reached its limit.
    fn next_value(&mut self, key: &[u8], slot: Slot, series: Series) -> Result<Option<i64>> {
        let row = SequenceRow::from_bytes(self.counter_row(key, slot)?.as_ref())?;
        let run = series.run(row.map_or(series.initial, |row| row.position), 1);
        if let Some(position) = run.position_after(1) {
            let after = SequenceRow::after(row, position).to_bytes();
            self.put_at(Bytes::copy_from_slice(key), after, Some(slot))?;
        }
        Ok(run.get(0))
    }
    /// Moves the sequence under this key, as `setval` does.
    fn set_position(&mut self, key: &[u8], slot: Slot, position: Position) -> Result<()> {
        let row = SequenceRow::from_bytes(self.counter_row(key, slot)?.as_ref())?;
        let after = SequenceRow::after(row, position).to_bytes();
        self.put_at(Bytes::copy_from_slice(key), after, Some(slot))
    }
    /// The newest row of a counter or sequence, read without a lock.
    fn counter_row(&mut self, key: &[u8], slot: Slot) -> Result<Option<Bytes>> {
        self.get(key, Some(slot))
    }
}

/// The partitions' journals of provenance events.
pub trait JournalStore: RowStore {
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
        self.put_new_at(key, page.encode(), Some(slot))
    }
    /// Adds events of reads to a journal, whatever becomes of the transaction. False if this store
    /// has no journal.
    fn journal_reads(&mut self, _entry: Entry<'_>) -> bool {
        false
    }
}

fn no_branches() -> Error {
    Error::internal("this store cannot serve a branch")
}

fn read_only() -> Error {
    Error::new(
        sqlstate::READ_ONLY_SQL_TRANSACTION,
        "cannot write in a read-only transaction",
    )
}
