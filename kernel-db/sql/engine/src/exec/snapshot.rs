//! Statement snapshots: the tables as they were when a statement began.
//!
//! Stores show a transaction all its writes. A statement that reads a table after a write to it
//! therefore keeps the earlier value of each key that it, or a function that it calls, writes.
//! `plan/visibility.rs` chooses these statements and tables. Scans read through the kept values.
//! Constraints and volatile functions read the current rows. A stable function shares the snapshot
//! of the statement that calls it. A cursor keeps a snapshot for as long as it is open.

use std::ops::Bound;

use bytes::Bytes;
use rpds::RedBlackTreeMapSync;

use super::cursor::WrittenRows;
use super::{ExecCtx, Seldom, triggers};
use crate::plan::Tables;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Purpose, RowWrite, Scan, Slot};

type Row = (Bytes, Bytes);

/// Of a kept key, beside its bytes.
const KEY_OVERHEAD: usize = 64;
/// Rows that a scan requests at once while it skips the statement's writes.
const SKIPPED_ROWS_MAX: usize = 1024;

#[derive(Clone, Debug)]
struct Written {
    /// None for a key that was absent.
    before: Option<Bytes>,
    /// The statement itself has written the key, and not only a function that it called.
    is_own: bool,
}

/// The snapshot of one statement. A clone is cheap, because COPY keeps one between its batches.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    written: RedBlackTreeMapSync<Bytes, Written>,
    /// The tables whose writes are recorded from now on.
    tables: Tables,
    /// The call depth of its statement.
    depth: u32,
    bytes: u64,
    /// The statement has read the RETURNING rows of a WITH query.
    has_read_returning: bool,
    has_callee_writes: bool,
}

/// The snapshots of the running statement and of the statements that have called it.
#[derive(Default)]
pub(super) struct Snapshots {
    open: Seldom<Snapshot>,
    /// The position in `open` of the one that scans read. None: they read the current rows.
    pub view: Option<usize>,
    /// Of the loops that have read their rows ahead, innermost last.
    pub watched: Seldom<WrittenRows>,
}

impl Snapshot {
    pub fn depth(&self) -> u32 {
        self.depth
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn covers(&self, key: &[u8]) -> bool {
        let table = key.first_chunk().copied().map(u32::from_be_bytes);
        table.is_some_and(|table| self.tables.contains(table))
    }

    fn lacks(&self, key: &[u8]) -> bool {
        self.covers(key) && !self.written.contains_key(key)
    }

    /// `before` counts only if this is the key's first write.
    fn record(&mut self, key: &[u8], before: Option<&Bytes>, is_own: bool) {
        let before = match self.written.get(key) {
            Some(known) if known.is_own || !is_own => return,
            Some(known) => known.before.clone(),
            None => {
                self.bytes += (KEY_OVERHEAD + key.len() + before.map_or(0, Bytes::len)) as u64;
                before.cloned()
            }
        };
        self.has_callee_writes |= !is_own;
        let key = Bytes::copy_from_slice(key);
        self.written.insert_mut(key, Written { before, is_own });
    }
}

fn too_large(bytes_max: u64) -> Error {
    let message = format!(
        "a statement that reads a table while it writes it has replaced more than {bytes_max} bytes"
    );
    Error::limit_exceeded(message).hint(
        "change fewer rows in one statement, or raise result_bytes_max in the node's configuration",
    )
}

impl<'c> ExecCtx<'c> {
    #[inline]
    pub(crate) fn has_snapshots(&self) -> bool {
        !self.snapshots.open.is_empty()
    }

    /// Runs a statement with a snapshot of `tables`, or with that of its stable function's caller.
    pub(crate) fn with_snapshot<T>(
        &mut self,
        tables: Option<&Tables>,
        changes_rows: bool,
        run: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
    ) -> Result<T> {
        if changes_rows {
            // A function that writes needs the current rows, even if it is declared STABLE.
            self.snapshots.view = None;
        }
        let Some(tables) = tables.filter(|_| self.snapshots.view.is_none()) else {
            return run(self);
        };
        let earlier = triggers::copying(self).map(|copy| std::mem::take(&mut copy.snapshot));
        self.snapshots.view = Some(self.snapshots.open.len());
        self.snapshots.open.push(Snapshot {
            tables: tables.clone(),
            depth: self.depth,
            ..earlier.unwrap_or_default()
        });
        let result = run(self);
        self.snapshots.view = None;
        if let Some(snapshot) = self.snapshots.open.pop()
            && let Some(copy) = triggers::copying(self)
        {
            copy.snapshot = snapshot;
        }
        result
    }

