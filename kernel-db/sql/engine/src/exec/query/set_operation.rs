//! UNION, INTERSECT and EXCEPT.

use std::borrow::Borrow;

use foldhash::HashMap;

use crate::Value;
use crate::compare::GroupKey;
use crate::exec::query::{self, Sink};
use crate::exec::spill::{Distinct, Overflow, SortedRows};
use crate::exec::{ExecCtx, Frame};
use crate::plan::{Query, SetKind};
use kernel_base::error::Result;

const WHAT: &str = "the set operation";

pub(super) fn run(
    left: &Query,
    right: &Query,
    kind: SetKind,
    all: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let mut distinct = (!all).then(|| Box::new(Distinct::new(WHAT, &[])));
    let mut pass = |ctx: &mut ExecCtx<'_>, row: Vec<Value>| match &mut distinct {
        Some(distinct) => distinct.push(row, ctx, sink),
        None => sink(ctx, row),
    };
    if kind == SetKind::Union {
        let mut going = true;
        for side in [left, right] {
            if going {
                query::run(side, frame, ctx, &mut |ctx, row| {
                    going = pass(ctx, row)?;
                    Ok(going)
                })?;
            }
        }
    } else {
        Matcher { kind, all }.run(left, right, frame, ctx, &mut pass)?;
    }
    distinct.map_or(Ok(()), |distinct| distinct.finish(ctx, sink))
}

/// Matches the left rows with the right ones. EXCEPT drops those that match, INTERSECT the others.
struct Matcher {
    kind: SetKind,
    all: bool,
}

impl Matcher {
    /// Counts the right rows in memory. Those that do not fit are sorted by their keys, together with
    /// the left rows that may match them.
    fn run(
        &self,
        left: &Query,
        right: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let mut counts: HashMap<GroupKey, u64> = HashMap::default();
        let mut overflow = Overflow::new(WHAT);
        query::run(right, frame, ctx, &mut |ctx, row| {
            let key = GroupKey::new(&row);
            if let Some(count) = counts.get_mut(&key) {
                *count += 1;
            } else if overflow.admit(&row, ctx)? {
                counts.insert(key, 1);
            } else {
                overflow.push(key.borrow(), &[], ctx)?;
            }
            Ok(true)
        })?;
        let mut going = true;
        query::run(left, frame, ctx, &mut |ctx, row| {
            let key = GroupKey::new(&row);
            let count = counts.get_mut(&key);
            if count.is_none() && overflow.has_refused() {
                overflow.push(key.borrow(), &row, ctx)?;
            } else if self.passes(count.unwrap_or(&mut 0)) {
                going = sink(ctx, row)?;
            }
            Ok(going)
        })?;
        drop(counts);
        match overflow.finish()? {
            Some(sorted) if going => self.run_sorted(sorted, ctx, sink),
            _ => Ok(()),
        }
    }

    /// The right rows have no values, and come first among the rows of their key.
    fn run_sorted(
        &self,
        mut sorted: SortedRows,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<()> {
        let mut row = Vec::new();
        let mut current_key: Vec<u8> = Vec::new();
        let mut count = 0;
        while let Some(key) = sorted.next(&mut row, ctx)? {
            if current_key != key {
                key.clone_into(&mut current_key);
                count = 0;
            }
            if row.is_empty() {
                count += 1;
            } else if self.passes(&mut count) && !sink(ctx, std::mem::take(&mut row))? {
                break;
            }
        }
        Ok(())
    }

    /// Whether a left row passes that equals `count` right rows. With ALL it uses one of them up.
    fn passes(&self, count: &mut u64) -> bool {
        let matches = *count > 0;
        *count -= u64::from(matches && self.all);
        matches == (self.kind == SetKind::Intersect)
    }
}
