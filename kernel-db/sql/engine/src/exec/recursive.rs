//! WITH RECURSIVE: round after round over the rows of the last one, until a round adds none. And the queries of WITH that are
//! run once for all their uses.

use std::rc::Rc;

use super::query::{Sink, run as run_query};
use super::spill::{RowList, SeenRows};
use super::{ExecCtx, Frame};
use crate::Value;
use crate::plan::{Query, Recursive};
use kernel_base::error::Result;

const WHAT: &str = "WITH RECURSIVE";

/// Each round's rows are given away before the next begins: a LIMIT outside ends what would not end itself.
pub fn run(
    recursive: &Recursive,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let mut seen = (!recursive.all).then(|| SeenRows::new(WHAT));
    let mut round = rows(WHAT, &recursive.base, &mut seen, frame, ctx)?;
    while round.count() > 0 {
        for index in 0..round.count() {
            if !sink(ctx, round.read(index, <[Value]>::to_vec)?)? {
                return Ok(());
            }
        }
        ctx.set_working(recursive.id, Some(Rc::new(round)));
        let next = rows(WHAT, &recursive.step, &mut seen, frame, ctx);
        ctx.set_working(recursive.id, None);
        round = next?;
    }
    Ok(())
}

pub(super) fn all_rows(query: &Query, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<RowList> {
    rows("WITH", query, &mut None, frame, ctx)
}

/// The query's rows; with UNION those that no round had before.
fn rows(
    what: &'static str,
    query: &Query,
    seen: &mut Option<SeenRows>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<RowList> {
    let mut rows = RowList::new(what);
    run_query(query, frame, ctx, &mut |ctx, row| {
        if let Some(seen) = seen
            && !seen.insert(&row, ctx)?
        {
            return Ok(true);
        }
        rows.push(row, ctx).map(|()| true)
    })?;
    Ok(rows)
}
