//! Operations on whole vectors. Each returns None where it cannot give PostgreSQL's result.
//!
//! Arrow compares and computes integers and byte strings. Its order of floating-point numbers tells 0 from
//! -0, and its arithmetic does not report their overflow, so those are computed here.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow_arith::numeric;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, BooleanArray, Datum, Float64Array, Int64Array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_ord::cmp;
use memchr::memmem::Finder;

use crate::vector::DAY_US;
use crate::{Kind, Vector};
use kernel_sql_types::compare::compare_floats;
use kernel_sql_types::numeric::small::SCALE_MAX;
use kernel_sql_types::{DataType, Value, interval, time};

/// Dates within so many days of 1970 are valid timestamps.
const DAYS_MAX: i64 = 2_000_000;

/// An array, or one element that stands for all rows.
struct Operand {
    kind: Kind,
    array: ArrayRef,
    is_scalar: bool,
}

impl Datum for Operand {
    fn get(&self) -> (&dyn Array, bool) {
        (self.array.as_ref(), self.is_scalar)
    }
}

impl Operand {
    fn of(vector: &Vector) -> Option<Self> {
        let is_scalar = matches!(vector, Vector::Constant(_));
        let elements = match *vector {
            // Only comparisons take this kind, and they look at an interval's length alone.
            Vector::Constant(Value::Interval {
                months,
                days,
                micros,
            }) => {
                let length = i64::try_from(interval::length(months, days, micros)).ok()?;
                Vector::of_ints(Kind::Elapsed, vec![length])
            }
            _ => vector.expanded(1).ok()?,
        };
        match elements {
            Vector::Array(kind, array) => Some(Self {
                kind,
                array,
                is_scalar,
            }),
            _ => None,
        }
    }

    /// None if both are constants, whose result would not have the length of the batch.
    fn pair(left: &Vector, right: &Vector) -> Option<(Self, Self)> {
        Some((Self::of(left)?, Self::of(right)?)).filter(|(a, b)| !(a.is_scalar && b.is_scalar))
    }

    /// A number with at least its own scale.
    fn with_scale(mut self, scale: u8) -> Option<Self> {
        let shift = scale - self.kind.scale()?;
        if shift > 0 {
            let factor = Int64Array::new_scalar(10_i64.checked_pow(shift.into())?);
            self.array = numeric::mul(&self.array, &factor).ok()?;
        }
        Some(self)
    }

    fn float(&self) -> impl Fn(usize) -> f64 {
        let values = self.array.as_primitive::<Float64Type>().values();
        let stride = usize::from(!self.is_scalar);
        move |row| values[row * stride]
    }
}

/// Two numbers at the larger of their scales, and that scale.
fn aligned(left: Operand, right: Operand) -> Option<(Operand, Operand, u8)> {
    let scale = left.kind.scale()?.max(right.kind.scale()?);
    Some((left.with_scale(scale)?, right.with_scale(scale)?, scale))
}

fn nulls_of(left: &Operand, right: &Operand) -> Option<NullBuffer> {
    NullBuffer::union(left.array.nulls(), right.array.nulls())
}

fn has_null_constant(left: &Vector, right: &Vector) -> bool {
    let is_null = |vector: &Vector| matches!(vector, Vector::Constant(Value::Null));
    is_null(left) || is_null(right)
}

/// The comparison that is true for the orders for which `holds` is.
pub fn compare(
    holds: impl Fn(Ordering) -> bool,
    (left, right): (&Vector, &Vector),
    rows: usize,
) -> Option<BooleanArray> {
    if has_null_constant(left, right) {
        return Some(BooleanArray::new_null(rows));
    }
    let (mut left, mut right) = Operand::pair(left, right)?;
    match (left.kind, right.kind) {
        (Kind::Float8, Kind::Float8) => {
            let (a, b) = (left.float(), right.float());
            let truth = |row| holds(compare_floats(a(row), b(row)));
            let truths = BooleanBuffer::collect_bool(rows, truth);
            return Some(BooleanArray::new(truths, nulls_of(&left, &right)));
        }
        (Kind::Padded(_), Kind::Padded(_)) => {}
        (a, b) if a == b => {}
        _ => (left, right, _) = aligned(left, right)?,
    }
    let kernel = match [Ordering::Less, Ordering::Equal, Ordering::Greater].map(holds) {
        [false, true, false] => cmp::eq,
        [true, false, true] => cmp::neq,
        [true, false, false] => cmp::lt,
        [true, true, false] => cmp::lt_eq,
        [false, false, true] => cmp::gt,
        [false, true, true] => cmp::gt_eq,
        _ => return None,
    };
    kernel(&left, &right).ok()
}

/// IS DISTINCT FROM.
pub fn distinct(left: &Vector, right: &Vector, rows: usize) -> Option<BooleanArray> {
    let is_equal = rows_where(&compare(Ordering::is_eq, (left, right), rows)?, true);
    let has_value = |vector: &Vector| match vector {
        Vector::Constant(value) if !value.is_null() => Some(BooleanBuffer::new_set(rows)),
        _ => not_null(vector, rows),
    };
    let has_any = &has_value(left)? | &has_value(right)?;
    Some(BooleanArray::new(&has_any & &!&is_equal, None))
}

