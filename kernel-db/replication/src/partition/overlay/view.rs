//! One transaction's view of the overlay: its reads and writes, savepoints, and its bound on bytes
//! written.

use bytes::Bytes;

use super::keys::KeyBuffer;
use super::split::Row;
use super::table::{LEFT, Presence, Residency, RowKey, SLOT_OVERHEAD, Slot, Written};
use super::{CommonRow, Overlay, Record, Undo, table_of};
use crate::partition::locks::{Conflict, Locks};
use crate::partition::sequences::SequenceState;
use crate::txn::messages::{LockMode, Span, TxnId, WaitPolicy};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::head::is_head;
use kernel_base::heartbeats::Heartbeats;
use kernel_base::journal::{self, Entry};
use kernel_base::sequence::{Position, SequenceRow, Series};
use kernel_base::shared;
use kernel_base::transaction::{
    Dropped, Property, Purpose, RowLock, RowWrite, SlotKey, Store, StoreKind, StoreMode,
};
use kernel_base::transaction::{Scan, Slot as PartitionSlot};
use kernel_storage::StateStore;

/// See the module's description. Dropping it undoes the transaction.
#[derive(Debug)]
pub struct TxnView<'a, S: StateStore> {
    overlay: &'a mut Overlay<S>,
    /// Of transactions that run elsewhere, if there are any.
    locks: Option<&'a Locks>,
    blocked: Option<Blocked>,
    unbounded: bool,
    /// What was read, if that is to be known.
    reads: Option<Vec<Span>>,
    /// A scan is noted with its whole range, also if its limit stopped it.
    pub(crate) notes_whole_ranges: bool,
    /// The leases of the transaction's own client that it passes.
    pub(crate) kept: &'a [TxnId],
    /// SKIP LOCKED and NOWAIT wait for the read locks of implicit transactions.
    patient: bool,
    /// A write set that is too large moves to the gateway, instead of failing.
    pub(crate) can_move: bool,
    /// The row of the last scan that found one, until something is written. Its update needs no lookup.
    recent: Option<(Bytes, Bytes)>,
    accepts_heads: bool,
    /// Its searches of the history, for the base of a branch.
    searches: u32,
    /// The sequences that it has changed. No savepoint undoes that.
    sequences: Vec<ChangedSequence>,
}

/// The steps of a transaction on one sequence. They take effect when it ends.
#[derive(Debug)]
struct ChangedSequence {
    key: Bytes,
    /// The row in the overlay.
    row: Option<SequenceRow>,
    state: SequenceState,
}

/// Why a run must be undone and repeated later. Whatever the transaction made of the error it got: it saw nothing of
/// what it must not see, and nothing of it may stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Blocked {
    /// By a lock of `txn`, on its way to `span`.
    By {
        txn: TxnId,
        span: Span,
        /// The lock that the access amounts to.
        mode: LockMode,
        /// It waits despite SKIP LOCKED or NOWAIT, and so only for a moment.
        brief: bool,
    },
    /// The open batch has changed a key at another timestamp: it must be closed first.
    Batch,
}

impl<'a, S: StateStore> TxnView<'a, S> {
    pub(crate) fn new(overlay: &'a mut Overlay<S>, locks: Option<&'a Locks>) -> Self {
        Self {
            overlay,
            locks,
            blocked: None,
            unbounded: false,
            reads: None,
            notes_whole_ranges: false,
            kept: &[],
            patient: false,
            can_move: false,
            recent: None,
            accepts_heads: false,
            searches: 0,
            sequences: Vec::new(),
        }
    }

    /// Without the bound on bytes written: they were counted when they were accepted.
    pub(crate) fn unbounded(mut self) -> Self {
        self.unbounded = true;
        self
    }

    pub(crate) fn set_patient(&mut self, patient: bool) {
        self.patient = patient;
    }

    /// From now on what is read is noted.
    pub(crate) fn note_reads(&mut self) {
        self.reads = Some(Vec::new());
    }

    /// The keys and ranges read since `note_reads`.
    pub(crate) fn take_reads(&mut self) -> Vec<Span> {
        self.reads.take().unwrap_or_default()
    }

