//! Pushed scans that return rows: the gateway merges the partitions' results by key.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_base::pushdown::{Pace, Slice, Slices};
use kernel_base::transaction::Property;
use kernel_sql_columns::Column;
use kernel_sql_engine::exec::query::{Sink, projected};
use kernel_sql_engine::exec::source::Consumer;
use kernel_sql_engine::exec::spill::Heap;
use kernel_sql_engine::exec::truth::truth;
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::explain::Operator;
use kernel_sql_engine::plan::{Access, Expr, Query, QueryBody, RangeAccess, Step};
use kernel_sql_types::Value;
use kernel_sql_types::codec::row;

use super::fragment::{Fragment, Output, Reader, Top};
use super::{expr, malformed, plan};
use crate::top::TOP_ROWS_MAX;

/// Partitions read ahead until they have this much waiting.
const WAITING_BYTES_MAX: usize = 64 << 10;
/// After a slice of this many rows without a match, the other partitions read ahead.
const LONG_SLICE_ROWS: u64 = 16 << 10;

/// Functions read short ranges under one key again and again, and a fragment would not pay.
pub fn is_enabled(steps: &[Step], range: &RangeAccess, ctx: &ExecCtx<'_>) -> bool {
    (range.equal.is_empty() || ctx.depth() == 0)
        && plan::tables_allow(steps, &|table| ctx.store.has(Property::MayPushDown(table)))
}

fn holds(condition: Option<&Expr>, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
    condition.map_or(Ok(true), |own| Ok(truth(own, frame, ctx)? == Some(true)))
}