    /// The snapshot of a cursor that opens now. In a stable function it continues the caller's.
    pub(super) fn cursor_snapshot(&self, tables: Tables) -> Snapshot {
        Snapshot {
            tables,
            depth: self.depth,
            ..self.snapshot().cloned().unwrap_or_default()
        }
    }

    /// Runs a part of a cursor's query.
    pub(super) fn in_cursor_snapshot<T>(
        &mut self,
        snapshot: Snapshot,
        run: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
    ) -> Result<T> {
        let view = self.snapshots.view.replace(self.snapshots.open.len());
        self.snapshots.open.push(Snapshot {
            bytes: 0,
            ..snapshot
        });
        let result = run(self);
        self.snapshots.open.pop();
        self.snapshots.view = view;
        result
    }

    /// PostgreSQL runs a WITH query that writes when its rows are first read. Locks that come
    /// earlier do not meet its writes.
    pub(super) fn note_read_of_returning(&mut self) {
        if let Some(view) = self.snapshots.view
            && let Some(snapshot) = self.snapshots.open.get_mut(view)
        {
            snapshot.has_read_returning = true;
        }
    }

    /// False if [`Self::is_hidden_from_locks`] holds for no key, also after a read of RETURNING.
    pub(super) fn hides_rows_from_locks(&self) -> bool {
        self.snapshot()
            .is_some_and(|snapshot| snapshot.has_callee_writes || !snapshot.written.is_empty())
    }

    /// Whether a locking clause leaves out the row, because its transaction has changed it since
    /// the snapshot.
    pub(super) fn is_hidden_from_locks(&self, key: &[u8]) -> bool {
        self.snapshot().is_some_and(|snapshot| {
            let written = snapshot.written.get(key);
            written.is_some_and(|written| snapshot.has_read_returning || !written.is_own)
        })
    }

    #[inline]
    fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshots.open.get(self.snapshots.view?)
    }

    /// The tables whose writes the running statement's snapshot records.
    pub(super) fn snapshot_tables(&mut self) -> Result<&mut Tables> {
        let own = self
            .snapshots
            .view
            .and_then(|view| self.snapshots.open.get_mut(view));
        let own = own.ok_or_else(|| Error::internal("a statement has no snapshot"))?;
        Ok(&mut own.tables)
    }

    /// `Store::write` for rows and index entries.
    #[inline]
    pub(super) fn write(&mut self, key: &[u8], slot: Option<Slot>, write: RowWrite) -> Result<()> {
        self.before_write(key, slot, write.is_new())?;
        self.store.write(key, slot, write)
    }

    /// `Store::insert` for rows.
    #[inline]
    pub(super) fn insert(&mut self, key: &[u8], value: Bytes, slot: Option<Slot>) -> Result<bool> {
        let is_free = self.store.insert(key, value, slot)?;
        if is_free {
            self.before_write(key, slot, true)?;
        }
        Ok(is_free)
    }

    /// `is_new`: the key is known to be absent.
    #[inline]
    fn before_write(&mut self, key: &[u8], slot: Option<Slot>, is_new: bool) -> Result<()> {
        if self.has_snapshots() || self.state.cursors.is_some() {
            self.record_write(key, slot, is_new)?;
        }
        if !is_new {
            for written in self.snapshots.watched.iter_mut() {
                written.note(key);
            }
        }
        Ok(())
    }