    /// Set once the transaction met what it must wait for.
    #[inline]
    pub(crate) fn blocked(&self) -> Option<Blocked> {
        self.blocked.clone()
    }

    fn block<T>(&mut self, by: Blocked) -> Result<T> {
        self.blocked.get_or_insert(by);
        Err(Error::retry(
            sqlstate::SERIALIZATION_FAILURE,
            "the transaction waits for another one and is run again",
        ))
    }

    fn block_by<T>(&mut self, txn: TxnId, span: Span, mode: LockMode) -> Result<T> {
        self.block(Blocked::By {
            txn,
            span,
            mode,
            brief: false,
        })
    }

    /// Nothing is read or written any more once the run is to be undone.
    fn check_blocked(&mut self) -> Result<()> {
        match self.blocked.clone() {
            Some(by) => self.block(by),
            None => Ok(()),
        }
    }

    /// A key with a prepared write that is not decided is read by nobody (I4).
    fn check_read(&mut self, key: &[u8]) -> Result<()> {
        let Some(locks) = self.locks else {
            return Ok(());
        };
        self.check_blocked()?;
        match locks.read_conflict(key, self.kept) {
            Some(txn) => self.block_by(txn, span_of(key), LockMode::KeyShare),
            None => Ok(()),
        }
    }

    fn check_span(&mut self, span: Span, write: bool) -> Result<()> {
        let Some(locks) = self.locks else {
            return Ok(());
        };
        self.check_blocked()?;
        let (met, mode) = match write {
            true => (
                locks.conflicts(None, &span, LockMode::Update),
                LockMode::Update,
            ),
            false => (locks.undecided(None, &span), LockMode::KeyShare),
        };
        match met.iter().find(|met| !self.kept.contains(&met.txn)) {
            Some(conflict) => self.block_by(conflict.txn, span, mode),
            None => Ok(()),
        }
    }

    /// I12: a write waits for locks on its key, and on ranges around it.
    #[inline(never)]
    fn check_write(&mut self, key: &[u8], delete: bool) -> Result<()> {
        if !self.overlay.stamped.is_empty() && self.overlay.stamped.contains_key(key) {
            return self.block(Blocked::Batch);
        }
        let Some(locks) = self.locks else {
            return Ok(());
        };
        self.check_blocked()?;
        let mode = if delete {
            LockMode::Update
        } else {
            LockMode::NoKeyUpdate
        };
        match locks.write_conflict(key, mode, self.kept) {
            Some(txn) => self.block_by(txn, span_of(key), mode),
            None => Ok(()),
        }
    }

    /// True if the transaction has written anything so far, or changed a sequence.
    pub fn wrote(&self) -> bool {
        !self.overlay.undo.is_empty() || !self.sequences.is_empty()
    }

    /// Keeps the writes in the open batch. True if there were any. If the transaction may have
    /// changed sequences, `keep_sequences` must come first.
    pub fn commit(self) -> bool {
        debug_assert!(self.sequences.is_empty());
        let wrote = !self.overlay.undo.is_empty();
        self.overlay.end();
        wrote
    }

    /// Takes every write back; the same as dropping the view.
    pub fn rollback(self) {}

    /// Takes the writes of a failed transaction back, but keeps its steps on sequences.
    #[cold]
    pub(crate) fn fail(mut self) -> Result<()> {
        if self.sequences.is_empty() {
            return Ok(());
        }
        self.rollback_to(0);
        self.keep_sequences()?;
        self.commit();
        Ok(())
    }

    /// Makes the steps on sequences final. Only `commit` may follow, unless this fails.
    #[inline]
    pub(crate) fn keep_sequences(&mut self) -> Result<()> {
        if self.sequences.is_empty() {
            return Ok(());
        }
        let sequences = std::mem::take(&mut self.sequences);
        self.unbounded = true;
        for ChangedSequence { key, row, state } in &sequences {
            if state.stored != *row {
                let stored = state.stored.map(|row| Row::Whole(row.to_bytes()));
                self.write_row(key, stored, Presence::Unknown)?;
            }
        }
        for ChangedSequence { key, state, .. } in sequences {
            self.overlay.reservations.keep(&key, state);
        }
        Ok(())
    }

