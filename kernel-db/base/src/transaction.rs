//! What a transaction sees of its partition, and what the partition sees of a transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::journal::{self, Entry, PageBuilder};
use crate::locks::{LockMode, WaitPolicy};
use crate::scratch::ScratchFile;
use crate::sequence::{Position, SequenceRow, Series};
use crate::shared;

/// Number of slots that partition keys are spread over; partitions own slots.
pub const SLOTS: u16 = 1024;

/// A partition key's slot: integers take `value mod 1024`, other types are hashed.
pub type Slot = u16;

/// The longest lease in microseconds.
pub const LEASE_US_MAX: u64 = 10_000_000;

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
        self.end.as_ref().map(|end| Scan {
            from: &self.key,
            to: end,
            reverse: false,
            limit: 1,
            slot: self.slot,
        })
    }
}

/// A row lock that a statement asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowLock {
    pub mode: LockMode,
    pub wait: WaitPolicy,
}

/// Rows by key, as one transaction sees them: its own writes included. A view that cannot write answers 25006.
pub trait Store {
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>>;
    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()>;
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
    /// True for the rows of one partition at its leader. Transactions run there one after another, a
    /// read needs no request, and slots are ignored.
    fn is_overlay(&self) -> bool {
        false
    }
    fn delete_at(&mut self, key: &[u8], _slot: Option<Slot>) -> Result<()> {
        self.delete(key)
    }
    /// As `get`, for a read that the replay of a recorded call does not repeat.
    fn get_unrecorded(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get(key, slot)
    }
    /// True if the key is among the reads that the transaction's commit will validate.
    fn has_read(&self, _key: &[u8], _slot: Option<Slot>) -> bool {
        false
    }
    /// As `get`, for a key that is about to be written: its newest row, which stays the newest until this transaction ends.
    fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get(key, slot)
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
    /// Says that these keys are about to be asked for by `get_to_write`, so that they can come together.
    fn expect(&mut self, _keys: &[(Bytes, Option<Slot>)]) -> Result<()> {
        Ok(())
    }
    /// As `expect`, of ranges for `scan_to_write`.
    fn expect_ranges(&mut self, _ranges: &[Scan<'_>]) -> Result<()> {
        Ok(())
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
    /// True if what others commit after this transaction's snapshot is not for it: from REPEATABLE READ on.
    fn sees_one_moment(&self) -> bool {
        false
    }
    /// True if other transactions run beside this one, so that rows must be locked before they are changed.
    fn takes_locks(&self) -> bool {
        false
    }
    /// False if no row is locked by anybody else now: FOR UPDATE has nothing to ask.
    fn may_be_locked(&self) -> bool {
        self.takes_locks()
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
    /// True if an entry of an index may be older than the row that it leads to: that is read under a lock, the entry is not.
    fn reads_apart(&self) -> bool {
        false
    }
    /// True if others go on counting before this transaction ends: `draw` gives the numbers.
    fn counts_apart(&self) -> bool {
        false
    }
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
    /// From now on only the past of a range is read: waits for whoever has locks or leases in it, as a write of all of it would, and its
    /// rows are the first to go from memory.
    fn leave_range(&mut self, _from: &[u8], _to: &[u8]) -> Result<()> {
        Ok(())
    }
    /// Drops current rows of a range without history: for dropped tables and indexes.
    fn delete_range(&mut self, _from: &[u8], _to: &[u8]) -> Result<()> {
        Err(read_only())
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
    /// Some if the store reads a snapshot, and can run parts of a query in its partitions.
    fn pushdown(&mut self) -> Option<&mut dyn crate::pushdown::Pushdown> {
        None
    }
    /// True if a long scan of the table with this storage id may use `pushdown`. A transaction's
    /// own writes are not in the partitions, so a table that it has written may not.
    fn may_push_down(&self, _table: u32) -> bool {
        !self.takes_locks()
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
    /// A mark in the transaction's writes, to return to with `rollback_to`.
    fn savepoint(&mut self) -> usize {
        0
    }
    fn rollback_to(&mut self, _savepoint: usize) {}
}

fn read_only() -> Error {
    Error::new("25006", "cannot write in a read-only transaction")
}

/// SQLSTATE of "this takes too long for the event loop" (class Retry): the gateway then runs it
/// itself.
pub const TOO_LONG: &str = "DB003";

/// SQLSTATE of "this transaction waits for a change of what it has read" (class Retry): the partition parks it.
pub const WAITS: &str = "DB005";

/// Steps between two looks at the cancel flag.
const CANCEL_STEPS: u64 = 4096;

/// Counted steps of a transaction, so that a body that takes long cannot depose the leader: every row visited or written
/// and every procedure statement is a step.
#[derive(Clone, Debug)]
pub struct Budget {
    left: u64,
    limit: u64,
    /// Steps given out so far: those in `left` are not used yet.
    given: u64,
    /// Off the event loop: as many steps as it takes, until this is set.
    cancel: Option<Arc<AtomicBool>>,
    /// Bytes of one statement's result, or of what a function returns.
    result_bytes_max: u64,
}

/// Unless it is configured.
const RESULT_BYTES_MAX: u64 = 256 << 20;

impl Budget {
    pub fn new(limit: u64) -> Self {
        Self {
            left: limit,
            limit,
            given: limit,
            cancel: None,
            result_bytes_max: RESULT_BYTES_MAX,
        }
    }

    /// No bound but a cancel.
    pub fn until(cancel: Arc<AtomicBool>) -> Self {
        Self {
            left: 0,
            limit: u64::MAX,
            given: 0,
            cancel: Some(cancel),
            result_bytes_max: RESULT_BYTES_MAX,
        }
    }

    /// With another bound of results.
    pub fn with_results(self, result_bytes_max: u64) -> Self {
        Self {
            result_bytes_max,
            ..self
        }
    }

    /// Steps used so far.
    pub fn used(&self) -> u64 {
        self.given - self.left
    }

    /// Bytes that a result, or what a part of a query keeps in memory, may have.
    pub fn result_bytes_max(&self) -> u64 {
        self.result_bytes_max
    }

    /// 54000 if a result has more than `bytes` in all.
    #[inline]
    pub fn check_result(&self, bytes: u64) -> Result<()> {
        if bytes <= self.result_bytes_max {
            return Ok(());
        }
        let bytes = self.result_bytes_max;
        Err(
            Error::new("54000", format!("a result of more than {bytes} bytes")).hint(
                "narrow the WHERE clause, or raise result_bytes_max in the node's configuration",
            ),
        )
    }

    /// Uses `n` steps; `TOO_LONG` when none are left, 57014 when cancelled.
    #[inline]
    pub fn step(&mut self, n: u64) -> Result<()> {
        if self.left < n {
            return self.refill(n);
        }
        self.left -= n;
        Ok(())
    }

    /// The cancel flag of work that has a thread of its own, and so may block. Work on an event
    /// loop gets `TOO_LONG`, which makes the gateway run it again on a thread.
    pub fn leave_event_loop(&mut self) -> Result<&AtomicBool> {
        if self.cancel.is_none() {
            self.refill(u64::MAX)?;
        }
        let cancel = self.cancel.as_deref();
        cancel.ok_or_else(|| Error::internal("a budget without a cancel flag was refilled"))
    }

    #[cold]
    fn refill(&mut self, n: u64) -> Result<()> {
        match &self.cancel {
            Some(cancel) if cancel.load(Ordering::Relaxed) => Err(Error::new(
                "57014",
                "canceling statement due to user request or timeout",
            )),
            Some(_) => {
                let next = n.max(CANCEL_STEPS);
                self.given += next - self.left;
                self.left = next - n;
                Ok(())
            }
            None => {
                // Work that is paid for afterwards is done by now: others have their turn next.
                self.left = 0;
                let message = format!(
                    "more than {} steps on the partition's event loop",
                    self.limit
                );
                Err(Error::retry(TOO_LONG, message).hint(
                    "split the work into smaller transactions, or raise run_limit_steps in the node's configuration",
                ))
            }
        }
    }
}

/// What a transaction may know of its surroundings; with it and the store it must be deterministic.
#[derive(Clone, Debug)]
pub struct TxnEnv {
    /// now() in microseconds since the epoch.
    pub wall_us: i64,
    /// Seed of random() and gen_random_uuid() in this transaction.
    pub seed: u64,
    /// This partition's number from 0 and how many there are (for sequences).
    pub partition: u32,
    pub partitions: u32,
    pub budget: Budget,
    /// None where nobody can wait: in explicit transactions, and in snapshot reads.
    pub wait: Option<Wait>,
    /// None where nothing can be leased: everywhere but at a partition's leader.
    pub lease: Option<Lease>,
    pub clock: crate::clock::Clock,
    /// None for work that no connection has requested.
    pub context: Option<Arc<Context>>,
}

/// The user of work that no connection has requested.
pub const DEFAULT_USER: &str = "dbos";

impl TxnEnv {
    /// The name that `session_user` returns.
    pub fn user(&self) -> &str {
        self.context.as_ref().map_or(DEFAULT_USER, |c| &c.user)
    }
}

/// Read leases (see `leases.rs`): a transaction asks, is undone, and runs again with the answer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lease {
    pub asked: Option<LeaseAsk>,
    /// Number of the lease.
    pub answer: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseAsk {
    /// `holder` wants to keep what the transaction has read for `length_us`.
    Reads { holder: i64, length_us: u64 },
    /// `holder` gives a lease back, and asks for one that is wanted back, until it has waited for `until_us`.
    Recalls {
        holder: i64,
        returned: i64,
        until_us: u64,
    },
}

/// Waiting for a change of what a transaction has read: it is undone, parked outside of the executor, and run again from
/// the start when one of these rows, or a row that it found absent, is written.
#[derive(Clone, Debug, Default)]
pub struct Wait {
    /// How long the request has waited so far, in microseconds.
    pub waited_us: u64,
    /// Set by a transaction that wants to wait until it has waited so long.
    pub until_us: Option<u64>,
    /// Set by a transaction that waits in a line.
    pub line: Option<Line>,
}

/// A line of interchangeable waiters. A change wakes only the first, and the next one runs when the
/// first has stopped waiting.
#[derive(Clone, Debug)]
pub struct Line {
    pub name: Bytes,
    /// The first waiter also runs again when it has waited this long in all.
    pub wake_us: u64,
}

impl Wait {
    /// For a request that has waited `waited_us` microseconds so far.
    pub fn after(waited_us: u64) -> Self {
        Self {
            waited_us,
            ..Self::default()
        }
    }

    /// Waits until `until_us` microseconds are over: an error that ends the run, whatever the transaction makes of it. False
    /// once they are.
    pub fn until(&mut self, until_us: u64) -> Result<bool> {
        if self.waited_us >= until_us {
            return Ok(false);
        }
        self.until_us = Some(until_us);
        Err(Error::retry(
            WAITS,
            "the transaction waits for a change of what it has read",
        ))
    }
}

/// A unit of work that runs whole or not at all on one partition. On `Err` the partition undoes every write.
pub trait Transaction: Send + Sync {
    /// Runs to the end and returns the encoded reply, which is kept for its session and sent once the writes are committed.
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes>;
    /// True if `run` never writes.
    fn read_only(&self) -> bool {
        false
    }
    /// What is stored with the response if the request has an id (I11).
    fn fingerprint(&self) -> Option<crate::fingerprint::Fingerprint> {
        None
    }
    /// True if a client waits for the reply, and not the node itself.
    fn is_for_client(&self) -> bool {
        false
    }
    /// True if it probably waits for a change: what it reads is noted in its first run already, which saves one.
    fn may_wait(&self) -> bool {
        false
    }
    /// Short text for dbos.statements and traces.
    fn label(&self) -> &str {
        ""
    }
}
