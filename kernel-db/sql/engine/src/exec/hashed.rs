//! The rows of a step that are read once and used for many rows before it.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

use super::eval::eval_all;
use super::kept::Kept;
use super::source::{self, Consumer};
use super::spill::{DiskTable, DiskTableBuilder};
use super::truth::truth;
use super::{ExecCtx, Frame};
use crate::Value;
use crate::catalog::Catalog;
use crate::compare::GroupKey;
use crate::plan::{HashKeys, Step};
use kernel_base::error::Result;

/// A lookup may be a request to another node. It is taken to cost as much as scanning this many rows.
const LOOKUP_COST: u64 = 16;
/// The cost of lookups from which hashing is tried.
const FIRST_TRY: u64 = 1024;
/// After a table was too large, the next try waits until the lookups have cost this much more.
const BACKOFF: u64 = 4;

#[derive(Default)]
pub(super) struct Hashed {
    /// Empty if the rows are on disk.
    rows: Vec<Vec<Value>>,
    /// Indexes of `rows` by key. Empty if the step has no hash keys.
    index: HashMap<GroupKey, Vec<usize>>,
    disk: Option<DiskTable>,
}

/// Receives the number and the values of a row.
pub(super) type Visit<'v> =
    dyn FnMut(&mut ExecCtx<'_>, usize, &[Value]) -> Result<ControlFlow<()>> + 'v;

/// Which rows of a [`Hashed`] are wanted.
pub(super) enum Probe {
    All,
    Nothing,
    Key(GroupKey),
}

/// Collects rows in memory, and moves them to disk when that is full.
struct Loader {
    loaded: Hashed,
    kept: Kept,
    disk: Option<DiskTableBuilder>,
}

impl Loader {
    /// A row without a key matches no probe.
    fn add(&mut self, key: Option<GroupKey>, row: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.disk.is_none() && !self.kept.fits(ctx, &row) {
            self.spill(ctx)?;
        }
        if let Some(disk) = &mut self.disk {
            return disk.push(key.as_ref().map_or(&[], Borrow::borrow), &row, ctx);
        }
        self.kept.add(ctx, &row)?;
        let Hashed { rows, index, .. } = &mut self.loaded;
        if let Some(key) = key {
            index.entry(key).or_default().push(rows.len());
        }
        rows.push(row);
        Ok(())
    }

    fn spill(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let Some(mut disk) = DiskTableBuilder::new(ctx)? else {
            return Ok(());
        };
        let Hashed { rows, index, .. } = std::mem::take(&mut self.loaded);
        let mut keys: Vec<&[u8]> = vec![&[]; rows.len()];
        for (key, numbers) in &index {
            numbers
                .iter()
                .for_each(|number| keys[*number] = key.borrow());
        }
        for (key, row) in keys.into_iter().zip(rows) {
            disk.push(key, &row, ctx)?;
        }
        self.disk = Some(disk);
        Ok(())
    }

    fn finish(mut self, ctx: &mut ExecCtx<'_>) -> Result<Hashed> {
        self.loaded.disk = self.disk.map(|disk| disk.finish(ctx)).transpose()?;
        Ok(self.loaded)
    }
}

/// A step's rows, or the cost of doing without them so far.
///
/// A row plan uses no statistics. A step that can be looked up or hashed therefore starts with
/// lookups, and from time to time tries to read the table within the cost of all lookups so far.
/// The total stays within a constant factor of the better method.
#[derive(Clone, Default)]
pub(super) struct Cached {
    pub rows: Option<Rc<Hashed>>,
    /// The catalogue that all searches of a system relation describe.
    pub catalog: Option<Arc<Catalog>>,
    spent: u64,
    next_try: u64,
}

impl Cached {
    /// Records a lookup that took `steps` steps of the budget.
    pub fn looked_up(&mut self, steps: u64) {
        self.spent += LOOKUP_COST + steps;
    }

    pub fn has_tried(&self) -> bool {
        self.next_try > 0
    }

    /// How many rows a try to hash may read, if one is due.
    pub fn due(&mut self) -> Option<u64> {
        (self.spent >= self.next_try.max(FIRST_TRY)).then(|| {
            self.next_try = self.spent.saturating_mul(BACKOFF);
            self.spent
        })
    }
}

impl Hashed {
    /// Reads the step's rows. With `rows_max`, returns none if there are more or they fit
    /// neither into memory nor into a temporary file.
    pub fn load(
        step: &Step,
        rows_max: Option<u64>,
        outer: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Self>> {
        let mut loader = Loader {
            loaded: Self::default(),
            kept: Kept::new("a join"),
            disk: None,
        };
        let mut left = rows_max.unwrap_or(u64::MAX);
        let mut row = vec![Value::Null; step.offset];
        let hash = step.hash.as_ref();
        let add: &mut Consumer<'_> = &mut |ctx, fill| {
            let Some(less) = left.checked_sub(1) else {
                return Ok(ControlFlow::Break(()));
            };
            left = less;
            row.truncate(step.offset);
            fill(&mut row)?;
            let mut key = None;
            if let Some(hash) = hash {
                let frame = outer.with_row(&row);
                if let Some(filter) = &hash.filter
                    && truth(filter, &frame, ctx)? != Some(true)
                {
                    return Ok(ControlFlow::Continue(()));
                }
                let values = eval_all(&hash.own, &frame, ctx)?;
                key = (!values.iter().any(Value::is_null)).then(|| GroupKey::new(&values));
            }
            match loader.add(key, row.split_off(step.offset), ctx) {
                Err(error)
                    if rows_max.is_some()
                        && error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED =>
                {
                    Ok(ControlFlow::Break(()))
                }
                added => added.map(ControlFlow::Continue),
            }
        };
        // A locking query locks the rows that it returns, not all that are hashed.
        let intent = ctx.store.will_lock(None);
        let frame = outer.with_row(&[]);
        let flow = match hash.and_then(|hash| hash.scan.as_ref()) {
            Some(scan) if rows_max.is_some() => {
                source::unfiltered_rows(step, scan, &frame, ctx, add)
            }
            Some(scan) => source::table_rows(step, scan, &frame, ctx, add),
            None => source::rows(step, &frame, ctx, add),
        };
        ctx.store.will_lock(intent);
        flow?.is_continue().then(|| loader.finish(ctx)).transpose()
    }

    pub fn count(&self) -> usize {
        self.disk.as_ref().map_or(self.rows.len(), |disk| disk.rows)
    }

    /// The rows, unless they are on disk.
    pub fn in_memory(&self) -> Option<&[Vec<Value>]> {
        self.disk.is_none().then_some(&self.rows)
    }

    /// Selects the rows whose keys equal the probe's values in `frame`.
    pub fn probe(
        &self,
        hash: Option<&HashKeys>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Probe> {
        Ok(match hash {
            None => Probe::All,
            Some(_) if self.index.is_empty() && self.disk.is_none() => Probe::Nothing,
            Some(hash) => Probe::Key(GroupKey::new(&eval_all(&hash.probe, frame, ctx)?)),
        })
    }

    pub fn each(
        &self,
        probe: &Probe,
        ctx: &mut ExecCtx<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<ControlFlow<()>> {
        let chosen = match (probe, &self.disk) {
            (Probe::Nothing, _) => return Ok(ControlFlow::Continue(())),
            (Probe::All, Some(disk)) => return disk.each(None, ctx, visit),
            (Probe::Key(key), Some(disk)) => return disk.each(Some(key.borrow()), ctx, visit),
            (Probe::All, None) => None,
            (Probe::Key(key), None) => Some(self.index.get(key).map_or(&[][..], Vec::as_slice)),
        };
        let count = chosen.map_or(self.rows.len(), <[usize]>::len);
        for number in (0..count).map(|n| chosen.map_or(n, |chosen| chosen[n])) {
            if visit(ctx, number, &self.rows[number])?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
