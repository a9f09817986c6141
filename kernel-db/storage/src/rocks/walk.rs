//! Walks the current rows of a range: those of RocksDB, and over them the recent changes.
//!
//! All scans use this walk. It divides its range into the stretches between the known
//! [gaps](crate::gaps), and records the gaps that it finds in them.
//!
//! RocksDB does not count the deleted rows that it passes, but it can give up after some. The walk
//! then repeats the step without that limit, and knows that a gap is near.

use std::cmp::Ordering;

use rocksdb::{DBRawIterator, ReadOptions};

use super::RocksState;
use super::keys::{be_u64, current_bounds};
use super::rows::has_given_up;
use crate::gaps::successor;
use crate::recent::Recent;
use crate::recent_rows::CurrentRow;
use crate::sorted_run::RunRow;
use kernel_base::error::Result;

/// A walk's first gap needs this many deleted rows.
const DELETED_ROWS_MIN: u64 = if cfg!(test) { 1 } else { 48 };
/// Each further gap needs twice as many, up to this number. Short gaps pay only at the head of a
/// queue, and many of them would crowd out the long ones.
const DELETED_ROWS_MAX: u64 = 1024;
/// Recent rows may lie between RocksDB's deleted ones. After this many of them without a gap
/// before them, a walk stops looking there.
const MISSES_MAX: u32 = 8;

/// A walk ends, at the latest, with this many rows that were written up to `ts`.
#[derive(Clone, Copy)]
pub(super) struct Page {
    pub rows: usize,
    pub ts: u64,
}

pub(super) struct Walk<'a> {
    state: &'a RocksState,
    recent: &'a Recent,
    /// The part of the range that follows the last row.
    from: Vec<u8>,
    to: Vec<u8>,
    reverse: bool,
    page: Option<Page>,
    /// The deleted rows that make the next gap.
    patience: u64,
    /// RocksDB has given up, and now goes on to its next row without a limit.
    is_near_gap: bool,
    misses: u32,
}

/// Why the walk of a stretch has ended.
enum Halt {
    /// The visitor needs no more rows.
    Satisfied,
    AtEdge,
    /// The walk goes on with new iterators.
    Reopen,
}

impl<'a> Walk<'a> {
    /// The caller locks `recent` first, so the iterators see what a flush has taken out of it.
    pub fn new(
        state: &'a RocksState,
        recent: &'a Recent,
        (from, to): (&[u8], &[u8]),
        reverse: bool,
        page: Option<Page>,
    ) -> Self {
        Self {
            state,
            recent,
            from: from.to_vec(),
            to: to.to_vec(),
            reverse,
            page,
            patience: DELETED_ROWS_MIN,
            is_near_gap: false,
            misses: 0,
        }
    }

