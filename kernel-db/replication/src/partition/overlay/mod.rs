//! The overlay: the partition's current state as its transactions see it, above the state store.
//!
//! Transactions run here one after another; what they write is in memory only (I5), first in the open batch, then in
//! batches in flight, until the entry that carries it is applied to the state store. `close_batch` gives the net effect of
//! the open batch as physical changes. Rows that are clean stay as a cache: small tables whole, so that neither look-ups
//! (found or not) nor scans touch RocksDB; tables too large for that in parts (`partial`).
//!
//! What holds: a row not yet applied is never evicted; a reader sees the newest write of every key whatever is resident;
//! memory is bounded by `overlay_bytes_max` plus what is in flight (which the replica bounds).
//!
//! Left out on purpose: ranges over several tables, which no access path needs.

pub(crate) mod base;
mod base_cache;
mod close;
mod complete;
mod evict;
mod filter;
mod keys;
mod partial;
mod row_key;
mod split;
pub(super) mod table;
#[cfg(test)]
mod tests;
pub(super) mod view;

use std::collections::{HashMap, VecDeque, btree_map};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use foldhash::fast::FixedState;

use self::evict::Eviction;
use self::keys::KeyBuffer;
use self::split::Row;
use self::table::{
    Base, Cut, Dropped, Residency, RowKey, SLOT_OVERHEAD, Slot, Table, Version, Writer, index_of,
};
use self::view::TxnView;
use super::journal::Journal;
use super::locks::Locks;
use super::named::Named;
use super::sequences::Reservations;
use super::watches::Change;
use crate::txn::messages::Span;
use kernel_base::error::{Error, Result};
use kernel_base::heartbeats::Heartbeats;
use kernel_storage::{StateStore, Versioned};

/// Dropped rows freed per transaction: their memory is used again as fast as new rows need it.
const FREE_STEP: usize = 64;
/// A table too large to be resident is tried again after this many times `load_rows_max` rows were read from the state
/// store, so that attempts cost a fraction of the reads.
const RELOAD_FACTOR: usize = 16;

/// Bounds of an overlay.
#[derive(Clone, Debug)]
pub struct OverlayLimits {
    /// Bytes of rows held in memory by one partition; clean ones are evicted past it.
    pub overlay_bytes_max: usize,
    /// Bytes one transaction may write (54000 past it).
    pub write_set_bytes_max: usize,
    /// Tables of up to this many rows are loaded whole on first use.
    pub load_rows_max: usize,
}

impl Default for OverlayLimits {
    fn default() -> Self {
        Self {
            overlay_bytes_max: 256 << 20,
            write_set_bytes_max: 4 << 20,
            load_rows_max: 50_000,
        }
    }
}

/// Sizes, for `dbos` views and tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OverlayStats {
    pub bytes: usize,
    pub rows: usize,
    pub tables: usize,
    pub tables_whole: usize,
    pub batches_in_flight: usize,
}

/// A key written by the open batch.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) key: Bytes,
    /// Before the batch (or, of a later record of the same key, before that).
    pub(crate) base: Base,
    /// The commit timestamp of that version, or 0 if it is unknown.
    pub(crate) base_ts: u64,
    /// Now; `None` if deleted.
    pub(crate) value: Option<Row>,
}

#[derive(Debug)]
struct CommonRow {
    table: u32,
    key: &'static [u8],
    row: Option<Bytes>,
}

/// How to take back one write of the running transaction.
#[derive(Debug)]
pub(crate) enum Undo {
    Row {
        /// Of the key, in the batch.
        record: usize,
        before: Option<Slot>,
        /// The write made that record.
        recorded: bool,
        txn_bytes_before: usize,
    },
    Range {
        table: u32,
        cut: Cut,
    },
    /// What the journal's writes had before a record.
    Journal {
        size: usize,
        events: u64,
    },
}

