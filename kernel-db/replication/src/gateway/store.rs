//! What a transaction beside the cores sees: rows that `Rows` brings, under what it has written itself.
//!
//! Writes stay in a buffer until commit; every read merges them, so a transaction reads its own writes, through indexes
//! too. Savepoints are marks in the buffer's undo log, which keeps of each key the first value since the newest mark. Buffer and
//! undo log are bounded (54000).

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::txn::messages::{LockMode, WaitPolicy, user_table_of};
use kernel_base::error::{Error, Result};
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{RowLock, Scan, Slot, Store};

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
}

/// Where rows come from.
pub(super) trait Rows {
    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>>;
    /// Of each group up to `scan.limit` rows of the range in its order; fewer only where the range ends.
    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>>;
    /// These are going to be read with `Intent::Write`.
    fn expect(&mut self, keys: &[(u32, Bytes)]) -> Result<()>;
    /// As `expect`, of ranges, all of one limit.
    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()>;
    /// As `Store::sees_one_moment`.
    fn are_of_one_moment(&self) -> bool {
        false
    }
    /// One answer for each key: false, leave the row out.
    fn lock(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>>;
    /// As `lock`, for keys that the transaction has written, perhaps under a weaker lock.
    fn strengthen(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>>;
    /// The next row id of a counter.
    fn draw(&mut self, group: u32, key: &[u8]) -> Result<u64>;
    /// These three are the methods of `Store` for sequences.
    fn next_value(&mut self, group: u32, key: &[u8], series: Series) -> Result<Option<i64>>;
    fn set_position(&mut self, group: u32, key: &[u8], position: Position) -> Result<()>;
    fn counter_row(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>>;
}

/// A buffered write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Written {
    pub group: u32,
    /// None: deleted.
    pub value: Option<Bytes>,
    /// Number of the newest entry of the undo log about this key, which may have been given up since for an older one.
    noted: usize,
}

/// What the buffer held for a key.
struct Before {
    number: usize,
    key: Bytes,
    written: Option<Written>,
}

/// The writes of a transaction.
pub(super) struct Buffer {
    rows: BTreeMap<Bytes, Written>,
    /// The tables that were written, each with one of the groups.
    tables: BTreeMap<u32, u32>,
    /// In ascending order of numbers.
    undo: Vec<Before>,
    /// Number of the next entry.
    next: usize,
    /// The newest mark that somebody may return to.
    marked: usize,
    bytes: usize,
    undo_bytes: usize,
    bytes_max: usize,
}

/// The undo log may be so many times as large as the buffer.
const UNDO_TIMES: usize = 4;

impl Buffer {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            rows: BTreeMap::new(),
            tables: BTreeMap::new(),
            undo: Vec::new(),
            next: 0,
            marked: 0,
            bytes: 0,
            undo_bytes: 0,
            bytes_max,
        }
    }

    /// Memory that it takes, roughly.
    pub fn memory(&self) -> usize {
        let entries = self.rows.len() + self.undo.len();
        self.bytes + self.undo_bytes + entries * size_of::<Before>()
    }

    pub fn rows(&self) -> &BTreeMap<Bytes, Written> {
        &self.rows
    }

    pub fn tables(&self) -> impl Iterator<Item = (u32, u32)> {
        self.tables.iter().map(|(table, group)| (*table, *group))
    }

    /// To return to.
    pub fn mark(&mut self) -> usize {
        self.marked = self.next;
        self.marked
    }

    pub fn rollback_to(&mut self, mark: usize) {
        self.marked = mark;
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
    }

    /// Nobody returns to `mark` or a later one any more, but perhaps to `older`, the newest of those before.
    pub fn release(&mut self, mark: usize, older: usize) {
        self.marked = older;
        let newer = self.undo.partition_point(|b| b.number < mark);
        for before in self.undo.split_off(newer) {
            match &before.written {
                // What was there at `older` is in an entry from before `mark`.
                Some(written) if written.noted >= older => {
                    self.undo_bytes -= size(&before.key, written);
                }
                _ => self.undo.push(before),
            }
        }
    }

