//! Window functions that may read any row of their partition.
//!
//! The partition's rows, the arguments of a call and its results are lists that can spill. Only the
//! bounds of the groups of peers always stay in memory.

use std::cell::Cell;
use std::ops::ControlFlow;

use super::{Input, Output};
use crate::Value;
use crate::exec::eval::eval;
use crate::exec::spill::{RowList, damaged};
use crate::exec::window::{self, Bounds, Partition, PartitionRows, Peers};
use crate::exec::{ExecCtx, Frame};
use crate::plan::WindowCall;
use kernel_base::error::{Error, Result};

const WHAT: &str = "one partition of a window";

pub(super) fn run(
    calls: &[WindowCall],
    mut input: Input,
    bytes_left: &mut usize,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    output: &mut Output<'_>,
) -> Result<()> {
    // Each row is followed by its ORDER BY values and its number.
    let mut rows = RowList::new(WHAT);
    let mut peers = Peers::default();
    loop {
        let mut row = Vec::new();
        let position = input.next(&mut row, ctx)?;
        if rows.count() > 0 && position.as_ref().is_none_or(|next| next.starts_partition) {
            let mut results = Vec::with_capacity(calls.len());
            for call in calls {
                results.push(results_of(call, &rows, &peers, bytes_left, frame, ctx)?);
            }
            if pass(&mut rows, calls[0].order.len(), &results, ctx, output)?.is_break() {
                return Ok(());
            }
            rows.clear();
            peers.clear();
        }
        let Some(position) = position else {
            return Ok(());
        };
        peers.push(position.starts_peers);
        row.push(Value::Int8(position.number));
        rows.push(row, ctx)?;
    }
}

/// Passes on each row of a partition, with the results in place of its `keys` ORDER BY values.
fn pass(
    rows: &mut RowList,
    keys: usize,
    results: &[RowList],
    ctx: &mut ExecCtx<'_>,
    output: &mut Output<'_>,
) -> Result<ControlFlow<()>> {
    for index in 0..rows.count() {
        let mut row = rows.take(index)?;
        let number = row.pop().and_then(|number| number.as_int());
        row.truncate(row.len().saturating_sub(keys));
        for of_call in results {
            of_call.read(index, |result| row.extend_from_slice(result))?;
        }
        if output(ctx, &mut row, number.ok_or_else(damaged)?)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

fn results_of(
    call: &WindowCall,
    rows: &RowList,
    peers: &Peers,
    bytes_left: &mut usize,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<RowList> {
    let bounds = Bounds::of(call, frame, ctx)?;
    let arguments = Arguments::of(call, rows, frame, ctx)?;
    let mut results = RowList::new(WHAT);
    let partition = Partition::new(call, &arguments, peers);
    let done = partition.values(&bounds, bytes_left, ctx, &mut |ctx, value| {
        results.push(vec![value], ctx)
    });
    arguments.error.take().map_or(done, Err)?;
    Ok(results)
}

/// What one call reads of each row.
struct Arguments {
    /// The first ORDER BY value, whether FILTER lets the row through, and the arguments.
    rows: RowList,
    /// Of a failed read, which has returned NULL.
    error: Cell<Option<Error>>,
}

impl Arguments {
    fn of(
        call: &WindowCall,
        rows: &RowList,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let mut list = RowList::new(WHAT);
        let _ = rows.each(ctx, |ctx, row| {
            let frame = frame.with_row(row);
            let counts = window::counts(call, &frame, ctx)?;
            let mut values = Vec::with_capacity(2 + call.args.len());
            values.push(row[row.len() - 1 - call.order.len()].clone());
            values.push(Value::Bool(counts));
            for arg in call.args.iter().filter(|_| counts) {
                values.push(eval(arg, &frame, ctx)?);
            }
            list.push(values, ctx).map(ControlFlow::Continue)
        })?;
        Ok(Self {
            rows: list,
            error: Cell::new(None),
        })
    }

    fn get(&self, row: usize, place: usize) -> Value {
        let value = self.rows.read(row, |values| values[place].clone());
        value.unwrap_or_else(|error| {
            self.error.set(Some(error));
            Value::Null
        })
    }
}

impl PartitionRows for Arguments {
    fn key(&self, row: usize) -> Value {
        self.get(row, 0)
    }

    fn arg(&self, row: usize, index: usize) -> Value {
        self.get(row, 2 + index)
    }

    fn counts(&self, row: usize) -> bool {
        self.get(row, 1) == Value::Bool(true)
    }
}
