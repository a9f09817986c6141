//! Writes rows in batches, so that a batch costs a few requests instead of some for each row.
//!
//! At a gateway, the write of a row locks its new primary key and the unique values that it takes
//! or frees. [`Claims`] announces those of many rows to the store, which fetches them together.
//! The caller then writes the rows one by one, and each write finds its locks in the store's cache.
//! Errors, triggers and RETURNING therefore keep their order. A claim that was not announced only
//! costs a request.

use super::constraints::conflict_targets;
use super::{RowWriter, is_moved};
use crate::Value;
use crate::catalog::Index;
use crate::exec::entries::{self, Entry};
use crate::exec::heads::{self, Fields};
use crate::exec::write::{lock_of, update_lock};
use crate::exec::{ExecCtx, keys, row_bytes};
use crate::plan::{Conflict, ConflictAction, ConflictTarget, RowRules};
use kernel_base::error::{Class, Error, Result};
use kernel_base::transaction::{Property, Purpose, SlotKey};

/// The most rows of a batch.
pub(in crate::exec) const BATCH_ROWS: usize = 4096;
/// The most bytes of the rows that are computed before the first of them is written.
const BATCH_BYTES: u64 = 4 << 20;
/// A statement with up to so many rows runs no trigger and no volatile function ahead of an
/// earlier row's checks.
pub(in crate::exec) const FEW_ROWS: usize = 16;

type Row = Vec<Value>;

/// What the writes of some rows will lock.
pub(in crate::exec) struct Claims<'r> {
    rules: &'r RowRules,
    keys: Vec<SlotKey>,
    /// What the writes need of a row that has one of the keys.
    fields: Fields,
    taken: Vec<Entry>,
    freed: Vec<Entry>,
}

impl<'r> Claims<'r> {
    pub fn new(rules: &'r RowRules, fields: Fields) -> Self {
        Self {
            rules,
            keys: Vec::new(),
            fields,
            taken: Vec::new(),
            freed: Vec::new(),
        }
    }

    /// Adds the claims of a write. An insert has no `old` row, and a delete has no `new` row.
    pub fn add(
        &mut self,
        old: Option<&[Value]>,
        new: Option<&[Value]>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let rules = self.rules;
        let table = &rules.table;
        // A hidden row id is new, and no other transaction's.
        if let Some(new) = new.filter(|_| !table.hidden_row_id)
            && old.is_none_or(|old| is_moved(table, old, new))
        {
            self.keys.push(lock_of(table, new));
        }
        for index in table.indexes.iter().filter(|index| index.unique) {
            let before = self.entry(index, old, ctx)?;
            let after = self.entry(index, new, ctx)?;
            if before.as_ref().map(Entry::prefix) != after.as_ref().map(Entry::prefix) {
                self.freed.extend(before);
                self.taken.extend(after);
            }
        }
        Ok(())
    }

    /// Adds rows that the writes will read.
    pub fn add_rows(&mut self, keys: &[SlotKey]) {
        self.keys.extend_from_slice(keys);
    }

    /// Locks all claims, and fetches the rows and entries that are in their way.
    pub fn announce(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        heads::accepting(self.fields, ctx, |ctx| {
            ctx.store.announce(Purpose::Write, &self.keys, &[])
        })?;
        entries::expect_entries(&self.taken, ctx)?;
        entries::announce_holds(&self.freed, ctx)
    }

    /// After [`Self::announce`] for the inserts of `rows`, fetches and locks the stored rows that
    /// ON CONFLICT will find.
    pub fn announce_conflicts(
        mut self,
        rows: &[Row],
        conflict: &Conflict,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let rules = self.rules;
        let updates = matches!(conflict.action, ConflictAction::Update { .. });
        let locks_again = updates && (rules.changes_key || ctx.store.has(Property::SeesOneMoment));
        if self.taken.is_empty() && !locks_again {
            return Ok(());
        }
        let mut found = Vec::new();
        for row in rows {
            found.extend(self.key_in_the_way(row, conflict, ctx)?);
        }
        if locks_again {
            ctx.store.lock_rows(&found, update_lock(rules))?;
        }
        // A row that a unique index leads to is read whole.
        self.fields = self.fields.filter(|_| self.taken.is_empty());
        self.add_rows(&found);
        self.announce(ctx)?;
        if !updates || !rules.changes_key || self.taken.is_empty() {
            return Ok(());
        }
        let mut replaced = Self::new(rules, None);
        for (key, slot) in &found {
            if let Some(stored) = ctx.store.get_to_write(key, *slot)? {
                replaced.add(Some(&rules.decode(&stored)?), None, ctx)?;
            }
        }
        entries::announce_holds(&replaced.freed, ctx)
    }