    fn write(&mut self, key: Bytes, group: u32, value: Option<Bytes>) -> Result<()> {
        let before = self.rows.get(&key);
        let before_bytes = before.map_or(0, |before| size(&key, before));
        let noted = before.map(|before| before.noted);
        let is_noted = noted.is_some_and(|number| number >= self.marked);
        let written = Written {
            group,
            value,
            noted: noted.filter(|_| is_noted).unwrap_or(self.next),
        };
        let bytes = self.bytes - before_bytes + size(&key, &written);
        if bytes > self.bytes_max {
            return Err(Error::new(
                "54000",
                format!(
                    "the transaction writes more than write_set_bytes_max = {} bytes",
                    self.bytes_max
                ),
            )
            .hint("split the work into smaller transactions, or raise write_set_bytes_max in the node's configuration"));
        }
        let undo_max = self.bytes_max.saturating_mul(UNDO_TIMES);
        if self.undo_bytes > undo_max {
            let message = format!(
                "the transaction keeps more than {undo_max} bytes of earlier values for its savepoints"
            );
            return Err(Error::new("54000", message).hint(
                "RELEASE savepoints that are not needed, or handle exceptions around the loop",
            ));
        }
        self.bytes = bytes;
        if let Some(table) = user_table_of(&key) {
            self.tables.entry(table).or_insert(group);
        }
        let before = self.rows.insert(key.clone(), written);
        if !is_noted {
            self.undo_bytes += before_bytes;
            self.undo.push(Before {
                number: self.next,
                key,
                written: before,
            });
            self.next += 1;
        }
        Ok(())
    }

    /// What was written in `from..to` (`to` exclusive, in both directions).
    fn range<'a>(
        &'a self,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = (&'a Bytes, &'a Written)> {
        let bounds = (Bound::Included(from), Bound::Excluded(to));
        // An empty or reversed range would panic.
        let found = (from < to).then(|| self.rows.range::<[u8], _>(bounds));
        found.into_iter().flatten()
    }
}

fn size(key: &Bytes, written: &Written) -> usize {
    key.len() + written.value.as_ref().map_or(0, Bytes::len)
}

/// See the module's documentation.
pub(super) struct TxnStore<'a> {
    pub buffer: &'a mut Buffer,
    pub rows: &'a mut dyn Rows,
    pub partitions: u32,
    /// Partitions that the statements may touch: where a key of unknown slot is looked for.
    pub scope: &'a [u32],
    pub read_only: bool,
    intent: Intent,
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
            intent: Intent::Look,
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
        if let Some(written) = self.buffer.rows.get(key) {
            return Ok(written.value.clone());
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
            let mut merged: BTreeMap<Bytes, Option<Bytes>> = parts
                .into_iter()
                .flatten()
                .filter(|(key, _)| part_from[..] <= key[..] && key[..] < part_to[..])
                .map(|(key, value)| (key, Some(value)))
                .collect();
            let own = self.buffer.range(&part_from, &part_to);
            for (key, written) in own.filter(|(_, w)| groups.contains(&w.group)) {
                merged.insert(key.clone(), written.value.clone());
            }
            let left = end - out.len();
            let rows = merged.into_iter().filter_map(|(k, v)| Some((k, v?)));
            if scan.reverse {
                out.extend(rows.rev().take(left));
                to = part_from;
            } else {
                out.extend(rows.take(left));
                from = part_to;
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
            true => Err(Error::new("25006", message)),
            false => Ok(()),
        }
    }

    fn write(&mut self, key: Bytes, slot: Option<Slot>, value: Option<Bytes>) -> Result<()> {
        self.check_writes()?;
        let Some(slot) = slot else {
            return Err(Error::internal("a row was written without its slot"));
        };
        let group = self.group_of(slot);
        self.buffer.write(key, group, value)
    }
}

