//! A step over a system relation asks only for the rows that its conditions name, until that has
//! cost more than the whole relation.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::{RowSink, Walk};
use crate::Value;
use crate::catalog::Catalog;
use crate::exec::{ExecCtx, Frame};
use crate::extensions::system;
use crate::plan::{Source, Step};
use kernel_base::error::Result;

/// A request for the rows of a system relation that may match one row of the steps before it.
pub struct SystemSearch<'a> {
    /// The relation's step, and the later ones.
    pub steps: &'a [Step],
    pub frame: Frame<'a>,
    pub catalog: &'a Arc<Catalog>,
    /// From time to time: the steps that the earlier searches of this step have cost.
    pub spent: Option<u64>,
}

impl Walk<'_> {
    /// The rows of step `i` that may match `prefix`. None if the step must read all its rows.
    pub(super) fn search_system(
        &mut self,
        i: usize,
        prefix: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        let step = &self.steps[i];
        let Source::System { table } = &step.source else {
            return Ok(None);
        };
        if !table.is_system || step.kind.keeps_right() || self.cache(i, ctx).rows.is_some() {
            return Ok(None);
        }
        ctx.check_system_relation(table)?;
        // A function of the statement may change the catalogue between two searches.
        let present = ctx.acting_catalog();
        let cache = self.cache(i, ctx);
        let first = Arc::clone(cache.catalog.get_or_insert_with(|| Arc::clone(&present)));
        let search = SystemSearch {
            spent: cache.due().filter(|_| Arc::ptr_eq(&first, &present)),
            catalog: &first,
            steps: &self.steps[i..],
            frame: self.outer.with_row(prefix),
        };
        let before = ctx.env.budget.used();
        let found = system()?.search(&search, ctx)?;
        let steps = ctx.env.budget.used() - before;
        self.cache(i, ctx).looked_up(steps);
        Ok(found)
    }

    pub(super) fn found_rows(
        &mut self,
        i: usize,
        found: Vec<Vec<Value>>,
        row: &mut Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        matched: &mut bool,
        sink: &mut RowSink<'_>,
    ) -> Result<ControlFlow<()>> {
        let step = &self.steps[i];
        for columns in found {
            row.truncate(step.offset);
            row.extend(columns);
            if self.candidate(i, step, row, ctx, matched, sink)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
