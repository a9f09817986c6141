//! Checks the unique keys of inserted rows after the rows are written.
//!
//! In row order, or with a BEFORE trigger, an INSERT writes each row before it knows the next one. At
//! a gateway, a check of each row's keys would cost one request a row. The statement therefore writes
//! the row unchecked, and later locks and checks the keys of many rows in one request. A key that is
//! taken gives the error that its row would have given.

use bytes::Bytes;

use super::entries::{self, Entry};
use super::writer::{BATCH_ROWS, conflict_of, duplicate};
use super::{ExecCtx, keys};
use crate::catalog::Index;
use crate::plan::RowRules;
use crate::{Value, codec};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::NewKey;

/// The bytes of rows after which the keys are checked.
const BYTES_MAX: usize = 4 << 20;

pub(super) struct LateChecks {
    /// The store's savepoint before the statement's first write.
    start: usize,
    keys: Vec<NewKey>,
    /// For each key, the position of its row.
    owners: Vec<usize>,
    rows: Vec<Vec<Value>>,
    bytes: usize,
}

impl LateChecks {
    pub fn new(ctx: &mut ExecCtx<'_>) -> Self {
        Self::since(ctx.store.savepoint())
    }

    fn since(start: usize) -> Self {
        Self {
            start,
            keys: Vec::new(),
            owners: Vec::new(),
            rows: Vec::new(),
            bytes: 0,
        }
    }

    /// Defers the checks of a row whose primary key is `key`. If it returns false, the earlier rows
    /// are checked, and the caller must check this one.
    pub fn defer(
        &mut self,
        rules: &RowRules,
        row: &[Value],
        key: &[u8],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        // A key that is taken need not fail the statement there.
        if rules.table.indexes.iter().any(Index::is_deferrable) {
            return Ok(false);
        }
        if self.rows.len() >= BATCH_ROWS || self.bytes >= BYTES_MAX {
            self.run(rules, ctx)?;
        }
        let wanted = unique_keys(rules, row, key, ctx)?;
        for key in &wanted {
            if !ctx.store.may_check_late(key)? {
                return self.run(rules, ctx).map(|()| false);
            }
        }
        self.keys.extend(wanted);
        self.owners.resize(self.keys.len(), self.rows.len());
        self.bytes += codec::row::length_max(row);
        self.rows.push(row.to_vec());
        Ok(true)
    }

    /// Locks the keys. 23505 for the first one that a committed row has.
    pub fn run(&mut self, rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let all = std::mem::replace(self, Self::since(self.start));
        let Some(position) = ctx.store.first_taken(&all.keys)? else {
            return Ok(());
        };
        // The statement fails. Without its writes, the usual check finds the row in the way.
        ctx.store.rollback_to(self.start);
        let row = &all.rows[all.owners[position]];
        let key = keys::row_key(&rules.table, row);
        let (existing, target) = conflict_of(rules, row, &key, None, None, ctx)?
            .ok_or_else(|| Error::internal("a locked row has disappeared"))?;
        entries::check_rival_unread(rules, &existing, ctx)?;
        Err(duplicate(rules, target, row, ctx))
    }
}

fn unique_keys(
    rules: &RowRules,
    row: &[Value],
    key: &[u8],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<NewKey>> {
    let (table, mut found) = (&rules.table, Vec::new());
    if !table.hidden_row_id {
        let key = NewKey {
            key: Bytes::copy_from_slice(key),
            end: None,
            slot: keys::slot_of(table, row),
        };
        found.push(key);
    }
    for index in table.indexes.iter().filter(|index| index.unique) {
        if let Some(entry) = Entry::of(rules, index, row, ctx)?.filter(|entry| entry.exclusive) {
            let key = NewKey {
                key: Bytes::copy_from_slice(entry.prefix()),
                end: Some(keys::end_of(entry.prefix()).into()),
                slot: entry.slot,
            };
            found.push(key);
        }
    }
    Ok(found)
}