    /// The key of the row that `conflict_of` will return.
    fn key_in_the_way(
        &self,
        row: &[Value],
        conflict: &Conflict,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<SlotKey>> {
        let table = &self.rules.table;
        for target in conflict_targets(table, Some(conflict)) {
            let ConflictTarget::Index(position) = target else {
                let (key, slot) = lock_of(table, row);
                let read = |ctx: &mut ExecCtx<'_>| ctx.store.get_to_write(&key, slot);
                if heads::accepting(self.fields, ctx, read)?.is_some() {
                    return Ok(Some((key, slot)));
                }
                continue;
            };
            let index = &table.indexes[position];
            if !index.is_deferrable()
                && let Some(entry) = self.entry(index, Some(row), ctx)?
                && let Some((key, value)) = entry.rival(ctx.store)?
            {
                let key = keys::row_key_of_entry(table.id, &key, &value)?;
                return Ok(Some((key.to_vec().into(), keys::slot_of_key(table, &key))));
            }
        }
        Ok(None)
    }

    /// None also if the index's expression fails. The row's write reports that in its turn.
    fn entry(
        &self,
        index: &Index,
        row: Option<&[Value]>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Entry>> {
        let Some(row) = row else { return Ok(None) };
        match Entry::compute(self.rules, index, row, ctx) {
            Err(error) if is_about_a_row(&error) => {
                ctx.raised = false;
                Ok(None)
            }
            entry => entry,
        }
    }
}

/// False for an error that stops the whole run, such as a cancel or a lost leader.
pub(in crate::exec) fn is_about_a_row(error: &Error) -> bool {
    error.class() == Class::Request && error.sqlstate() != sqlstate::QUERY_CANCELED
}

impl RowWriter<'_> {
    /// True if deletes lock more than their rows.
    pub(in crate::exec) fn deletes_have_claims(self, ctx: &ExecCtx<'_>) -> bool {
        let mut indexes = self.rules.table.indexes.iter();
        ctx.store.kind().takes_locks() && indexes.any(|index| index.unique)
    }

    /// True if the updates of a statement may lock more than their rows.
    pub(in crate::exec) fn updates_have_claims(self, ctx: &ExecCtx<'_>) -> bool {
        let rules = self.rules;
        let is_computed_key = |index: &Index| index.unique && rules.computed(index).is_some();
        ctx.store.kind().takes_locks()
            && !rules.table.is_view
            && (rules.changes_key || rules.table.indexes.iter().any(is_computed_key))
    }

    /// After a BEFORE trigger, a write reads its row again to see whether the trigger has changed it.
    fn announce_rereads(self, rows: &[Row], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let table = &self.rules.table;
        if rows.len() < 2
            || !self.rules.has_before_trigger()
            || table.is_view
            || !ctx.store.kind().takes_locks()
        {
            return Ok(());
        }
        let keys: Vec<_> = rows.iter().map(|row| lock_of(table, row)).collect();
        ctx.store.announce(Purpose::Write, &keys, &[])
    }

    /// Announces the claims of deleting `rows`.
    pub(in crate::exec) fn announce_deletes(
        self,
        rows: &[Row],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        self.announce_rereads(rows, ctx)?;
        if rows.len() < 2 || !self.deletes_have_claims(ctx) {
            return Ok(());
        }
        let mut claims = Claims::new(self.rules, None);
        for row in rows {
            claims.add(Some(row), None, ctx)?;
        }
        claims.announce(ctx)
    }

    /// Deletes a batch of rows that the transaction has locked.
    pub(in crate::exec) fn delete_all(self, rows: &[Row], ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.announce_deletes(rows, ctx)?;
        rows.iter().try_for_each(|row| self.delete(row, ctx))
    }

    /// Passes each of `rows` to `write`, with the new row that `compute` makes of it. With
    /// `looks_ahead`, it computes a batch and announces its claims before it writes any of it. An
    /// error of `compute` then waits until the earlier rows are written.
    #[inline]
    pub(in crate::exec) fn update_all<'c>(
        self,
        rows: Vec<Row>,
        looks_ahead: bool,
        ctx: &mut ExecCtx<'c>,
        mut compute: impl FnMut(&mut ExecCtx<'c>, &mut Row) -> Result<Row>,
        mut write: impl FnMut(&mut ExecCtx<'c>, Row, Row) -> Result<()>,
    ) -> Result<()> {
        self.announce_rereads(&rows, ctx)?;
        if !looks_ahead || rows.len() < 2 || !self.updates_have_claims(ctx) {
            return rows.into_iter().try_for_each(|mut old| {
                let new = compute(ctx, &mut old)?;
                write(ctx, old, new)
            });
        }
        let mut rows = rows.into_iter();
        while rows.len() > 0 {
            let mut claims = Claims::new(self.rules, None);
            let mut batch = Vec::new();
            let mut bytes = 0;
            let mut failure = None;
            for mut old in rows.by_ref().take(BATCH_ROWS) {
                let new = match compute(ctx, &mut old) {
                    Err(error) if is_about_a_row(&error) => {
                        failure = Some((error, std::mem::take(&mut ctx.raised)));
                        break;
                    }
                    new => new?,
                };
                claims.add(Some(&old), Some(&new), ctx)?;
                bytes += row_bytes(&new);
                batch.push((old, new));
                if bytes >= BATCH_BYTES {
                    break;
                }
            }
            claims.announce(ctx)?;
            for (old, new) in batch {
                write(ctx, old, new)?;
            }
            if let Some((error, is_raised)) = failure {
                ctx.raised = is_raised;
                return Err(error);
            }
        }
        Ok(())
    }
}
