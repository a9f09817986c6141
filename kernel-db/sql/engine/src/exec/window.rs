//! Window functions over rows that were kept: each call sorts them by partition and order, and adds one value to each.
//!
//! An aggregate carries its state from row to row while its frame only grows. Counts and sums of
//! integers also subtract the rows that leave the frame. Any other frame is read anew for each row,
//! and every row read is a step of the budget. Rows leave in the order of the last call's window.
//! Until then they stay in their original order, so that equal windows order their peers equally.
//!
//! The batch executor sorts its own columns, and computes the values with [`Partition`] too.

use std::cmp::Ordering;
use std::ops::Range;

use super::eval::{eval, eval_all};
use super::query::compare_key;
use super::truth::truth;
pub use super::window_frame::Bounds;
use super::window_frame::FrameRows;
use super::{ExecCtx, Frame};
use crate::Value;
use crate::aggregate::Aggregate;
use crate::plan::{WindowCall, WindowFunction};
use kernel_base::error::{Error, Result};

/// Most bytes that `string_agg` and `array_agg` may make for the rows of one query: over a growing frame each row has a longer text. As much as
/// a result may have (`result_bytes_max`) unless that is configured otherwise.
pub const BYTES_MAX: usize = 256 << 20;

/// What a call reads of the sorted rows of one partition.
pub trait PartitionRows {
    /// The first key of ORDER BY.
    fn key(&self, row: usize) -> Value;
    fn arg(&self, row: usize, index: usize) -> Value;
    /// True if FILTER lets the row through.
    fn counts(&self, row: usize) -> bool;
}

/// Receives the value of each row of a partition, in their order.
pub type Results<'r> = dyn FnMut(&mut ExecCtx<'_>, Value) -> Result<()> + 'r;

impl PartitionRows for &[Entry] {
    fn key(&self, row: usize) -> Value {
        self[row].order[0].clone()
    }

    fn arg(&self, row: usize, index: usize) -> Value {
        self[row].args[index].clone()
    }

    fn counts(&self, row: usize) -> bool {
        self[row].counts
    }
}

/// What a call needs of a row.
struct Entry {
    /// Which row.
    at: usize,
    partition: Vec<Value>,
    order: Vec<Value>,
    args: Vec<Value>,
    /// FILTER lets it through.
    counts: bool,
}

/// Adds each call's value to each row, in the order of the calls.
pub fn extend(
    rows: &mut Vec<Vec<Value>>,
    calls: &[WindowCall],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let mut order: Vec<usize> = Vec::new();
    let mut left = BYTES_MAX;
    for call in calls {
        let bounds = Bounds::of(call, frame, ctx)?;
        let mut entries = Vec::with_capacity(rows.len());
        for (at, row) in rows.iter().enumerate() {
            ctx.step()?;
            entries.push(entry(call, at, &frame.with_row(row), ctx)?);
        }
        entries.sort_by(|a, b| by_partition(a, b).then_with(|| by_order(call, a, b)));
        let mut values: Vec<Value> = Vec::with_capacity(rows.len());
        let mut from = 0;
        while from < entries.len() {
            let same = |e: &Entry| by_partition(e, &entries[from]).is_eq();
            let length = entries[from..].iter().take_while(|e| same(e)).count();
            let partition = &entries[from..from + length];
            values.append(&mut values_of(call, partition, &bounds, &mut left, ctx)?);
            from += length;
        }
        for (entry, value) in entries.iter().zip(values) {
            rows[entry.at].push(value);
        }
        order = entries.iter().map(|entry| entry.at).collect();
    }
    let mut take = |at: usize| std::mem::take(&mut rows[at]);
    let ordered = order.into_iter().map(&mut take).collect();
    *rows = ordered;
    Ok(())
}

/// True if the call's FILTER lets the row through.
pub fn counts(call: &WindowCall, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
    match &call.filter {
        Some(filter) => Ok(truth(filter, frame, ctx)? == Some(true)),
        None => Ok(true),
    }
}

