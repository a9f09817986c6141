//! GROUP BY: the groups of all grouping sets are built in one pass over the rows.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use super::eval::{eval, eval_all};
use super::kept::Kept;
use super::query::{Sink, compare_key};
use super::truth::truth;
use super::{ExecCtx, Frame, cost, steps};
use crate::Value;
use crate::aggregate::{AggregateKind, State};
use crate::compare::GroupKey;
use crate::explain::Operator;
use crate::plan::{AggregateCall, Grouping, GroupingSet, Step};
use kernel_base::error::Result;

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
            seen: vec![HashSet::new(); calls.len()],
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
        let indexes = HashMap::new();
        Self { set, indexes, list }
    }

    /// The group of a row with these keys. `bytes` is scratch space.
    fn of(
        &mut self,
        keys: &[Value],
        bytes: &mut Vec<u8>,
        calls: &[AggregateCall],
        kept: &mut Kept,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<&mut Group> {
        if !self.set.has_key.contains(&true) {
            return Ok(&mut self.list[0]);
        }
        let pairs = keys.iter().zip(&self.set.has_key);
        let own = pairs.map(|(key, has)| if *has { key } else { &Value::Null });
        GroupKey::write(bytes, own.clone());
        if let Some(index) = self.indexes.get(&bytes[..]) {
            return Ok(&mut self.list[*index]);
        }
        let index = self.list.len();
        self.indexes.insert(GroupKey::from(&bytes[..]), index);
        kept.add(ctx, keys)?;
        self.list.push(Group::new(own.cloned().collect(), calls));
        Ok(&mut self.list[index])
    }
}

/// Rows of the groups that HAVING lets through. `steps` is none if FROM has no rows.
pub(super) fn rows(
    steps: Option<&[Step]>,
    grouping: &Grouping,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let calls = &grouping.calls;
    let mut sets: Vec<_> = grouping
        .sets
        .iter()
        .map(|s| Groups::new(s, calls))
        .collect();
    let (mut kept, mut kept_args) = (Kept::new("GROUP BY"), Kept::new("an aggregate"));
    // Of the row at hand: nothing is allocated for a group that is there.
    let (mut keys, mut bytes) = (Vec::new(), Vec::new());
    let mut add = |ctx: &mut ExecCtx<'_>, row: &mut Vec<Value>| {
        let frame = frame.with_row(row);
        keys.clear();
        for key in &grouping.keys {
            keys.push(eval(key, &frame, ctx)?);
        }
        ctx.steps(sets.len() as u64 - 1)?;
        for groups in &mut sets {
            let group = groups.of(&keys, &mut bytes, calls, &mut kept, ctx)?;
            group.update(calls, &mut kept_args, &frame, ctx)?;
        }
        Ok(match grouping.first_rows {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        })
    };
    match steps {
        Some(scans) if grouping.first_rows => {
            for scan in scans.chunks(1) {
                let _ = steps::run(scan, frame, ctx, &mut add)?;
            }
        }
        Some(steps) => {
            let _ = steps::run(steps, frame, ctx, &mut add)?;
        }
        None => {}
    }
    for Groups { set, list, .. } in sets {
        for group in list {
            let mut row = group.finish(calls)?;
            row.extend(set.masks.iter().map(|mask| Value::Int4(*mask)));
            if let Some(having) = &grouping.having
                && truth(having, &frame.with_row(&row), ctx)? != Some(true)
            {
                continue;
            }
            ctx.count(grouping, Operator::Aggregate, 0, 1);
            if !sink(ctx, row)? {
                return Ok(());
            }
        }
    }
    Ok(())
}
