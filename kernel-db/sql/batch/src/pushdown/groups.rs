//! GROUP BY at the gateway: merges the partial groups of all slices.

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::Pace;
use kernel_sql_columns::KeyIndex;
use kernel_sql_engine::aggregate::State;
use kernel_sql_engine::exec::query::Sink;
use kernel_sql_engine::exec::spill::{Sorted, Sorter};
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::explain::Operator;
use kernel_sql_engine::plan::{AggregateCall, Expr, Grouping, Step};
use kernel_sql_types::codec::value;

use super::fragment::{Fragment, Groups, Output, Reader};
use super::partial::merge_state;
use super::rows::{filter, is_enabled};
use super::{expr, malformed, plan};
use crate::groups::Call;

/// The memory of a group beside its keys and states.
const GROUP_OVERHEAD_BYTES: usize = 96;

/// Passes the keys and results of each group to `sink`. Returns false, before any group, if the
/// grouping cannot be pushed down.
pub fn groups(
    steps: &[Step],
    grouping: &Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<bool> {
    // A trial must end after few rows, so it reads them in growing slices.
    if ctx.batch.trial.is_some() {
        return Ok(false);
    }
    let Some(range) =
        plan::aggregated(steps, grouping).filter(|range| is_enabled(steps, range, ctx))
    else {
        return Ok(false);
    };
    let conditions: Vec<&Expr> = steps[0].on.iter().collect();
    let Some((pushed, filter)) = bind(grouping, frame, ctx).zip(filter(&conditions, frame, ctx))
    else {
        return Ok(false);
    };
    let fragment = Fragment::new(&steps[0], filter, Output::Groups(pushed), ctx)?;
    let mut partitions = fragment.start((&steps[0], range), Pace::Whole, frame, ctx)?;
    ctx.count(&steps[0], Operator::Step, 1, 0);
    let mut merged = Merged::new(&grouping.calls);
    // The partitions take turns, so that each always has a slice in progress.
    while !partitions.is_empty() {
        for mut partition in std::mem::take(&mut partitions) {
            if let Some(slice) = partition.next()? {
                ctx.steps(slice.scanned)?;
                merged.add_slice(&slice.output, &steps[0], ctx)?;
                partitions.push(partition);
            }
        }
    }
    merged
        .finish(grouping.keys.is_empty(), ctx, sink)
        .map(|()| true)
}

fn bind(grouping: &Grouping, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Option<Groups> {
    let mut bind = |exprs: &[Expr]| -> Option<Vec<Expr>> {
        exprs.iter().map(|e| expr::bind(e, frame, ctx)).collect()
    };
    let keys = bind(&grouping.keys)?;
    let calls = grouping.calls.iter().map(|call| {
        Some(Call {
            aggregate: call.aggregate.clone(),
            arg: bind(&call.args)?.pop(),
            filter: bind(call.filter.as_slice())?.pop(),
            distinct: false,
            within: None,
        })
    });
    let calls = calls.collect::<Option<_>>()?;
    Some(Groups { keys, calls })
}

/// A group of one slice.
struct Part<'a> {
    buffer: &'a Bytes,
    first: &'a [u8],
    keys: &'a [u8],
    states: &'a [u8],
}

impl<'a> Part<'a> {
    fn take(buffer: &'a Bytes, reader: &mut Reader<'a>) -> Result<Self> {
        let mut next = || reader.bytes().ok_or_else(malformed);
        Ok(Self {
            buffer,
            first: next()?,
            keys: next()?,
            states: next()?,
        })
    }
}

#[derive(Default)]
struct Group {
    /// The position of its first row, and that row's encoded key values.
    first: Vec<u8>,
    keys: Vec<u8>,
    states: Vec<State>,
}

impl Group {
    fn new(calls: &[AggregateCall]) -> Self {
        let states = calls.iter().map(|call| call.aggregate.start()).collect();
        Self {
            states,
            ..Self::default()
        }
    }

    fn add(&mut self, part: &Part<'_>, calls: &[AggregateCall]) -> Result<()> {
        if self.first.is_empty() || *part.first < *self.first {
            part.first.clone_into(&mut self.first);
            part.keys.clone_into(&mut self.keys);
        }
        let mut reader = Reader::within(part.buffer, part.states);
        let mut states = calls.iter().zip(&mut self.states);
        states.try_for_each(|(call, state)| merge_state(&call.aggregate, state, &mut reader))
    }

    /// Returns whether `sink` wants more groups.
    fn emit(
        self,
        calls: &[AggregateCall],
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool> {
        ctx.step()?;
        let mut row = Reader::new(&self.keys.into())
            .values()
            .ok_or_else(malformed)?;
        for (call, state) in calls.iter().zip(self.states) {
            row.push(call.aggregate.finish(state)?);
        }
        sink(ctx, row)
    }
}

/// The groups so far. Once memory is full, the parts of further groups are sorted by key.
struct Merged<'q> {
    calls: &'q [AggregateCall],
    index: KeyIndex,
    groups: Vec<Group>,
    bytes: u64,
    overflow: Option<Sorter>,
}

impl<'q> Merged<'q> {
    fn new(calls: &'q [AggregateCall]) -> Self {
        Self {
            calls,
            index: KeyIndex::default(),
            groups: Vec::new(),
            bytes: 0,
            overflow: None,
        }
    }

    fn add_slice(&mut self, output: &Bytes, step: &Step, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let mut reader = Reader::new(output);
        let rows = reader.number().ok_or_else(malformed)?;
        ctx.count(step, Operator::Step, 0, rows as u64);
        while !reader.rest.is_empty() {
            let (key, start) = (reader.bytes().ok_or_else(malformed)?, reader.rest);
            let part = Part::take(output, &mut reader)?;
            let encoded = &start[..start.len() - reader.rest.len()];
            if let Some(group) = self.index.get(key) {
                self.groups[group].add(&part, self.calls)?;
            } else if self.bytes < ctx.env.budget.spill_bytes() {
                let states = self.calls.len() * size_of::<State>();
                self.bytes += (key.len() + encoded.len() + states + GROUP_OVERHEAD_BYTES) as u64;
                let group = self.index.insert(key);
                self.groups.push(Group::new(self.calls));
                self.groups[group].add(&part, self.calls)?;
            } else {
                if self.overflow.is_none() {
                    self.overflow = Sorter::new(ctx)?;
                }
                let full =
                    || Error::limit_exceeded("GROUP BY needs a temporary file, and has none");
                self.overflow
                    .as_mut()
                    .ok_or_else(full)?
                    .push(key, encoded, ctx)?;
            }
        }
        Ok(())
    }

    /// `is_total`: there is one group even without rows.
    fn finish(mut self, is_total: bool, ctx: &mut ExecCtx<'_>, sink: &mut Sink<'_>) -> Result<()> {
        if is_total && self.groups.is_empty() {
            self.groups.push(Group::new(self.calls));
            value::put_all(&mut self.groups[0].keys, &[]);
        }
        self.groups.sort_unstable_by(|a, b| a.first.cmp(&b.first));
        for group in self.groups {
            if !group.emit(self.calls, ctx, sink)? {
                return Ok(());
            }
        }
        match self.overflow {
            Some(sorter) => emit_sorted(sorter.finish()?, self.calls, ctx, sink),
            None => Ok(()),
        }
    }
}

fn emit_sorted(
    mut sorted: Sorted,
    calls: &[AggregateCall],
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let (mut key, mut current) = (Vec::new(), None::<Group>);
    while let Some(record) = sorted.next(ctx)? {
        if let Some(done) = current.take_if(|_| record.key != key)
            && !done.emit(calls, ctx, sink)?
        {
            return Ok(());
        }
        record.key.clone_into(&mut key);
        let part = Part::take(
            record.buffer,
            &mut Reader::within(record.buffer, record.payload),
        )?;
        current
            .get_or_insert_with(|| Group::new(calls))
            .add(&part, calls)?;
    }
    current.map_or(Ok(()), |last| last.emit(calls, ctx, sink).map(drop))
}