    /// The state of a sequence, for a step. It waits for locks as a write of its row does.
    fn sequence(&mut self, key: &[u8]) -> Result<&mut SequenceState> {
        self.check_write(key, false)?;
        if let Some(index) = self.sequences.iter().position(|known| known.key == key) {
            return Ok(&mut self.sequences[index].state);
        }
        let row = self.get(key, None)?;
        let state = self.overlay.reservations.state(key, row.as_ref())?;
        let changed = self.sequences.push_mut(ChangedSequence {
            key: shared::copy(key),
            row: state.stored,
            state,
        });
        Ok(&mut changed.state)
    }

    /// The row of a counter. That of a sequence has its exact position.
    #[inline(never)]
    fn counter_row(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        let row = self.get(key, None)?;
        match self.sequences.iter().find(|known| known.key == key) {
            Some(changed) => Ok(changed.state.exact_row()),
            None => self.overlay.reservations.exact_row(key, row),
        }
    }

    #[inline]
    fn check_room(&self, bytes: usize) -> Result<()> {
        let max = self.overlay.limits.write_set_bytes_max;
        if self.unbounded || self.overlay.txn_bytes + bytes <= max {
            return Ok(());
        }
        Err(match self.can_move {
            true => Error::restart(Restart::TooLong, "the writes do not fit into one log entry"),
            false => write_set_too_large(max),
        })
    }

    /// Waits for the locks of others. False if SKIP LOCKED leaves the row out.
    fn lock(&mut self, key: &[u8], mode: LockMode, wait: WaitPolicy) -> Result<bool> {
        let Some(locks) = self.locks else {
            return Ok(true);
        };
        self.check_blocked()?;
        let Some(txn) = locks.write_conflict(key, mode, self.kept) else {
            return Ok(true);
        };
        let span = span_of(key);
        let passing = |c: &Conflict| c.prepared || c.is_read_lock();
        let brief = self.patient && locks.conflicts(None, &span, mode).iter().all(passing);
        match wait {
            WaitPolicy::Wait | WaitPolicy::Yield => self.block_by(txn, span, mode),
            _ if brief => self.block(Blocked::By {
                txn,
                span,
                mode,
                brief,
            }),
            WaitPolicy::SkipLocked => Ok(false),
            WaitPolicy::NoWait => Err(lock_not_available()),
        }
    }

    /// False if `presence` cancels the write.
    #[inline(never)]
    fn write_row(&mut self, key: &[u8], value: Option<Row>, presence: Presence) -> Result<bool> {
        if journal::is_journal_key(key) {
            return self.write_journal(key, value.map(|row| row.to_bytes()).unwrap_or_default());
        }
        if self.locks.is_some() || !self.overlay.stamped.is_empty() {
            self.check_write(key, value.is_none())?;
        }
        self.recent = None;
        let new = value.as_ref().map_or(0, Row::length);
        self.check_room(key.len() + new)?;
        let (writer, deletes) = (self.overlay.writer(), value.is_none());
        let id = table_of(key)?;
        self.overlay.common.take_if(|common| common.table == id);
        let table = match self.overlay.tried_table(id) {
            Some(table) => table,
            None => self.overlay.table(id)?,
        };
        match table.write(key, value.clone(), writer, presence) {
            Written::Nothing => return Ok(true),
            Written::Taken => return Ok(false),
            Written::InPlace(old, record) => {
                self.overlay.txn_bytes = (self.overlay.txn_bytes + new).saturating_sub(old);
                if let Some(record) = self.overlay.records.get_mut(record) {
                    record.value = value;
                }
            }
            Written::Logged {
                before,
                record,
                base,
            } => {
                let base_ts = before.as_ref().map_or(0, |slot| slot.version.ts());
                self.overlay.undo.push(Undo::Row {
                    record,
                    before,
                    recorded: base.is_some(),
                    txn_bytes_before: self.overlay.txn_bytes,
                });
                self.overlay.txn_bytes += key.len() + new;
                if let Some(base) = base {
                    let key = self.overlay.keys.copy(key);
                    self.overlay.records.push(Record {
                        key,
                        base,
                        base_ts,
                        value,
                    });
                } else if let Some(record) = self.overlay.records.get_mut(record) {
                    record.value = value;
                }
            }
        }
        self.overlay.removed |= deletes;
        self.overlay.note_growth(SLOT_OVERHEAD + key.len() + new);
        Ok(true)
    }
}

