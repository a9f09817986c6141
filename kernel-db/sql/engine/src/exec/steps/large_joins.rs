//! What a join by lookups does once it has met many rows.
//!
//! It hashes the table if it is going to look up much of it. Otherwise rows wait for one another,
//! and their keys are requested together. They keep their order.

use crate::Value;
use crate::catalog::Table;
use crate::exec::scan::Prefetch;
use crate::exec::{ExecCtx, Frame, heads, row_bytes};
use crate::extensions::batches;
use crate::plan::{Access, Source, Step};
use kernel_base::error::Result;
use kernel_base::transaction::Property;

/// Lookups are batched after this many rows have come to the later steps.
pub(super) const BATCHED_FROM_ROWS: u64 = 16;
const BATCH_ROWS: usize = 256;
const BATCH_BYTES: u64 = 1 << 20;
/// A table is hashed at once if it is at most this many times as large as the one that is scanned.
const HASHED_SIZE_RATIO_MAX: u64 = 4;

/// The rows before a step that wait for their lookups.
#[derive(Default)]
pub(super) struct Waiting {
    pub rows: Vec<Vec<Value>>,
    bytes: u64,
}

impl Waiting {
    /// For each step, a batch if its lookups should wait. Empty if none may.
    pub fn of_steps(steps: &[Step], ctx: &ExecCtx<'_>) -> Vec<Option<Self>> {
        // The earlier steps run ahead, which nobody may notice.
        let is_noticed = |step: &Step| step.has_effects() || step.captured_table().is_some();
        if !ctx.store.has(Property::Prefetches)
            || !reads_all(steps, ctx)
            || steps.iter().any(is_noticed)
        {
            return Vec::new();
        }
        let waits = |(index, step): (usize, &Step)| {
            let is_table =
                matches!(&step.source, Source::Table { access, .. } if !access.has_search());
            (index > 0 && is_table && step.each.is_none() && step.is_lookup()).then(Self::default)
        };
        steps.iter().enumerate().map(waits).collect()
    }

    /// True if the batch is full.
    pub fn push(&mut self, row: &[Value]) -> bool {
        self.rows.push(row.to_vec());
        self.bytes += row_bytes(row);
        self.rows.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES
    }

    /// Requests what the step will read for the rows.
    pub fn announce(&self, step: &Step, outer: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let Source::Table { table, access, .. } = &step.source else {
            return Ok(());
        };
        let mut wanted = Prefetch::default();
        for row in &self.rows {
            wanted.add(table, access, &outer.with_row(row), ctx)?;
        }
        heads::accepting(heads::fields_of(step), ctx, |ctx| wanted.request(ctx))
    }
}

/// True if the join will run to its end, and may read its rows in any order.
fn reads_all(steps: &[Step], ctx: &ExecCtx<'_>) -> bool {
    let may_stop = ctx.batch.may_stop || ctx.batch.is_sparing;
    !may_stop && !ctx.is_taped && !steps.iter().any(|step| step.stops_early)
}

/// True if the last step will be looked up for about each row of a table that is not much smaller
/// than its own.
pub(super) fn meets_whole_table(steps: &[Step], ctx: &mut ExecCtx<'_>) -> Result<bool> {
    let [first, between @ .., last] = steps else {
        return Ok(false);
    };
    let (Some(scanned), Source::Table { table, .. }) = (whole_table(first), &last.source) else {
        return Ok(false);
    };
    let has_no_filter = |step: &Step| {
        step.after.is_none() && step.hash.as_ref().is_some_and(|hash| hash.filter.is_none())
    };
    if ctx.batch.trial.is_some() || !reads_all(steps, ctx) || !between.iter().all(has_no_filter) {
        return Ok(false);
    }
    if table.id == scanned.id {
        return Ok(true);
    }
    let executor = batches()?;
    let sizes = executor
        .rows_guess(table, ctx)
        .zip(executor.rows_guess(scanned, ctx));
    Ok(sizes.is_some_and(|(rows, scanned)| rows < scanned * HASHED_SIZE_RATIO_MAX))
}

/// The step's table, if the step passes on all its rows.
fn whole_table(step: &Step) -> Option<&Table> {
    let Source::Table {
        table,
        access: Access::Range(range),
        ..
    } = &step.source
    else {
        return None;
    };
    let mut is_whole = range.index.is_none() && step.each.is_none() && step.guard().is_none();
    step.expressions(&mut |_| is_whole = false);
    is_whole.then_some(table)
}