#[derive(Debug)]
pub(crate) struct InFlight {
    pub(crate) batch: u64,
    /// Of the entry that carries it.
    index: u64,
    /// The number of rows that it wrote. They cannot be evicted before the entry is applied.
    rows: usize,
    /// Keys it deleted.
    pub(crate) deleted: Vec<Bytes>,
    /// The keys of its split rows.
    split: Vec<Bytes>,
}

/// See the module's description. Used by the replica that leads; cleared when it does not.
#[derive(Debug)]
pub struct Overlay<S> {
    pub(crate) store: Arc<S>,
    pub(crate) limits: OverlayLimits,
    /// The fixed seed makes the simulator's runs repeatable.
    pub(crate) tables: HashMap<u32, Table, FixedState>,
    /// Number of the open batch; counts from 1 (0 means read from the state store).
    pub(crate) batch: u64,
    /// Gets the open batch's commit timestamp when it is closed. The slots that it writes share it.
    batch_ts: Arc<AtomicU64>,
    /// Every batch up to this one is applied to the state store.
    pub(crate) batch_applied: u64,
    /// Keys of the open batch in order of first write. A key removed from a whole table and written again has one more.
    pub(crate) records: Vec<Record>,
    /// A row was removed from a whole table: keys may have more than one record.
    pub(crate) removed: bool,
    /// Ranges dropped by the open batch.
    pub(crate) ranges: Vec<(Bytes, Bytes)>,
    /// The last batch that has dropped a range.
    dropped_batch: u64,
    pub(crate) undo: Vec<Undo>,
    /// Grows with every transaction, savepoint and rollback: a slot stamped at or above it needs no further undo record.
    pub(crate) mark: u64,
    /// Bytes written by the running transaction.
    pub(crate) txn_bytes: usize,
    /// Somebody waits for changes: what is written is noted in `written`, for him to be woken.
    pub(crate) watched: bool,
    pub(crate) written: Vec<Span>,
    /// The same for rows of the open batch: their places in `records`.
    written_records: Vec<usize>,
    /// A partial table that was read a lot: try to load it before the next transaction.
    pub(crate) reload: Option<u32>,
    batch_bytes: usize,
    /// At least `bytes()`, which is a sum over all tables and too slow for each transaction.
    bytes_bound: usize,
    /// The bound of each table's key filter.
    filter_bytes_max: usize,
    keys: KeyBuffer,
    /// The last result of `Store::get_common`, until its table changes.
    common: Option<CommonRow>,
    base_cache: base_cache::BaseCache,
    /// Keys of the open batch whose change has a commit timestamp of its own: those of settled transactions.
    pub(crate) stamped: foldhash::HashMap<Bytes, u64>,
    /// Keys that the batch closed last has written and left as they were, with timestamps of their own.
    pub(crate) rewritten: Vec<(Bytes, Option<u64>)>,
    /// Values of the open batch that the log holds already.
    pub(crate) named: HashMap<Bytes, Named>,
    /// The values of the split rows of the batch closed last. Their changes have only the fronts.
    pub(crate) split_values: foldhash::HashMap<Bytes, Bytes>,
    pub(crate) inflight: VecDeque<InFlight>,
    /// The sum of [`InFlight::rows`].
    pub(crate) unapplied_rows: usize,
    pub(crate) eviction: Option<Eviction>,
    pub(crate) journal: Journal,
    pub(crate) heartbeats: Heartbeats,
    pub(crate) reservations: Reservations,
    /// Dropped rows that nothing refers to any more. Freeing them takes as long as making them did: it is done in steps.
    waste: Vec<btree_map::IntoIter<RowKey, Slot>>,
}