impl<S: StateStore> Drop for TxnView<'_, S> {
    fn drop(&mut self) {
        // After `commit` there is nothing left to undo.
        self.overlay.undo_to(0);
    }
}

impl<S: StateStore> Store for TxnView<'_, S> {
    fn kind(&self) -> StoreKind {
        StoreKind::Overlay
    }

    fn get(&mut self, key: &[u8], _slot: Option<PartitionSlot>) -> Result<Option<Bytes>> {
        self.check_read(key)?;
        if let Some(reads) = &mut self.reads {
            reads.push(span_of(key));
        }
        if let Some((_, row)) = self.recent.as_ref().filter(|(own, _)| own == key) {
            return Ok(Some(row.clone()));
        }
        self.overlay.row(key, self.accepts_heads)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        if scan.from >= scan.to || scan.limit == 0 {
            return Ok(());
        }
        let before = out.len();
        self.overlay.rows(scan, self.accepts_heads, out)?;
        if let [row] = &out[before..]
            && !is_head(&row.1)
        {
            self.recent = Some(row.clone());
        }
        if self.locks.is_none() && self.reads.is_none() {
            return Ok(());
        }
        let rows = out.get(before..).unwrap_or(&[]);
        let span = span_read(&scan, rows);
        if let Some(reads) = &mut self.reads {
            let noted = if self.notes_whole_ranges { &[] } else { rows };
            reads.push(span_read(&scan, noted));
        }
        self.check_span(span, false)
    }

    fn get_common(&mut self, key: &'static [u8]) -> Result<Option<Bytes>> {
        if self.locks.is_some() || self.reads.is_some() {
            return self.get(key, None);
        }
        if let Some(common) = &self.overlay.common
            && std::ptr::eq(common.key, key)
        {
            return Ok(common.row.clone());
        }
        let row = self.overlay.row(key, false)?;
        self.overlay.common = Some(CommonRow {
            table: table_of(key)?,
            key,
            row: row.clone(),
        });
        Ok(row)
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        _: Option<PartitionSlot>,
    ) -> Result<Option<Bytes>> {
        if purpose == Purpose::Counter {
            return self.counter_row(key);
        }
        let Purpose::Base(branch) = purpose else {
            return self.get(key, None);
        };
        self.overlay
            .base_row(key, (branch.stamp, self.accepts_heads), &mut self.searches)
    }

    fn scan_for(
        &mut self,
        purpose: Purpose,
        scan: Scan<'_>,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        let Purpose::Base(branch) = purpose else {
            return self.scan(scan, out);
        };
        let reading = (branch.stamp, self.accepts_heads);
        out.extend(self.overlay.base_rows(scan, reading, &mut self.searches)?);
        Ok(())
    }

    fn has(&self, property: Property<'_>) -> bool {
        match property {
            Property::MayBeLocked => self.locks.is_some(),
            Property::AllowsBlindWrites => self.reads.is_none(),
            _ => property.default_for(StoreKind::Overlay),
        }
    }

    fn set(&mut self, mode: StoreMode) {
        if let StoreMode::AcceptHeads(accepts) = mode {
            self.accepts_heads = accepts;
        }
    }

    fn write(&mut self, key: &[u8], _: Option<PartitionSlot>, write: RowWrite) -> Result<()> {
        let (value, presence) = match write {
            RowWrite::Put(row) | RowWrite::PutSequence(row) => {
                (Some(Row::Whole(row)), Presence::Unknown)
            }
            RowWrite::PutNew(row) => (Some(Row::Whole(row)), Presence::Absent),
            RowWrite::PutSplit(row) => {
                (Some(self.overlay.admit_split(key, row)), Presence::Unknown)
            }
            RowWrite::PutCopy(copy) => (Some(Row::Whole(copy.value.clone())), Presence::Unknown),
            RowWrite::Delete => (None, Presence::Unknown),
        };
        self.write_row(key, value, presence).map(drop)
    }

    fn insert(&mut self, key: &[u8], row: Bytes, _: Option<PartitionSlot>) -> Result<bool> {
        // Without locks to check or reads to note, the write's own lookup finds a resident row.
        let is_plain = self.locks.is_none() && self.reads.is_none();
        if is_plain && (self.overlay.tried_table(table_of(key)?)).is_some_and(|t| t.is_absent(key))
        {
            return self.write_row(key, Some(Row::Whole(row)), Presence::AbsentUnlessResident);
        }
        match self.get(key, None)? {
            Some(_) => Ok(false),
            None => self.write_row(key, Some(Row::Whole(row)), Presence::Absent),
        }
    }

    fn drop_range(&mut self, from: &[u8], to: &[u8], dropped: Dropped) -> Result<()> {
        if from >= to {
            return Ok(());
        }
        let id = one_table(from, to)?;
        let span = Span::range(Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        if dropped == Dropped::Rows && self.overlay.stamped.keys().any(|key| span.contains(key)) {
            return self.block(Blocked::Batch);
        }
        self.check_span(span, true)?;
        if dropped == Dropped::Rows {
            self.recent = None;
            return self.overlay.drop_range(id, from, to);
        }
        if let Some(table) = self.overlay.tables.get_mut(&id) {
            table.evicted_upto = LEFT;
        }
        Ok(())
    }

    fn lock_rows(&mut self, rows: &[SlotKey], lock: RowLock) -> Result<Vec<bool>> {
        let lock_row = |(key, _): &SlotKey| self.lock(key, lock.mode, lock.wait);
        rows.iter().map(lock_row).collect()
    }

    fn next_value(&mut self, key: &[u8], _: PartitionSlot, series: Series) -> Result<Option<i64>> {
        Ok(self.sequence(key)?.take(series, 1).get(0))
    }

    fn set_position(&mut self, key: &[u8], _: PartitionSlot, position: Position) -> Result<()> {
        self.sequence(key)?.set(position);
        Ok(())
    }

    fn savepoint(&mut self) -> usize {
        self.overlay.mark += 1;
        self.overlay.undo.len()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.recent = None;
        self.overlay.undo_to(savepoint);
    }

    fn journal_writes(
        &mut self,
        entry: Entry<'_>,
        _: (u64, u64),
        _: PartitionSlot,
        is_essential: bool,
    ) -> Result<()> {
        if self.overlay.journal.is_full() && !is_essential {
            return Err(journal::full());
        }
        self.check_room(entry.body.len())?;
        self.mark_journal(entry.body.len());
        self.overlay.journal.writes.push(entry);
        Ok(())
    }

    fn journal_reads(&mut self, entry: Entry<'_>) -> bool {
        if self.blocked.is_none() {
            self.overlay.journal_reads(entry);
        }
        true
    }

    fn heartbeats(&mut self) -> Option<&mut Heartbeats> {
        Some(&mut self.overlay.heartbeats)
    }
}

