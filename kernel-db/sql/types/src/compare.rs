//! Order and equality of values.
//!
//! Text compares by its bytes (COLLATE "C"), NaN is above every number and equal to itself, NULL is above everything: the
//! order of ORDER BY ... ASC. Planned comparisons have both sides of one type; integers of different widths and numbers of
//! different kinds are nevertheless compared by value.

use std::borrow::Borrow;
use std::cmp::Ordering;

use super::cast::to_float;
use super::codec::key;
use super::types::{json, temporal};
use super::{Value, array, interval, numeric};

/// A total order over values of one type class, NULLs last.
#[inline]
pub fn compare(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Int4(x), Value::Int4(y)) => x.cmp(y),
        (Value::Int8(x), Value::Int8(y)) => x.cmp(y),
        (Value::Text(x), Value::Text(y)) => x.as_bytes().cmp(y.as_bytes()),
        _ => compare_rare(a, b),
    }
}

fn compare_rare(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Null, Value::Null) => Ordering::Equal,
        (Value::Null, _) => Ordering::Greater,
        (_, Value::Null) => Ordering::Less,
        (Value::Bool(x), Value::Bool(y)) => x.cmp(y),
        (Value::Float8(x), Value::Float8(y)) => compare_floats(*x, *y),
        (Value::Numeric(x), Value::Numeric(y)) => numeric::compare(x, y),
        (Value::Bpchar(x), Value::Bpchar(y)) => unpadded(x).cmp(unpadded(y)),
        (Value::Bytea(x), Value::Bytea(y)) => x.cmp(y),
        (Value::Date(x), Value::Date(y)) => x.cmp(y),
        (Value::Time(x), Value::Time(y))
        | (Value::Timestamp(x), Value::Timestamp(y))
        | (Value::Timestamptz(x), Value::Timestamptz(y))
        | (Value::Enum { rank: x, .. }, Value::Enum { rank: y, .. }) => x.cmp(y),
        (
            &Value::Timetz { micros, offset },
            &Value::Timetz {
                micros: y,
                offset: y_offset,
            },
        ) => temporal::timetz_order(micros, offset).cmp(&temporal::timetz_order(y, y_offset)),
        (Value::Interval { .. }, Value::Interval { .. }) => length(a).cmp(&length(b)),
        (Value::Uuid(x), Value::Uuid(y)) => x.cmp(y),
        (Value::Json(x), Value::Json(y)) => x.cmp(y),
        (Value::Packed(x), Value::Packed(y)) => x.sort_key().cmp(&y.sort_key()),
        (Value::Jsonb(x), Value::Jsonb(y)) => json::compare(x, y),
        (Value::Record(x), Value::Record(y)) => compare_rows(x, y),
        (Value::Array { items: x, .. }, Value::Array { items: y, .. }) => {
            compare_rows(x, y).then_with(|| array::compare_shapes(a, b))
        }
        _ => compare_mixed(a, b),
    }
}

/// A `char(n)` as it is compared, and as it converts to text.
pub fn unpadded(text: &str) -> &str {
    text.trim_end_matches(' ')
}

fn length(value: &Value) -> Option<i128> {
    match *value {
        Value::Interval {
            months,
            days,
            micros,
        } => Some(interval::length(months, days, micros)),
        _ => None,
    }
}

/// Fields from the left; a shorter row that is a prefix is smaller.
pub fn compare_rows(a: &[Value], b: &[Value]) -> Ordering {
    a.iter()
        .zip(b)
        .map(|(x, y)| compare(x, y))
        .find(|order| *order != Ordering::Equal)
        .unwrap_or_else(|| a.len().cmp(&b.len()))
}

fn compare_mixed(a: &Value, b: &Value) -> Ordering {
    if let (Some(x), Some(y)) = (a.as_int(), b.as_int()) {
        return x.cmp(&y);
    }
    // Every finite numeric lies between the infinities, also one that no double can hold.
    match (a, b) {
        (Value::NonFinite(x), Value::Numeric(_)) => return compare_floats(*x, 0.0),
        (Value::Numeric(_), Value::NonFinite(y)) => return compare_floats(0.0, *y),
        _ => {}
    }
    let is_float =
        |v: &Value| matches!(v, Value::Float4(_) | Value::Float8(_) | Value::NonFinite(_));
    if (is_float(a) || is_float(b))
        && let (Some(x), Some(y)) = (to_float(a), to_float(b))
    {
        return compare_floats(x, y);
    }
    if let (Some(x), Some(y)) = (as_numeric(a), as_numeric(b)) {
        return numeric::compare(&x, &y);
    }
    // Different classes never meet in a planned statement; the order is only kept total.
    a.data_type().oid().cmp(&b.data_type().oid())
}

