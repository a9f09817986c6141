//! Long scans at a timestamp, which copy rows into one buffer and allocate nothing per row.
//!
//! As in `past.rs`, the current rows are read first and the history last, and the lock of the
//! recent changes is held for short pieces only.

use super::RocksState;
use super::amended::Amendments;
use super::past::AsOf;
use super::reference::{head_of, is_reference};
use super::walk::{Page, Walk};
use crate::gaps::successor;
use crate::recent_rows::CurrentRow;
use kernel_base::error::Result;
use kernel_base::pushdown::RowBatch;

/// Keys visited under one lock of the recent changes.
const PIECE_KEYS: usize = if cfg!(test) { 3 } else { 2048 };
/// A batch ends with the row that exceeds this size.
const BATCH_BYTES: usize = if cfg!(test) { 200 } else { 1 << 20 };

impl RocksState {
    /// See `StateSnapshot::scan_batch`.
    pub(super) fn read_batch(
        &self,
        (from, to): (&[u8], &[u8]),
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.check_history(ts)?;
        let resume = self.read_unchanged((from, to), limit, ts, batch)?;
        let end = resume.clone().unwrap_or_else(|| to.to_vec());
        let as_of = AsOf::new(from, &end, ts, false, limit).within(BATCH_BYTES);
        let (past, last) = self.replaced(as_of)?;
        let end = last.as_deref().map_or(end, successor);
        let mut changes = Amendments::new();
        for mut past in past {
            match shortened(batch, &past.row.value) {
                Some(short) => past.row.value = past.row.value.slice_ref(short),
                None => self.values.resolve(&mut past.row.value)?,
            }
            changes.insert(past.key, Some(past.row.value));
        }
        changes.append(&mut self.amendments(ts, from, &end)?);
        if !changes.is_empty() {
            merge(batch, &changes, &end);
        }
        Ok(last.map(|last| successor(&last)).or(resume))
    }

    /// See `StateSnapshot::scan_unchanged`.
    pub(super) fn read_unchanged(
        &self,
        (from, to): (&[u8], &[u8]),
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        batch.clear();
        let (mut resume, mut left) = (Some(from.to_vec()), limit);
        let mut was_stored = false;
        while left > 0
            && batch.bytes() < BATCH_BYTES
            && let Some(start) = &resume
        {
            let keys = left.min(PIECE_KEYS);
            resume = self.add_piece((start, to), keys, ts, batch, &mut was_stored)?;
            left -= keys;
        }
        Ok(resume)
    }

    /// Visits at most `keys` keys, and appends the current rows that were there at `ts`. Returns the
    /// key to resume at. `was_stored`: RocksDB had all keys of the last piece, and then of this one.
    fn add_piece(
        &self,
        (from, to): (&[u8], &[u8]),
        keys: usize,
        ts: u64,
        batch: &mut RowBatch,
        was_stored: &mut bool,
    ) -> Result<Option<Vec<u8>>> {
        // Close bounds cost a walk over recent keys, and pay only among them. Without them RocksDB
        // may pass a run of deleted rows, but only once: the next piece then has close bounds.
        let page = (!std::mem::replace(was_stored, true)).then_some(Page { rows: keys, ts });
        let mut left = keys;
        let mut resume = None;
        Walk::new(self, &self.read_recent(), (from, to), false, page).run(|row| {
            if let Some((_, value)) = row.version().filter(|(written, _)| *written <= ts) {
                self.push(batch, row.key(), value)?;
            }
            *was_stored &= matches!(row, CurrentRow::Stored(_));
            left -= 1;
            if left == 0 || batch.bytes() >= BATCH_BYTES {
                resume = Some(successor(row.key()));
            }
            Ok(resume.is_none())
        })?;
        Ok(resume)
    }

    #[inline]
    fn push(&self, batch: &mut RowBatch, key: &[u8], stored: &[u8]) -> Result<()> {
        if !is_reference(stored) {
            batch.push(key, stored);
        } else if let Some(short) = shortened(batch, stored) {
            batch.push(key, short);
        } else {
            batch.push(key, &self.values.load(stored)?);
        }
        Ok(())
    }
}

/// The first bytes of the value that `stored` refers to, if they are enough for the batch's reader.
fn shortened<'s>(batch: &RowBatch, stored: &'s [u8]) -> Option<&'s [u8]> {
    let ((_, first_bytes), shorten) = (head_of(stored)?, batch.shorten.as_ref()?);
    first_bytes.get(..shorten(first_bytes)?)
}

/// Lays old versions and amendments over a batch, and cuts the batch before `end`.
fn merge(batch: &mut RowBatch, changes: &Amendments, end: &[u8]) {
    let mut current = std::mem::take(batch);
    batch.shorten = current.shorten.take();
    let mut changes = changes.iter().peekable();
    for (key, value) in current.rows().take_while(|(key, _)| *key < end) {
        let mut is_replaced = false;
        while let Some((changed, value)) = changes.next_if(|(changed, _)| changed[..] <= *key) {
            value.iter().for_each(|value| batch.push(changed, value));
            is_replaced = changed[..] == *key;
        }
        if !is_replaced {
            batch.push(key, value);
        }
    }
    for (changed, value) in changes {
        value.iter().for_each(|value| batch.push(changed, value));
    }
}
