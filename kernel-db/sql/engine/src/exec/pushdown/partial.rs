//! Partial aggregation: the groups of one slice, and the merging of their states.
//!
//! The output starts with the number of rows after the scan and after each join. Each group then
//! has four byte strings: its encoded key, the position of its first row, its key values, and the
//! states of its aggregates.

use super::broadcast::JoinTable;
use super::expr::{data_type, is_portable};
use super::fragment::{Groups, Reader};
use super::key_index::KeyIndex;
use super::malformed;
use super::slice::{Operator, Stored};
use crate::aggregate::{Aggregate, AggregateKind, State, count_star, resolve_aggregate};
use crate::codec::value;
use crate::exec::eval::{eval, peek};
use crate::exec::spill::put_key;
use crate::exec::truth::truth;
use crate::exec::{ExecCtx, Frame};
use crate::plan::{AggregateCall, Expr};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};

/// A slice ends only between two rows of the scan, and joins may make many groups of one row.
const OUTPUT_BYTES_MAX: usize = 128 << 20;
/// The usual size of an encoded state.
const STATE_BYTES: usize = 24;

pub struct Call {
    pub aggregate: Aggregate,
    pub arg: Option<Expr>,
    pub filter: Option<Expr>,
}

fn name_of(aggregate: &Aggregate) -> Option<&'static str> {
    Some(match aggregate.kind {
        AggregateKind::Sum | AggregateKind::Avg if aggregate.ret == DataType::Float8 => {
            return None;
        }
        AggregateKind::CountStar | AggregateKind::Count => "count",
        AggregateKind::Sum => "sum",
        AggregateKind::Avg => "avg",
        AggregateKind::Min => "min",
        AggregateKind::Max => "max",
        AggregateKind::BoolAnd => "bool_and",
        AggregateKind::BoolOr => "bool_or",
        AggregateKind::StringAgg | AggregateKind::ArrayAgg | AggregateKind::Collect => return None,
    })
}

fn signature_of(aggregate: &Aggregate) -> Vec<Value> {
    let types = aggregate.args.iter().map(|arg| Value::Oid(arg.oid()));
    [name_of(aggregate).into()]
        .into_iter()
        .chain(types)
        .collect()
}

fn aggregate_of(signature: &[Value]) -> Option<Aggregate> {
    match signature {
        [name] if name.as_str()? == "count" => Some(count_star()),
        [name, arg] => resolve_aggregate(name.as_str()?, &[data_type(arg)?]).ok()?,
        _ => None,
    }
}

/// True if the partitions can compute parts of the call, whatever the order of the rows.
pub fn is_partial(call: &AggregateCall) -> bool {
    let is_plain = !call.distinct && call.order.is_empty();
    is_plain
        && aggregate_of(&signature_of(&call.aggregate)).as_ref() == Some(&call.aggregate)
        && call.args.iter().chain(&call.filter).all(is_portable)
}

impl Call {
    pub fn signature(&self) -> Vec<Value> {
        signature_of(&self.aggregate)
    }

    pub fn of_signature(
        signature: &[Value],
        arg: Option<Expr>,
        filter: Option<Expr>,
    ) -> Option<Self> {
        let aggregate = aggregate_of(signature)?;
        Some(Self {
            aggregate,
            arg,
            filter,
        })
    }

    #[inline]
    fn update(&self, state: &mut State, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if !holds(self.filter.as_ref(), frame, ctx)? {
            return Ok(());
        }
        let Some(arg) = &self.arg else {
            return self.aggregate.update(state, &[]);
        };
        match (state, peek(arg, frame)) {
            (State::Int { sum, count }, Some(value)) => {
                if let Some(int) = value.as_int() {
                    *sum += i128::from(int);
                    *count += 1;
                }
                Ok(())
            }
            (state, Some(value)) => self.aggregate.update(state, std::slice::from_ref(value)),
            (state, None) => self.aggregate.update(state, &[eval(arg, frame, ctx)?]),
        }
    }
}

