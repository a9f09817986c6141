//! Writes many rows before their index entries, so that one request checks many unique keys.

use std::sync::Arc;

use bytes::Bytes;

use super::{KeyState, RowWriter, check_row, row_value, updated};
use crate::Value;
use crate::catalog::Index;
use crate::exec::entries::{self, Entry};
use crate::exec::write::{WRITE_LOCK, lock_of};
use crate::exec::{ExecCtx, capture, keys};
use kernel_base::branch::Command;
use kernel_base::error::{Error, Result};
use kernel_base::link::RowCopy;
use kernel_base::transaction::{Purpose, RowWrite, SlotKey};

/// A row before and after a merge. None where there is no row.
pub struct RowChange {
    pub old: Option<Vec<Value>>,
    pub new: Option<Vec<Value>>,
    /// The key of a locked row that begins with the stored form of `new`, and that form.
    pub source: Option<(Bytes, Bytes)>,
}

/// Gets a row that breaks a constraint. The writes go on if it returns no error.
type Violated<'v> = &'v mut dyn FnMut(&[Value], Error) -> Result<()>;

impl<'r> RowWriter<'r> {
    /// Stores checked and encoded rows, and then their entries. False if a key is taken.
    pub(in crate::exec) fn insert_encoded(
        self,
        keys: &[SlotKey],
        rows: &[Bytes],
        entries: &[Entry],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        // A hidden row id is new, and no other transaction's.
        let may_be_taken = !self.rules.table.hidden_row_id;
        if may_be_taken {
            ctx.store.announce(Purpose::Write, keys, &[])?;
        }
        entries::expect_entries(entries, ctx)?;
        let needs_whole_rows = self.needs().whole_rows;
        for ((key, slot), row) in keys.iter().zip(rows) {
            if may_be_taken && ctx.store.get_to_write(key, *slot)?.is_some() {
                return Ok(false);
            }
            self.store_row(key, *slot, row.clone(), KeyState::Free, ctx)?;
            if needs_whole_rows {
                self.report(None, Some(&self.rules.decode(row)?), ctx)?;
            } else {
                capture::write_uncaptured(self.rules, || *slot, ctx)?;
            }
        }
        for entry in entries {
            ctx.step()?;
            if entry.rival(ctx.store)?.is_some() {
                return Ok(false);
            }
            entry.put_new(ctx)?;
        }
        Ok(true)
    }

    /// The first half of a merge: deletes rows, and frees the unique values that rows give up.
    pub(in crate::exec) fn remove_merged(
        self,
        changes: &[RowChange],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let mut gone = Vec::new();
        let mut locks = Vec::new();
        for RowChange { old, new, .. } in changes {
            let Some(old) = old else { continue };
            ctx.step()?;
            let entries = self.entries_only_of(old, new.as_deref(), ctx)?;
            if new.is_none() || entries.iter().any(|(index, _)| index.unique) {
                locks.push(lock_of(&self.rules.table, old));
            }
            gone.extend(entries.into_iter().map(|(_, entry)| entry));
        }
        // A transaction may hold these keys for a child row.
        ctx.store.lock_rows(&locks, WRITE_LOCK)?;
        entries::expect_entries(&gone, ctx)?;
        for entry in &gone {
            ctx.write(&entry.key, entry.slot, RowWrite::Delete)?;
        }
        for change in changes {
            if let (Some(old), None) = (&change.old, &change.new) {
                self.erase_row(old, Command::Delete, ctx)?;
                self.report(Some(old), None, ctx)?;
            }
        }
        Ok(())
    }

    /// The second half. The merge checks policies after all rows, because one may read another.
    pub(in crate::exec) fn put_merged(
        self,
        changes: &[RowChange],
        violated: Violated<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let table = &self.rules.table;
        let mut added = Vec::new();
        let mut sources = Vec::new();
        for RowChange { old, new, source } in changes {
            let Some(new) = new else { continue };
            let old = old.as_deref();
            check_row(self.rules, new, ctx).or_else(|error| violated(new, error))?;
            let state = old.map_or(KeyState::Free, |old| updated(old, new));
            let key = keys::pooled_row_key(table, new);
            let slot = keys::slot_of(table, new);
            if let Some((source, value)) = source.clone() {
                self.admit(value.len(), state, ctx)?;
                let is_new = old.is_none();
                let copy = RowCopy {
                    value,
                    source,
                    is_new,
                };
                ctx.write(&key, slot, RowWrite::PutCopy(Arc::new(copy)))?;
            } else {
                self.store_row(&key, slot, row_value(table, new)?, state, ctx)?;
            }
            self.report(old, Some(new), ctx)?;
            for (index, entry) in self.entries_only_of(new, old, ctx)? {
                added.push(entry);
                sources.push((index, new));
            }
        }
        entries::expect_entries(&added, ctx)?;
        for (entry, (index, row)) in added.into_iter().zip(sources) {
            if entry.rival(ctx.store)?.is_some() {
                violated(
                    row,
                    entries::unique_key(self.rules, index, row, ctx)?.already_exists(),
                )?;
            }
            entry.put(ctx)?;
        }
        Ok(())
    }

    /// The index entries of `row` that `other` lacks.
    fn entries_only_of(
        self,
        row: &[Value],
        other: Option<&[Value]>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<(&'r Index, Entry)>> {
        let mut found = Vec::new();
        for index in self.rules.table.all_indexes() {
            let shared = match other {
                Some(other) => Entry::all(self.rules, index, other, ctx)?,
                None => Vec::new(),
            };
            let mut entries = Entry::all(self.rules, index, row, ctx)?;
            entries.retain(|entry| !entry.is_among(&shared));
            found.extend(entries.into_iter().map(|entry| (index, entry)));
        }
        Ok(found)
    }
}