impl<S: StateStore> Overlay<S> {
    /// The newest row of a key, whatever locks it has.
    #[inline]
    pub(super) fn row(&mut self, key: &[u8], heads: bool) -> Result<Option<Bytes>> {
        let id = table_of(key)?;
        let table = match self.tried_table(id) {
            Some(table) => table,
            None => self.table(id)?,
        };
        if let Some(slot) = table.slot(key) {
            return Ok(slot.row());
        }
        if table.is_absent(key) {
            return Ok(None);
        }
        self.read_stored(id, key, heads)
    }

    /// As `row`, for a range that is not empty.
    #[inline]
    pub(super) fn rows(
        &mut self,
        scan: Scan<'_>,
        heads: bool,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        let id = one_table(scan.from, scan.to)?;
        match self.tables.get(&id) {
            Some(table) if table.residency == Residency::Whole => {
                if let Some(map) = table.only_map(scan.from, scan.to).filter(|_| !scan.reverse) {
                    // Most scans stop after a few rows, so the end needs no search.
                    let end = RowKey::new(scan.to);
                    let rows = map.range(RowKey::new(scan.from)..);
                    let rows = rows.take_while(|(key, _)| **key < end);
                    copy_rows(rows, scan.limit, &mut self.keys, out);
                    return Ok(());
                }
                let rows = table.range(scan.from, scan.to);
                if scan.reverse {
                    copy_rows(rows.rev(), scan.limit, &mut self.keys, out);
                } else {
                    copy_rows(rows, scan.limit, &mut self.keys, out);
                }
                Ok(())
            }
            Some(table) if table.residency == Residency::Partial => {
                self.scan_partial(id, scan, heads, out)
            }
            _ => self.load(id).and_then(|()| self.rows(scan, heads, out)),
        }
    }
}

