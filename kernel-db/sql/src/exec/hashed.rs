//! The rows of a step that are read once and used for many rows before it.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::rc::Rc;

use super::eval::eval_all;
use super::kept::Kept;
use super::source::{self, Consumer};
use super::truth::truth;
use super::{ExecCtx, Frame};
use crate::Value;
use crate::compare::GroupKey;
use crate::plan::{HashKeys, Step};
use kernel_base::error::Result;

/// A lookup may be a request to another node. It is taken to cost as much as scanning this many rows.
const LOOKUP_COST: u64 = 16;
/// The cost of lookups from which hashing is tried.
const FIRST_TRY: u64 = 1024;
/// After a table was too large, the next try waits until the lookups have cost this much more.
const BACKOFF: u64 = 4;

pub(super) struct Hashed {
    pub rows: Vec<Vec<Value>>,
    /// Indexes of `rows` by key. Empty if the step has no hash keys.
    index: HashMap<GroupKey, Vec<usize>>,
}

/// A step's rows, or the cost of doing without them so far.
///
/// The planner has no statistics. A step that can be looked up or hashed therefore starts with
/// lookups, and from time to time tries to read the table within the cost of all lookups so far.
/// The total stays within a constant factor of the better method.
#[derive(Clone, Default)]
pub(super) struct Cached {
    pub rows: Option<Rc<Hashed>>,
    spent: u64,
    next_try: u64,
}

impl Cached {
    /// Records a lookup that took `steps` steps of the budget.
    pub fn looked_up(&mut self, steps: u64) {
        self.spent += LOOKUP_COST + steps;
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
    /// Reads the step's rows. With `rows_max`, returns none if there are more or they do not fit
    /// into memory.
    pub fn load(
        step: &Step,
        rows_max: Option<u64>,
        outer: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Self>> {
        let (mut rows, mut index) = (Vec::new(), HashMap::<_, Vec<usize>>::new());
        let (mut kept, mut left) = (Kept::new("a join"), rows_max.unwrap_or(u64::MAX));
        let mut row = vec![Value::Null; step.offset];
        let hash = step.hash.as_ref();
        let add: &mut Consumer<'_> = &mut |ctx, fill| {
            let Some(less) = left.checked_sub(1) else {
                return Ok(ControlFlow::Break(()));
            };
            left = less;
            row.truncate(step.offset);
            fill(&mut row)?;
            if let Some(hash) = hash {
                let frame = outer.with_row(&row);
                if let Some(filter) = &hash.filter
                    && truth(filter, &frame, ctx)? != Some(true)
                {
                    return Ok(ControlFlow::Continue(()));
                }
                let key = eval_all(&hash.own, &frame, ctx)?;
                if !key.iter().any(Value::is_null) {
                    let same = index.entry(GroupKey::new(&key)).or_default();
                    same.push(rows.len());
                }
            }
            let own = row.split_off(step.offset);
            match kept.add(ctx, &own) {
                Err(error) if rows_max.is_some() && error.sqlstate() == "54000" => {
                    return Ok(ControlFlow::Break(()));
                }
                added => added?,
            }
            rows.push(own);
            Ok(ControlFlow::Continue(()))
        };
        // A locking query locks the rows that it returns, not all that are hashed.
        let intent = ctx.store.will_lock(None);
        let frame = outer.with_row(&[]);
        let flow = match hash.and_then(|hash| hash.scan.as_ref()) {
            Some(scan) => source::table_rows(step, scan, &frame, ctx, add),
            None => source::rows(step, &frame, ctx, add),
        };
        ctx.store.will_lock(intent);
        Ok(flow?.is_continue().then_some(Self { rows, index }))
    }

    /// Indexes of the rows whose keys equal the probe's values in `frame`.
    pub fn matching(
        &self,
        hash: &HashKeys,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<&[usize]> {
        if self.index.is_empty() {
            return Ok(&[]);
        }
        let probe = eval_all(&hash.probe, frame, ctx)?;
        let found = self.index.get(&GroupKey::new(&probe));
        Ok(found.map_or(&[], Vec::as_slice))
    }
}
