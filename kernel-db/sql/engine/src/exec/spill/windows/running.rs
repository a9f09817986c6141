//! Window functions that depend only on the rows up to the current one and its peers.

use std::ops::ControlFlow;

use super::{Input, Output};
use crate::Value;
use crate::aggregate::{Aggregate, State};
use crate::exec::eval::eval_all;
use crate::exec::spill::{RowList, damaged};
use crate::exec::{ExecCtx, Frame, window};
use crate::plan::{Exclusion, FrameBound, FrameUnits, WindowCall, WindowFunction};
use kernel_base::error::Result;

const PEERS: &str = "one group of peers in a window";

pub(super) fn is_running(call: &WindowCall) -> bool {
    let frame = &call.frame;
    let grows = matches!(
        (&frame.start, &frame.end, frame.exclusion),
        (
            FrameBound::Unbounded,
            FrameBound::CurrentRow,
            Exclusion::NoOthers
        )
    );
    match &call.function {
        WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank => grows,
        WindowFunction::Aggregate(aggregate) => grows && !aggregate.keeps_inputs(),
        _ => false,
    }
}

/// An aggregate call and its state in the current partition.
struct Total<'q> {
    call: &'q WindowCall,
    aggregate: &'q Aggregate,
    /// Among the calls of the pass.
    index: usize,
    state: State,
}

impl Total<'_> {
    fn includes_peers(&self) -> bool {
        self.call.frame.units != FrameUnits::Rows
    }

    fn add(&mut self, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if !window::counts(self.call, frame, ctx)? {
            return Ok(());
        }
        let args = eval_all(&self.call.args, frame, ctx)?;
        self.aggregate.update(&mut self.state, &args)
    }

    fn value(&self) -> Result<Value> {
        self.aggregate.finish(self.state.clone())
    }
}

fn totals(calls: &[WindowCall]) -> Vec<Total<'_>> {
    let calls = calls.iter().enumerate();
    let totals = calls.filter_map(|(index, call)| match &call.function {
        WindowFunction::Aggregate(aggregate) => Some(Total {
            call,
            aggregate,
            index,
            state: aggregate.start(),
        }),
        _ => None,
    });
    totals.collect()
}

pub(super) fn run(
    calls: &[WindowCall],
    mut input: Input,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    output: &mut Output<'_>,
) -> Result<()> {
    let mut totals = totals(calls);
    let waits_for_peers = totals.iter().any(Total::includes_peers);
    let mut row = Vec::new();
    let mut peers = RowList::new(PEERS);
    let (mut row_number, mut rank, mut dense_rank) = (0, 0, 0);
    while let Some(position) = input.next(&mut row, ctx)? {
        if position.starts_peers
            && peers.count() > 0
            && finish_peers(&mut peers, &totals, calls.len(), ctx, output)?.is_break()
        {
            return Ok(());
        }
        if position.starts_partition {
            (row_number, dense_rank) = (0, 0);
            totals
                .iter_mut()
                .for_each(|total| total.state = total.aggregate.start());
        }
        row_number += 1;
        if position.starts_peers {
            (rank, dense_rank) = (row_number, dense_rank + 1);
        }
        let width = row.len();
        row.extend(calls.iter().map(|call| match call.function {
            WindowFunction::RowNumber => Value::Int8(row_number),
            WindowFunction::Rank => Value::Int8(rank),
            WindowFunction::DenseRank => Value::Int8(dense_rank),
            _ => Value::Null,
        }));
        for total in &mut totals {
            total.add(&frame.with_row(&row), ctx)?;
            if !total.includes_peers() {
                row[width + total.index] = total.value()?;
            }
        }
        if waits_for_peers {
            row.push(Value::Int8(position.number));
            let next = Vec::with_capacity(row.len());
            peers.push(std::mem::replace(&mut row, next), ctx)?;
        } else if output(ctx, &mut row, position.number)?.is_break() {
            return Ok(());
        }
    }
    finish_peers(&mut peers, &totals, calls.len(), ctx, output).map(drop)
}

/// Completes a group of peers and passes it on. Its rows end with the values of `calls` calls,
/// and their numbers.
fn finish_peers(
    peers: &mut RowList,
    totals: &[Total<'_>],
    calls: usize,
    ctx: &mut ExecCtx<'_>,
    output: &mut Output<'_>,
) -> Result<ControlFlow<()>> {
    let mut values = Vec::new();
    for total in totals.iter().filter(|total| total.includes_peers()) {
        values.push((total.index, total.value()?));
    }
    for index in 0..peers.count() {
        let mut row = peers.take(index)?;
        let number = row.pop().and_then(|number| number.as_int());
        let first_call = row.len() - calls;
        for (call, value) in &values {
            row[first_call + call] = value.clone();
        }
        if output(ctx, &mut row, number.ok_or_else(damaged)?)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    peers.clear();
    Ok(ControlFlow::Continue(()))
}
