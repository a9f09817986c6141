//! GROUP BY: the groups of all grouping sets are built in one pass over the rows.
//!
//! When memory is full, the rows of further groups are sorted by their keys and aggregated last.

mod aggregates;

use std::ops::ControlFlow;

use foldhash::HashMap;

use super::eval::eval;
use super::query::Sink;
use super::spill::{Overflow, SortedRows};
use super::truth::truth;
use super::{ExecCtx, Frame, row_bytes, steps};
use crate::Value;
use crate::compare::GroupKey;
use crate::explain::Operator;
use crate::extensions::batches;
use crate::plan::{AggregateCall, Grouping, GroupingSet, Step};
use aggregates::{Group, Inputs};
use kernel_base::error::Result;

/// The groups of one grouping set, in the order of their first rows.
struct Groups<'p> {
    set: &'p GroupingSet,
    /// The number of the first group. It is above those of all earlier sets.
    first_number: i64,
    indexes: HashMap<GroupKey, usize>,
    list: Vec<Group>,
}

impl<'p> Groups<'p> {
    /// A set without keys has its one group even if there are no rows.
    fn new(index: usize, set: &'p GroupingSet, calls: &[AggregateCall]) -> Self {
        let first_number = (index as i64) << 32;
        let mut list = Vec::new();
        if !set.has_key.contains(&true) {
            list.push(Group::new(
                first_number,
                vec![Value::Null; set.has_key.len()],
                calls,
            ));
        }
        let indexes = HashMap::default();
        Self {
            set,
            first_number,
            indexes,
            list,
        }
    }

    /// The keys of the group's row: NULL for those that the set does not group by.
    fn own<'k>(set: &'k GroupingSet, keys: &'k [Value]) -> impl Iterator<Item = &'k Value> {
        let pairs = keys.iter().zip(&set.has_key);
        pairs.map(|(key, has)| if *has { key } else { &Value::Null })
    }

    /// The group of a row with these keys, or none if it is new and memory is full. `bytes` gets
    /// the group's encoded key.
    fn of(
        &mut self,
        keys: &[Value],
        bytes: &mut Vec<u8>,
        calls: &[AggregateCall],
        row: &[Value],
        overflow: &mut Overflow,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<&mut Group>> {
        if !self.set.has_key.contains(&true) {
            return Ok(Some(&mut self.list[0]));
        }
        GroupKey::write(bytes, Self::own(self.set, keys));
        if let Some(index) = self.indexes.get(&bytes[..]) {
            return Ok(Some(&mut self.list[*index]));
        }
        if !overflow.admit(keys, ctx)? {
            return Ok(None);
        }
        // The states of `min` and `max` hold values of the size of the row's.
        overflow
            .kept
            .charge(Group::bytes(calls) as u64 + row_bytes(row));
        self.indexes
            .insert(GroupKey::from(&bytes[..]), self.list.len());
        let own = Self::own(self.set, keys).cloned().collect();
        let number = self.first_number + self.list.len() as i64;
        self.list.push(Group::new(number, own, calls));
        Ok(self.list.last_mut())
    }
}

/// The groups after all rows were read.
struct Collected<'p> {
    sets: Vec<Groups<'p>>,
    inputs: Inputs,
    /// The rows of the groups that did not fit. Each is followed by its group's keys and the index of
    /// its grouping set.
    overflow: Overflow,
}

/// Receives the keys and results of a group of a set. False stops the query.
type GroupSink<'s> = dyn FnMut(&mut ExecCtx<'_>, &GroupingSet, Vec<Value>) -> Result<bool> + 's;

/// Passes rows to its sink.
pub type Produce<'p> = dyn Fn(&mut ExecCtx<'_>, &mut steps::RowSink<'_>) -> Result<()> + 'p;

/// The rows that are grouped.
#[derive(Clone, Copy)]
pub enum Input<'i> {
    Steps(&'i [Step]),
    Rows(&'i Produce<'i>),
}

