//! Arithmetic operators of dates, times and intervals.
//!
//! Days and months are added to a `timestamptz` by the calendar of the session's zone, so those
//! operators are only stable.

use super::super::overload::{Overload, f};
use super::super::{Args, FnCtx, mismatch};
use super::{micros, span};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{
    Date, Float8, Int4, Interval, Time, Timestamp, Timestamptz, Timetz,
};
use kernel_sql_types::time::arithmetic::{self, Span, add_days, add_in_zone, add_to_time};
use kernel_sql_types::time::{self, Zone, style};
use kernel_sql_types::{Value, interval};

pub(in super::super) static FUNCTIONS: &[Overload] = &[
    f("+", &[Date, Int4], Date, plus),
    f("+", &[Int4, Date], Date, plus_commuted),
    f("+", &[Date, Interval], Timestamp, plus),
    f("+", &[Interval, Date], Timestamp, plus_commuted),
    f("+", &[Date, Time], Timestamp, plus),
    f("+", &[Time, Date], Timestamp, plus_commuted),
    f("+", &[Date, Timetz], Timestamptz, plus),
    f("+", &[Timetz, Date], Timestamptz, plus_commuted),
    f("+", &[Time, Interval], Time, plus),
    f("+", &[Interval, Time], Time, plus_commuted),
    f("+", &[Timetz, Interval], Timetz, plus),
    f("+", &[Interval, Timetz], Timetz, plus_commuted),
    f("+", &[Timestamp, Interval], Timestamp, plus),
    f("+", &[Interval, Timestamp], Timestamp, plus_commuted),
    f("+", &[Timestamptz, Interval], Timestamptz, plus).stable(),
    f("+", &[Interval, Timestamptz], Timestamptz, plus_commuted).stable(),
    f("+", &[Interval, Interval], Interval, plus),
    f("-", &[Date, Date], Int4, minus),
    f("-", &[Date, Int4], Date, minus),
    f("-", &[Date, Interval], Timestamp, minus),
    f("-", &[Time, Time], Interval, minus),
    f("-", &[Time, Interval], Time, minus),
    f("-", &[Timetz, Interval], Timetz, minus),
    f("-", &[Timestamp, Timestamp], Interval, minus),
    f("-", &[Timestamp, Interval], Timestamp, minus),
    f("-", &[Timestamptz, Timestamptz], Interval, minus),
    f("-", &[Timestamptz, Interval], Timestamptz, minus).stable(),
    f("-", &[Interval, Interval], Interval, minus),
    f("-", &[Interval], Interval, |args, _| {
        interval::negate(span(args, 0)?)
    }),
    f("*", &[Interval, Float8], Interval, |args, _| {
        interval::multiply(span(args, 0)?, args.float(1)?)
    }),
    f("*", &[Float8, Interval], Interval, |args, _| {
        interval::multiply(span(args, 1)?, args.float(0)?)
    }),
    f("/", &[Interval, Float8], Interval, |args, _| {
        interval::divide(span(args, 0)?, args.float(1)?)
    }),
];

fn plus(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    sum(&args[0], &args[1])
}

fn plus_commuted(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    sum(&args[1], &args[0])
}

fn sum(left: &Value, right: &Value) -> Result<Value> {
    let at_time = |date: i32, time: i64| time::add_interval(time::midnight(date)?, 0, 0, time);
    match (left, right) {
        (
            _,
            &Value::Interval {
                months,
                days,
                micros,
            },
        ) => shifted(left, (months, days, micros)),
        (&Value::Date(date), &Value::Int4(days)) => add_days(date, days.into()).map(Value::Date),
        (&Value::Date(date), &Value::Time(time)) => at_time(date, time).map(Value::Timestamp),
        (&Value::Date(date), &Value::Timetz { micros, offset }) => Zone::fixed(offset)
            .to_utc(at_time(date, micros)?)
            .map(Value::Timestamptz),
        _ => Err(mismatch(&[left.clone(), right.clone()])),
    }
}

fn shifted(value: &Value, span: Span) -> Result<Value> {
    let local = |at: i64| add_in_zone(at, span, || Zone::UTC).map(Value::Timestamp);
    match *value {
        Value::Timestamptz(at) => add_in_zone(at, span, style::zone).map(Value::Timestamptz),
        Value::Timestamp(at) => local(at),
        Value::Date(date) => local(time::midnight(date)?),
        Value::Time(time) => Ok(Value::Time(add_to_time(time, span.2))),
        Value::Timetz { micros, offset } => Ok(Value::Timetz {
            micros: add_to_time(micros, span.2),
            offset,
        }),
        Value::Interval {
            months,
            days,
            micros,
        } => interval::add((months, days, micros), span),
        _ => Err(mismatch(std::slice::from_ref(value))),
    }
}

fn minus(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match (&args[0], &args[1]) {
        (left, Value::Interval { .. }) => sum(left, &interval::negate(span(args, 1)?)?),
        (&Value::Date(date), &Value::Int4(days)) => {
            add_days(date, -i64::from(days)).map(Value::Date)
        }
        (&Value::Date(a), &Value::Date(b))
            if time::is_finite_date(a) && time::is_finite_date(b) =>
        {
            Ok(Value::Int4(a - b))
        }
        (Value::Date(_), _) => Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "cannot subtract infinite dates",
        )),
        (&Value::Time(a), &Value::Time(b)) => interval::make(0, 0, a - b),
        _ => arithmetic::difference(micros(args, 0)?, micros(args, 1)?),
    }
}

/// `(start, end) OVERLAPS (start, end)`. An end may be a length, and any argument may be NULL.
pub(super) fn overlaps(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let period = |start: &Value, end: &Value| -> Result<Option<(Value, Value)>> {
        let end = match end {
            Value::Interval { .. } if start.is_null() => Value::Null,
            Value::Interval { .. } => sum(start, end)?,
            _ => end.clone(),
        };
        Ok(match (start.is_null(), end.is_null()) {
            (true, true) => None,
            (true, false) => Some((end, Value::Null)),
            (false, false) if order(start, &end).is_gt() => Some((end, start.clone())),
            (false, _) => Some((start.clone(), end)),
        })
    };
    let (Some(a), Some(b)) = (period(&args[0], &args[1])?, period(&args[2], &args[3])?) else {
        return Ok(Value::Null);
    };
    let (early, late) = if order(&a.0, &b.0).is_gt() {
        (b, a)
    } else {
        (a, b)
    };
    let same_start = order(&early.0, &late.0).is_eq();
    Ok(match () {
        () if early.1.is_null() => Value::Null,
        () if !same_start && order(&late.0, &early.1).is_lt() => Value::Bool(true),
        () if late.1.is_null() => Value::Null,
        () => Value::Bool(same_start),
    })
}

fn order(a: &Value, b: &Value) -> std::cmp::Ordering {
    kernel_sql_types::compare::compare(a, b)
}
