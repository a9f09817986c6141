//! GROUP BY: the groups of all grouping sets are built in one pass over the rows.
//!
//! When memory is full, the rows of further groups are sorted by their keys and aggregated last.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use foldhash::{HashMap, HashSet};

use super::eval::{eval, eval_all};
use super::kept::Kept;
use super::query::{Sink, compare_key};
use super::spill::RowSorter;
use super::truth::truth;
use super::{ExecCtx, Frame, cost, steps};
use crate::Value;
use crate::aggregate::{AggregateKind, State};
use crate::compare::GroupKey;
use crate::explain::Operator;
use crate::extensions::batches;
use crate::plan::{AggregateCall, Grouping, GroupingSet, Step};
use kernel_base::error::Result;

const GROUPS: &str = "GROUP BY";
const ARGUMENTS: &str = "an aggregate";

/// One group: its keys, and a state and the seen arguments (DISTINCT) or kept arguments (ORDER BY) per call.
struct Group {
    keys: Vec<Value>,
    states: Vec<State>,
    seen: Vec<HashSet<GroupKey>>,
    kept: Vec<Vec<(Vec<Value>, Vec<Value>)>>,
}

impl Group {
    fn new(keys: Vec<Value>, calls: &[AggregateCall]) -> Self {
        Self {
            keys,
            states: calls.iter().map(|c| c.aggregate.start()).collect(),
            seen: vec![HashSet::default(); calls.len()],
            kept: vec![Vec::new(); calls.len()],
        }
    }

    fn update(
        &mut self,
        calls: &[AggregateCall],
        kept: &mut Kept,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        for (i, call) in calls.iter().enumerate() {
            if let Some(filter) = &call.filter
                && truth(filter, frame, ctx)? != Some(true)
            {
                continue;
            }
            let args = eval_all(&call.args, frame, ctx)?;
            ctx.steps(cost::of_values(&args))?;
            if call.distinct {
                if !self.seen[i].insert(GroupKey::new(&args)) {
                    continue;
                }
                kept.add(ctx, &args)?;
            }
            if call.order.is_empty() {
                if call.aggregate.kind == AggregateKind::ArrayAgg {
                    kept.add(ctx, &args)?;
                }
                call.aggregate.update(&mut self.states[i], &args)?;
                continue;
            }
            let mut keys = Vec::with_capacity(call.order.len());
            for (key, ..) in &call.order {
                keys.push(eval(key, frame, ctx)?);
            }
            kept.add(ctx, &args)?;
            kept.add(ctx, &keys)?;
            self.kept[i].push((keys, args));
        }
        Ok(())
    }

    /// The group's row: keys, then results.
    fn finish(self, calls: &[AggregateCall]) -> Result<Vec<Value>> {
        let mut row = self.keys;
        for ((call, mut state), mut kept) in calls.iter().zip(self.states).zip(self.kept) {
            kept.sort_by(|(a, _), (b, _)| {
                let keys = call.order.iter().enumerate();
                let mut orders = keys.map(|(i, (_, desc, nulls_first))| {
                    compare_key(&a[i], &b[i], *desc, *nulls_first)
                });
                orders.find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
            });
            for (_, args) in kept {
                call.aggregate.update(&mut state, &args)?;
            }
            row.push(call.aggregate.finish(state)?);
        }
        Ok(row)
    }
}

/// The groups of one grouping set, in the order of their first rows.
struct Groups<'p> {
    set: &'p GroupingSet,
    indexes: HashMap<GroupKey, usize>,
    list: Vec<Group>,
}