fn entry(call: &WindowCall, at: usize, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Entry> {
    let counts = counts(call, frame, ctx)?;
    let mut order = Vec::with_capacity(call.order.len());
    for (key, ..) in &call.order {
        order.push(eval(key, frame, ctx)?);
    }
    Ok(Entry {
        at,
        partition: eval_all(&call.partition, frame, ctx)?,
        order,
        args: match counts {
            true => eval_all(&call.args, frame, ctx)?,
            false => Vec::new(),
        },
        counts,
    })
}

fn by_partition(a: &Entry, b: &Entry) -> Ordering {
    let keys = a.partition.iter().zip(&b.partition);
    let mut orders = keys.map(|(a, b)| compare_key(a, b, false, false));
    orders.find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
}

fn by_order(call: &WindowCall, a: &Entry, b: &Entry) -> Ordering {
    let keys = call.order.iter().enumerate();
    let mut orders =
        keys.map(|(i, (_, desc, first))| compare_key(&a.order[i], &b.order[i], *desc, *first));
    orders.find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
}

fn values_of(
    call: &WindowCall,
    rows: &[Entry],
    bounds: &Bounds,
    bytes_left: &mut usize,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let (mut peers, mut values) = (Peers::default(), Vec::with_capacity(rows.len()));
    peers.find(rows.len(), |row| {
        by_order(call, &rows[row - 1], &rows[row]).is_ne()
    });
    Partition::new(call, &rows, &peers).values(bounds, bytes_left, ctx, &mut |_, value| {
        values.push(value);
        Ok(())
    })?;
    Ok(values)
}

/// The groups of rows in a partition that ORDER BY does not tell apart.
#[derive(Default)]
pub struct Peers {
    /// The group of each row, counted from 0.
    groups: Vec<u32>,
    /// The first row of each group.
    starts: Vec<u32>,
}

impl Peers {
    /// Replaces the groups by those of `count` rows. `differs` compares a row with the previous one.
    pub fn find(&mut self, count: usize, differs: impl Fn(usize) -> bool) {
        self.clear();
        for row in 0..count {
            self.push(row == 0 || differs(row));
        }
    }

    pub(super) fn clear(&mut self) {
        self.groups.clear();
        self.starts.clear();
    }

    /// Adds a row. The first one must start a group.
    #[inline]
    pub(super) fn push(&mut self, starts_group: bool) {
        if starts_group {
            self.starts.push(self.groups.len() as u32);
        }
        self.groups.push(self.starts.len() as u32 - 1);
    }

    /// The number of rows.
    pub(super) fn count(&self) -> usize {
        self.groups.len()
    }

    pub(super) fn group(&self, row: usize) -> i64 {
        self.groups[row].into()
    }

    /// The first row of a group, or the nearer end of the partition if it has no such group.
    pub(super) fn start(&self, group: i64) -> usize {
        let start = self.starts.get(group.max(0) as usize);
        start.map_or(self.count(), |start| *start as usize)
    }

    /// The row with its peers.
    pub(super) fn of(&self, row: usize) -> Range<usize> {
        self.start(self.group(row))..self.start(self.group(row) + 1)
    }
}

/// One call over the rows of one partition.
pub struct Partition<'a> {
    pub(super) call: &'a WindowCall,
    pub(super) rows: &'a dyn PartitionRows,
    pub(super) peers: &'a Peers,
    /// ntile: the first row that says how many buckets there are. Those before it are in none.
    tiled_from: usize,
}

impl<'a> Partition<'a> {
    pub fn new(call: &'a WindowCall, rows: &'a dyn PartitionRows, peers: &'a Peers) -> Self {
        let says = |row: &usize| !rows.arg(*row, 0).is_null();
        let tiled_from = match call.function {
            WindowFunction::Ntile => (0..peers.count()).find(says).unwrap_or(peers.count()),
            _ => 0,
        };
        Self {
            call,
            rows,
            peers,
            tiled_from,
        }
    }

    /// `bytes_left` is what remains of [`BYTES_MAX`].
    pub fn values(
        &self,
        bounds: &Bounds,
        bytes_left: &mut usize,
        ctx: &mut ExecCtx<'_>,
        out: &mut Results<'_>,
    ) -> Result<()> {
        if let WindowFunction::Aggregate(aggregate) = &self.call.function {
            return self.aggregates(aggregate, bounds, bytes_left, ctx, out);
        }
        for i in 0..self.peers.count() {
            ctx.step()?;
            let value = self.own(i, bounds, ctx)?;
            out(ctx, value)?;
        }
        Ok(())
    }

    fn aggregates(
        &self,
        aggregate: &Aggregate,
        bounds: &Bounds,
        left: &mut usize,
        ctx: &mut ExecCtx<'_>,
        out: &mut Results<'_>,
    ) -> Result<()> {
        let (mut state, mut args) = (aggregate.start(), Vec::new());
        let mut done = FrameRows::default();
        let mut last: Option<Value> = None;
        for i in 0..self.peers.count() {
            ctx.step()?;
            let frame = self.frame(bounds, i, ctx)?;
            if let Some(last) = last.as_ref().filter(|_| frame == done) {
                out(ctx, last.clone())?;
                continue;
            }
            let moved = frame.moved_from(&done);
            let (removed, added) = match moved {
                Some((removed, added)) if removed.is_empty() || state.can_remove() => {
                    (removed, FrameRows([added, 0..0, 0..0]))
                }
                _ => {
                    state = aggregate.start();
                    (0..0, frame.clone())
                }
            };
            for row in removed {
                ctx.step()?;
                if self.read_args(row, &mut args) {
                    state.remove(&args);
                }
            }
            for row in added.iter() {
                ctx.step()?;
                if self.read_args(row, &mut args) {
                    aggregate.update(&mut state, &args)?;
                }
            }
            done = frame;
            let value = aggregate.finish(state.clone())?;
            if aggregate.keeps_inputs() {
                *left = left.checked_sub(size(&value)).ok_or_else(too_long)?;
            }
            last = Some(value.clone());
            out(ctx, value)?;
        }
        Ok(())
    }