/// The operator `symbol` of two numbers or timestamps, whose result has the type `result`.
pub fn arithmetic(
    (symbol, result): (&str, DataType),
    (left, right): (&Vector, &Vector),
    rows: usize,
) -> Option<Vector> {
    let (left, right) = Operand::pair(left, right)?;
    if (left.kind, right.kind, result) == (Kind::Float8, Kind::Float8, DataType::Float8) {
        return float_arithmetic(symbol, &left, &right, rows);
    }
    if (symbol, result) == ("-", DataType::Interval) {
        return elapsed(&left, &right);
    }
    let is_numeric = result == DataType::Numeric;
    let scales = (left.kind.scale()?, right.kind.scale()?);
    let (array, scale) = match symbol {
        "+" | "-" => {
            let (left, right, scale) = aligned(left, right)?;
            let kernel = if symbol == "+" {
                numeric::add
            } else {
                numeric::sub
            };
            (kernel(&left, &right), scale)
        }
        "*" => (numeric::mul(&left, &right), scales.0 + scales.1),
        "/" if !is_numeric => (numeric::div(&left, &right), 0),
        "%" if !is_numeric => (numeric::rem(&left, &right), 0),
        _ => return None,
    };
    if is_numeric {
        return (scale <= SCALE_MAX).then_some(Vector::Array(Kind::Decimal(scale), array.ok()?));
    }
    as_integers(array.ok()?, result)
}

/// The intervals between timestamps. None if one of them is infinite.
fn elapsed(left: &Operand, right: &Operand) -> Option<Vector> {
    let is_timestamp = matches!(left.kind, Kind::Timestamp | Kind::Timestamptz);
    (is_timestamp && left.kind == right.kind).then_some(())?;
    let is_finite = |operand: &Operand| {
        let all = operand.array.as_primitive::<Int64Type>().values().iter();
        all.fold(true, |all, micros| all & time::is_finite(*micros))
    };
    (is_finite(left) && is_finite(right)).then_some(())?;
    let micros = numeric::sub(left, right).ok()?;
    Some(Vector::Array(Kind::Elapsed, micros))
}

/// None unless every element fits the integer type.
fn as_integers(array: ArrayRef, to: DataType) -> Option<Vector> {
    let ints = array.as_primitive_opt::<Int64Type>()?.values();
    // The elements behind NULLs count too, which only costs a slower evaluation.
    let fit = |fits: fn(i64) -> bool| ints.iter().fold(true, |all, int| all & fits(*int));
    let kind = match to {
        DataType::Int8 => Kind::Int8,
        DataType::Int4 if fit(|int| i32::try_from(int).is_ok()) => Kind::Int4,
        DataType::Int2 if fit(|int| i16::try_from(int).is_ok()) => Kind::Int2,
        _ => return None,
    };
    Some(Vector::Array(kind, array))
}

/// None if a result is not finite, or may be zero by an underflow.
fn float_arithmetic(symbol: &str, left: &Operand, right: &Operand, rows: usize) -> Option<Vector> {
    let (a, b) = (left.float(), right.float());
    let values: Vec<f64> = match symbol {
        "+" => (0..rows).map(|row| a(row) + b(row)).collect(),
        "-" => (0..rows).map(|row| a(row) - b(row)).collect(),
        "*" => (0..rows).map(|row| a(row) * b(row)).collect(),
        "/" => (0..rows).map(|row| a(row) / b(row)).collect(),
        _ => return None,
    };
    let may_underflow = matches!(symbol, "*" | "/");
    let is_plain = |row: usize| {
        let is_underflow = may_underflow && values[row] == 0.0 && a(row) != 0.0 && b(row) != 0.0;
        values[row].is_finite() && !is_underflow
    };
    let nulls = nulls_of(left, right);
    let is_null = |row| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
    if !(0..rows).all(|row| is_plain(row) || is_null(row)) {
        return None;
    }
    let array = Float64Array::new(values.into(), nulls);
    Some(Vector::Array(Kind::Float8, Arc::new(array)))
}

/// GREATEST or LEAST of vectors of one kind of integers. They ignore NULLs.
pub fn extreme(is_greatest: bool, operands: &[Vector], rows: usize) -> Option<Vector> {
    let mut best: Option<(Kind, Int64Array)> = None;
    for operand in operands {
        if matches!(operand, Vector::Constant(Value::Null)) {
            continue;
        }
        let operand = operand.expanded(rows).ok()?;
        let (kind, ints) = operand.ints()?;
        let ints = match &best {
            None => ints.clone(),
            Some((earlier, _)) if *earlier != kind => return None,
            Some((_, best)) if is_greatest => pick(best, ints, i64::max),
            Some((_, best)) => pick(best, ints, i64::min),
        };
        best = Some((kind, ints));
    }
    best.map(|(kind, ints)| Vector::of_ints(kind, ints))
}

