//! What a transaction at the gateway sees: rows that `Rows` brings, under what it has written
//! itself.
//!
//! Writes stay in a buffer until commit; every read merges them, so a transaction reads its own writes, through indexes
//! too. Savepoints are marks in the buffer.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;

use super::buffer::{Buffer, Written};
use super::runs::merge_runs;
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::{KeptLeases, LockMode, Span, WaitPolicy};
use kernel_base::branch::Branch;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::format::Format;
use kernel_base::link::Link;
use kernel_base::pushdown::{Pushdown, Quota, Replica, Request, Slices};
use kernel_base::scratch::ScratchFile;
use kernel_base::sequence::{Position, Series};
use kernel_base::shared;
use kernel_base::transaction::{
    NewKey, Property, Purpose, RowLock, RowWrite, Scan, Slot, SlotKey, Store, StoreKind, StoreMode,
};

pub type Row = (Bytes, Bytes);

/// On a snapshot, each is a request of its own.
const RANGES_AT_ONCE: usize = 200;
/// A larger piece may lock rows that the scan does not return, so the first ones do not grow.
const EXACT_PIECES_MAX: usize = 8;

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
    /// As `StoreMode::AcceptHeads`.
    fn accept_heads(&mut self, _accepts: bool) {}
    /// As `StoreMode::ExpectRows`.
    fn expect_rows(&mut self, _count: usize) {}
    /// As `Store::guesses`.
    fn guesses(&self) -> usize {
        0
    }
    /// As `Property::SharesLookups`.
    fn shares_lookups(&self) -> bool {
        false
    }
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
    /// Offers early chunks. The commit sends their writes again unless all have arrived.
    fn send_chunks(&mut self, _chunks: Vec<EncodedChunk>) -> Result<()> {
        Ok(())
    }
    /// True if rows are read under locks, even with `Intent::Look`.
    fn locks_all_reads(&self) -> bool {
        false
    }
    /// As `Property::SeesOneMoment`.
    fn are_of_one_moment(&self) -> bool {
        false
    }
    /// As `Property::HasRead`.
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
    /// Set by `StoreMode::KeepLeases`.
    pub kept_leases: Option<Box<KeptLeases>>,
    intent: Intent,
    /// As `StoreMode::ReadNewest`.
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
            return Ok(resolved(written, self.rows)?.value);
        }
        if let Some(slot) = slot {
            return self.rows.get(self.group_of(slot), key, intent);
        }
        for &group in self.scope {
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
        let mut limit = scan.limit;
        let mut pieces = 0;
        while out.len() < end && from < to {
            let piece = Scan {
                from: &from,
                to: &to,
                limit,
                ..scan
            };
            let parts = self.rows.scan(&groups, piece, intent)?;
            // A full part says nothing about what comes after its last row.
            let full = parts.iter().filter(|p| p.len() >= limit);
            let ends = full.filter_map(|p| p.last().map(|(key, _)| key.clone()));
            let edge = if scan.reverse { ends.max() } else { ends.min() };
            let (part_from, part_to) = match (&edge, scan.reverse) {
                (None, _) => (from.clone(), to.clone()),
                (Some(edge), true) => (edge.to_vec(), to.clone()),
                (Some(edge), false) => (from.clone(), after(edge)),
            };
            let mut stored = merge_runs(parts, scan.reverse);
            if let Some(edge) = &edge {
                let is_known = |(key, _): &Row| in_order(key, edge, scan.reverse).is_le();
                stored.truncate(stored.partition_point(is_known));
            }
            pieces += 1;
            if edge.is_some() && (intent == Intent::Look || pieces > EXACT_PIECES_MAX) {
                limit = next_piece_rows(limit, &stored);
            }
            let own = self.buffer.range(&part_from, &part_to, scan.reverse);
            // A row without a primary key is written in the transaction's home partition, which
            // need not be in the statement's scope.
            let is_wanted = |w: &Written| scan.slot.is_none() || groups.contains(&w.group);
            let own = own.filter(|own| own.as_ref().map_or(true, |(_, w)| is_wanted(w)));
            let rows = &mut *self.rows;
            let own = own.map(|write| write.and_then(|(key, w)| Ok((key, resolved(w, rows)?))));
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

    fn read_base(&mut self, branch: Branch, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        let start = out.len();
        for group in self.groups(scan.slot) {
            out.extend(self.rows.base(branch, group, scan)?);
        }
        out[start..].sort_by(|a, b| in_order(&a.0, &b.0, scan.reverse));
        out.truncate(start.saturating_add(scan.limit));
        Ok(())
    }

    fn expect(&mut self, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        let mut unwritten = Vec::with_capacity(keys.len());
        for (key, slot) in keys {
            if let (Some(slot), None) = (slot, self.buffer.get(key)?) {
                unwritten.push((self.group_of(*slot), key.clone()));
            }
        }
        if !keys.is_empty() {
            self.rows.expect(&unwritten)?;
        }
        let slots = ranges.iter().filter_map(|scan| Some((scan.slot?, *scan)));
        let ranges: Vec<_> = slots
            .map(|(slot, scan)| (self.group_of(slot), scan))
            .collect();
        self.expect_ranges(&ranges)
    }

    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()> {
        let mut of_one_limit = ranges.chunk_by(|(_, a), (_, b)| a.limit == b.limit);
        of_one_limit.try_for_each(|some| self.rows.expect_ranges(some))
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
        let takes_locks = self.intent == Intent::Reference || self.rows.locks_all_reads();
        let at_once = if takes_locks {
            usize::MAX
        } else {
            RANGES_AT_ONCE
        };
        for some in keys.chunks(at_once) {
            self.rows.prefetch(some, &[], self.intent)?;
        }
        let mut pieces = parts.chunks(at_once);
        pieces.try_for_each(|some| self.rows.prefetch(&[], some, self.intent))
    }

    fn spill(&mut self) -> Result<()> {
        if !Format::AttachedChunks.is_active() {
            return self.buffer.spill();
        }
        let chunks = self.buffer.spill_with_chunks()?;
        if chunks.is_empty() {
            return Ok(());
        }
        self.rows.send_chunks(chunks)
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

/// The write with its value in place of a link. The transaction has locked the source.
#[inline]
fn resolved(mut written: Written, rows: &mut dyn Rows) -> Result<Written> {
    if let Some(link) = written.value.as_deref().and_then(Link::of) {
        let source = rows.get(written.group, link.source, Intent::Write)?;
        written.value = Some(link.resolve(source)?);
    }
    Ok(written)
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

/// A scan needs a further piece only if the transaction has deleted rows, and more may follow.
fn next_piece_rows(limit: usize, last_piece: &[Row]) -> usize {
    const GROWING_BYTES_MAX: usize = 32 << 10;
    let bytes = last_piece.iter().map(|(key, row)| key.len() + row.len());
    if bytes.sum::<usize>() < GROWING_BYTES_MAX {
        return limit.saturating_mul(2);
    }
    limit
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
        self.rows
            .push_down(&groups, request, Span::range(from.into(), to.into()))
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

impl Store for TxnStore<'_> {
    fn kind(&self) -> StoreKind {
        StoreKind::Transaction
    }

    fn pushdown(&mut self) -> Option<&mut dyn Pushdown> {
        let is_search = match self.intent {
            Intent::Look => true,
            // SKIP LOCKED and NOWAIT lock each row when they come to it.
            Intent::Lock(lock) => lock.wait == WaitPolicy::Wait,
            Intent::Write | Intent::Reference => false,
        };
        (is_search && self.rows.scans().is_some()).then_some(self)
    }

    fn has(&self, property: Property<'_>) -> bool {
        let waits = |lock: RowLock| lock.wait == WaitPolicy::Wait;
        match property {
            // SKIP LOCKED and NOWAIT lock each row when they come to it.
            Property::Prefetches => {
                !self.reads_newest && !matches!(self.intent, Intent::Lock(lock) if !waits(lock))
            }
            Property::SharesLookups => self.rows.shares_lookups(),
            Property::SeesOneMoment => self.rows.are_of_one_moment(),
            Property::MayBeLocked => true,
            Property::ReadsApart => {
                matches!(self.intent, Intent::Lock(lock) if lock.wait == WaitPolicy::SkipLocked)
            }
            Property::MayPushDown(table) => {
                self.rows.reads_snapshot_of(table) && !self.buffer.has_written(table)
            }
            Property::HasRead(key, slot) => {
                let mut groups = self.groups(slot).into_iter();
                groups.any(|group| self.rows.has_read(group, key))
            }
            Property::AllowsBlindWrites | Property::IsPast => false,
        }
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_as(key, slot, self.intent)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        self.scan_as(scan, self.intent, out)
    }

    fn set(&mut self, mode: StoreMode) {
        match mode {
            StoreMode::AcceptHeads(accepts) => {
                // A row that is read apart from its index entry is compared with that entry.
                let accepts = accepts && !self.has(Property::ReadsApart);
                self.rows.accept_heads(accepts);
            }
            StoreMode::ReadNewest(is_on) => {
                self.reads_newest = is_on;
                self.intent = if is_on { Intent::Write } else { Intent::Look };
            }
            StoreMode::KeepLeases { holder, numbers } => {
                self.kept_leases = Some(Box::new(KeptLeases { holder, numbers }));
            }
            StoreMode::ExpectRows(count) => self.rows.expect_rows(count),
            StoreMode::WriteAs(_) | StoreMode::SkipReads => {}
        }
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        match (purpose, slot) {
            (Purpose::Look | Purpose::Unrecorded, _) => self.get(key, slot),
            (Purpose::Write, _) => self.get_as(key, slot, Intent::Write),
            (Purpose::Counter, Some(slot)) => self.rows.counter_row(self.group_of(slot), key),
            (Purpose::Counter, None) => Err(Error::internal("a counter was read without its slot")),
            (Purpose::Base(branch), _) => {
                let mut found = Vec::new();
                self.read_base(branch, Scan::forward(key, &[], 1, slot), &mut found)?;
                Ok(found.pop().map(|(_, row)| row))
            }
        }
    }

    fn scan_for(
        &mut self,
        purpose: Purpose,
        scan: Scan<'_>,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        match purpose {
            Purpose::Write => self.scan_as(scan, Intent::Write, out),
            Purpose::Base(branch) => self.read_base(branch, scan, out),
            _ => self.scan(scan, out),
        }
    }

    fn announce(&mut self, purpose: Purpose, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        match purpose {
            Purpose::Write => self.expect(keys, ranges),
            _ => self.prefetch(keys, ranges),
        }
    }

    fn guesses(&self) -> usize {
        self.rows.guesses()
    }

    fn write(&mut self, key: &[u8], slot: Option<Slot>, write: RowWrite) -> Result<()> {
        self.check_writes()?;
        let Some(slot) = slot else {
            return Err(Error::internal("a row was written without its slot"));
        };
        if self.buffer.is_full() {
            self.check_may_block()?;
            self.spill()?;
        }
        let group = self.group_of(slot);
        if let RowWrite::PutCopy(copy) = &write {
            self.buffer.write_link(shared::copy(key), group, copy);
            return Ok(());
        }
        let is_new = write.is_new();
        self.buffer
            .write(shared::copy(key), group, write.into_value(), is_new);
        Ok(())
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        if self.reads_newest {
            return None;
        }
        let intent = lock.map_or(Intent::Look, Intent::Lock);
        match std::mem::replace(&mut self.intent, intent) {
            Intent::Lock(before) => Some(before),
            _ => None,
        }
    }

    fn lock_rows(&mut self, rows: &[SlotKey], lock: RowLock) -> Result<Vec<bool>> {
        // FOR UPDATE and the like are writes as far as READ ONLY is concerned.
        if self.read_only && !rows.is_empty() {
            return Err(Error::new(
                sqlstate::READ_ONLY_SQL_TRANSACTION,
                "cannot lock rows in a read-only transaction",
            ));
        }
        let mut taken = vec![true; rows.len()];
        for written in [false, true] {
            // A row that this transaction has written is locked, but perhaps not against FOR KEY
            // SHARE.
            if written && lock.mode != LockMode::Update {
                break;
            }
            let mut asked = Vec::with_capacity(rows.len());
            let mut places = Vec::with_capacity(rows.len());
            for (place, (key, slot)) in rows.iter().enumerate() {
                if self.buffer.get(key)?.is_some() == written {
                    let slot =
                        slot.ok_or_else(|| Error::internal("a row was locked without its slot"))?;
                    asked.push((self.group_of(slot), key.clone()));
                    places.push(place);
                }
            }
            if asked.is_empty() {
                continue;
            }
            // The statement has read what it needs of these rows.
            self.rows.accept_heads(true);
            let answers = if written {
                self.rows.strengthen(&asked, lock)
            } else if self.reads_newest {
                (self.rows.expect(&asked)).and_then(|()| self.rows.strengthen(&asked, lock))
            } else {
                self.rows.lock(&asked, lock)
            };
            self.rows.accept_heads(false);
            for (place, answer) in places.into_iter().zip(answers?) {
                taken[place] = answer;
            }
        }
        Ok(taken)
    }

    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        let asked = (self.group_of(slot), Bytes::copy_from_slice(key));
        Ok(self.rows.lock(&[asked], lock)?.first() == Some(&true))
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        let outer = std::mem::replace(&mut self.intent, Intent::Reference);
        let fetched = self.prefetch(rows, &[]);
        self.intent = outer;
        fetched?;
        let get = |(key, slot): &(Bytes, Option<Slot>)| self.get_as(key, *slot, Intent::Reference);
        rows.iter().map(get).collect()
    }

    fn may_check_late(&mut self, new: &NewKey) -> Result<bool> {
        let is_written = match &new.end {
            Some(end) => self.buffer.range(&new.key, end, false).next().is_some(),
            None => self.buffer.get(&new.key)?.is_some(),
        };
        Ok(new.slot.is_some() && !is_written)
    }

    fn first_taken(&mut self, new_keys: &[NewKey]) -> Result<Option<usize>> {
        let group_of = |new: &NewKey| self.group_of(new.slot.unwrap_or_default());
        let groups: Vec<u32> = new_keys.iter().map(group_of).collect();
        let mut keys = Vec::new();
        let mut ranges = Vec::new();
        for (new, group) in new_keys.iter().zip(&groups) {
            match new.range() {
                Some(range) => ranges.push((*group, range)),
                None => keys.push((*group, new.key.clone())),
            }
        }
        self.rows.expect(&keys)?;
        self.expect_ranges(&ranges)?;
        for (position, (new, group)) in new_keys.iter().zip(groups).enumerate() {
            let is_taken = match new.range() {
                Some(range) => !self
                    .rows
                    .scan(&[group], range, Intent::Write)?
                    .concat()
                    .is_empty(),
                None => self.rows.get(group, &new.key, Intent::Write)?.is_some(),
            };
            if is_taken {
                return Ok(Some(position));
            }
        }
        Ok(None)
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
}
