//! Statements whose WITH clause writes. The parts run one after another, each once and to its end.
//!
//! All parts read the tables as they were when the statement began. The statement's snapshot
//! therefore also covers each table that a part writes and a later part uses.

use std::ops::ControlFlow;
use std::rc::Rc;

use super::analyze::run_counted;
use super::spill::{RowList, SeenRows};
use super::{Done, ExecCtx, Frame, recursive};
use crate::Value;
use crate::explain::Operator;
use crate::plan::{Plan, Tables, With};
use kernel_base::error::{Error, Result};

pub(super) fn run(
    with: &With,
    ctx: &mut ExecCtx<'_>,
    params: &[Value],
    rows_max: usize,
) -> Result<Done> {
    let (mut main, mut count) = (None, 0);
    let always = ctx.snapshot_tables()?.clone();
    for part in &with.parts {
        *ctx.snapshot_tables()? = Tables::of(part.used_later.iter().copied()).union(&always);
        match &part.cte {
            None => {
                count += main
                    .insert(run_counted(&part.plan, ctx, params, rows_max)?)
                    .count
            }
            Some((_, id)) => {
                let rows = rows_of(&part.plan, ctx, params)?;
                if let Some((_, clause)) = with.merge.filter(|(joined, _)| joined == id) {
                    check_matched_once(&rows, clause, ctx)?;
                }
                ctx.set_working(*id, Some(Rc::new(rows)));
            }
        }
    }
    if with.merge.is_some() {
        return Ok(Done::new("MERGE", count, Vec::new()));
    }
    main.ok_or_else(|| Error::internal("WITH without a main statement"))
}

fn rows_of(plan: &Plan, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<RowList> {
    let Plan::Query(query) = plan else {
        let done = run_counted(plan, ctx, params, usize::MAX)?;
        return Ok(RowList::of("WITH", done.rows));
    };
    let rows = recursive::all_rows(query, &Frame::new(params), ctx)?;
    ctx.count(plan, Operator::Write, 1, rows.count() as u64);
    Ok(rows)
}

/// 21000 if MERGE would update or delete one row of its target for two source rows.
fn check_matched_once(joined: &RowList, clause: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut seen = SeenRows::new("MERGE");
    let flow = joined.each(ctx, |ctx, row| {
        if row[clause].as_int() > Some(0) && !seen.insert(&row[clause + 1..], ctx)? {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    if flow.is_continue() {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::CARDINALITY_VIOLATION,
        "MERGE command cannot affect row a second time",
    )
    .hint("Ensure that not more than one source row matches any one target row."))
}