    /// Visits the rows until `visit` returns false. It also gets some of the recent deletions, and
    /// may get those twice.
    pub fn run(mut self, mut visit: impl FnMut(CurrentRow<'_>) -> Result<bool>) -> Result<()> {
        loop {
            let gaps = self.recent.gaps();
            gaps.skip(&mut self.from, &mut self.to, self.reverse);
            if self.from >= self.to {
                return Ok(());
            }
            let edge = gaps.next_edge(&self.from, &self.to, self.reverse);
            drop(gaps);
            match (self.walk_stretch(edge.as_deref(), &mut visit)?, edge) {
                (Halt::Satisfied, _) | (Halt::AtEdge, None) => return Ok(()),
                (Halt::AtEdge, Some(edge)) => {
                    *self.near_end() = edge;
                    self.is_near_gap = false;
                }
                (Halt::Reopen, _) => {}
            }
        }
    }

    /// Walks up to the `edge` of the next known gap, or to the end of the range.
    fn walk_stretch(
        &mut self,
        edge: Option<&[u8]>,
        visit: &mut impl FnMut(CurrentRow<'_>) -> Result<bool>,
    ) -> Result<Halt> {
        let (from, to) = self.up_to(edge);
        let changes: &'a Recent = self.recent;
        let mut recent = changes.range(from, to, self.reverse).peekable();
        // A row that was written into a gap needs no iterator.
        if matches!(to.strip_prefix(from), Some([0]))
            && let Some(row) = recent.next()
        {
            return Ok(if visit(row)? {
                Halt::AtEdge
            } else {
                Halt::Satisfied
            });
        }
        let mut stored = self.open(from, to);
        let mut deleted = 0;
        loop {
            let head = head_of(&stored)?;
            if head.is_none() && has_given_up(&stored)? {
                self.is_near_gap = true;
                self.grow_patience();
                return Ok(Halt::Reopen);
            }
            let order = match (head, recent.peek()) {
                (_, None) => Ordering::Less,
                (None, _) => Ordering::Greater,
                (Some(head), Some(row)) if self.reverse => row.key().cmp(head.key()),
                (Some(head), Some(row)) => head.key().cmp(row.key()),
            };
            // A recent row shadows the stored one of the same key.
            let Some(row) = recent.next_if(|_| order.is_ge()).or(head) else {
                self.record_if_gap(edge, deleted, true)?;
                return Ok(Halt::AtEdge);
            };
            let wants_more = visit(row)?;
            let is_deletion = row.version().is_none();
            if is_deletion && wants_more {
                deleted += 1;
            } else {
                self.pass(row.key(), std::mem::take(&mut deleted), order.is_le())?;
            }
            if !wants_more {
                return Ok(Halt::Satisfied);
            } else if order.is_gt() {
                continue;
            } else if self.is_near_gap && !is_deletion {
                self.is_near_gap = false;
                return Ok(Halt::Reopen);
            }
            if self.reverse {
                stored.prev();
            } else {
                stored.next();
            }
        }
    }

    /// An iterator at the first stored row of `from..to`.
    fn open(&self, from: &[u8], to: &[u8]) -> DBRawIterator<'a> {
        let mut options = self.stored_bounds(from, to);
        if !self.is_near_gap {
            options.set_max_skippable_internal_keys(self.patience);
        }
        let mut stored = self.state.db.raw_iterator_opt(options);
        if self.reverse {
            stored.seek_to_last();
        } else {
            stored.seek_to_first();
        }
        stored
    }

    /// Leaves out the stored rows behind a whole page of recent ones. RocksDB would look for its next
    /// row over all that is deleted, and for each page again.
    fn stored_bounds(&self, from: &[u8], to: &[u8]) -> ReadOptions {
        let last = self.page.and_then(|page| {
            let counts = |row: &CurrentRow<'_>| row.version().is_some_and(|(ts, _)| ts <= page.ts);
            // More than so many that are gone are not worth a walk of their own.
            let rows = self.recent.range(from, to, self.reverse);
            let rows = rows.take(page.rows.saturating_mul(2));
            rows.filter(counts).nth(page.rows - 1)
        });
        match last {
            Some(last) if self.reverse => current_bounds(last.key(), to),
            Some(last) => current_bounds(from, last.key()),
            None => current_bounds(from, to),
        }
    }

    /// Moves past `key`, which follows this many recent deletions.
    #[inline]
    fn pass(&mut self, key: &[u8], deleted: u64, is_stored: bool) -> Result<()> {
        let reverse = self.reverse;
        if self.is_near_gap || deleted >= self.patience {
            let edge = if reverse {
                successor(key)
            } else {
                key.to_vec()
            };
            self.record_if_gap(Some(&edge), deleted, is_stored)?;
        }
        let near_end = self.near_end();
        key.clone_into(near_end);
        near_end.extend((!reverse).then_some(0));
        Ok(())
    }

    /// Records the range up to `edge`, which has no row, if it has many deleted ones. `is_last`:
    /// RocksDB's iterator is no further than that.
    fn record_if_gap(&mut self, edge: Option<&[u8]>, deleted: u64, is_last: bool) -> Result<()> {
        if deleted >= self.patience {
            self.grow_patience();
        } else if !self.is_near_gap || (!is_last && self.misses >= MISSES_MAX) {
            return Ok(());
        } else if !self.has_stored_deletions(edge)? {
            self.misses += 1;
            return Ok(());
        }
        let (from, to) = self.up_to(edge);
        self.recent.gaps().add(from.to_vec(), to.to_vec());
        self.state.reclaim.note_gap();
        Ok(())
    }

    fn has_stored_deletions(&self, edge: Option<&[u8]>) -> Result<bool> {
        let (from, to) = self.up_to(edge);
        if from >= to {
            return Ok(false);
        }
        let mut options = current_bounds(from, to);
        options.set_max_skippable_internal_keys(DELETED_ROWS_MIN);
        let mut stored = self.state.db.raw_iterator_opt(options);
        stored.seek_to_first();
        // Recent deletions hide these rows, and they are fewer than `patience`.
        while stored.valid() {
            stored.next();
        }
        has_given_up(&stored)
    }

    fn grow_patience(&mut self) {
        self.patience = (2 * self.patience).min(DELETED_ROWS_MAX);
    }

    fn near_end(&mut self) -> &mut Vec<u8> {
        if self.reverse {
            &mut self.to
        } else {
            &mut self.from
        }
    }

    /// The rest of the range, as far as `edge`.
    fn up_to<'k>(&'k self, edge: Option<&'k [u8]>) -> (&'k [u8], &'k [u8]) {
        match edge {
            Some(edge) if self.reverse => (edge, &self.to),
            Some(edge) => (&self.from, edge),
            None => (&self.from, &self.to),
        }
    }
}

#[inline]
fn head_of<'i>(stored: &'i DBRawIterator<'_>) -> Result<Option<CurrentRow<'i>>> {
    let Some((key, row)) = stored.item() else {
        return Ok(None);
    };
    Ok(Some(CurrentRow::Stored(RunRow {
        key: &key[1..],
        ts: be_u64(row, 0)?,
        value: Some(&row[8..]),
    })))
}
