//! The functions with which a client takes, renews and returns read leases.

use super::overload::{Overload, f};
use super::session::Caller;
use super::{FnCtx, WAIT_SECONDS_MAX, catalog_of, mismatch};
use crate::DataType::{self, Bool, Float8, Int4, Int8, Regclass};
use crate::Value;
use crate::catalog::{Privileges, oid};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{LEASE_US_MAX, LeaseAsk};

const NUMBERS: DataType = Int8.array_of();
/// The leases that one call may name.
const NAMED_MAX: usize = 8192;

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("lease_reads", &[Int8, Int4], Int8, lease_reads).volatile(),
    f("lease_ranges", &[Int8, Int4], Int8, lease_ranges).volatile(),
    f("lease_renew", &[Int8, NUMBERS, Int4], NUMBERS, lease_renew).volatile(),
    f("lease_keep", &[Int8, NUMBERS], Bool, lease_keep).volatile(),
    f("lease_claim", &[Int8, Int8, Regclass], Int8, lease_claim).volatile(),
    f("lease_claim", &[Int8, Int8, Regclass, Bool], Int8, lease_claim).volatile(),
    f("lease_recalls", &[Int8, Int8, Float8], Int8, lease_recalls).volatile(),
];

/// `lease_reads(holder, milliseconds)`: what this transaction has read is not changed for so long, and `holder` may go on
/// reading it from its own memory, counted from before it asked; unless `lease_recalls` tells it that the lease is wanted back.
/// Its number, or NULL: nothing is leased, because somebody is about to write it, or ranges or many keys were read.
fn lease_reads(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    take(args, context, |holder, length_us| LeaseAsk::Reads {
        holder,
        length_us,
    })
}

/// `lease_ranges(holder, milliseconds)`: as `lease_reads`, with the whole range of each scan, whatever its LIMIT.
fn lease_ranges(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    take(args, context, |holder, length_us| LeaseAsk::Ranges {
        holder,
        length_us,
    })
}

fn take(args: &[Value], context: &mut FnCtx<'_>, kind: fn(i64, u64) -> LeaseAsk) -> Result<Value> {
    let [Value::Int8(holder), Value::Int4(ms)] = args else {
        return Err(mismatch(args));
    };
    let length_us = length_of(*ms)?;
    if let Some(layout) = catalog_of(context).grown()
        && !kernel_base::lease_holder::assumes(*holder, layout.partitions)
    {
        return Ok(Value::Null);
    }
    Ok(ask(context, kind(*holder, length_us)))
}

fn length_of(ms: i32) -> Result<u64> {
    let length_us = u64::try_from(ms).unwrap_or(0) * 1000;
    if length_us == 0 || length_us > LEASE_US_MAX {
        return Err(Error::invalid_parameter("lease duration is out of range")
            .hint("use 1 to 10000 milliseconds"));
    }
    Ok(length_us)
}

/// `lease_renew(holder, leases, milliseconds)`: extends the leases that are not wanted back, and returns their numbers. With 0
/// milliseconds it gives them back, and returns those that had not ended.
fn lease_renew(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [
        Value::Int8(holder),
        Value::Array { items, .. },
        Value::Int4(ms),
    ] = args
    else {
        return Err(mismatch(args));
    };
    let (holder, length_us) = (*holder, if *ms == 0 { 0 } else { length_of(*ms)? });
    let (named, mut renewed) = (numbers_of(items)?, Vec::new());
    // The record of a call has no place for the answer, so a replay could not repeat it.
    if let Some(lease) = context.lease.as_mut().filter(|_| !context.is_nested) {
        let lists = lease.lists.get_or_insert_default();
        // A second call in the statement is not told the answer to the first.
        if lists.named == named {
            renewed.clone_from(&lists.renewed);
        }
        if lease.asked.is_none() {
            (lease.asked, lists.named) = (Some(LeaseAsk::Renewal { holder, length_us }), named);
        }
    }
    Ok(Value::Array {
        element: Int8,
        items: renewed.into_iter().map(Value::Int8).collect(),
        shape: None,
    })
}

/// `lease_keep(holder, leases)`: the rest of this transaction does not wait for these leases. Returns true.
fn lease_keep(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [Value::Int8(holder), Value::Array { items, .. }] = args else {
        return Err(mismatch(args));
    };
    let numbers = numbers_of(items)?;
    if let Some(lease) = &mut context.lease {
        lease.lists.get_or_insert_default().kept = (*holder, numbers);
    }
    Ok(Value::Bool(true))
}

/// `lease_claim(holder, lease, table [, is_local])`: for a second, keeps readers out of the ranges that the lease has in the table. Returns the
/// number of the claim, or NULL if another client has a lock or a lease there.
fn lease_claim(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [
        Value::Int8(holder),
        Value::Int8(lease),
        Value::Reg { oid, .. },
        is_local @ ..,
    ] = args
    else {
        return Err(mismatch(args));
    };
    let catalog = catalog_of(context);
    let table = oid::object_id(*oid).and_then(|id| catalog.table_by_oid(id));
    let Some(table) = table.filter(|own| catalog.is_in_current_database(own.meta.parent)) else {
        return Ok(Value::Null);
    };
    // A claim holds up readers, so it needs what LOCK TABLE needs for that.
    let role = Caller::of(context).role();
    let changing = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    catalog.require_of(role, table.secured(), changing)?;
    let claim = LeaseAsk::Claim {
        holder: *holder,
        lease: *lease,
        table: table.id,
        is_local: matches!(is_local, [Value::Bool(true)]),
    };
    Ok(ask(context, claim))
}

fn numbers_of(items: &[Value]) -> Result<Vec<i64>> {
    if items.len() > NAMED_MAX {
        let message = format!("a call may name at most {NAMED_MAX} leases");
        return Err(Error::limit_exceeded(message));
    }
    let number = |item: &Value| match item {
        Value::Int8(number) => Some(*number),
        _ => None,
    };
    Ok(items.iter().filter_map(number).collect())
}

/// `lease_recalls(holder, returned, seconds)`: gives lease `returned` back (0: none), which `holder` does not use any more;
/// then tells one that is wanted back, or NULL when there was none for so many seconds.
fn lease_recalls(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [
        Value::Int8(holder),
        Value::Int8(returned),
        Value::Float8(seconds),
    ] = args
    else {
        return Err(mismatch(args));
    };
    let ask_for = LeaseAsk::Recalls {
        holder: *holder,
        returned: *returned,
        until_us: (seconds.clamp(0.0, WAIT_SECONDS_MAX) * 1e6) as u64,
    };
    Ok(ask(context, ask_for))
}

/// Where nothing can be leased, beside the cores and in blocks, the answer is NULL.
fn ask(context: &mut FnCtx<'_>, ask: LeaseAsk) -> Value {
    let Some(lease) = &mut context.lease else {
        return Value::Null;
    };
    lease.asked = Some(ask);
    lease.answer.map_or(Value::Null, Value::Int8)
}