/// For each row, the better of its two values, or the one that is not NULL.
fn pick(a: &Int64Array, b: &Int64Array, better: impl Fn(i64, i64) -> i64) -> Int64Array {
    if a.null_count() == 0 && b.null_count() == 0 {
        let pairs = a.values().iter().zip(b.values());
        return Vec::from_iter(pairs.map(|(a, b)| better(*a, *b))).into();
    }
    let of_row = |pair| match pair {
        (Some(a), Some(b)) => Some(better(a, b)),
        (a, b) => a.or(b),
    };
    a.iter().zip(b).map(of_row).collect()
}

/// A cast to a type without a modifier.
pub fn cast(vector: &Vector, to: DataType) -> Option<Vector> {
    let Vector::Array(from, array) = vector else {
        return None;
    };
    let is_integer = matches!(from, Kind::Int2 | Kind::Int4 | Kind::Int8);
    let ints = || array.as_primitive::<Int64Type>();
    let (kind, array): (_, ArrayRef) = match (from, to) {
        (Kind::Text | Kind::Padded(_), DataType::Text | DataType::Varchar) => {
            (Kind::Text, Arc::clone(array))
        }
        (Kind::Date, DataType::Timestamp) => {
            let is_near = |days: &i64| days.abs() <= DAYS_MAX;
            ints().values().iter().all(is_near).then_some(())?;
            let micros: Int64Array = ints().unary(|days| days * DAY_US);
            (Kind::Timestamp, Arc::new(micros))
        }
        (_, DataType::Numeric) if is_integer => (Kind::Decimal(0), Arc::clone(array)),
        (_, DataType::Float8) if is_integer => {
            let floats: Float64Array = ints().unary(|int| int as f64);
            (Kind::Float8, Arc::new(floats))
        }
        _ if is_integer => return as_integers(Arc::clone(array), to),
        _ => return None,
    };
    Some(Vector::Array(kind, array))
}

/// LIKE with a pattern whose only wildcard is `%`, and that escapes nothing.
pub fn like(vector: &Vector, pattern: &str, escape: Option<char>) -> Option<BooleanArray> {
    let Some((Kind::Text, texts)) = vector.byte_strings() else {
        return None;
    };
    if pattern.contains(|c| c == '_' || Some(c) == escape) {
        return None;
    }
    let parts: Vec<&[u8]> = pattern.split('%').map(str::as_bytes).collect();
    let [first, middle @ .., last] = &parts[..] else {
        let is_same = |text: &[u8]| text == pattern.as_bytes();
        return Some(BooleanArray::from_unary(texts, is_same));
    };
    let finders: Vec<Finder<'_>> = middle.iter().map(Finder::new).collect();
    let matches = |text: &[u8]| {
        let mut rest = text.strip_prefix(*first)?.strip_suffix(*last)?;
        for finder in &finders {
            rest = &rest[finder.find(rest)? + finder.needle().len()..];
        }
        Some(())
    };
    Some(BooleanArray::from_unary(texts, |text| {
        matches(text).is_some()
    }))
}

pub fn starts_with(vector: &Vector, prefix: &str) -> Option<BooleanArray> {
    let Some((Kind::Text, texts)) = vector.byte_strings() else {
        return None;
    };
    Some(BooleanArray::from_unary(texts, |text| {
        text.starts_with(prefix.as_bytes())
    }))
}

/// The rows that are not NULL. None for values that may be records, whose fields count.
pub fn not_null(vector: &Vector, rows: usize) -> Option<BooleanBuffer> {
    match vector {
        Vector::Array(_, array) => Some(valid(array.nulls(), rows)),
        Vector::Constant(Value::Null) => Some(BooleanBuffer::new_unset(rows)),
        _ => None,
    }
}

fn valid(nulls: Option<&NullBuffer>, rows: usize) -> BooleanBuffer {
    nulls.map_or_else(|| BooleanBuffer::new_set(rows), |own| own.inner().clone())
}

/// The rows in which a condition has the value `truth`, and so is not unknown.
pub fn rows_where(truths: &BooleanArray, truth: bool) -> BooleanBuffer {
    let values = truths.values();
    let found = if truth { values.clone() } else { !values };
    match truths.nulls() {
        Some(nulls) => &found & nulls.inner(),
        None => found,
    }
}

/// A vector of booleans as the values of a condition.
pub fn truths(vector: &Vector, rows: usize) -> Option<BooleanArray> {
    match vector {
        Vector::Array(_, array) => array.as_boolean_opt().cloned(),
        Vector::Constant(Value::Bool(true)) => Some(BooleanBuffer::new_set(rows).into()),
        Vector::Constant(Value::Bool(false)) => Some(BooleanBuffer::new_unset(rows).into()),
        Vector::Constant(Value::Null) => Some(BooleanArray::new_null(rows)),
        _ => None,
    }
}

impl From<BooleanArray> for Vector {
    fn from(truths: BooleanArray) -> Self {
        Self::Array(Kind::Bool, Arc::new(truths))
    }
}
