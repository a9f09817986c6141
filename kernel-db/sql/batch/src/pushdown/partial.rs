//! Partial aggregation: the groups of one slice, and the merging of their states.
//!
//! The output starts with the number of rows after the scan. Each group then has four byte strings:
//! its encoded key, the position of its first row, its key values, and the states of its
//! aggregates.

use kernel_base::error::{Error, Result};
use kernel_sql_columns::{Batch, KEY};
use kernel_sql_engine::aggregate::{
    Aggregate, AggregateKind, State, count_star, resolve_aggregate,
};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::plan::{AggregateCall, Expr};
use kernel_sql_types::Value;
use kernel_sql_types::codec::value;

use super::expr::{data_type, is_portable};
use super::fragment::{Fragment, Groups, Reader};
use super::malformed;
use super::slice::Operator;
use crate::accumulator::{add_part, into_part, is_mergeable};
use crate::groups::{self, Call};
use crate::pipeline::{Stage, encoded_key, push};

/// A slice ends only between two rows of the scan, and a few rows may have very large keys.
const GROUP_BYTES_MAX: usize = 128 << 20;

fn name_of(aggregate: &Aggregate) -> Option<&'static str> {
    Some(match aggregate.kind {
        _ if !is_mergeable(aggregate) => return None,
        AggregateKind::Sum => "sum",
        AggregateKind::Avg => "avg",
        AggregateKind::Min => "min",
        AggregateKind::Max => "max",
        AggregateKind::BoolAnd => "bool_and",
        AggregateKind::BoolOr => "bool_or",
        _ => "count",
    })
}

pub fn signature_of(aggregate: &Aggregate) -> Vec<Value> {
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

pub fn call_of(signature: &[Value], arg: Option<Expr>, filter: Option<Expr>) -> Option<Call> {
    Some(Call {
        aggregate: aggregate_of(signature)?,
        arg,
        filter,
        distinct: false,
        within: None,
    })
}

/// Adds the next state of `reader` to `state`.
pub fn merge_state(
    aggregate: &Aggregate,
    state: &mut State,
    reader: &mut Reader<'_>,
) -> Result<()> {
    match &reader.values().ok_or_else(malformed)?[..] {
        [total, Value::Int8(rows)] => add_part(aggregate, state, (total, *rows)),
        _ => Err(malformed()),
    }
}

pub struct PartialGroups<'f> {
    filter: Stage<'f>,
    groups: groups::Groups<'f>,
    /// The rows that have reached the groups.
    rows: u64,
}

impl<'f> PartialGroups<'f> {
    pub fn new(fragment: &'f Fragment, plan: &'f Groups) -> Self {
        let mut needed = groups::inputs(&plan.keys, &plan.calls);
        needed.insert(KEY);
        Self {
            filter: Stage::Filter {
                keys: Vec::new(),
                conditions: fragment.filter.as_slice(),
                needed,
            },
            groups: groups::Groups::new(&plan.keys, &plan.calls),
            rows: 0,
        }
    }
}

impl Operator for PartialGroups<'_> {
    fn add(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let stages = std::slice::from_ref(&self.filter);
        push(stages, batch.clone(), ctx, &mut |batch, ctx| {
            self.rows += batch.rows as u64;
            self.groups.add(&batch, ctx)?;
            if self.groups.bytes() > GROUP_BYTES_MAX {
                let message = format!("some rows make more than {GROUP_BYTES_MAX} bytes of groups");
                return Err(Error::limit_exceeded(message).hint("narrow the conditions"));
            }
            Ok(())
        })
    }

    fn bytes(&self) -> usize {
        self.groups.bytes()
    }

    fn finish(&mut self) -> Result<Vec<u8>> {
        let (mut out, mut encoded) = (Vec::new(), Vec::new());
        value::put_len(&mut out, self.rows);
        let keys = self.groups.key_values()?.columns.into_iter();
        let keys = Vec::from_iter(keys.map(|(_, values)| values));
        for group in 0..self.groups.count() {
            value::put_bytes(&mut out, &encoded_key(&keys, group));
            // The number orders the groups that one row of the scan has started.
            let number = (group as u32).to_be_bytes();
            value::put_bytes(&mut out, &[self.groups.first(group), &number].concat());
            encoded.clear();
            value::put_all(
                &mut encoded,
                &Vec::from_iter(keys.iter().map(|key| key.get(group))),
            );
            value::put_bytes(&mut out, &encoded);
            encoded.clear();
            for state in self.groups.states(group) {
                let (total, rows) = into_part(state?);
                value::put_all(&mut encoded, &[total, Value::Int8(rows)]);
            }
            value::put_bytes(&mut out, &encoded);
        }
        Ok(out)
    }
}