fn span_of(key: &[u8]) -> Span {
    Span::key(shared::copy(key))
}

/// What a scan that gave `rows` says something about: up to its last row, if the limit stopped it.
pub(crate) fn span_read(scan: &Scan<'_>, rows: &[(Bytes, Bytes)]) -> Span {
    let (mut from, mut to) = (shared::copy(scan.from), shared::copy(scan.to));
    if rows.len() >= scan.limit
        && let Some((last, _)) = rows.last()
    {
        if scan.reverse {
            // It may be kept for long, and shares memory with the others.
            from = Bytes::copy_from_slice(last);
        } else {
            to = [&last[..], &[0]].concat().into();
        }
    }
    Span::range(from, to)
}

/// 55P03, as PostgreSQL words it; the same statement may succeed later.
pub(crate) fn lock_not_available() -> Error {
    Error::retry(sqlstate::LOCK_NOT_AVAILABLE, "could not obtain lock on row")
        .hint("another transaction holds it; try again later, or leave NOWAIT out")
}

/// The one table a range lies in.
fn one_table(from: &[u8], to: &[u8]) -> Result<u32> {
    let id = table_of(from)?;
    if from.first_chunk::<4>() == to.first_chunk() {
        return Ok(id);
    }
    let end = id.checked_add(1).map(u32::to_be_bytes);
    if end.is_some_and(|end| to > &end[..]) {
        return Err(Error::internal("a range reaches over more than one table"));
    }
    Ok(id)
}

/// Appends up to `limit` rows.
#[inline]
fn copy_rows<'t>(
    rows: impl Iterator<Item = (&'t RowKey, &'t Slot)>,
    limit: usize,
    keys: &mut KeyBuffer,
    out: &mut Vec<(Bytes, Bytes)>,
) {
    let present = rows.filter_map(|(row, slot)| Some((row, slot.row()?)));
    for (row, value) in present.take(limit) {
        out.push((keys.of_row(row), value));
    }
}

pub(crate) fn write_set_too_large(max: usize) -> Error {
    Error::limit_exceeded(format!("the transaction writes more than write_set_bytes_max = {max} bytes"))
        .hint("split the work into smaller transactions, or raise write_set_bytes_max in the node's configuration")
}

impl<S: StateStore> TxnView<'_, S> {
    /// A command takes effect at once. Records from the inbox are undone with the transaction.
    #[cold]
    fn write_journal(&mut self, key: &[u8], value: Bytes) -> Result<bool> {
        match journal::is_command_key(key) {
            true => self.overlay.journal.run(value)?,
            false => {
                self.mark_journal(value.len());
                self.overlay.journal.receive(value)?;
            }
        }
        Ok(true)
    }

    /// Comes before `bytes` are added to the journal's writes.
    fn mark_journal(&mut self, bytes: usize) {
        let writes = &self.overlay.journal.writes;
        let size = writes.size();
        let events = writes.events();
        self.overlay.undo.push(Undo::Journal { size, events });
        self.overlay.txn_bytes += bytes;
    }
}
