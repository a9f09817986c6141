//! What a transaction at the gateway sees: rows that `Rows` brings, under what it has written
//! itself.
//!
//! Writes stay in a buffer until commit; every read merges them, so a transaction reads its own writes, through indexes
//! too. Savepoints are marks in the buffer.

mod locks;

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;

use super::buffer::{Buffer, Written};
use crate::txn::messages::{KeptLeases, Span, WaitPolicy};
use kernel_base::branch::Branch;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::pushdown::{Pushdown, Quota, Replica, Request, Slices};
use kernel_base::scratch::ScratchFile;
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{
    JournalStore, LockStore, RowLock, RowStore, Scan, SequenceStore, Slot, StoreKind,
};

pub type Row = (Bytes, Bytes);

/// Each is a question of its own to a partition.
const RANGES_AT_ONCE: usize = 200;

/// Why a row is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    /// It is only looked at.
    Look,
    /// The statement is going to lock what it finds.
    Lock(RowLock),
    /// The key is about to be written: what counts is the newest row.
    Write,
    /// A foreign key is about to refer to the row: what counts is the newest row, FOR KEY SHARE.
    Reference,
}

/// Where rows come from.
pub(super) trait Rows {
    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>>;
    /// Of each group up to `scan.limit` rows of the range in its order; fewer only where the range ends.
    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>>;
    /// Reads the base of a branch. An empty `scan.to` means one key, which the row need not repeat.
    fn base(&mut self, branch: Branch, group: u32, scan: Scan<'_>) -> Result<Vec<Row>>;
    /// As `RowStore::accept_heads`.
    fn accept_heads(&mut self, _accepts: bool) {}
    /// These are going to be read with `Intent::Write`.
    fn expect(&mut self, keys: &[(u32, Bytes)]) -> Result<()>;
    /// As `expect`, of ranges, all of one limit.
    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()>;
    /// These keys and ranges are going to be read with `intent`. The ranges have one limit.
    fn prefetch(
        &mut self,
        _keys: &[(u32, Bytes)],
        _ranges: &[(u32, Scan<'_>)],
        _intent: Intent,
    ) -> Result<()> {
        Ok(())
    }
    /// As `LockStore::sees_one_moment`.
    fn are_of_one_moment(&self) -> bool {
        false
    }
    /// As `LockStore::has_read`.
    fn has_read(&self, _group: u32, _key: &[u8]) -> bool {
        false
    }
    /// True if the statement may push scans down, and reads this table at a snapshot.
    fn reads_snapshot_of(&self, _table: u32) -> bool {
        false
    }
    /// Some if `push_down` can be called. Its own `start` would not record the read.
    fn scans(&mut self) -> Option<&mut dyn Pushdown> {
        None
    }
    /// Starts a scan of the snapshot inside `groups`. A change in `read` changes its result.
    fn push_down(
        &mut self,
        _groups: &[u32],
        _request: Request,
        _read: Span,
    ) -> Result<Vec<Box<dyn Slices>>> {
        Err(Error::internal("these rows have no pushdown"))
    }
    /// One answer for each key: false, leave the row out.
    fn lock(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>>;
    /// As `lock`, for keys that the transaction has written, perhaps under a weaker lock.
    fn strengthen(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>>;
    /// True on a thread that may wait for files.
    fn may_block(&self) -> bool {
        true
    }
    /// The next row id of a counter.
    fn draw(&mut self, group: u32, key: &[u8]) -> Result<u64>;
    /// These three are the methods of `Store` for sequences.
    fn next_value(&mut self, group: u32, key: &[u8], series: Series) -> Result<Option<i64>>;
    fn set_position(&mut self, group: u32, key: &[u8], position: Position) -> Result<()>;
    fn counter_row(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>>;
}

/// See the module's documentation.
pub(super) struct TxnStore<'a> {
    pub buffer: &'a mut Buffer,
    pub rows: &'a mut dyn Rows,
    pub partitions: u32,
    /// Partitions that the statements may touch: where a key of unknown slot is looked for.
    pub scope: &'a [u32],
    pub read_only: bool,
    /// Set by `LockStore::keep_leases`.
    pub kept_leases: Option<Box<KeptLeases>>,
    intent: Intent,
    /// As `LockStore::read_newest`.
    reads_newest: bool,
    /// As `Pushdown::enter_branch`.
    branch: Option<Branch>,
}

impl<'a> TxnStore<'a> {
    pub fn new(
        buffer: &'a mut Buffer,
        rows: &'a mut dyn Rows,
        partitions: u32,
        scope: &'a [u32],
        read_only: bool,
    ) -> Self {
        Self {
            buffer,
            rows,
            partitions,
            scope,
            read_only,
            kept_leases: None,
            intent: Intent::Look,
            reads_newest: false,
            branch: None,
        }
    }

    fn group_of(&self, slot: Slot) -> u32 {
        u32::from(slot) % self.partitions + 1
    }

    fn groups(&self, slot: Option<Slot>) -> Vec<u32> {
        match slot {
            Some(slot) => vec![self.group_of(slot)],
            None => self.scope.to_vec(),
        }
    }

    fn get_as(&mut self, key: &[u8], slot: Option<Slot>, intent: Intent) -> Result<Option<Bytes>> {
        if let Some(written) = self.buffer.get(key)? {
            return Ok(written.value);
        }
        for group in self.groups(slot) {
            if let Some(found) = self.rows.get(group, key, intent)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Asks for pieces of the range until enough rows are left over after the merge.
    fn scan_as(&mut self, scan: Scan<'_>, intent: Intent, out: &mut Vec<Row>) -> Result<()> {
        let end = out.len().saturating_add(scan.limit);
        let groups = self.groups(scan.slot);
        let (mut from, mut to) = (scan.from.to_vec(), scan.to.to_vec());
        while out.len() < end && from < to {
            let piece = Scan {
                from: &from,
                to: &to,
                ..scan
            };
            let parts = self.rows.scan(&groups, piece, intent)?;
            // A full part says nothing about what comes after its last row.
            let full = parts.iter().filter(|p| p.len() >= scan.limit);
            let ends = full.filter_map(|p| p.last().map(|(key, _)| key.clone()));
            let edge = if scan.reverse { ends.max() } else { ends.min() };
            let (part_from, part_to) = match (&edge, scan.reverse) {
                (None, _) => (from.clone(), to.clone()),
                (Some(edge), true) => (edge.to_vec(), to.clone()),
                (Some(edge), false) => (from.clone(), after(edge)),
            };
            let in_part = |(key, _): &Row| part_from[..] <= key[..] && key[..] < part_to[..];
            let mut stored: Vec<Row> = parts.into_iter().flatten().filter(in_part).collect();
            stored.sort_by(|a, b| in_order(&a.0, &b.0, scan.reverse));
            let own = self.buffer.range(&part_from, &part_to, scan.reverse);
            // A row without a primary key is written in the transaction's home partition, which
            // need not be in the statement's scope.
            let is_wanted = |w: &Written| scan.slot.is_none() || groups.contains(&w.group);
            let own = own.filter(|own| own.as_ref().map_or(true, |(_, w)| is_wanted(w)));
            merge(stored, own, scan.reverse, end, out)?;
            match scan.reverse {
                true => to = part_from,
                false => from = part_to,
            }
            if edge.is_none() {
                return Ok(());
            }
        }
        Ok(())
    }

    fn check_writes(&self) -> Result<()> {
        let message = "cannot write in a read-only transaction";
        match self.read_only {
            true => Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message)),
            false => Ok(()),
        }
    }

    fn write(
        &mut self,
        key: Bytes,
        slot: Option<Slot>,
        value: Option<Bytes>,
        absent: bool,
    ) -> Result<()> {
        self.check_writes()?;
        let Some(slot) = slot else {
            return Err(Error::internal("a row was written without its slot"));
        };
        let group = self.group_of(slot);
        if self.buffer.is_full() {
            self.check_may_block()?;
            self.buffer.spill()?;
        }
        self.buffer.write(key, group, value, absent);
        Ok(())
    }

    /// The event loop does no file work. The error moves the statement to a thread.
    fn check_may_block(&self) -> Result<()> {
        match self.rows.may_block() {
            true => Ok(()),
            false => Err(Error::restart(
                Restart::TooLong,
                "the statement needs temporary files",
            )),
        }
    }
}

fn in_order(a: &[u8], b: &[u8], reverse: bool) -> Ordering {
    if reverse { b.cmp(a) } else { a.cmp(b) }
}

/// Appends the stored rows as changed by the transaction's own writes, until `out` has `end` rows.
fn merge(
    stored: Vec<Row>,
    own: impl Iterator<Item = Result<(Bytes, Written)>>,
    reverse: bool,
    end: usize,
    out: &mut Vec<Row>,
) -> Result<()> {
    let mut stored = stored.into_iter().peekable();
    for own in own {
        let (key, written) = own?;
        while let Some(row) = stored.next_if(|row| in_order(&row.0, &key, reverse).is_le()) {
            out.extend((row.0 != key).then_some(row));
        }
        out.extend(written.value.map(|value| (key, value)));
        if out.len() >= end {
            break;
        }
    }
    out.extend(stored);
    out.truncate(end);
    Ok(())
}

/// The first key above `key`.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Pushdown for TxnStore<'_> {
    fn start(&mut self, request: Request) -> Result<Vec<Box<dyn Slices>>> {
        let groups = self.groups(request.slot);
        let (mut from, mut to) = (request.from.to_vec(), request.to.to_vec());
        if let Some(branch) = self.branch {
            (from, to) = branch.users_lane().range(&from, &to);
        }
        (self.rows).push_down(&groups, request, Span::range(from.into(), to.into()))
    }

    fn enter_branch(&mut self, branch: Branch) {
        self.branch = Some(branch);
        if let Some(scans) = self.rows.scans() {
            scans.enter_branch(branch);
        }
    }

    fn replicas(&mut self, slot: Option<Slot>) -> Vec<(u32, Option<Arc<dyn Replica>>)> {
        let scans = self.rows.scans();
        scans.map_or_else(Vec::new, |scans| scans.replicas(slot))
    }

    fn await_replicas(&mut self, rows: u64) {
        if let Some(scans) = self.rows.scans() {
            scans.await_replicas(rows);
        }
    }

    fn quota(&mut self) -> Arc<Quota> {
        let scans = self.rows.scans();
        scans.map_or_else(|| Arc::new(Quota::new(0)), Pushdown::quota)
    }
}

impl RowStore for TxnStore<'_> {
    fn kind(&self) -> StoreKind {
        StoreKind::Transaction
    }

    fn pushdown(&mut self) -> Option<&mut dyn Pushdown> {
        (self.intent == Intent::Look && self.rows.scans().is_some()).then_some(self)
    }

    fn may_push_down(&self, table: u32) -> bool {
        self.rows.reads_snapshot_of(table) && !self.buffer.has_written(table)
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_as(key, slot, self.intent)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        self.scan_as(scan, self.intent, out)
    }

    fn get_base(
        &mut self,
        branch: Branch,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        let mut found = Vec::new();
        self.scan_base(branch, Scan::forward(key, &[], 1, slot), &mut found)?;
        Ok(found.pop().map(|(_, row)| row))
    }

    fn scan_base(&mut self, branch: Branch, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        let start = out.len();
        for group in self.groups(scan.slot) {
            out.extend(self.rows.base(branch, group, scan)?);
        }
        out[start..].sort_by(|a, b| in_order(&a.0, &b.0, scan.reverse));
        out.truncate(start.saturating_add(scan.limit));
        Ok(())
    }

    fn accept_heads(&mut self, accepts: bool) {
        // A row that is read apart from its index entry is compared with that entry.
        let accepts = accepts && !self.reads_apart();
        self.rows.accept_heads(accepts);
    }

    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.write(key, None, Some(value), false)
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.write(Bytes::copy_from_slice(key), None, None, false)
    }

    fn put_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.write(key, slot, Some(value), false)
    }

    fn put_new_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.write(key, slot, Some(value), true)
    }

