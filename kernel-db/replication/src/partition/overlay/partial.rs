//! Reads of a table that is not resident as a whole, and what the overlay retains of them.
//!
//! A short scan leaves its rows in the overlay and records its range as complete. A scan that runs
//! off the end of such a range reads ahead, so the head of a long queue costs few lookups. A lookup
//! that continues a series of written keys records the empty range after it, so later appends cost
//! none. The head of a large row is never retained.

use std::cmp::Ordering;

use bytes::Bytes;

use super::complete::{Part, successor};
use super::table::{RowKey, SLOT_OVERHEAD, Slot, Table, Version};
use super::{Overlay, table_of};
use kernel_base::error::Result;
use kernel_base::head::is_head;
use kernel_base::transaction::Scan;
use kernel_storage::{Reading, StateStore, Versioned};

/// The most rows that are read from the state store at a time.
const CHUNK_ROWS: usize = 1024;
/// A scan for more rows, or a chunk of more bytes, is not retained.
const RETAINED_ROWS_MAX: usize = 256;
const RETAINED_BYTES_MAX: usize = 1 << 20;
/// Read-ahead grows with the rows that a range has had, up to these bounds.
const READ_AHEAD_ROWS_MAX: usize = 512;
const READ_AHEAD_BYTES_MAX: usize = 256 << 10;
/// The keys of a series differ only in this many last bytes.
const SERIES_BYTES: usize = 3;
/// The table's and the index's numbers.
const KEY_HEAD_BYTES: usize = 6;

impl<S: StateStore> Overlay<S> {
    /// The current row of `key`, if it is whole in memory.
    pub(crate) fn resident(&self, key: &[u8]) -> Option<&Bytes> {
        let table = self.tables.get(&table_of(key).ok()?)?;
        table.slot(key)?.value.as_ref()?.as_whole()
    }

    /// Reads a row that has no slot from the state store. With `heads`, it may return a head.
    pub(super) fn read_stored(
        &mut self,
        id: u32,
        key: &[u8],
        heads: bool,
    ) -> Result<Option<Bytes>> {
        let reading = Reading::current(heads);
        // A point lookup is cheaper than a scan, so it comes first while lookups find their rows.
        let expects_row = self.table(id)?.has_found_row;
        let mut found = None;
        if expects_row {
            found = self.store.get_as(key, reading)?;
        }
        if found.is_none() {
            found = match self.end_of_series(id, key)? {
                Some(end) => self.read_with_gap(id, key, end, reading)?,
                None if expects_row => None,
                None => self.store.get_as(key, reading)?,
            };
        }
        self.table(id)?.has_found_row = found.is_some();
        self.note_store_reads(id, 1);
        // Not while memory is full: reads may be quicker than eviction, or be taken back.
        if let Some(row) = &found
            && !is_head(&row.value)
            && !self.is_over_bound()
        {
            self.cache(id, key, row)?;
        }
        Ok(found.map(|row| row.value))
    }

    /// The row is as old as what is applied by now, so the next pass of eviction leaves it.
    fn cache(&mut self, id: u32, key: &[u8], row: &Versioned) -> Result<()> {
        self.note_growth(SLOT_OVERHEAD + key.len() + row.value.len());
        let slot = Slot {
            batch: self.batch_applied,
            ..Slot::stored(row)
        };
        self.table(id)?.set(key, Some(slot));
        Ok(())
    }

    /// The end of the series that `key` would continue: its last resident key is below `key`, and
    /// this leader has written it.
    fn end_of_series(&mut self, id: u32, key: &[u8]) -> Result<Option<Vec<u8>>> {
        if key.len() < KEY_HEAD_BYTES + SERIES_BYTES {
            return Ok(None);
        }
        let series = &key[..key.len() - SERIES_BYTES];
        let end = [series, &[0xff; SERIES_BYTES + 1]].concat();
        let last = self.table(id)?.range(series, &end).next_back();
        let continues = last.is_some_and(|(last, slot)| {
            matches!(slot.version, Version::OfBatch(_)) && *last < RowKey::new(key)
        });
        Ok(continues.then_some(end))
    }

    /// Reads the row of `key`. If there is none, records how far towards `end` there is none either.
    fn read_with_gap(
        &mut self,
        id: u32,
        key: &[u8],
        end: Vec<u8>,
        reading: Reading,
    ) -> Result<Option<Versioned>> {
        let mut next = Vec::new();
        self.store
            .scan_as(Scan::forward(key, &end, 1, None), reading, &mut next)?;
        let end = match next.pop() {
            Some((stored, row)) if stored[..] == *key => return Ok(Some(row)),
            Some((stored, _)) => stored.to_vec(),
            None => end,
        };
        self.table(id)?.complete.add(key.to_vec(), end, 0);
        Ok(None)
    }

