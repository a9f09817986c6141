//! Statements whose WITH clause writes. The parts run one after another, each once and to its end.
//!
//! All parts read the tables as they were when the statement began. The statement's snapshot
//! therefore also covers each table that a part writes and a later part uses.

use std::collections::HashSet;
use std::rc::Rc;

use super::analyze::run_counted;
use super::{Done, ExecCtx};
use crate::Value;
use crate::compare::GroupKey;
use crate::plan::{Tables, With};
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
                let done = run_counted(&part.plan, ctx, params, usize::MAX)?;
                if let Some((_, clause)) = with.merge.filter(|(joined, _)| joined == id) {
                    check_matched_once(&done.rows, clause)?;
                }
                ctx.set_working(*id, Some(Rc::new(done.rows)));
            }
        }
    }
    if with.merge.is_some() {
        return Ok(Done::new("MERGE", count, Vec::new()));
    }
    main.ok_or_else(|| Error::internal("WITH without a main statement"))
}

/// 21000 if MERGE would update or delete one row of its target for two source rows.
fn check_matched_once(joined: &[Vec<Value>], clause: usize) -> Result<()> {
    let mut seen = HashSet::new();
    let mut acted_on = joined.iter().filter(|row| row[clause].as_int() > Some(0));
    if acted_on.all(|row| seen.insert(GroupKey::new(&row[clause + 1..]))) {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::CARDINALITY_VIOLATION,
        "MERGE command cannot affect row a second time",
    )
    .hint("Ensure that not more than one source row matches any one target row."))
}