fn as_numeric(value: &Value) -> Option<numeric::Decimal> {
    match value {
        Value::Numeric(number) => Some(number.clone()),
        other => other.as_int().map(numeric::Decimal::from),
    }
}

/// NaN equals NaN and is above everything; -0 equals 0.
#[inline]
pub fn compare_floats(a: f64, b: f64) -> Ordering {
    a.partial_cmp(&b)
        .unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
}

/// The order for SQL's `<`, `=` and `>`: `None` if either side is NULL.
#[inline]
pub fn sql_compare(a: &Value, b: &Value) -> Option<Ordering> {
    if a.is_null() || b.is_null() {
        return None;
    }
    Some(compare(a, b))
}

/// IS NOT DISTINCT FROM: NULL is the same as NULL.
#[inline]
pub fn not_distinct(a: &Value, b: &Value) -> bool {
    compare(a, b).is_eq()
}

/// A hashable stand-in for a row of values: equal exactly when every pair is not distinct. For GROUP BY, DISTINCT and hash
/// joins; both sides must have the same types, or integers of any width.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct GroupKey(Box<[u8]>);

impl GroupKey {
    pub fn new<'a>(values: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut bytes = Vec::with_capacity(32);
        Self::write(&mut bytes, values);
        GroupKey(bytes.into_boxed_slice())
    }

    /// Its bytes in memory that is there already, to look for a key without making one.
    pub fn write<'a>(bytes: &mut Vec<u8>, values: impl IntoIterator<Item = &'a Value>) {
        bytes.clear();
        for value in values {
            match value.as_int() {
                Some(int) => key::encode_value(bytes, &Value::Int8(int), false),
                None => key::encode_value(bytes, value, false),
            }
        }
    }
}

impl Borrow<[u8]> for GroupKey {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl From<&[u8]> for GroupKey {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataType;
    use crate::text::from_text;

    #[test]
    fn nan_and_null_are_last() {
        assert_eq!(
            compare(&f64::NAN.into(), &f64::INFINITY.into()),
            Ordering::Greater
        );
        assert_eq!(compare(&f64::NAN.into(), &f64::NAN.into()), Ordering::Equal);
        assert_eq!(compare(&Value::Null, &f64::NAN.into()), Ordering::Greater);
        assert_eq!(compare(&0.0.into(), &(-0.0).into()), Ordering::Equal);
        assert_eq!(sql_compare(&Value::Null, &Value::Null), None);
        assert!(not_distinct(&Value::Null, &Value::Null));
    }

    #[test]
    fn text_compares_by_bytes() {
        assert_eq!(compare(&"Z".into(), &"a".into()), Ordering::Less);
        assert_eq!(compare(&"ab".into(), &"abc".into()), Ordering::Less);
        assert_eq!(compare(&"é".into(), &"z".into()), Ordering::Greater);
    }

    #[test]
    fn group_keys_are_equal_when_values_are() {
        let numeric = |text| from_text(text, DataType::Numeric).unwrap();
        let interval = |text| from_text(text, DataType::Interval).unwrap();
        let same = [
            (numeric("1.50"), numeric("1.5")),
            (0.0.into(), (-0.0).into()),
            (Value::Null, Value::Null),
            (interval("1 day"), interval("24:00:00")),
        ];
        for (a, b) in same {
            assert_eq!(GroupKey::new([&a]), GroupKey::new([&b]), "{a:?} {b:?}");
            assert!(not_distinct(&a, &b));
        }
        let different = [
            (numeric("15"), numeric("1.5")),
            (numeric("-1"), numeric("1")),
            ("a".into(), Value::Null),
        ];
        for (a, b) in different {
            assert_ne!(GroupKey::new([&a]), GroupKey::new([&b]), "{a:?} {b:?}");
        }
        let split = [Value::from("a"), Value::from("bc")];
        let other = [Value::from("ab"), Value::from("c")];
        assert_ne!(GroupKey::new(&split), GroupKey::new(&other));
    }
}