    /// Merges the overlay's slots with the state store, part by part.
    pub(super) fn scan_partial(
        &mut self,
        id: u32,
        scan: Scan<'_>,
        heads: bool,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        let end = out.len().saturating_add(scan.limit);
        let (mut from, mut to) = (scan.from.to_vec(), scan.to.to_vec());
        let retains = scan.limit <= RETAINED_ROWS_MAX && !self.is_over_bound();
        let (mut chunk, mut read_ahead) = (Vec::new(), 0);
        while out.len() < end && from < to {
            chunk.clear();
            let table = self.table(id)?;
            let part = if let Some(part) = table.complete.first_part(&from, &to, scan.reverse) {
                let fitting = READ_AHEAD_BYTES_MAX / (table.bytes() / table.len().max(1)).max(1);
                read_ahead = part.rows_read.min(fitting).min(READ_AHEAD_ROWS_MAX);
                part
            } else {
                let rows = scan.limit.saturating_add(8).min(CHUNK_ROWS);
                let rows = if retains { rows.max(read_ahead) } else { rows };
                let rest = Scan {
                    from: &from,
                    to: &to,
                    limit: rows,
                    ..scan
                };
                let part = self.read_chunk(rest, heads, &mut chunk)?;
                self.note_store_reads(id, chunk.len());
                if retains {
                    self.retain(id, &part, &mut chunk)?;
                }
                part
            };
            let table = &*self.table(id)?;
            let (slots, stored) = (table.range(&part.from, &part.to), chunk.drain(..));
            if scan.reverse {
                merge(table, slots.rev(), stored, |a, b| b.cmp(a), end, out);
                to = part.from;
            } else {
                merge(table, slots, stored, |a, b| a.cmp(b), end, out);
                from = part.to;
            }
        }
        Ok(())
    }

    /// Reads up to `scan.limit` stored rows. Returns the part of the range that has no others.
    fn read_chunk(
        &self,
        scan: Scan<'_>,
        heads: bool,
        chunk: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<Part> {
        self.store.scan_as(scan, Reading::current(heads), chunk)?;
        let (from, to) = (scan.from, scan.to);
        let (from, to) = match chunk.last().filter(|_| chunk.len() == scan.limit) {
            Some((last, _)) if scan.reverse => (last.to_vec(), to.to_vec()),
            Some((last, _)) => (from.to_vec(), successor(last)),
            None => (from.to_vec(), to.to_vec()),
        };
        Ok(Part {
            from,
            to,
            rows_read: chunk.len(),
        })
    }

    /// Moves the stored rows of `part` into the table, unless they are large.
    fn retain(&mut self, id: u32, part: &Part, chunk: &mut Vec<(Bytes, Versioned)>) -> Result<()> {
        let mut values = chunk.iter().map(|(_, row)| &row.value[..]);
        if values.clone().map(<[u8]>::len).sum::<usize>() > RETAINED_BYTES_MAX
            || values.any(is_head)
        {
            return Ok(());
        }
        for (key, row) in chunk.drain(..) {
            let table = self.table(id)?;
            if table.slot(&key).is_none() && !table.is_dropped(&key) {
                self.cache(id, &key, &row)?;
            }
        }
        let complete = &mut self.table(id)?.complete;
        complete.add(part.from.clone(), part.to.clone(), part.rows_read);
        Ok(())
    }
}

/// Rows of the slots and of the state store in one order, up to `end` rows in `out`; a slot hides the stored row.
fn merge<'t>(
    table: &'t Table,
    slots: impl Iterator<Item = (&'t RowKey, &'t Slot)>,
    stored: impl Iterator<Item = (Bytes, Versioned)>,
    order: impl Fn(&[u8], &[u8]) -> Ordering,
    end: usize,
    out: &mut Vec<(Bytes, Bytes)>,
) {
    let mut slots = slots.map(|(row, slot)| (row.to_bytes(), slot)).peekable();
    let mut stored = stored.filter(|(key, _)| !table.is_dropped(key)).peekable();
    while out.len() < end {
        let next = match (slots.peek(), stored.peek()) {
            (None, None) => return,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some((left, _)), Some((right, _))) => order(left, right),
        };
        if next == Ordering::Greater {
            out.extend(stored.next().map(|(key, row)| (key, row.value)));
            continue;
        }
        if next == Ordering::Equal {
            stored.next();
        }
        if let Some((key, slot)) = slots.next() {
            out.extend(slot.row().map(|value| (key, value)));
        }
    }
}
