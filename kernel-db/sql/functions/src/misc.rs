//! Functions about the session and about values as such.

use super::overload::{ANY, Overload, f};
use super::{FnCtx, Function, Volatility, mismatch};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Line;
use kernel_sql_types::DataType::{self, Bool, Float8, Int4, Text, Timestamptz, Uuid};
use kernel_sql_types::Value;

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("gen_random_uuid", &[], Uuid, gen_random_uuid).volatile(),
    f("wait_for_change", &[Float8], Bool, wait_for_change).volatile(),
    f("wait_in_line", &[Text, Float8, Timestamptz], Bool, wait_in_line).volatile().accepts_null(),
    f("version", &[], Text, version).stable(),
    f("num_nulls", &[ANY], Int4, num_nulls).accepts_null().variadic(),
    f("num_nonnulls", &[ANY], Int4, num_nonnulls).accepts_null().variadic(),
];

/// What clients look at to decide what they may ask for.
pub const VERSION: &str = concat!(
    "PostgreSQL 15.0 (DBOS kernel-db ",
    env!("CARGO_PKG_VERSION"),
    ")"
);

/// More than any statement may take.
pub const WAIT_SECONDS_MAX: f64 = 1e9;
const LINE_BYTES_MAX: usize = 1024;

/// A random UUID of version 4. Applications use these as tokens.
pub(super) fn gen_random_uuid(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let mut bytes = [0; 16];
    context.fill_secret(&mut bytes)?;
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    Ok(Value::Uuid(bytes))
}

/// `wait_for_change(seconds)`: waits until what this transaction has read so far may have changed, at most until the request
/// has waited for so many seconds. The transaction is undone, parked, and run again from the start; false: time is up.
pub(super) fn wait_for_change(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let seconds = match args {
        [Value::Float8(seconds)] => seconds.clamp(0.0, WAIT_SECONDS_MAX),
        _ => return Err(mismatch(args)),
    };
    let until_us = (seconds * 1e6) as u64;
    match &mut context.wait {
        Some(wait) => Ok(Value::Bool(wait.until(until_us)?)),
        None if until_us == 0 => Ok(Value::Bool(false)),
        None => Err(Error::unsupported(
            "wait_for_change in a transaction block, or in a read that one partition cannot run alone",
        )
        .hint("send the statement on its own, and keep a read short and to one partition key")),
    }
}

/// `wait_in_line(line, seconds, wake_at)`: as `wait_for_change`, but only the first waiter of a line
/// is woken, by a change or at the time `wake_at`.
fn wait_in_line(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (name, wake_at) = match args {
        [_, Value::Null, _] => return Ok(Value::Bool(false)),
        [Value::Text(name), _, wake_at] if name.len() <= LINE_BYTES_MAX => (name, wake_at),
        _ => {
            return Err(Error::invalid_parameter(
                "a line needs a name of at most 1024 bytes",
            ));
        }
    };
    let wake_in_us = match wake_at {
        Value::Timestamptz(at) => at.saturating_sub(context.wall_us).max(1).unsigned_abs(),
        _ => u64::MAX,
    };
    let database = context.context.as_ref().map_or(0, |c| c.database_id);
    let waited = wait_for_change(&args[1..2], context);
    if let Some(wait) = context.wait.as_mut().filter(|_| waited.is_err()) {
        wait.line = Some(Line {
            name: format!("{database} {name}").into(),
            wake_us: wait.waited_us.saturating_add(wake_in_us),
        });
    }
    waited
}

pub(super) fn version(_: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(VERSION.into())
}

/// Selects a field of type `ret`. The arguments are the record and the field's index from 0.
pub fn record_field(ret: DataType) -> Function {
    Function {
        name: "field",
        args: vec![DataType::Record, DataType::Int8],
        ret,
        strict: true,
        volatility: Volatility::Immutable,
        eval: |args, _| {
            let [Value::Record(fields), Value::Int8(index)] = args else {
                return Err(mismatch(args));
            };
            let field = usize::try_from(*index).ok().and_then(|i| fields.get(i));
            field.cloned().ok_or_else(|| mismatch(args))
        },
    }
}

pub(super) fn num_nulls(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(
        args.iter().filter(|arg| arg.is_null()).count() as i32
    ))
}

pub(super) fn num_nonnulls(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(
        args.iter().filter(|arg| !arg.is_null()).count() as i32,
    ))
}

/// `pg_typeof`. The arguments are any value and its type, which the binder knows.
pub fn type_of() -> Function {
    Function {
        name: "pg_typeof",
        args: vec![DataType::Unknown, DataType::Regtype],
        ret: DataType::Regtype,
        strict: false,
        volatility: Volatility::Stable,
        eval: |args, _| Ok(args[1].clone()),
    }
}