#[inline]
pub fn holds(condition: Option<&Expr>, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
    match condition {
        Some(condition) => Ok(truth(condition, frame, ctx)? == Some(true)),
        None => Ok(true),
    }
}

/// Replaces `key` by the encoded values of `exprs`.
#[inline]
pub fn key_of(
    exprs: &[Expr],
    key: &mut Vec<u8>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    key.clear();
    for expr in exprs {
        match peek(expr, frame) {
            Some(value) => put_key(key, value),
            None => put_key(key, &eval(expr, frame, ctx)?),
        }
    }
    Ok(())
}

/// A state as a value and the number of rows behind it.
fn put_state(out: &mut Vec<u8>, state: State) {
    let (total, count) = match state {
        State::Count(count) => (Value::Null, count),
        State::Int { sum, count } => (Value::Uuid(sum.to_le_bytes()), count),
        State::Numeric { sum, count } => (Value::numeric(sum), count),
        State::Interval {
            sum: (months, days, micros),
            count,
        } => (
            Value::Interval {
                months,
                days,
                micros,
            },
            count,
        ),
        State::NonFinite(sum) => (Value::NonFinite(sum), 1),
        State::Extreme(_, best) => (best, 1),
        State::Bool(_, truth) => (truth.into(), 1),
        // `is_partial` admits no other state.
        _ => return,
    };
    value::put_all(out, &[total, Value::Int8(count)]);
}

/// Adds the next state of `reader` to `state`.
pub fn merge_state(
    aggregate: &Aggregate,
    state: &mut State,
    reader: &mut Reader<'_>,
) -> Result<()> {
    let pair = reader.values().ok_or_else(malformed)?;
    let [total, Value::Int8(rows)] = &pair[..] else {
        return Err(malformed());
    };
    match (&mut *state, total) {
        _ if *rows == 0 => {}
        (State::Count(count), _) => *count += rows,
        (State::Int { sum, count }, Value::Uuid(part)) => {
            *sum += i128::from_le_bytes(*part);
            *count += rows;
        }
        _ => {
            aggregate.update(state, std::slice::from_ref(total))?;
            if let State::Numeric { count, .. } | State::Interval { count, .. } = state {
                *count += rows - 1;
            }
        }
    }
    Ok(())
}

/// The groups of a slice.
struct Table<'f> {
    plan: &'f Groups,
    index: KeyIndex,
    /// Of each group: the position of its first row and its key values, as they are sent.
    heads: Vec<Vec<u8>>,
    /// One for each group and call.
    states: Vec<State>,
    /// The rows after the scan and after each join.
    counts: Vec<u64>,
    key: Vec<u8>,
    bytes: usize,
}