/// The first key above `key`.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Store for TxnStore<'_> {
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_as(key, slot, self.intent)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        self.scan_as(scan, self.intent, out)
    }

    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.write(key, None, Some(value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.write(Bytes::copy_from_slice(key), None, None)
    }

    fn put_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.write(key, slot, Some(value))
    }

    fn put_new_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.write(key, slot, Some(value))
    }

    fn delete_at(&mut self, key: &[u8], slot: Option<Slot>) -> Result<()> {
        self.write(Bytes::copy_from_slice(key), slot, None)
    }

    fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_as(key, slot, Intent::Write)
    }

    fn expect(&mut self, keys: &[(Bytes, Option<Slot>)]) -> Result<()> {
        let known = |(key, slot): &(Bytes, Option<Slot>)| {
            let slot = slot.filter(|_| !self.buffer.rows.contains_key(key))?;
            Some((self.group_of(slot), key.clone()))
        };
        let keys: Vec<_> = keys.iter().filter_map(known).collect();
        self.rows.expect(&keys)
    }

    fn expect_ranges(&mut self, ranges: &[Scan<'_>]) -> Result<()> {
        let slots = ranges.iter().filter_map(|scan| Some((scan.slot?, *scan)));
        let ranges: Vec<_> = slots
            .map(|(slot, scan)| (self.group_of(slot), scan))
            .collect();
        let mut pieces = ranges.chunks(RANGES_AT_ONCE);
        pieces.try_for_each(|some| self.rows.expect_ranges(some))
    }

    fn scan_to_write(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        self.scan_as(scan, Intent::Write, out)
    }

    fn sees_one_moment(&self) -> bool {
        self.rows.are_of_one_moment()
    }

    fn takes_locks(&self) -> bool {
        true
    }

    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], lock: RowLock) -> Result<Vec<bool>> {
        // FOR UPDATE and the like are writes as far as READ ONLY is concerned.
        if self.read_only && !rows.is_empty() {
            return Err(Error::new(
                "25006",
                "cannot lock rows in a read-only transaction",
            ));
        }
        let mut taken = vec![true; rows.len()];
        for written in [false, true] {
            // A row that this transaction has written is locked, but perhaps not against FOR KEY SHARE.
            if written && lock.mode != LockMode::Update {
                break;
            }
            let (mut asked, mut places) = (Vec::new(), Vec::new());
            for (place, (key, slot)) in rows.iter().enumerate() {
                if self.buffer.rows.contains_key(key) == written {
                    let slot =
                        slot.ok_or_else(|| Error::internal("a row was locked without its slot"))?;
                    asked.push((self.group_of(slot), key.clone()));
                    places.push(place);
                }
            }
            let answers = match written {
                _ if asked.is_empty() => continue,
                true => self.rows.strengthen(&asked, lock)?,
                false => self.rows.lock(&asked, lock)?,
            };
            for (place, answer) in places.into_iter().zip(answers) {
                taken[place] = answer;
            }
        }
        Ok(taken)
    }

    fn lock(
        &mut self,
        key: &[u8],
        slot: Option<Slot>,
        mode: LockMode,
        wait: WaitPolicy,
    ) -> Result<bool> {
        let row = (Bytes::copy_from_slice(key), slot);
        let taken = self.lock_rows(&[row], RowLock { mode, wait })?;
        Ok(taken.first() == Some(&true))
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        let intent = lock.map_or(Intent::Look, Intent::Lock);
        match std::mem::replace(&mut self.intent, intent) {
            Intent::Lock(before) => Some(before),
            _ => None,
        }
    }

    fn reads_apart(&self) -> bool {
        matches!(self.intent, Intent::Lock(lock) if lock.wait == WaitPolicy::SkipLocked)
    }

    fn counts_apart(&self) -> bool {
        true
    }

    fn draw(&mut self, key: &[u8], slot: Slot) -> Result<u64> {
        self.check_writes()?;
        self.rows.draw(self.group_of(slot), key)
    }

    fn delete_range(&mut self, _from: &[u8], _to: &[u8]) -> Result<()> {
        Err(Error::unsupported(
            "dropping rows of a table inside a transaction",
        ))
    }

    fn savepoint(&mut self) -> usize {
        self.buffer.mark()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.buffer.rollback_to(savepoint);
    }
}
