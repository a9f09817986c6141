//! The aggregates that are called with WITHIN GROUP: `mode` and the percentiles.
//!
//! They read sorted values by position, so a percentile reads at most two values of a column.

use super::mismatch;
use kernel_base::error::{Error, Result};
use kernel_sql_types::compare::not_distinct;
use kernel_sql_types::{Value, array, interval};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderedSet {
    Mode,
    Discrete,
    Continuous,
}

/// The value at a position of the sort order.
type Sorted<'s> = dyn Fn(usize) -> Value + 's;

/// Whether an aggregate is called with WITHIN GROUP.
pub fn is_ordered_set(name: &str) -> bool {
    OrderedSet::named(name).is_some()
}

impl OrderedSet {
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "mode" => Some(Self::Mode),
            "percentile_disc" => Some(Self::Discrete),
            "percentile_cont" => Some(Self::Continuous),
            _ => None,
        }
    }

    /// The result for `count` values, none of them NULL. `fraction` may be an array of fractions, and
    /// `mode` ignores it. 22003 for a fraction that is not between 0 and 1.
    pub fn result(self, fraction: &Value, count: usize, sorted: &Sorted<'_>) -> Result<Value> {
        let pick = match self {
            Self::Mode => return Ok(most_frequent(count, sorted)),
            Self::Discrete => nearest,
            Self::Continuous => interpolated,
        };
        let one = |fraction: &Value| match fraction {
            Value::Float8(fraction) if !(0.0..=1.0).contains(fraction) => {
                let message = format!("percentile value {fraction} is not between 0 and 1");
                Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message))
            }
            Value::Float8(fraction) if count > 0 => pick(*fraction, count, sorted),
            _ => Ok(Value::Null),
        };
        match fraction {
            Value::Array { .. } if count > 0 => array::map(fraction, sorted(0).data_type(), one),
            _ => one(fraction),
        }
    }

    /// Each of the sorted rows has `width` arguments: the fraction if there is one, and the value.
    fn of_rows(self, rows: &[Value], width: usize) -> Result<Value> {
        let values = rows.iter().skip(width - 1).step_by(width);
        let sorted = Vec::from_iter(values.filter(|value| !value.is_null()));
        self.result(&rows[0], sorted.len(), &|at| sorted[at].clone())
    }
}

pub(super) fn mode(rows: &[Value]) -> Result<Value> {
    OrderedSet::Mode.of_rows(rows, 1)
}

pub(super) fn discrete(rows: &[Value]) -> Result<Value> {
    OrderedSet::Discrete.of_rows(rows, 2)
}

pub(super) fn continuous(rows: &[Value]) -> Result<Value> {
    OrderedSet::Continuous.of_rows(rows, 2)
}

/// Of equally frequent values, the first in the sort order.
fn most_frequent(count: usize, sorted: &Sorted<'_>) -> Value {
    let (mut best, mut best_length, mut start) = (Value::Null, 0, 0);
    while start < count {
        let value = sorted(start);
        let same = (start + 1..count).take_while(|at| not_distinct(&value, &sorted(*at)));
        let length = 1 + same.count();
        if length > best_length {
            (best, best_length) = (value, length);
        }
        start += length;
    }
    best
}

fn nearest(fraction: f64, count: usize, sorted: &Sorted<'_>) -> Result<Value> {
    let rank = (fraction * count as f64).ceil() as usize;
    Ok(sorted(rank.clamp(1, count) - 1))
}

fn interpolated(fraction: f64, count: usize, sorted: &Sorted<'_>) -> Result<Value> {
    let position = fraction * (count - 1) as f64;
    let [low, high] = [position.floor(), position.ceil()].map(|at| sorted(at as usize));
    match (&low, &high, position.fract()) {
        (_, _, 0.0) => Ok(low),
        (Value::Float8(low), Value::Float8(high), part) => Ok((low + part * (high - low)).into()),
        (low, high, part) => {
            let distance = interval::add(parts(high)?, parts(&interval::negate(parts(low)?)?)?)?;
            let offset = interval::multiply(parts(&distance)?, part)?;
            interval::add(parts(&offset)?, parts(low)?)
        }
    }
}

fn parts(value: &Value) -> Result<(i32, i32, i64)> {
    match *value {
        Value::Interval {
            months,
            days,
            micros,
        } => Ok((months, days, micros)),
        _ => Err(mismatch(std::slice::from_ref(value))),
    }
}