impl Table<'_> {
    /// Joins the row with each of `joins`, and adds the results to their groups.
    #[inline]
    fn add(
        &mut self,
        joins: &[JoinTable<'_>],
        first: &[u8],
        row: &mut [Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        self.counts[self.plan.joins.len() - joins.len()] += 1;
        match joins.split_first() {
            None => self.aggregate(first, &Frame::new(&[]).with_row(row), ctx),
            Some((table, later)) => self.join(table, later, first, row, ctx),
        }
    }

    fn join(
        &mut self,
        table: &JoinTable<'_>,
        later: &[JoinTable<'_>],
        first: &[u8],
        row: &mut [Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let (join, frame) = (table.join, Frame::new(&[]));
        let (mut next, mut has_matched) = (None, false);
        if !join.rows.is_empty() {
            key_of(&join.probe, &mut self.key, &frame.with_row(row), ctx)?;
            next = table.first(&self.key);
        }
        while let Some(number) = next {
            ctx.step()?;
            next = table.fill(number, row);
            if holds(join.on.as_ref(), &frame.with_row(row), ctx)? {
                has_matched = true;
                if holds(join.after.as_ref(), &frame.with_row(row), ctx)? {
                    self.add(later, first, row, ctx)?;
                }
            }
        }
        if !has_matched && join.keeps_left {
            join.places
                .iter()
                .for_each(|place| row[*place] = Value::Null);
            if holds(join.after.as_ref(), &frame.with_row(row), ctx)? {
                self.add(later, first, row, ctx)?;
            }
        }
        Ok(())
    }

    #[inline]
    fn aggregate(&mut self, first: &[u8], frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let Groups { keys, calls, .. } = self.plan;
        let found = match keys.is_empty() {
            true => (!self.heads.is_empty()).then_some(0),
            false => {
                key_of(keys, &mut self.key, frame, ctx)?;
                self.index.get(&self.key)
            }
        };
        let group = match found {
            Some(group) => group,
            None => self.insert(first, frame, ctx)?,
        };
        for (call, state) in calls.iter().zip(&mut self.states[group * calls.len()..]) {
            call.update(state, frame, ctx)?;
        }
        Ok(())
    }

    #[cold]
    fn insert(&mut self, first: &[u8], frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<usize> {
        let Groups { keys, calls, .. } = self.plan;
        let values = crate::exec::eval::eval_all(keys, frame, ctx)?;
        self.key.clear();
        values
            .iter()
            .for_each(|value| put_key(&mut self.key, value));
        // The number orders the groups that one row of the scan has started.
        let number = (self.heads.len() as u32).to_be_bytes();
        let (mut head, mut encoded) = (Vec::new(), Vec::new());
        value::put_bytes(&mut head, &[first, &number].concat());
        value::put_all(&mut encoded, &values);
        value::put_bytes(&mut head, &encoded);
        self.bytes += self.key.len() + head.len() + calls.len() * STATE_BYTES;
        if self.bytes > OUTPUT_BYTES_MAX {
            let message =
                format!("one row joins into more than {OUTPUT_BYTES_MAX} bytes of groups");
            return Err(Error::limit_exceeded(message).hint("narrow the conditions of the join"));
        }
        self.heads.push(head);
        self.states
            .extend(calls.iter().map(|call| call.aggregate.start()));
        Ok(self.index.insert(&self.key))
    }
}

pub struct PartialGroups<'f> {
    joins: Vec<JoinTable<'f>>,
    table: Table<'f>,
}

impl<'f> PartialGroups<'f> {
    pub fn new(plan: &'f Groups) -> Result<Self> {
        Ok(Self {
            joins: plan
                .joins
                .iter()
                .map(JoinTable::new)
                .collect::<Result<_>>()?,
            table: Table {
                plan,
                index: KeyIndex::default(),
                heads: Vec::new(),
                states: Vec::new(),
                counts: vec![0; plan.joins.len() + 1],
                key: Vec::new(),
                bytes: 0,
            },
        })
    }
}

impl Operator for PartialGroups<'_> {
    fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        let Groups { joins, keys, calls } = self.table.plan;
        let of_joins = joins
            .iter()
            .flat_map(|j| j.probe.iter().chain(&j.on).chain(&j.after));
        let of_calls = calls
            .iter()
            .flat_map(|call| call.arg.iter().chain(&call.filter));
        of_joins.chain(keys).chain(of_calls).for_each(f);
    }

    #[inline]
    fn add(&mut self, stored: &Stored<'_>, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.table.add(&self.joins, stored.key, row, ctx)
    }

    fn failed(&mut self, _: &Stored<'_>, error: Error) -> Result<()> {
        Err(error)
    }

    fn bytes(&self) -> usize {
        self.table.bytes
    }

    fn finish(self) -> Vec<u8> {
        let table = self.table;
        let (mut out, mut encoded) = (Vec::with_capacity(table.bytes), Vec::new());
        table
            .counts
            .iter()
            .for_each(|count| value::put_len(&mut out, *count));
        let mut states = table.states.into_iter();
        for (group, head) in table.heads.iter().enumerate() {
            value::put_bytes(&mut out, table.index.key(group));
            out.extend_from_slice(head);
            encoded.clear();
            let own = states.by_ref().take(table.plan.calls.len());
            own.for_each(|state| put_state(&mut encoded, state));
            value::put_bytes(&mut out, &encoded);
        }
        out
    }
}
