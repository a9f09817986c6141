//! Functions of dates, times and intervals. Those that depend on the session's zone are stable.

pub(super) mod clocks;
pub(super) mod operators;

use super::overload::{Overload, f};
use super::{Args, FnCtx, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{
    self, Bool, Date, Float8, Int4, Interval, Numeric, Text, Time, Timestamp, Timestamptz, Timetz,
};
use kernel_sql_types::Value;
use kernel_sql_types::interval::{MICROS_PER_DAY, MICROS_PER_SECOND};
use kernel_sql_types::time::arithmetic::{self, Span};
use kernel_sql_types::time::fields::{self, Extracted};
use kernel_sql_types::time::{self, Zone, style, template};
use operators::overlaps;

const DATE_AND_TIME: &[DataType] = &[Int4, Int4, Int4, Int4, Int4, Float8];

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("extract", &[Text, Date], Numeric, extract),
    f("extract", &[Text, Time], Numeric, extract),
    f("extract", &[Text, Timetz], Numeric, extract),
    f("extract", &[Text, Timestamp], Numeric, extract),
    f("extract", &[Text, Timestamptz], Numeric, extract).stable(),
    f("extract", &[Text, Interval], Numeric, extract),
    f("date_part", &[Text, Date], Float8, date_part),
    f("date_part", &[Text, Time], Float8, date_part),
    f("date_part", &[Text, Timetz], Float8, date_part),
    f("date_part", &[Text, Timestamp], Float8, date_part),
    f("date_part", &[Text, Timestamptz], Float8, date_part).stable(),
    f("date_part", &[Text, Interval], Float8, date_part),
    f("date_trunc", &[Text, Timestamp], Timestamp, date_trunc),
    f("date_trunc", &[Text, Timestamptz], Timestamptz, date_trunc).stable(),
    f("date_trunc", &[Text, Timestamptz, Text], Timestamptz, date_trunc).stable(),
    f("date_trunc", &[Text, Interval], Interval, date_trunc),
    f("date_bin", &[Interval, Timestamp, Timestamp], Timestamp, date_bin),
    f("date_bin", &[Interval, Timestamptz, Timestamptz], Timestamptz, date_bin),
    f("age", &[Timestamp, Timestamp], Interval, age),
    f("age", &[Timestamptz, Timestamptz], Interval, age).stable(),
    f("age", &[Timestamp], Interval, age).stable(),
    f("age", &[Timestamptz], Interval, age).stable(),
    f("timezone", &[Text, Timestamptz], Timestamp, timezone),
    f("timezone", &[Text, Timestamp], Timestamptz, timezone),
    f("timezone", &[Text, Timetz], Timetz, timezone).stable(),
    f("timezone", &[Interval, Timestamptz], Timestamp, timezone),
    f("timezone", &[Interval, Timestamp], Timestamptz, timezone),
    f("timezone", &[Interval, Timetz], Timetz, timezone),
    f("date", &[Date], Date, convert),
    f("date", &[Timestamp], Date, convert),
    f("date", &[Timestamptz], Date, convert).stable(),
    f("date", &[Text], Date, convert).stable(),
    f("isfinite", &[Date], Bool, isfinite),
    f("isfinite", &[Timestamp], Bool, isfinite),
    f("isfinite", &[Timestamptz], Bool, isfinite),
    f("isfinite", &[Interval], Bool, isfinite),
    f("justify_days", &[Interval], Interval, |args, _| arithmetic::justify_days(span(args, 0)?)),
    f("justify_hours", &[Interval], Interval, |args, _| arithmetic::justify_hours(span(args, 0)?)),
    f("justify_interval", &[Interval], Interval, justify_interval),
    f("make_date", &[Int4, Int4, Int4], Date, |args, _| date_from(args).map(Value::Date)),
    f("make_time", &[Int4, Int4, Float8], Time, |args, _| time_from(args).map(Value::Time)),
    f("make_timestamp", DATE_AND_TIME, Timestamp, |args, _| local_from(args).map(Value::Timestamp)),
    f("make_timestamptz", DATE_AND_TIME, Timestamptz, make_timestamptz).stable(),
    f("make_timestamptz", &[Int4, Int4, Int4, Int4, Int4, Float8, Text], Timestamptz, make_timestamptz)
        .stable(),
    f("make_interval", &[Int4, Int4, Int4, Int4, Int4, Int4, Float8], Interval, make_interval),
    f("to_char", &[Timestamp, Text], Text, to_char).stable(),
    f("to_char", &[Timestamptz, Text], Text, to_char).stable(),
    f("to_char", &[Interval, Text], Text, to_char).stable(),
    f("to_date", &[Text, Text], Date, to_date).stable(),
    f("to_timestamp", &[Text, Text], Timestamptz, to_timestamp).stable(),
    f("to_timestamp", &[Float8], Timestamptz, from_seconds),
    f("overlaps", &[Time, Time, Time, Time], Bool, overlaps).accepts_null(),
    f("overlaps", &[Time, Interval, Time, Interval], Bool, overlaps).accepts_null(),
    f("overlaps", &[Time, Time, Time, Interval], Bool, overlaps).accepts_null(),
    f("overlaps", &[Time, Interval, Time, Time], Bool, overlaps).accepts_null(),
    f("overlaps", &[Timetz, Timetz, Timetz, Timetz], Bool, overlaps).accepts_null(),
    f("overlaps", &[Timestamp, Timestamp, Timestamp, Timestamp], Bool, overlaps).accepts_null(),
    f("overlaps", &[Timestamp, Interval, Timestamp, Interval], Bool, overlaps).accepts_null(),
    f("overlaps", &[Timestamp, Timestamp, Timestamp, Interval], Bool, overlaps).accepts_null(),
    f("overlaps", &[Timestamp, Interval, Timestamp, Timestamp], Bool, overlaps).accepts_null(),
    f("overlaps", &[Timestamptz, Timestamptz, Timestamptz, Timestamptz], Bool, overlaps)
        .accepts_null(),
    f("overlaps", &[Timestamptz, Interval, Timestamptz, Interval], Bool, overlaps)
        .accepts_null().stable(),
    f("overlaps", &[Timestamptz, Timestamptz, Timestamptz, Interval], Bool, overlaps)
        .accepts_null().stable(),
    f("overlaps", &[Timestamptz, Interval, Timestamptz, Timestamptz], Bool, overlaps)
        .accepts_null().stable(),
];