    fn delete_at(&mut self, key: &[u8], slot: Option<Slot>) -> Result<()> {
        self.write(Bytes::copy_from_slice(key), slot, None, false)
    }

    fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_as(key, slot, Intent::Write)
    }

    fn expect(&mut self, keys: &[(Bytes, Option<Slot>)]) -> Result<()> {
        let mut unwritten = Vec::with_capacity(keys.len());
        for (key, slot) in keys {
            if let (Some(slot), None) = (slot, self.buffer.get(key)?) {
                unwritten.push((self.group_of(*slot), key.clone()));
            }
        }
        self.rows.expect(&unwritten)
    }

    fn expect_ranges(&mut self, ranges: &[Scan<'_>]) -> Result<()> {
        let slots = ranges.iter().filter_map(|scan| Some((scan.slot?, *scan)));
        let ranges: Vec<_> = slots
            .map(|(slot, scan)| (self.group_of(slot), scan))
            .collect();
        let mut pieces = ranges.chunks(RANGES_AT_ONCE);
        pieces.try_for_each(|some| self.rows.expect_ranges(some))
    }

    fn prefetches(&self) -> bool {
        // SKIP LOCKED and NOWAIT lock each row when they come to it.
        !self.reads_newest
            && !matches!(self.intent, Intent::Lock(lock) if lock.wait != WaitPolicy::Wait)
    }

    fn prefetch(&mut self, keys: &[(Bytes, Option<Slot>)], ranges: &[Scan<'_>]) -> Result<()> {
        let placed =
            |(key, slot): &(Bytes, Option<Slot>)| Some((self.group_of((*slot)?), key.clone()));
        let keys: Vec<_> = keys.iter().filter_map(placed).collect();
        let mut parts = Vec::new();
        for scan in ranges {
            parts.extend(
                self.groups(scan.slot)
                    .into_iter()
                    .map(|group| (group, *scan)),
            );
        }
        for some in keys.chunks(RANGES_AT_ONCE) {
            self.rows.prefetch(some, &[], self.intent)?;
        }
        let mut pieces = parts.chunks(RANGES_AT_ONCE);
        pieces.try_for_each(|some| self.rows.prefetch(&[], some, self.intent))
    }

    fn scan_to_write(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        self.scan_as(scan, Intent::Write, out)
    }

    fn delete_range(&mut self, _from: &[u8], _to: &[u8]) -> Result<()> {
        Err(Error::unsupported(
            "dropping rows of a table inside a transaction",
        ))
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        self.check_may_block()?;
        self.buffer.scratch_file().map(Some)
    }

    fn savepoint(&mut self) -> usize {
        self.buffer.mark()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.buffer.rollback_to(savepoint);
    }
}

impl SequenceStore for TxnStore<'_> {
    fn draw(&mut self, key: &[u8], slot: Slot) -> Result<u64> {
        self.check_writes()?;
        self.rows.draw(self.group_of(slot), key)
    }

    fn next_value(&mut self, key: &[u8], slot: Slot, series: Series) -> Result<Option<i64>> {
        self.check_writes()?;
        self.rows.next_value(self.group_of(slot), key, series)
    }

    fn set_position(&mut self, key: &[u8], slot: Slot, position: Position) -> Result<()> {
        self.check_writes()?;
        self.rows.set_position(self.group_of(slot), key, position)
    }

    fn counter_row(&mut self, key: &[u8], slot: Slot) -> Result<Option<Bytes>> {
        self.rows.counter_row(self.group_of(slot), key)
    }
}

impl JournalStore for TxnStore<'_> {}