    /// False if FILTER rejects the row.
    fn read_args(&self, row: usize, args: &mut Vec<Value>) -> bool {
        let counts = self.rows.counts(row);
        if counts {
            args.clear();
            args.extend((0..self.call.args.len()).map(|index| self.rows.arg(row, index)));
        }
        counts
    }

    /// What the functions that are no aggregates give for row `i`.
    fn own(&self, i: usize, bounds: &Bounds, ctx: &mut ExecCtx<'_>) -> Result<Value> {
        use WindowFunction as W;
        let count = self.peers.count();
        let first = self.peers.of(i).start;
        Ok(match &self.call.function {
            W::RowNumber => number(i + 1),
            W::Rank => number(first + 1),
            W::DenseRank => Value::Int8(self.peers.group(i) + 1),
            W::PercentRank if count == 1 => Value::Float8(0.0),
            W::PercentRank => Value::Float8(first as f64 / (count - 1) as f64),
            W::CumeDist => Value::Float8(self.peers.of(i).end as f64 / count as f64),
            W::Ntile => self.ntile(i)?,
            W::Lag => self.beside(i, -1),
            W::Lead => self.beside(i, 1),
            W::FirstValue => self.of_frame(self.frame(bounds, i, ctx)?.iter().next()),
            W::LastValue => self.of_frame(self.frame(bounds, i, ctx)?.iter().next_back()),
            W::NthValue => match self.rows.arg(i, 1).as_int() {
                None => Value::Null,
                Some(n) if n < 1 => {
                    let message = "argument of nth_value must be greater than zero";
                    return Err(Error::new(
                        sqlstate::INVALID_ARGUMENT_FOR_NTH_VALUE_FUNCTION,
                        message,
                    ));
                }
                Some(n) => {
                    let n = usize::try_from(n - 1).unwrap_or(usize::MAX);
                    self.of_frame(self.frame(bounds, i, ctx)?.iter().nth(n))
                }
            },
            W::Aggregate(_) => return Err(Error::internal("an aggregate among window functions")),
        })
    }

    fn of_frame(&self, row: Option<usize>) -> Value {
        row.map_or(Value::Null, |row| self.rows.arg(row, 0))
    }

    /// lag and lead: the value so many rows away, or the default.
    fn beside(&self, i: usize, sign: i64) -> Value {
        let arg = |index: usize| (index < self.call.args.len()).then(|| self.rows.arg(i, index));
        let offset = match arg(1) {
            None => Some(1),
            Some(given) => given.as_int(),
        };
        let Some(offset) = offset else {
            return Value::Null;
        };
        let at = i64::try_from(i)
            .ok()
            .and_then(|i| i.checked_add(sign * offset));
        let row = at
            .and_then(|at| usize::try_from(at).ok())
            .filter(|at| *at < self.peers.count());
        match row {
            Some(row) => self.rows.arg(row, 0),
            None => arg(2).unwrap_or(Value::Null),
        }
    }

    /// The number of the bucket: the first ones have a row more. How many there are is the first argument that is not null; as in
    /// PostgreSQL, rows before that one count for the size of the buckets but are in none.
    fn ntile(&self, i: usize) -> Result<Value> {
        let Some(i) = i.checked_sub(self.tiled_from) else {
            return Ok(Value::Null);
        };
        let Some(buckets) = self.rows.arg(self.tiled_from, 0).as_int() else {
            return Err(Error::internal("ntile of no integer"));
        };
        let Some(buckets) = usize::try_from(buckets).ok().filter(|n| *n > 0) else {
            let message = "argument of ntile must be greater than zero";
            return Err(Error::new(
                sqlstate::INVALID_ARGUMENT_FOR_NTILE_FUNCTION,
                message,
            ));
        };
        let (size, longer) = (self.peers.count() / buckets, self.peers.count() % buckets);
        let of_longer = longer * (size + 1);
        let bucket = match i < of_longer {
            true => i / (size + 1),
            false => longer + (i - of_longer) / size.max(1),
        };
        Ok(Value::Int4(i32::try_from(bucket + 1).unwrap_or(i32::MAX)))
    }
}

fn size(value: &Value) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Bytea(bytes) => bytes.len(),
        Value::Array { items, .. } => value.bytes() + size_of_val(&items[..]),
        _ => 0,
    }
}

fn too_long() -> Error {
    let message = format!("window aggregates would keep more than {BYTES_MAX} bytes for one query");
    Error::limit_exceeded(message).hint("use a frame that does not grow, or fewer rows")
}

fn number(n: usize) -> Value {
    Value::Int8(i64::try_from(n).unwrap_or(i64::MAX))
}