fn span(args: &[Value], at: usize) -> Result<Span> {
    match args.get(at) {
        Some(&Value::Interval {
            months,
            days,
            micros,
        }) => Ok((months, days, micros)),
        _ => Err(mismatch(args)),
    }
}

/// A timestamp with or without time zone.
fn micros(args: &[Value], at: usize) -> Result<i64> {
    match args.get(at) {
        Some(&(Value::Timestamp(micros) | Value::Timestamptz(micros))) => Ok(micros),
        _ => Err(mismatch(args)),
    }
}

/// The session's zone, if the value is a timestamp with time zone.
fn zone_of(value: &Value) -> Option<Zone> {
    matches!(value, Value::Timestamptz(_)).then(style::zone)
}

/// A cast that is written as a call.
fn convert(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    (super::stable_cast(context.ret).eval)(args, context)
}

fn field_of(args: &[Value]) -> Result<Extracted> {
    let name = args.text(0)?;
    match args[1] {
        Value::Date(days) => fields::extract_date(name, days),
        Value::Time(micros) => fields::extract_time(name, micros, None),
        Value::Timetz { micros, offset } => fields::extract_time(name, micros, Some(offset)),
        Value::Interval { .. } => fields::extract_interval(name, span(args, 1)?),
        _ => fields::extract_timestamp(name, micros(args, 1)?, zone_of(&args[1]).as_ref()),
    }
}

fn extract(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    field_of(args)?.numeric()
}

fn date_part(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let field = match args[1] {
        // Unlike `extract`, this function treats a date as its midnight.
        Value::Date(days) => fields::extract_timestamp(args.text(0)?, time::midnight(days)?, None),
        _ => field_of(args),
    };
    Ok(field?.float())
}

fn date_trunc(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let name = args.text(0)?;
    match args[1] {
        Value::Timestamp(at) => fields::truncate(name, at, None).map(Value::Timestamp),
        Value::Timestamptz(at) => {
            let zone = if args.len() > 2 {
                Zone::lookup(args.text(2)?)?.unabbreviated()
            } else {
                style::zone()
            };
            fields::truncate(name, at, Some(&zone)).map(Value::Timestamptz)
        }
        _ => fields::truncate_interval(name, span(args, 1)?),
    }
}

