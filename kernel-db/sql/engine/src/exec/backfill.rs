//! Filling a new index, some rows at a time, beside the writes that already keep it.

use bytes::Bytes;

use super::entries::{self, Entry};
use super::scan::rows_within;
use super::{ExecCtx, keys};
use crate::catalog::Index;
use crate::plan::RowRules;
use crate::transaction::Backfill;
use crate::{DataType, Value, bind, codec};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, Store, TxnEnv};

/// Of large rows one step reads about so much: they are read on the event loop.
const STEP_BYTES: usize = 4 << 20;
/// One read makes the step's rows so many times more at most: the next ones may be larger.
const GROWTH: usize = 16;
/// A row has many entries in an inverted index, so the budget that is used ends its step.
const TERM_STEPS: u64 = 8192;

/// Decodes the columns that an index's entries need. The others become NULL.
pub(super) struct Rows<'r> {
    rules: &'r RowRules,
    wanted: Vec<Option<DataType>>,
}

impl<'r> Rows<'r> {
    pub fn of(rules: &'r RowRules, index: &Index) -> Self {
        let is_wanted = |column: usize| {
            rules.computed(index).is_some()
                || rules.table.primary_key.contains(&column)
                || index.columns.iter().any(|key| key.column == column)
        };
        let types = rules.types.iter().enumerate();
        let wanted = types
            .map(|(column, of)| is_wanted(column).then_some(*of))
            .collect();
        Self { rules, wanted }
    }

    pub fn decode(&self, stored: &Bytes, row: &mut Vec<Value>) -> Result<()> {
        row.clear();
        codec::row::decode_wanted(&*self.rules.table.arranged(stored)?, &self.wanted, row)
    }
}

/// Indexes the rows after `job.after`; returns where to go on, none at the end. Rows come from where the store looks for keys
/// of an unknown slot, entries go where they belong.
pub fn run(job: &Backfill, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Option<Bytes>> {
    let table = job.catalog.table_by_id(job.table);
    let index = table.and_then(|t| t.indexes.iter().find(|i| i.id == job.index));
    let (Some(table), Some(index)) = (table, index) else {
        return Err(dropped_index());
    };
    let catalog = job.catalog.as_owner_of(table);
    let rules = bind::table_rules(&catalog, table)?;
    let mut stored = Vec::new();
    let next = read(job, store, &mut stored)?;
    let (wanted, mut rows) = (Rows::of(&rules, index), vec![Vec::new(); stored.len()]);
    for ((_, stored), row) in stored.iter().zip(&mut rows) {
        wanted.decode(stored, row)?;
    }
    let ctx = &mut ExecCtx::new(store, env, &catalog, None);
    let steps_before = ctx.env.budget.used();
    entries::expect_rivals(&rules, std::iter::once(index), &rows, ctx)?;
    for (row, (key, _)) in rows.iter().zip(&stored) {
        ctx.step()?;
        if index.is_inverted() {
            entries::exchange(&rules, index, (None, Some(row)), ctx)?;
            if ctx.env.budget.used() - steps_before > TERM_STEPS {
                return Ok(Some(key.clone()));
            }
            continue;
        }
        let Some(entry) = Entry::of(&rules, index, row, ctx)? else {
            continue;
        };
        if entry
            .rival(ctx.store)?
            .is_some_and(|(key, _)| key != *entry.key)
        {
            return Err(entries::unique_key(&rules, index, row, ctx)?.is_duplicated());
        }
        entry.put(ctx)?;
    }
    Ok(next)
}

/// Reads the rows of one step; returns the key of the last one if more may follow. How large they are is learnt from the first.
fn read(
    job: &Backfill,
    store: &mut dyn Store,
    rows: &mut Vec<(Bytes, Bytes)>,
) -> Result<Option<Bytes>> {
    let (mut from, to) = keys::range_of(job.table, Some(0));
    let mut last = job.after.clone();
    let mut limit = 1;
    while limit > 0 {
        if let Some(last) = &last {
            from = [&last[..], &[0]].concat();
        }
        let scan = Scan::forward(&from, &to, limit, None);
        let before = rows.len();
        store.scan(scan, rows)?;
        if rows.len() < before + limit {
            return Ok(None);
        }
        last = rows.last().map(|(key, _)| key.clone());
        let fit = rows_within(STEP_BYTES, rows).min(job.max_rows);
        limit = fit.min(rows.len() * GROWTH).saturating_sub(rows.len());
    }
    Ok(last)
}

pub fn dropped_index() -> Error {
    Error::new(
        sqlstate::UNDEFINED_OBJECT,
        "the index was dropped while it was being built",
    )
}
