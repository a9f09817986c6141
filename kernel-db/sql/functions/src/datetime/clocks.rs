//! The current date and time, and sleeping.

use super::super::overload::{Overload, f};
use super::super::{Args, FnCtx};
use super::{micros, span};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{
    Date, Float8, Int4, Interval, Text, Time, Timestamp, Timestamptz, Timetz, Void,
};
use kernel_sql_types::Value;
use kernel_sql_types::cast::{self, CastContext};
use kernel_sql_types::time::{self, arithmetic, style, template};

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
    f("statement_timestamp", &[], Timestamptz, statement_timestamp).stable(),
    f("clock_timestamp", &[], Timestamptz, clock_timestamp).volatile(),
    f("timeofday", &[], Text, timeofday).volatile(),
    f("pg_sleep", &[Float8], Void, pg_sleep).volatile(),
    f("pg_sleep_for", &[Interval], Void, pg_sleep_for).volatile(),
    f("pg_sleep_until", &[Timestamptz], Void, pg_sleep_until).volatile(),
];

fn now(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Timestamptz(context.wall_us))
}

/// The transaction's time in the function's result type, with an optional precision.
fn current(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let precision = if args.is_empty() { 6 } else { args.int(0)? };
    let precision = u32::try_from(precision)
        .map_err(|_| Error::invalid_parameter("precision must not be negative"))?;
    let now = Value::Timestamptz(time::round(context.wall_us, precision));
    cast::cast(&now, context.ret, CastContext::Explicit)
}

fn statement_timestamp(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Timestamptz(
        context.clock.statement_us.unwrap_or(context.wall_us),
    ))
}

fn clock_timestamp(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Timestamptz(context.clock.read_us(context.wall_us)))
}

fn timeofday(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (now, zone) = (context.clock.read_us(context.wall_us), style::zone());
    Ok(template::format_timestamp(now, Some(&zone), "Dy Mon DD HH24:MI:SS.US YYYY TZ")?.into())
}

fn sleep(duration_us: i64, context: &mut FnCtx<'_>) -> Result<Value> {
    context
        .clock
        .sleep(u64::try_from(duration_us).unwrap_or(0), context.budget)?;
    Ok(Value::text(""))
}

fn pg_sleep(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    sleep((args.float(0)? * 1e6).ceil() as i64, context)
}

fn pg_sleep_for(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let now = context.clock.read_us(context.wall_us);
    let end = arithmetic::add_in_zone(now, span(args, 0)?, style::zone)?;
    sleep(end.saturating_sub(now), context)
}

fn pg_sleep_until(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    // A run that repeats an earlier one is credited with its sleeps, so one call may not suffice.
    loop {
        let missing_us = micros(args, 0)?.saturating_sub(context.clock.read_us(context.wall_us));
        let void = sleep(missing_us, context)?;
        if missing_us <= 0 {
            return Ok(void);
        }
        context.budget.step(1)?;
    }
}
