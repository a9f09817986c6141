//! The functions and operators of timestamps and intervals.

use super::datetime::*;
use super::overload::{Overload, f};
use crate::DataType::{Float8, Interval, Numeric, Text, Timestamptz};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("now", &[], Timestamptz, now).stable(),
    f("current_timestamp", &[], Timestamptz, now).stable(),
    f("transaction_timestamp", &[], Timestamptz, now).stable(),
    f("statement_timestamp", &[], Timestamptz, now).stable(),
    f("clock_timestamp", &[], Timestamptz, now).volatile(),
    f("to_timestamp", &[Float8], Timestamptz, to_timestamp),
    f("extract", &[Text, Timestamptz], Numeric, extract).stable(),
    f("extract", &[Text, Interval], Numeric, extract),
    f("date_part", &[Text, Timestamptz], Float8, date_part).stable(),
    f("date_part", &[Text, Interval], Float8, date_part),
    f("date_trunc", &[Text, Timestamptz], Timestamptz, date_trunc).stable(),
    f("-", &[Timestamptz, Timestamptz], Interval, timestamp_difference),
    f("+", &[Timestamptz, Interval], Timestamptz, timestamp_plus).stable(),
    f("+", &[Interval, Timestamptz], Timestamptz, plus_timestamp).stable(),
    f("-", &[Timestamptz, Interval], Timestamptz, timestamp_minus).stable(),
    f("+", &[Interval, Interval], Interval, interval_plus),
    f("-", &[Interval, Interval], Interval, interval_minus),
    f("*", &[Interval, Float8], Interval, interval_times),
    f("*", &[Float8, Interval], Interval, times_interval),
    f("/", &[Interval, Float8], Interval, interval_divide),
    f("-", &[Interval], Interval, interval_negate),
];
