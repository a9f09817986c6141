//! Window functions over many rows.
//!
//! Consecutive calls with the same PARTITION BY and ORDER BY form a pass. A pass sorts the rows,
//! appends its values to them, and feeds the next pass. Ranks and running aggregates collect only
//! one group of peers (`running.rs`), and the other calls one window partition (`partition.rs`).
//! The rows leave in the same order as from `window.rs`, which handles small inputs.

mod partition;
mod running;

use std::ops::ControlFlow;

use super::{ENCODED_ROWS_MIN, RowSorter, SortedRows, damaged, no_file, put_key, put_sort_key};
use crate::Value;
use crate::exec::eval::{eval, peek, value};
use crate::exec::kept::Kept;
use crate::exec::steps::RowSink;
use crate::exec::{ExecCtx, Frame, window};
use crate::plan::WindowCall;
use kernel_base::error::Result;

const WHAT: &str = "a window function";

/// Collects the input of a query's window functions.
pub struct Windows<'q> {
    calls: &'q [WindowCall],
    rows: Vec<Vec<Value>>,
    kept: Kept,
    may_spill: bool,
    first: Option<Pass<'q>>,
    count: i64,
}

impl<'q> Windows<'q> {
    pub fn new(calls: &'q [WindowCall]) -> Self {
        Self {
            calls,
            rows: Vec::new(),
            kept: Kept::new(WHAT),
            may_spill: true,
            first: None,
            count: 0,
        }
    }

    pub fn push(
        &mut self,
        row: &mut Vec<Value>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        if self.may_spill && (self.rows.len() >= ENCODED_ROWS_MIN || !self.kept.fits(ctx, row)) {
            self.may_spill = false;
            self.first = Pass::new(self.calls, true, ctx)?;
            if self.first.is_some() {
                for mut earlier in std::mem::take(&mut self.rows) {
                    self.push(&mut earlier, frame, ctx)?;
                }
            }
        }
        let Some(first) = &mut self.first else {
            self.kept.add(ctx, row)?;
            self.rows.push(row.clone());
            return Ok(());
        };
        self.count += 1;
        first.push(row, self.count, frame, ctx)
    }

    /// Passes on each row, extended by the value of each call.
    pub fn finish(
        mut self,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<()> {
        let Some(mut pass) = self.first else {
            window::extend(&mut self.rows, self.calls, frame, ctx)?;
            for mut row in self.rows {
                if sink(ctx, &mut row)?.is_break() {
                    break;
                }
            }
            return Ok(());
        };
        let mut bytes_left = window::BYTES_MAX;
        while !pass.later.is_empty() {
            let mut next = Pass::new(pass.later, false, ctx)?.ok_or_else(no_file)?;
            pass.run(&mut bytes_left, frame, ctx, &mut |ctx, row, number| {
                next.push(row, number, frame, ctx)
                    .map(ControlFlow::Continue)
            })?;
            pass = next;
        }
        pass.run(&mut bytes_left, frame, ctx, &mut |ctx, row, _| {
            sink(ctx, row)
        })
    }
}

/// Receives a row with the values of a pass, and the row's position in the input.
type Output<'o> = dyn FnMut(&mut ExecCtx<'_>, &mut Vec<Value>, i64) -> Result<ControlFlow<()>> + 'o;

struct Pass<'q> {
    calls: &'q [WindowCall],
    later: &'q [WindowCall],
    /// The rows arrive in their original order. Later passes restore it among peers.
    is_first: bool,
    is_running: bool,
    sorter: RowSorter,
    key: Vec<u8>,
}

impl<'q> Pass<'q> {
    /// The pass of the first of `calls`. None if the store has no temporary files.
    fn new(calls: &'q [WindowCall], is_first: bool, ctx: &mut ExecCtx<'_>) -> Result<Option<Self>> {
        let same = calls
            .iter()
            .take_while(|call| call.has_window_of(&calls[0]));
        let (calls, later) = calls.split_at(same.count());
        Ok(RowSorter::new(WHAT, ctx)?.map(|sorter| Self {
            calls,
            later,
            is_first,
            is_running: calls.iter().all(running::is_running),
            sorter,
            key: Vec::new(),
        }))
    }

    /// The sorted row also holds the ORDER BY values if frames need them, its number if a later pass
    /// needs it, and the length of the partition's part of the key.
    fn push(
        &mut self,
        row: &mut Vec<Value>,
        number: i64,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let (call, width) = (&self.calls[0], row.len());
        self.key.clear();
        for key in &call.partition {
            let frame = frame.with_row(row);
            value!(value, key, &frame, ctx);
            put_key(&mut self.key, value);
        }
        let partition_bytes = i32::try_from(self.key.len()).map_err(|_| damaged())?;
        for (key, desc, nulls_first) in &call.order {
            let frame = frame.with_row(row);
            value!(value, key, &frame, ctx);
            put_sort_key(&mut self.key, value, *desc, *nulls_first);
            if !self.is_running {
                row.push(value.clone());
            }
        }
        if !self.is_first {
            self.key.extend_from_slice(&number.to_be_bytes());
        }
        if !self.later.is_empty() {
            row.push(Value::Int8(number));
        }
        row.push(Value::Int4(partition_bytes));
        let pushed = self.sorter.push(&self.key, row, ctx);
        row.truncate(width);
        pushed
    }

    fn run(
        self,
        bytes_left: &mut usize,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        output: &mut Output<'_>,
    ) -> Result<()> {
        let input = Input {
            sorted: self.sorter.finish()?,
            suffix_bytes: if self.is_first { 0 } else { size_of::<i64>() },
            has_numbers: !self.later.is_empty(),
            previous: None,
        };
        match self.is_running {
            true => running::run(self.calls, input, frame, ctx, output),
            false => partition::run(self.calls, input, bytes_left, frame, ctx, output),
        }
    }
}

/// The sorted rows of a pass.
struct Input {
    sorted: SortedRows,
    /// The end of a key that only breaks ties.
    suffix_bytes: usize,
    has_numbers: bool,
    /// The key of the previous row.
    previous: Option<Vec<u8>>,
}

struct Position {
    number: i64,
    starts_partition: bool,
    starts_peers: bool,
}

impl Input {
    #[inline]
    fn next(&mut self, row: &mut Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<Option<Position>> {
        let Some(key) = self.sorted.next(row, ctx)? else {
            return Ok(None);
        };
        let mut pop = || {
            row.pop()
                .and_then(|value| value.as_int())
                .ok_or_else(damaged)
        };
        let partition = key.get(..pop()? as usize).ok_or_else(damaged)?;
        let number = if self.has_numbers { pop()? } else { 0 };
        let key = &key[..key.len().saturating_sub(self.suffix_bytes)];
        let previous = self.previous.as_deref();
        let position = Position {
            number,
            starts_partition: previous.is_none_or(|previous| !previous.starts_with(partition)),
            starts_peers: previous != Some(key),
        };
        key.clone_into(self.previous.get_or_insert_default());
        Ok(Some(position))
    }
}
