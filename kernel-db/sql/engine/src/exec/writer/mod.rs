//! The one way to write a row of a table.
//!
//! The binder decides once for each plan which rules apply, and puts them into [`RowRules`]. A
//! [`RowWriter`] applies them. Every row passes these steps, whichever executor has made it:
//!
//! | Step | Rules | Function |
//! |---|---|---|
//! | check | policies, type modifiers, NOT NULL, CHECK | `constraints.rs` |
//! | store | the step budget, disk space, the storage quota, a branch's signature | `store_row` |
//! | index | entries, and their uniqueness | `entries.rs` |
//! | report | foreign keys, provenance events, AFTER triggers | `report` |
//!
//! A statement with many rows first announces what their writes will lock (`claims.rs`). COPY and a
//! branch's merge store many rows before they index them (`batches.rs`). A compiled UPDATE decodes
//! only some columns, and evaluates its constraints in compiled form. [`RowWriter::needs`] says which
//! of these short cuts a plan allows.
//!
//! The plan fits each value to its column's modifier, and the writer only verifies that. A stored row
//! may already break a modifier. So the writer skips the values that an update keeps, and the rows
//! that only move in a merge or a rewrite.

mod batches;
mod claims;
mod constraints;
mod encoding;
mod space;

use std::sync::Arc;

use bytes::Bytes;

use super::entries::{self, Entry};
use super::policies::{self, Checked};
use super::violations::UniqueKey;
use super::{ExecCtx, capture, cost, foreign_keys, keys, row_bytes, triggers};
use crate::Value;
use crate::catalog::Table;
use crate::plan::{RowRules, is_identical};
pub(super) use batches::RowChange;
pub(super) use claims::{BATCH_ROWS, Claims, FEW_ROWS, is_about_a_row};
pub(super) use constraints::{check_modifiers, check_row, conflict_of, duplicate, generate};
pub(super) use encoding::{check_length, check_type, row_value, stored_row};
use kernel_base::branch::{Command, Writer};
use kernel_base::error::Result;
use kernel_base::transaction::{RowWrite, Slot, SplitRow, StoreMode};

/// See the module's documentation.
#[derive(Clone, Copy)]
pub struct RowWriter<'r> {
    rules: &'r RowRules,
}

/// What the rules of a plan need from the code that makes its rows.
pub(super) struct Needs {
    /// A rule looks at all columns of the old and the new row.
    pub whole_rows: bool,
    /// Only the general executor can run the plan.
    pub general_executor: bool,
    /// A row cannot be checked and encoded before its transaction runs.
    pub transaction: bool,
}

/// What the caller knows about the key of a row.
#[derive(Clone, Copy)]
pub(super) enum KeyState {
    Free,
    /// The write finds out, and has no effect if the key is taken.
    Unchecked,
    /// The row replaces any other unseen. No rule may need the old row.
    Irrelevant,
    /// The key has the row that is updated. The sizes are in bytes.
    Updated {
        old_size: u64,
        new_size: u64,
    },
}

/// An update that leaves the primary key alone, and has passed its constraints.
pub(super) struct Patch<'a> {
    pub key: &'a [u8],
    /// An overlay needs none.
    pub slot: Option<Slot>,
    /// None unless the rules need whole rows, or an index may change.
    pub old: Option<&'a [Value]>,
    /// Columns that nothing reads may be missing.
    pub new: &'a [Value],
    /// For each of `Table::all_indexes`, whether its entry may change.
    pub indexes: &'a [bool],
    pub old_size: usize,
    /// The stored form of the new row.
    pub value: Bytes,
}

impl<'r> RowWriter<'r> {
    #[inline]
    pub fn new(rules: &'r RowRules) -> Self {
        Self { rules }
    }