/// Rows of the groups that HAVING lets through.
pub fn rows(
    input: Input<'_>,
    grouping: &Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let emit: &mut GroupSink<'_> = &mut |ctx, set, mut row| {
        row.extend(set.masks.iter().map(|mask| Value::Int4(*mask)));
        if let Some(having) = &grouping.having
            && truth(having, &frame.with_row(&row), ctx)? != Some(true)
        {
            return Ok(true);
        }
        ctx.count(grouping, Operator::Aggregate, 0, 1);
        sink(ctx, row)
    };
    if let Input::Steps(steps) = input
        && ctx.store.pushdown().is_some()
        && batches()?.groups(steps, grouping, frame, ctx, &mut |ctx, row| {
            emit(ctx, &grouping.sets[0], row)
        })?
    {
        return Ok(());
    }
    let collected = collect(input, grouping, frame, ctx)?;
    let overflow = collected.overflow.finish()?;
    let mut spilled = collected.inputs.finish(ctx)?;
    for Groups { set, list, .. } in collected.sets {
        for group in list {
            let row = group.finish(&grouping.calls, &mut spilled, ctx)?;
            if !emit(ctx, set, row)? {
                return Ok(());
            }
        }
    }
    drop(spilled);
    overflow.map_or(Ok(()), |rows| {
        sorted_groups(rows, grouping, frame, ctx, emit)
    })
}

/// Reads all rows.
fn collect<'p>(
    input: Input<'_>,
    grouping: &'p Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Collected<'p>> {
    let calls = &grouping.calls;
    let mut sets: Vec<_> = grouping
        .sets
        .iter()
        .enumerate()
        .map(|(index, set)| Groups::new(index, set, calls))
        .collect();
    let mut overflow = Overflow::new("GROUP BY");
    let mut inputs = Inputs::default();
    // Of the row at hand: nothing is allocated for a group that is there.
    let (mut keys, mut bytes) = (Vec::new(), Vec::new());
    let mut add = |ctx: &mut ExecCtx<'_>, row: &mut Vec<Value>| {
        let frame = frame.with_row(row);
        keys.clear();
        for key in &grouping.keys {
            keys.push(eval(key, &frame, ctx)?);
        }
        ctx.steps(sets.len() as u64 - 1)?;
        for (index, groups) in (0..).zip(&mut sets) {
            let set = groups.set;
            if let Some(group) = groups.of(&keys, &mut bytes, calls, row, &mut overflow, ctx)? {
                group.update(calls, &mut inputs, &frame, ctx)?;
            } else {
                let values = row.iter().chain(Groups::own(set, &keys)).cloned();
                let spilled: Vec<Value> = values.chain([Value::Int4(index)]).collect();
                bytes.extend_from_slice(&index.to_be_bytes());
                overflow.push(&bytes, &spilled, ctx)?;
            }
        }
        Ok(match grouping.first_rows {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        })
    };
    match input {
        Input::Steps(scans) if grouping.first_rows => {
            for scan in scans.chunks(1) {
                let _ = steps::run(scan, frame, ctx, &mut add)?;
            }
        }
        Input::Steps(steps) => {
            let _ = steps::run(steps, frame, ctx, &mut add)?;
        }
        Input::Rows(produce) => produce(ctx, &mut add)?,
    }
    Ok(Collected {
        sets,
        inputs,
        overflow,
    })
}

/// Aggregates the rows of `Collected::overflow`, one group at a time.
fn sorted_groups(
    mut sorted: SortedRows,
    grouping: &Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    emit: &mut GroupSink<'_>,
) -> Result<()> {
    let calls = &grouping.calls;
    let (mut row, mut current_key) = (Vec::new(), Vec::new());
    let mut current: Option<(&GroupingSet, Group, Inputs)> = None;
    loop {
        let key = sorted.next(&mut row, ctx)?;
        if let Some((set, group, inputs)) = current.take_if(|_| key != Some(&current_key)) {
            let finished = group.finish(calls, &mut inputs.finish(ctx)?, ctx)?;
            if !emit(ctx, set, finished)? {
                return Ok(());
            }
        }
        let Some(key) = key else { return Ok(()) };
        key.clone_into(&mut current_key);
        let index = row.pop().and_then(|index| index.as_int()).unwrap_or(0);
        let keys = row.split_off(row.len().saturating_sub(grouping.keys.len()));
        let start = || {
            (
                &grouping.sets[index as usize],
                Group::new(0, keys, calls),
                Inputs::default(),
            )
        };
        let (_, group, inputs) = current.get_or_insert_with(start);
        group.update(calls, inputs, &frame.with_row(&row), ctx)?;
    }
}