/// The filter of a fragment. None if the conditions cannot be bound.
pub fn filter(
    conditions: &[&Expr],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Option<Option<Expr>> {
    let bound = conditions
        .iter()
        .map(|condition| expr::bind(condition, frame, ctx));
    bound.collect::<Option<_>>().map(Expr::all)
}

/// Passes the rows of the step's table to `f`. With `filters` it may leave out those that fail the
/// step's conditions. Returns None, before any row, if the scan cannot be pushed down.
pub fn table_rows(
    (step, access): (&Step, &Access),
    filters: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<Option<ControlFlow<()>>> {
    let steps = std::slice::from_ref(step);
    let Some(range) = plan::range(access).filter(|range| is_enabled(steps, range, ctx)) else {
        return Ok(None);
    };
    let conditions = if filters {
        plan::conditions(step)
    } else {
        Vec::new()
    };
    if !plan::is_worthwhile(range, &conditions) {
        return Ok(None);
    }
    let Some(filter) = filter(&conditions, frame, ctx) else {
        return Ok(None);
    };
    let fragment = Fragment::new(step, filter, Output::Rows, ctx)?;
    let partitions = fragment.start((step, range), Pace::Growing, frame, ctx)?;
    merge(&fragment, step.offset, partitions, ctx, f).map(Some)
}

/// Passes projected rows of a sorted query to `sink`, among which are its first `count`. Returns
/// false, before any row, if the query cannot be pushed down.
pub fn top_rows(
    query: &Query,
    count: usize,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<bool> {
    let scan = plan::top(query).filter(|(step, range)| {
        count <= TOP_ROWS_MAX && is_enabled(std::slice::from_ref(*step), range, ctx)
    });
    let (
        Some((step, range)),
        QueryBody::Select {
            project,
            filter: gate,
            ..
        },
    ) = (scan, &query.body)
    else {
        return Ok(false);
    };
    let conditions: Vec<&Expr> = step.on.iter().collect();
    let top = bind_top(query, project, count, frame, ctx);
    let Some((filter, top)) = filter(&conditions, frame, ctx).zip(top) else {
        return Ok(false);
    };
    if !holds(gate.as_ref(), frame, ctx)? {
        return Ok(true);
    }
    let fragment = Fragment::new(step, filter, Output::Top(top), ctx)?;
    let partitions = fragment.start((step, range), Pace::Whole, frame, ctx)?;
    ctx.count(step, Operator::Step, 1, 0);
    let mut row = Vec::new();
    let _ = merge(&fragment, 0, partitions, ctx, &mut |ctx, fill| {
        row.clear();
        fill(&mut row)?;
        if holds(step.on.as_ref(), &frame.with_row(&row), ctx)? {
            ctx.count(step, Operator::Step, 0, 1);
            let made = projected(query, &row, frame, ctx)?;
            sink(ctx, made)?;
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(true)
}

fn bind_top(
    query: &Query,
    project: &[Expr],
    count: usize,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Option<Top> {
    let (mut keys, mut checks) = (Vec::new(), Vec::new());
    for key in &query.sort {
        keys.push((
            expr::bind(&project[key.column], frame, ctx)?,
            key.desc,
            key.nulls_first,
        ));
    }
    for (place, e) in plan::early_columns(query, project) {
        if !matches!(e, Expr::Column(_)) && query.sort.iter().all(|key| key.column != place) {
            checks.push(expr::bind(e, frame, ctx)?);
        }
    }
    Some(Top {
        count,
        keys,
        checks,
    })
}

/// The rows of one partition.
///
/// Between two slices a cursor has no row, and its key is where the next slice starts. The merge
/// asks for that slice only when no other partition has an earlier row. A reader that stops early
/// therefore never waits for a partition without matches.
struct Cursor {
    /// None after the last slice.
    slices: Option<Box<dyn Slices>>,
    waiting: VecDeque<Slice>,
    /// The output of the current slice. Between two slices it holds the key.
    output: Bytes,
    resume: Option<Bytes>,
    is_between: bool,
    /// The current row, in `output`.
    key: Range<usize>,
    fields: Range<usize>,
}

impl Cursor {
    fn new(slices: Box<dyn Slices>) -> Self {
        Self {
            slices: Some(slices),
            waiting: VecDeque::new(),
            output: Bytes::new(),
            resume: None,
            is_between: true,
            key: 0..0,
            fields: 0..0,
        }
    }

    fn fetch(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let Some(slices) = &mut self.slices else {
            return Ok(());
        };
        match slices.next()? {
            Some(slice) => {
                ctx.steps(slice.scanned)?;
                self.waiting.push_back(slice);
            }
            None => self.slices = None,
        }
        Ok(())
    }

    /// Begins the next slice, and returns how many rows it has scanned.
    fn enter(&mut self, ctx: &mut ExecCtx<'_>) -> Result<u64> {
        if self.waiting.is_empty() {
            self.fetch(ctx)?;
        }
        let slice = self.waiting.pop_front().ok_or_else(malformed)?;
        (self.output, self.resume) = (slice.output, slice.resume);
        (self.fields, self.is_between) = (0..0, false);
        Ok(slice.scanned)
    }

    /// Moves to the next row, or to the end of the slice. False at the end of the partition.
    #[inline]
    fn advance(&mut self, ctx: &mut ExecCtx<'_>) -> Result<bool> {
        if self.fields.end < self.output.len() {
            return self.take_row().ok_or_else(malformed).map(|()| true);
        }
        let Some(resume) = self.resume.take() else {
            // This tells the store that the last slice was needed.
            return self.fetch(ctx).map(|()| false);
        };
        (self.key, self.output, self.is_between) = (0..resume.len(), resume, true);
        Ok(true)
    }

    #[inline]
    fn take_row(&mut self) -> Option<()> {
        let mut reader = Reader::within(&self.output, &self.output[self.fields.end..]);
        for part in [&mut self.key, &mut self.fields] {
            let length = reader.bytes()?.len();
            let end = self.output.len() - reader.rest.len();
            *part = end - length..end;
        }
        Some(())
    }

    #[inline]
    fn decode(&self, columns: &[Column], row: &mut [Value], offset: usize) -> Result<()> {
        let mut rest = &self.output[self.fields.clone()];
        for column in columns {
            row[column.place - offset] = match rest.is_empty() {
                true => column.missing.clone(),
                false => row::decode_column(&self.output, &mut rest, column.data_type)?,
            };
        }
        Ok(())
    }
}

/// Lets all partitions but one scan another slice.
fn read_ahead(cursors: &mut [Cursor], except: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    for (index, cursor) in cursors.iter_mut().enumerate() {
        let waiting = cursor
            .waiting
            .iter()
            .map(|slice| slice.output.len() + size_of::<Slice>());
        if index != except && waiting.sum::<usize>() < WAITING_BYTES_MAX {
            cursor.fetch(ctx)?;
        }
    }
    Ok(())
}

#[inline]
fn is_less(cursors: &[Cursor], a: usize, b: usize) -> bool {
    let key = |index: usize| &cursors[index].output[cursors[index].key.clone()];
    key(a) < key(b)
}

/// `offset` is the first place of the table's columns.
fn merge(
    fragment: &Fragment,
    offset: usize,
    partitions: Vec<Box<dyn Slices>>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    let mut cursors: Vec<Cursor> = partitions.into_iter().map(Cursor::new).collect();
    let mut heap = Heap::new((0..cursors.len()).collect(), |a, b| is_less(&cursors, a, b));
    while let Some(first) = heap.first() {
        ctx.step()?;
        ctx.check_trial()?;
        let mut scanned = 0;
        if cursors[first].is_between {
            scanned = cursors[first].enter(ctx)?;
        } else {
            let flow = f(ctx, &|row| {
                let start = row.len();
                row.resize_with(start + fragment.width - offset, || Value::Null);
                cursors[first].decode(&fragment.columns, &mut row[start..], offset)
            })?;
            if flow.is_break() {
                return Ok(flow);
            }
        }
        let has_more = cursors[first].advance(ctx)?;
        heap.advanced(has_more, |a, b| is_less(&cursors, a, b));
        // Otherwise a selective filter runs in one partition at a time if their keys do not interleave.
        if scanned >= LONG_SLICE_ROWS && cursors[first].is_between && heap.first() == Some(first) {
            read_ahead(&mut cursors, first, ctx)?;
        }
    }
    Ok(ControlFlow::Continue(()))
}