    pub(super) fn needs(self) -> Needs {
        // Without `..`, so that a new rule must be considered here.
        let RowRules {
            table,
            parents,
            children,
            triggers,
            policies,
            in_order,
            payer,
            types: _,
            modifiers: _,
            checks: _,
            computed: _,
            generated: _,
            reaches_far: _,
            changes_key: _,
            interleaves_search: _,
            writer: _,
            is_merged: _,
        } = self.rules;
        let has_hard_policies = policies.as_ref().is_some_and(|policies| {
            !policies.updated.is_empty()
                || !policies.conflicting.is_empty()
                || policies
                    .inserted
                    .iter()
                    .any(|check| check.condition.has_subquery())
        });
        let has_triggers = !triggers.is_empty();
        let has_links = !parents.is_empty() || !children.is_empty();
        Needs {
            whole_rows: has_links || has_triggers || table.capture.is_some(),
            general_executor: has_triggers || has_hard_policies || *in_order || payer.is_some(),
            transaction: has_triggers || policies.is_some() || table.is_view,
        }
    }

    /// Checks a row before INSERT looks for one in its way.
    #[inline]
    pub(super) fn check_new(self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        policies::check(self.rules, Checked::Inserted, row, ctx)?;
        check_modifiers(self.rules, row, |_| true)?;
        check_row(self.rules, row, ctx)
    }

    /// Writes a checked row whose values are free in all unique indexes. False if its key is taken.
    #[inline]
    pub(super) fn insert(
        self,
        row: &[Value],
        key: &[u8],
        state: KeyState,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        if !self.store_new(row, key, state, ctx)? {
            return Ok(false);
        }
        self.report(None, Some(row), ctx).map(|()| true)
    }

    /// Writes a row that only moves here, as in the rewrite of a table. Nothing is checked or
    /// reported.
    pub fn copy(self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let key = keys::pooled_row_key(&self.rules.table, row);
        self.store_new(row, &key, KeyState::Free, ctx).map(drop)
    }

    /// Writes `new` in the place of `old`, which the transaction has locked. Another primary key
    /// moves the row.
    pub(super) fn update(self, old: &[Value], new: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let rules = self.rules;
        let table = &rules.table;
        if table.is_view {
            return ctx.step();
        }
        triggers::check_untouched(rules, old, "updated", ctx)?;
        policies::check(rules, Checked::Updated, new, ctx)?;
        check_modifiers(rules, new, |at| !is_identical(&old[at], &new[at]))?;
        check_row(rules, new, ctx)?;
        let key = keys::pooled_row_key(table, new);
        let slot = keys::slot_of(table, new);
        let is_moved = is_moved(table, old, new);
        if is_moved && let Some(rival) = ctx.store.get_to_write(&key, slot)? {
            entries::check_rival_unread(rules, &rival, ctx)?;
            return Err(UniqueKey::primary(table, new).already_exists());
        }
        for index in table.all_indexes() {
            let is_changed = || index.columns.iter().any(|c| old[c.column] != new[c.column]);
            if is_moved || rules.computed(index).is_some() || is_changed() {
                entries::replace(rules, index, (old, new), ctx)?;
            }
        }
        if is_moved {
            self.erase_row(old, Command::Update, ctx)?;
        }
        self.store_row(&key, slot, row_value(table, new)?, updated(old, new), ctx)?;
        self.report(Some(old), Some(new), ctx)
    }

    /// As `update`, for the compiled executor.
    #[inline]
    pub(super) fn patch(self, patch: Patch<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let table = &self.rules.table;
        if let Some(old) = patch.old {
            let indexes = table.all_indexes().zip(patch.indexes);
            for (index, _) in indexes.filter(|(_, may_change)| **may_change) {
                entries::replace(self.rules, index, (old, patch.new), ctx)?;
            }
        }
        let state = KeyState::Updated {
            old_size: patch.old_size as u64,
            new_size: patch.value.len() as u64,
        };
        self.store_row(patch.key, patch.slot, patch.value, state, ctx)?;
        match patch.old {
            Some(old) => self.report(Some(old), Some(patch.new), ctx),
            None => capture::write_uncaptured(self.rules, || patch.slot, ctx),
        }
    }

    /// Deletes a row that the transaction has locked.
    pub(super) fn delete(self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let rules = self.rules;
        ctx.step()?;
        if rules.table.is_view {
            return Ok(());
        }
        triggers::check_untouched(rules, row, "deleted", ctx)?;
        self.erase_row(row, Command::Delete, ctx)?;
        for index in rules.table.all_indexes() {
            if index.is_inverted() {
                entries::exchange(rules, index, (Some(row), None), ctx)?;
            } else if let Some(entry) = Entry::of(rules, index, row, ctx)? {
                entry.hold(ctx)?;
                ctx.write(&entry.key, entry.slot, RowWrite::Delete)?;
                if ctx.committed.branch.is_some() {
                    entry.read_freed_values(ctx.store)?;
                }
            }
        }
        self.report(Some(row), None, ctx)
    }