impl<S: StateStore> Overlay<S> {
    /// An empty overlay over `store`, which must have applied everything before the first batch's
    /// entry.
    pub fn new(store: Arc<S>, limits: OverlayLimits) -> Self {
        Self {
            store,
            filter_bytes_max: limits.overlay_bytes_max / 4,
            limits,
            tables: HashMap::default(),
            batch: 1,
            batch_ts: Arc::default(),
            batch_applied: 0,
            records: Vec::new(),
            removed: false,
            ranges: Vec::new(),
            dropped_batch: 0,
            undo: Vec::new(),
            mark: 1,
            txn_bytes: 0,
            watched: false,
            written: Vec::new(),
            written_records: Vec::new(),
            reload: None,
            batch_bytes: 0,
            bytes_bound: 0,
            keys: KeyBuffer::default(),
            common: None,
            base_cache: base_cache::BaseCache::default(),
            stamped: HashMap::default(),
            rewritten: Vec::new(),
            named: HashMap::new(),
            split_values: HashMap::default(),
            inflight: VecDeque::new(),
            unapplied_rows: 0,
            eviction: None,
            journal: Journal::default(),
            heartbeats: Heartbeats::default(),
            reservations: Reservations::default(),
            waste: Vec::new(),
        }
    }

    /// Starts a transaction. It is undone if the view is dropped without `commit`.
    pub fn begin(&mut self) -> TxnView<'_, S> {
        self.mark += 1;
        self.txn_bytes = 0;
        self.journal.received.clear();
        TxnView::new(self, None)
    }

    /// As `begin`; what the transaction meets in `locks` stops it.
    pub(crate) fn begin_under<'a>(&'a mut self, locks: Option<&'a Locks>) -> TxnView<'a, S> {
        self.mark += 1;
        self.txn_bytes = 0;
        TxnView::new(self, locks)
    }

    /// The open batch's changes of these keys were committed at `ts`, not with the batch. Only keys that the batch has not
    /// changed otherwise: they were locked since an earlier batch.
    pub(crate) fn stamp(&mut self, keys: impl Iterator<Item = Bytes>, ts: u64) {
        self.stamped.extend(keys.map(|key| (key, ts)));
        self.journal.stamp_received(ts);
    }

    /// Bytes written by the open batch's transactions.
    pub fn batch_bytes(&self) -> usize {
        self.batch_bytes
    }

    /// True if the open batch wrote nothing.
    pub fn batch_is_empty(&self) -> bool {
        self.records.is_empty() && self.ranges.is_empty()
    }

    /// Reads of an open batch's rows get its timestamp, and their response waits for it. Other reads
    /// are answered at once and logged later, so they need their own time to precede the client's
    /// next write.
    pub(crate) fn journal_reads(&mut self, mut entry: kernel_base::journal::Entry<'_>) {
        if self.batch_is_empty() {
            entry.ts = self.journal.now_ts;
        }
        self.journal.add_reads(entry);
    }

    /// The state store has applied every entry up to `index`: their rows are clean, their tombstones go, and so do tables that they
    /// dropped.
    pub fn applied(&mut self, index: u64) {
        let has_dropped_ranges = self.dropped_batch > self.batch_applied;
        while self
            .inflight
            .front()
            .is_some_and(|batch| batch.index <= index)
        {
            let Some(batch) = self.inflight.pop_front() else {
                break;
            };
            self.batch_applied = batch.batch;
            self.unapplied_rows -= batch.rows;
            for key in &batch.deleted {
                if let Some(table) = table_of(key).ok().and_then(|id| self.tables.get_mut(&id)) {
                    table.bury(key, batch.batch);
                }
            }
            if !batch.split.is_empty() {
                self.drop_split(batch.split);
            }
        }
        if !has_dropped_ranges {
            return;
        }
        let (applied, inflight, records) = (self.batch_applied, &self.inflight, &self.records);
        let deletes_from = |id: u32| {
            let deleted = inflight.iter().flat_map(|batch| &batch.deleted);
            let mut keys = deleted.chain(records.iter().map(|record| &record.key));
            keys.any(|key| table_of(key).is_ok_and(|of| of == id))
        };
        self.tables.retain(|&id, table| {
            let ranges = table.dropped.len();
            table.dropped.retain(|range| range.batch > applied);
            // Most are of tables that are gone for good; one that is not is loaded again.
            let is_gone = ranges > 0 && table.dropped.is_empty() && table.len() == 0;
            !is_gone || deletes_from(id)
        });
    }

    /// Panics if memory is not what is counted, or if, with nothing under way, a whole table is not what the state store holds. Looks at
    /// every row, but in tables that are too large for that.
    #[cfg(any(test, feature = "paranoid"))]
    pub(crate) fn check(&self) {
        const ROWS_MAX: usize = 10_000;
        assert!(self.bytes() <= self.bytes_bound);
        let settled = self.inflight.is_empty() && self.batch_is_empty();
        for (&id, table) in self.tables.iter().filter(|(_, t)| t.len() <= ROWS_MAX) {
            table.check_bytes();
            if settled && table.residency == Residency::Whole {
                let (from, to) = (id.to_be_bytes(), table_end(id));
                let mut stored = Vec::new();
                let read = self
                    .store
                    .scan(&from, &to, false, ROWS_MAX + 1, &mut stored);
                // The overlay holds a prepared record without its writes, and no current marks.
                let compared = |(key, value): (Bytes, Bytes)| {
                    let value = (!super::records::is_prepared_key(&key)).then_some(value);
                    (!key.starts_with(super::records::PARTNERS_PREFIX)).then_some((key, value))
                };
                let stored = stored.into_iter().map(|(key, row)| (key, row.value));
                assert!(
                    read.is_err()
                        || stored
                            .filter_map(compared)
                            .eq(table.rows().filter_map(compared)),
                    "table {id} differs from the state store"
                );
            }
        }
    }

    /// I5, I6: forgets everything, uncommitted writes included, when leadership is lost.
    pub fn clear(&mut self) {
        let (store, limits) = (self.store.clone(), self.limits.clone());
        let mark = self.mark;
        *self = Self::new(store, limits);
        self.mark = mark;
    }

    pub fn stats(&self) -> OverlayStats {
        let whole = |table: &&Table| table.residency == Residency::Whole;
        OverlayStats {
            bytes: self.bytes(),
            rows: self.tables.values().map(Table::len).sum(),
            tables: self.tables.len(),
            tables_whole: self.tables.values().filter(whole).count(),
            batches_in_flight: self.inflight.len(),
        }
    }

    /// None unless loading the table has been tried.
    #[inline(always)]
    fn tried_table(&mut self, id: u32) -> Option<&mut Table> {
        let table = self.tables.get_mut(&id);
        table.filter(|table| table.residency != Residency::Untried)
    }

    /// False if the next read of the table would load it.
    #[inline]
    pub(crate) fn has_tried(&mut self, id: u32) -> bool {
        self.tried_table(id).is_some()
    }

    /// Loads a table, and returns how many rows that has read at most.
    pub(crate) fn load_counted(&mut self, id: u32) -> Result<usize> {
        let rows_max = self.limits.load_rows_max;
        let table = self.table(id)?;
        let is_whole = table.residency == Residency::Whole;
        Ok(if is_whole { table.len() } else { rows_max })
    }

    /// The table `id`, loaded if that has not been tried.
    pub(crate) fn table(&mut self, id: u32) -> Result<&mut Table> {
        let table = self.tables.get(&id);
        if table.is_none_or(|table| table.residency == Residency::Untried) {
            self.load(id)?;
        }
        self.tables
            .get_mut(&id)
            .ok_or_else(|| Error::internal("table just made is missing"))
    }

    /// Makes a table resident if it has few enough rows and fits; else partial. Not while the running transaction has
    /// written to it: its undo records know the residency they were made under.
    #[inline(never)]
    pub(crate) fn load(&mut self, id: u32) -> Result<()> {
        let (from, to) = (id.to_be_bytes(), table_end(id));
        let room = self.limits.overlay_bytes_max.saturating_sub(self.bytes());
        let rows_max = self.limits.load_rows_max.min(room / SLOT_OVERHEAD);
        let stored = self.store.scan_whole(&from, &to, rows_max, room)?;
        let row_bytes =
            |(key, row): &(Bytes, Versioned)| key.len() + row.value.len() + SLOT_OVERHEAD;
        let stored = stored.filter(|rows| rows.iter().map(row_bytes).sum::<usize>() <= room);
        let table = self.tables.entry(id).or_insert_with(Table::new);
        (table.store_reads, self.bytes_bound) = (0, usize::MAX);
        if let Some(stored) = stored {
            table.load(stored);
            // Of a whole table no row may go: a key without a slot is absent there.
            self.eviction.take_if(|pass| pass.table == id);
        } else {
            table.residency = Residency::Partial;
        }
        Ok(())
    }

    /// Counts rows read from the state store for a partial table.
    pub(crate) fn note_store_reads(&mut self, id: u32, rows: usize) {
        let threshold = self.limits.load_rows_max.saturating_mul(RELOAD_FACTOR);
        if let Some(table) = self.tables.get_mut(&id) {
            table.store_reads += rows;
            if table.store_reads > threshold {
                self.reload = Some(id);
            }
        }
    }

    /// Takes the running transaction's writes back until `undo` has `length` records.
    #[inline]
    pub(crate) fn undo_to(&mut self, length: usize) {
        if self.undo.len() > length {
            self.take_back(length);
        }
        self.mark += 1;
    }

    fn take_back(&mut self, length: usize) {
        self.bytes_bound = usize::MAX;
        self.common = None;
        while self.undo.len() > length {
            match self.undo.pop() {
                Some(Undo::Row {
                    record: number,
                    before,
                    recorded,
                    txn_bytes_before,
                }) => {
                    self.txn_bytes = txn_bytes_before;
                    let Some(record) = self.records.get_mut(number) else {
                        continue;
                    };
                    let key = record.key.clone();
                    // A blind write may have hidden a stored row from a scan.
                    let uncovers = before.is_none() && record.base == Base::Unknown;
                    if recorded {
                        // Records are made and taken back in one order: it is the last.
                        self.records.truncate(number);
                    } else if let Some(slot) = &before {
                        record.value = slot.value.clone();
                    }
                    if let Some(table) = table_of(&key).ok().and_then(|id| self.tables.get_mut(&id))
                    {
                        table.set(&key, before);
                        if uncovers {
                            table.complete.remove(&key, &key);
                        }
                    }
                }
                Some(Undo::Range { table, cut }) => {
                    self.ranges.pop();
                    for (number, record) in self.records.iter_mut().enumerate() {
                        if let Some(slot) = slot_in(&cut, &record.key)
                            && slot.batch == self.batch
                            && slot.record == number
                        {
                            record.value = slot.value.clone();
                        }
                    }
                    if let Some(table) = self.tables.get_mut(&table) {
                        table.dropped.pop();
                        table.complete.clear();
                        table.paste(cut);
                    }
                }
                Some(Undo::Journal { size, events }) => {
                    let undone = self.journal.writes.size() - size;
                    self.txn_bytes = self.txn_bytes.saturating_sub(undone);
                    self.journal.writes.truncate(size, events);
                }
                None => break,
            }
        }
    }

    /// Ends the running transaction: keeps its writes in the open batch, and house-keeps.
    pub(crate) fn end(&mut self) {
        let written = self.undo.len();
        for undo in &mut self.undo {
            match undo {
                Undo::Row { record, .. } if self.watched => self.written_records.push(*record),
                Undo::Range { table, cut } => {
                    if self.watched {
                        let from = Bytes::copy_from_slice(&table.to_be_bytes());
                        self.written
                            .push(Span::range(from, table_end(*table).into()));
                    }
                    let rows = cut.drain(..).map(|(_, map)| map.rows.into_iter());
                    self.waste.extend(rows);
                }
                Undo::Row { .. } | Undo::Journal { .. } => {}
            }
        }
        self.undo.clear();
        self.free(FREE_STEP);
        self.batch_bytes += self.txn_bytes;
        self.txn_bytes = 0;
        self.evict(written);
        if let Some(id) = self.reload.take() {
            // An error here is met again, and reported, by the next read that needs the store.
            let _ = self.load(id);
        }
    }

    /// True if `changes` has any.
    pub(crate) fn has_written(&self) -> bool {
        !self.written_records.is_empty() || !self.written.is_empty()
    }

    /// What was written while `watched`, since `forget_written`.
    pub(crate) fn changes(&self) -> impl Iterator<Item = Change<'_>> + Clone {
        let key = |place: &usize| Change::Key(&self.records[*place].key);
        let keys = self.written_records.iter().map(key);
        keys.chain(self.written.iter().map(Change::from))
    }

    pub(crate) fn forget_written(&mut self) {
        self.written_records.clear();
        self.written.clear();
    }

    /// Dropped rows that are not freed yet.
    #[cfg(test)]
    pub(crate) fn dropped_rows(&self) -> usize {
        self.waste.iter().map(ExactSizeIterator::len).sum()
    }

    /// Rows read from the state store for a table.
    #[cfg(test)]
    pub(crate) fn store_reads(&self, id: u32) -> usize {
        self.tables.get(&id).map_or(0, |table| table.store_reads)
    }

    /// Frees up to `count` dropped rows.
    pub fn free(&mut self, count: usize) {
        if let Some(rows) = self.waste.last_mut() {
            rows.by_ref().take(count).for_each(drop);
            if rows.len() == 0 {
                self.waste.pop();
            }
        }
    }

    /// Where writes of the running transaction go.
    pub(crate) fn writer(&self) -> Writer {
        Writer {
            mark: self.mark,
            batch: self.batch,
            record: self.records.len(),
            version: Version::OfBatch(Arc::clone(&self.batch_ts)),
        }
    }

    /// Drops a range of one table in the running transaction.
    pub(crate) fn drop_range(&mut self, id: u32, from: &[u8], to: &[u8]) -> Result<()> {
        self.common = None;
        let batch = self.batch;
        let table = self.table(id)?;
        let cut = table.cut(from, to);
        table.written_batch = batch;
        let (from, to) = (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        table.dropped.push(Dropped {
            from: from.clone(),
            to: to.clone(),
            batch,
        });
        self.ranges.push((from, to));
        self.dropped_batch = batch;
        for record in &mut self.records {
            // Its rows are gone; the range's effect says so for those of the state store.
            if slot_in(&cut, &record.key).is_some() {
                record.value = None;
            }
        }
        self.removed = true;
        self.undo.push(Undo::Range { table: id, cut });
        // Rows put back by an undo must not pass for rows logged under this mark.
        self.mark += 1;
        Ok(())
    }
}

/// The slot of a key among rows cut out of its table.
fn slot_in<'c>(cut: &'c Cut, key: &Bytes) -> Option<&'c Slot> {
    let (_, map) = cut.iter().find(|(index, _)| *index == index_of(key))?;
    map.rows.get(&RowKey::new(key))
}

/// The table a key belongs to: its first four bytes.
#[inline]
pub(crate) fn table_of(key: &[u8]) -> Result<u32> {
    match key.first_chunk::<4>() {
        Some(id) => Ok(u32::from_be_bytes(*id)),
        None => Err(Error::internal("a key is shorter than its table number")),
    }
}

/// The first key behind table `id`.
pub(crate) fn table_end(id: u32) -> Vec<u8> {
    match id.checked_add(1) {
        Some(next) => next.to_be_bytes().to_vec(),
        None => vec![0xff; 64],
    }
}