impl<'p> Groups<'p> {
    /// A set without keys has its one group even if there are no rows.
    fn new(set: &'p GroupingSet, calls: &[AggregateCall]) -> Self {
        let mut list = Vec::new();
        if !set.has_key.contains(&true) {
            list.push(Group::new(vec![Value::Null; set.has_key.len()], calls));
        }
        let indexes = HashMap::default();
        Self { set, indexes, list }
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
        memory: &mut Memory,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<&mut Group>> {
        if !self.set.has_key.contains(&true) {
            return Ok(Some(&mut self.list[0]));
        }
        GroupKey::write(bytes, Self::own(self.set, keys));
        if let Some(index) = self.indexes.get(&bytes[..]) {
            return Ok(Some(&mut self.list[*index]));
        }
        if !memory.admit(keys, ctx)? {
            return Ok(None);
        }
        self.indexes
            .insert(GroupKey::from(&bytes[..]), self.list.len());
        let own = Self::own(self.set, keys).cloned().collect();
        self.list.push(Group::new(own, calls));
        Ok(self.list.last_mut())
    }
}

/// The memory of all groups, and the rows of the groups that did not fit.
struct Memory {
    kept: Kept,
    /// Each row is followed by its group's keys and the index of its grouping set.
    overflow: Option<Box<RowSorter>>,
}

impl Memory {
    /// False if a new group must go to `overflow`.
    fn admit(&mut self, keys: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
        if self.overflow.is_none() && !self.kept.fits(ctx, keys) {
            self.overflow = RowSorter::new(GROUPS, ctx)?.map(Box::new);
        }
        match self.overflow {
            Some(_) => Ok(false),
            None => self.kept.add(ctx, keys).map(|()| true),
        }
    }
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
    let (sets, overflow) = collect(input, grouping, frame, ctx)?;
    for Groups { set, list, .. } in sets {
        for group in list {
            if !emit(ctx, set, group.finish(&grouping.calls)?)? {
                return Ok(());
            }
        }
    }
    overflow.map_or(Ok(()), |rows| {
        sorted_groups(*rows, grouping, frame, ctx, emit)
    })
}

/// Reads all rows. Returns the groups in memory, and the rows of the others.
fn collect<'p>(
    input: Input<'_>,
    grouping: &'p Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<(Vec<Groups<'p>>, Option<Box<RowSorter>>)> {
    let calls = &grouping.calls;
    let mut sets: Vec<_> = grouping
        .sets
        .iter()
        .map(|s| Groups::new(s, calls))
        .collect();
    let mut memory = Memory {
        kept: Kept::new(GROUPS),
        overflow: None,
    };
    let mut kept_args = Kept::new(ARGUMENTS);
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
            if let Some(group) = groups.of(&keys, &mut bytes, calls, &mut memory, ctx)? {
                group.update(calls, &mut kept_args, &frame, ctx)?;
            } else if let Some(overflow) = &mut memory.overflow {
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
    Ok((sets, memory.overflow))
}

/// Aggregates the rows of `Memory::overflow`, one group at a time.
fn sorted_groups(
    rows: RowSorter,
    grouping: &Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    emit: &mut GroupSink<'_>,
) -> Result<()> {
    let (mut sorted, calls) = (rows.finish()?, &grouping.calls);
    let (mut row, mut current_key) = (Vec::new(), Vec::new());
    let mut current: Option<(&GroupingSet, Group, Kept)> = None;
    loop {
        let key = sorted.next(&mut row, ctx)?;
        if let Some((set, group, _)) = current.take_if(|_| key != Some(&current_key))
            && !emit(ctx, set, group.finish(calls)?)?
        {
            return Ok(());
        }
        let Some(key) = key else { return Ok(()) };
        key.clone_into(&mut current_key);
        let index = row.pop().and_then(|index| index.as_int()).unwrap_or(0);
        let keys = row.split_off(row.len().saturating_sub(grouping.keys.len()));
        let start = || {
            (
                &grouping.sets[index as usize],
                Group::new(keys, calls),
                Kept::new(ARGUMENTS),
            )
        };
        let (_, group, kept) = current.get_or_insert_with(start);
        group.update(calls, kept, &frame.with_row(&row), ctx)?;
    }
}