    #[inline(always)]
    fn store_new(
        self,
        row: &[Value],
        key: &[u8],
        state: KeyState,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        let table = &self.rules.table;
        let slot = keys::slot_of(table, row);
        if matches!(state, KeyState::Irrelevant)
            && let Some(split) = encoding::split_row(table, row)?
        {
            self.store_split(key, slot, split, ctx)?;
        } else if !self.store_row(key, slot, row_value(table, row)?, state, ctx)? {
            return Ok(false);
        }
        for index in table.all_indexes() {
            entries::put_new(self.rules, index, row, ctx)?;
        }
        Ok(true)
    }

    /// Passes a row to the store. False if its key was unchecked, and is taken.
    #[inline(always)]
    fn store_row(
        self,
        key: &[u8],
        slot: Option<Slot>,
        value: Bytes,
        state: KeyState,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        self.admit(value.len(), state, ctx)?;
        let write = match state {
            KeyState::Unchecked => return ctx.insert(key, value, slot),
            KeyState::Free => RowWrite::PutNew(value),
            KeyState::Irrelevant | KeyState::Updated { .. } => RowWrite::Put(value),
        };
        ctx.write(key, slot, write).map(|()| true)
    }

    /// Pays for a row of so many bytes, and signs it.
    #[inline(always)]
    fn admit(self, length: usize, state: KeyState, ctx: &mut ExecCtx<'_>) -> Result<()> {
        ctx.steps(1 + cost::of_row(length))?;
        if let KeyState::Updated { old_size, new_size } = state {
            space::admit_update(self.rules, old_size, new_size, ctx)?;
            self.sign(Command::Update, ctx);
        } else {
            space::admit_insert(self.rules, length as u64, ctx)?;
            self.sign(Command::Insert, ctx);
        }
        Ok(())
    }

    /// As `store_row`, for a key whose old row is irrelevant.
    fn store_split(
        self,
        key: &[u8],
        slot: Option<Slot>,
        row: SplitRow,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        self.admit(row.length(), KeyState::Irrelevant, ctx)?;
        ctx.write(key, slot, RowWrite::PutSplit(Arc::new(row)))
    }

    #[inline(always)]
    fn erase_row(self, row: &[Value], command: Command, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let table = &self.rules.table;
        self.sign(command, ctx);
        let key = keys::pooled_row_key(table, row);
        ctx.write(&key, keys::slot_of(table, row), RowWrite::Delete)
    }

    /// In a branch, tells the store with which rights the next row is written.
    #[inline]
    fn sign(self, command: Command, ctx: &mut ExecCtx<'_>) {
        if ctx.committed.branch.is_none() {
            return;
        }
        let writer = match self.rules.writer {
            writer if writer.command == Command::Truncate || self.rules.is_merged => writer,
            writer => Writer { command, ..writer },
        };
        ctx.store.set(StoreMode::WriteAs(writer));
    }

    /// Queues what reacts to a written row when its statement ends.
    #[inline(always)]
    fn report(
        self,
        old: Option<&[Value]>,
        new: Option<&[Value]>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        if !self.rules.parents.is_empty() || !self.rules.children.is_empty() {
            foreign_keys::note(self.rules, old, new, ctx);
        }
        capture::write(self.rules, old, new, ctx)?;
        triggers::after_row(self.rules, old, new, ctx)
    }
}

/// True if an update gives its row another primary key.
#[inline]
fn is_moved(table: &Table, old: &[Value], new: &[Value]) -> bool {
    table.primary_key.iter().any(|at| old[*at] != new[*at])
        && keys::pooled_row_key(table, old)[..] != keys::pooled_row_key(table, new)[..]
}

fn updated(old: &[Value], new: &[Value]) -> KeyState {
    KeyState::Updated {
        old_size: row_bytes(old),
        new_size: row_bytes(new),
    }
}