    #[cold]
    fn record_write(&mut self, key: &[u8], slot: Option<Slot>, is_new: bool) -> Result<()> {
        let of_cursors = self.state.cursors.iter().flat_map(|all| all.snapshots());
        let all = self.snapshots.open.iter().chain(of_cursors);
        let innermost = all.filter(|own| own.lacks(key)).map(|own| own.depth).max();
        let mut before = None;
        if let Some(depth) = innermost.filter(|_| !is_new) {
            let intent = self.store.will_lock(None);
            // The replay of a recorded call repeats only the snapshots inside that call.
            let found = if depth > 0 {
                self.store.get(key, slot)
            } else {
                self.store.get_for(Purpose::Unrecorded, key, slot)
            };
            self.store.will_lock(intent);
            before = found?;
        }
        // The transaction's own bound on its writes limits these.
        let of_cursors = self.state.cursors.iter_mut();
        for snapshot in of_cursors.flat_map(|all| all.snapshots_mut()) {
            if snapshot.covers(key) {
                snapshot.record(key, before.as_ref(), false);
            }
        }
        let bytes_max = self.env.budget.result_bytes_max();
        for snapshot in self.snapshots.open.iter_mut().filter(|own| own.covers(key)) {
            let is_own = snapshot.depth == self.depth;
            snapshot.record(key, before.as_ref(), is_own);
            if snapshot.bytes > bytes_max {
                return Err(too_large(bytes_max));
            }
        }
        Ok(())
    }

    /// Whether scans may show other rows than the current ones.
    #[inline]
    pub(super) fn has_earlier_writes(&self) -> bool {
        self.snapshot().is_some_and(|own| !own.written.is_empty())
    }

    /// Whether the statement itself has written a key of its snapshot.
    pub(super) fn was_written(&self, key: &[u8]) -> bool {
        let written = self.snapshot().and_then(|own| own.written.get(key));
        written.is_some_and(|written| written.is_own)
    }

    /// Whether only a function or a trigger has written a key of the statement's snapshot.
    pub(super) fn was_written_by_callee(&self, key: &[u8]) -> bool {
        let written = self.snapshot().and_then(|own| own.written.get(key));
        written.is_some_and(|written| !written.is_own)
    }

    /// `Store::get` in the statement's snapshot.
    #[inline]
    pub(super) fn read(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        match self.snapshot().and_then(|own| own.written.get(key)) {
            Some(written) => Ok(written.before.clone()),
            None => self.store.get(key, slot),
        }
    }

    /// `Store::scan` into an empty `out`, in the statement's snapshot.
    #[inline]
    pub(super) fn read_range(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        if self.has_earlier_writes() {
            return self.read_merged(scan, out);
        }
        self.store.scan(scan, out)
    }

    fn read_merged(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        let written = self.snapshot().map(|own| own.written.clone());
        let written = written.unwrap_or_default();
        let (mut from, mut to) = (scan.from.to_vec(), scan.to.to_vec());
        let mut limit = scan.limit;
        while out.len() < scan.limit && from < to {
            let mut current = Vec::new();
            let piece = Scan {
                from: &from,
                to: &to,
                limit,
                ..scan
            };
            self.store.scan(piece, &mut current)?;
            self.steps(current.len() as u64)?;
            // A full piece says nothing about the keys behind its last one.
            let (mut low, mut high) = (from.clone(), to.clone());
            match current.last().filter(|_| current.len() >= limit) {
                Some((last, _)) if scan.reverse => low = last.to_vec(),
                Some((last, _)) => high = [&last[..], &[0]].concat(),
                None => {}
            }
            current.retain(|(key, _)| !written.contains_key(key));
            let bounds = (Bound::Included(&low[..]), Bound::Excluded(&high[..]));
            let earlier = written.range::<[u8], _>(bounds);
            let earlier = earlier.filter_map(|(key, own)| Some((key.clone(), own.before.clone()?)));
            if scan.reverse {
                current.extend(earlier.rev().take(scan.limit));
                current.sort_by(|a, b| b.0.cmp(&a.0));
                to = low;
            } else {
                current.extend(earlier.take(scan.limit));
                current.sort_by(|a, b| a.0.cmp(&b.0));
                from = high;
            }
            out.extend(current);
            limit = limit.saturating_mul(4).min(SKIPPED_ROWS_MAX).max(limit);
        }
        out.truncate(scan.limit);
        Ok(())
    }
}