fn date_bin(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let start = arithmetic::bin(span(args, 0)?, micros(args, 1)?, micros(args, 2)?)?;
    Ok(match args[1] {
        Value::Timestamp(_) => Value::Timestamp(start),
        _ => Value::Timestamptz(start),
    })
}

/// With one argument, the age at the start of the current day.
fn age(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let zone = zone_of(&args[0]).unwrap_or(Zone::UTC);
    if args.len() > 1 {
        return arithmetic::age(micros(args, 0)?, micros(args, 1)?, &zone);
    }
    let today = time::Civil {
        time: 0,
        ..style::zone().civil(context.wall_us)
    };
    arithmetic::age(zone.instant(&today)?, micros(args, 0)?, &zone)
}

/// `value AT TIME ZONE zone`.
fn timezone(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let zone = match args[0] {
        Value::Interval {
            months: 0,
            days: 0,
            micros,
        } if micros.unsigned_abs() < 7 * MICROS_PER_DAY as u64 => {
            Zone::fixed((micros / MICROS_PER_SECOND) as i32)
        }
        Value::Interval { .. } => {
            let message = "interval time zone must be shorter than a week, without months or days";
            return Err(Error::invalid_parameter(message));
        }
        _ => Zone::lookup(args.text(0)?)?,
    };
    match args[1] {
        Value::Timestamptz(at) => zone.to_local(at).map(Value::Timestamp),
        Value::Timetz {
            micros,
            offset: old,
        } => {
            let offset = zone.offset_at(context.wall_us);
            let shift = i64::from(offset - old) * MICROS_PER_SECOND;
            Ok(Value::Timetz {
                micros: arithmetic::add_to_time(micros, shift),
                offset,
            })
        }
        _ => zone.to_utc(micros(args, 1)?).map(Value::Timestamptz),
    }
}

fn isfinite(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Bool(match args[0] {
        Value::Date(days) => time::is_finite_date(days),
        Value::Interval { .. } => true,
        _ => time::is_finite(micros(args, 0)?),
    }))
}

fn justify_interval(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    arithmetic::justify_interval(span(args, 0)?)
}

fn date_from(args: &[Value]) -> Result<i32> {
    arithmetic::make_date(args.int(0)?, args.int(1)?, args.int(2)?)
}

fn time_from(args: &[Value]) -> Result<i64> {
    arithmetic::make_time(args.int(0)?, args.int(1)?, args.float(2)?)
}

fn local_from(args: &[Value]) -> Result<i64> {
    time::add_interval(
        time::midnight(date_from(args)?)?,
        0,
        0,
        time_from(&args[3..])?,
    )
}

fn make_timestamptz(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let zone = match args.get(6).and_then(Value::as_str) {
        None => style::zone(),
        // Unlike in AT TIME ZONE, a signed number counts eastwards.
        Some(name) if name.starts_with(|c: char| c.is_ascii_digit() || c == '+' || c == '-') => {
            let offset = time::parse_offset(name).ok_or_else(|| {
                Error::invalid_parameter(format!("invalid numeric time zone: \"{name}\""))
            })?;
            Zone::fixed(offset)
        }
        Some(name) => Zone::lookup(name)?,
    };
    zone.to_utc(local_from(args)?).map(Value::Timestamptz)
}

fn make_interval(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut whole = [0; 6];
    for (at, field) in whole.iter_mut().enumerate() {
        *field = args.int(at)?;
    }
    arithmetic::make_interval(whole, args.float(6)?)
}

fn to_char(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (pattern, zone) = (args.text(1)?, zone_of(&args[0]));
    let text = match args[0] {
        Value::Interval { .. } => template::format_interval(span(args, 0)?, pattern),
        _ => template::format_timestamp(micros(args, 0)?, zone.as_ref(), pattern),
    };
    Ok(text?.into())
}

fn to_date(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    template::read_date(args.text(0)?, args.text(1)?).map(Value::Date)
}

fn to_timestamp(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    template::read_timestamp(args.text(0)?, args.text(1)?).map(Value::Timestamptz)
}

fn from_seconds(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    time::from_seconds(args.float(0)?).map(Value::Timestamptz)
}
