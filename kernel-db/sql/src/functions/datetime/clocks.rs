//! The current date and time, and sleeping.

use super::super::overload::{Overload, f};
use super::super::{Args, FnCtx};
use crate::DataType::{Date, Int4, Time, Timestamp, Timestamptz, Timetz};
use crate::Value;
use crate::cast::{self, CastContext};
use crate::time;
use kernel_base::error::{Error, Result};

pub(in super::super) static FUNCTIONS: &[Overload] = &[
    f("now", &[], Timestamptz, now).stable(),
    f("transaction_timestamp", &[], Timestamptz, now).stable(),
    f("current_timestamp", &[], Timestamptz, now).stable(),
    f("current_timestamp", &[Int4], Timestamptz, current).stable(),
    f("localtimestamp", &[], Timestamp, current).stable(),
    f("localtimestamp", &[Int4], Timestamp, current).stable(),
    f("current_date", &[], Date, current).stable(),
    f("current_time", &[], Timetz, current).stable(),
    f("current_time", &[Int4], Timetz, current).stable(),
    f("localtime", &[], Time, current).stable(),
    f("localtime", &[Int4], Time, current).stable(),
    f("statement_timestamp", &[], Timestamptz, now).stable(),
    f("clock_timestamp", &[], Timestamptz, now).volatile(),
];

fn now(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Timestamptz(context.wall_us))
}

/// The transaction's time in the function's result type, with an optional precision.
fn current(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let precision = if args.is_empty() { 6 } else { args.int(0)? };
    let precision = u32::try_from(precision)
        .map_err(|_| Error::new("22023", "precision must not be negative"))?;
    let now = Value::Timestamptz(time::round(context.wall_us, precision));
    cast::cast(&now, context.ret, CastContext::Explicit)
}
