//! The aggregates of one group, and the inputs that they must keep: for DISTINCT, for ORDER BY, or as
//! their result.
//!
//! When memory is full, further inputs are sorted by their group, their call and the call's order.
//! Each group merges them with those in memory when it is finished.

use std::cmp::Ordering;

use foldhash::HashSet;

use crate::Value;
use crate::aggregate::State;
use crate::compare::GroupKey;
use crate::exec::eval::{eval, eval_all};
use crate::exec::query::compare_key;
use crate::exec::spill::{Overflow, SortedRows, put_key, put_sort_key};
use crate::exec::truth::truth;
use crate::exec::{ExecCtx, Frame, cost};
use crate::plan::AggregateCall;
use kernel_base::error::Result;

pub(super) struct Group {
    /// The groups that share their [`Inputs`] must be finished in the order of their numbers.
    number: i64,
    keys: Vec<Value>,
    calls: Vec<CallState>,
}

struct CallState {
    state: State,
    /// With DISTINCT: the arguments that were admitted to memory.
    seen: HashSet<GroupKey>,
    /// With ORDER BY: its values, followed by the arguments.
    ordered: Vec<Vec<Value>>,
}

impl Group {
    pub fn new(number: i64, keys: Vec<Value>, calls: &[AggregateCall]) -> Self {
        let start = |call: &AggregateCall| CallState {
            state: call.aggregate.start(),
            seen: HashSet::default(),
            ordered: Vec::new(),
        };
        let calls = calls.iter().map(start).collect();
        Self {
            number,
            keys,
            calls,
        }
    }

    /// The memory of a group beside its values.
    pub fn bytes(calls: &[AggregateCall]) -> usize {
        size_of::<Self>() + calls.len() * size_of::<CallState>()
    }

    pub fn update(
        &mut self,
        calls: &[AggregateCall],
        inputs: &mut Inputs,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        for (index, (call, of_call)) in calls.iter().zip(&mut self.calls).enumerate() {
            if let Some(filter) = &call.filter
                && truth(filter, frame, ctx)? != Some(true)
            {
                continue;
            }
            let mut row = eval_all(&call.args, frame, ctx)?;
            ctx.steps(cost::of_values(&row))?;
            if !call.distinct && call.order.is_empty() && !call.aggregate.keeps_inputs() {
                call.aggregate.update(&mut of_call.state, &row)?;
                continue;
            }
            let distinct = call.distinct.then(|| GroupKey::new(&row));
            if distinct
                .as_ref()
                .is_some_and(|key| of_call.seen.contains(key))
            {
                continue;
            }
            row.reserve_exact(call.order.len());
            for (place, (key, ..)) in call.order.iter().enumerate() {
                row.insert(place, eval(key, frame, ctx)?);
            }
            if !inputs.overflow.admit(&row, ctx)? {
                write_prefix(&mut inputs.key, self.number, index);
                inputs.spill(call, &row, ctx)?;
                continue;
            }
            of_call.seen.extend(distinct);
            if call.order.is_empty() {
                call.aggregate.update(&mut of_call.state, &row)?;
            } else {
                of_call.ordered.push(row);
            }
        }
        Ok(())
    }

    /// The group's row: keys, then results.
    pub fn finish(
        self,
        calls: &[AggregateCall],
        spilled: &mut Option<SpilledInputs>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Value>> {
        let mut row = self.keys;
        let mut prefix = Vec::new();
        for (index, (call, mut of_call)) in calls.iter().zip(self.calls).enumerate() {
            let mut update = |input: &[Value]| {
                let args = &input[call.order.len()..];
                call.aggregate.update(&mut of_call.state, args)
            };
            of_call.ordered.sort_by(|a, b| by_order(call, a, b));
            let mut in_memory = of_call.ordered.into_iter().peekable();
            if let Some(spilled) = spilled {
                write_prefix(&mut prefix, self.number, index);
                while spilled.key.starts_with(&prefix) {
                    let is_earlier =
                        |input: &Vec<Value>| by_order(call, input, &spilled.row).is_le();
                    while let Some(input) = in_memory.next_if(is_earlier) {
                        update(&input)?;
                    }
                    update(&spilled.row)?;
                    spilled.advance(call.distinct, ctx)?;
                }
            }
            in_memory.try_for_each(|input| update(&input))?;
            row.push(call.aggregate.finish(of_call.state)?);
        }
        Ok(row)
    }
}

fn by_order(call: &AggregateCall, a: &[Value], b: &[Value]) -> Ordering {
    let keys = call.order.iter().enumerate();
    let mut orders =
        keys.map(|(i, (_, desc, nulls_first))| compare_key(&a[i], &b[i], *desc, *nulls_first));
    orders.find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
}

/// The start of the keys of one call's inputs in one group.
fn write_prefix(key: &mut Vec<u8>, group: i64, call: usize) {
    key.clear();
    put_key(key, &Value::Int8(group));
    put_key(key, &Value::Int8(call as i64));
}

/// The memory of the inputs that some groups keep, and the inputs that did not fit.
pub(super) struct Inputs {
    overflow: Overflow,
    key: Vec<u8>,
}

impl Default for Inputs {
    fn default() -> Self {
        Self {
            overflow: Overflow::new("an aggregate"),
            key: Vec::new(),
        }
    }
}

impl Inputs {
    /// `self.key` must hold the prefix.
    fn spill(
        &mut self,
        call: &AggregateCall,
        input: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let (keys, args) = input.split_at(call.order.len());
        for (value, (_, desc, nulls_first)) in keys.iter().zip(&call.order) {
            put_sort_key(&mut self.key, value, *desc, *nulls_first);
        }
        if call.distinct {
            args.iter().for_each(|arg| put_key(&mut self.key, arg));
        }
        self.overflow.push(&self.key, input, ctx)
    }

    /// None if all inputs are in memory.
    pub fn finish(self, ctx: &mut ExecCtx<'_>) -> Result<Option<SpilledInputs>> {
        let Some(sorted) = self.overflow.finish()? else {
            return Ok(None);
        };
        let mut spilled = SpilledInputs {
            sorted,
            key: Vec::new(),
            row: Vec::new(),
        };
        spilled.advance(false, ctx)?;
        Ok(Some(spilled))
    }
}

pub(super) struct SpilledInputs {
    sorted: SortedRows,
    /// Of the next input. Empty at the end.
    key: Vec<u8>,
    row: Vec<Value>,
}

impl SpilledInputs {
    fn advance(&mut self, skips_duplicates: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
        loop {
            let key = self.sorted.next(&mut self.row, ctx)?.unwrap_or_default();
            if !skips_duplicates || self.key != key {
                key.clone_into(&mut self.key);
                return Ok(());
            }
        }
    }
}
