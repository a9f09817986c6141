//! Deferrable unique and exclusion constraints.
//!
//! A writer locks the values of its entry, as in every unique index. If another row has them, it
//! writes the entry anyway, and queues a [`Duplicate`]. The check at the end of the statement, or a
//! deferred one, counts the entries again. The lock keeps other transactions from adding one.

use super::entries::{self, Entry};
use super::events::Event;
use super::violations::UniqueKey;
use super::writer::BATCH_ROWS;
use super::{ExecCtx, keys};
use crate::Value;
use crate::catalog::{Deferral, Index};
use crate::plan::RowRules;
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, Scan, Slot};

/// Values that two rows had in a deferrable index.
#[derive(Debug)]
pub(super) struct Duplicate {
    /// The object id of the table.
    pub table: u32,
    pub index: u16,
    pub deferral: Deferral,
    /// The common beginning of the entries.
    prefix: Vec<u8>,
    slot: Option<Slot>,
    values: Vec<Value>,
}

/// Queues the check of `entry`, which `row` has in `index`.
#[cold]
pub(super) fn note(
    rules: &RowRules,
    index: &Index,
    entry: &Entry,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let duplicate = Duplicate {
        table: rules.table.object_id(),
        index: index.id,
        deferral: index.deferral,
        prefix: entry.prefix().to_vec(),
        slot: entry.slot,
        values: entries::unique_key(rules, index, row, ctx)?.values,
    };
    ctx.events.push(Event::Duplicate(Box::new(duplicate)));
    Ok(())
}

/// Checks `duplicates` in order. The store fetches the entries of a batch together.
pub(super) fn check_all(duplicates: &[&Duplicate], ctx: &mut ExecCtx<'_>) -> Result<()> {
    for batch in duplicates.chunks(BATCH_ROWS) {
        let ends: Vec<_> = batch.iter().map(|key| keys::end_of(&key.prefix)).collect();
        let scans = batch.iter().zip(&ends).map(|(key, end)| key.scan(end));
        ctx.store
            .announce(Purpose::Write, &[], &Vec::from_iter(scans))?;
        batch.iter().try_for_each(|key| key.check(ctx))?;
    }
    Ok(())
}

impl Duplicate {
    fn scan<'a>(&'a self, end: &'a [u8]) -> Scan<'a> {
        Scan::forward(&self.prefix, end, 2, self.slot)
    }

    /// 23505 or 23P01 if two rows still have the values.
    fn check(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        // The transaction may have dropped the table or the constraint since.
        let Some(table) = ctx.catalog().table_by_oid(self.table).cloned() else {
            return Ok(());
        };
        let Some(index) = table.indexes.iter().find(|index| index.id == self.index) else {
            return Ok(());
        };
        ctx.step()?;
        let end = keys::end_of(&self.prefix);
        let mut found = Vec::new();
        ctx.store
            .scan_for(Purpose::Write, self.scan(&end), &mut found)?;
        if found.len() < 2 {
            return Ok(());
        }
        let key = UniqueKey {
            table: &table,
            index: Some(index),
            values: self.values.clone(),
        };
        Err(key.already_exists())
    }
}
