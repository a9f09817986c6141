//! The least and the greatest value of a vector, by which a scan skips whole row groups.

use arrow_array::Array;

use crate::Vector;
use kernel_sql_types::Value;

/// A longer string is no bound, so that bounds stay small beside their row group.
const STRING_BYTES_MAX: usize = 128;

/// What is known of some values. They need not reach their bounds.
#[derive(Clone, Debug, PartialEq)]
pub struct Bounds {
    /// Of the values other than NULL.
    pub extent: Extent,
    pub may_be_null: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Extent {
    Empty,
    /// Inclusive, in the order of ORDER BY.
    Between(Value, Value),
    Unknown,
}

impl Bounds {
    pub const UNKNOWN: Self = Self {
        extent: Extent::Unknown,
        may_be_null: true,
    };

    pub fn of_value(value: &Value) -> Self {
        let extent = match value {
            Value::Null => Extent::Empty,
            _ => Extent::Between(value.clone(), value.clone()),
        };
        Self {
            extent,
            may_be_null: value.is_null(),
        }
    }

    pub fn of(vector: &Vector) -> Self {
        match vector {
            Vector::Constant(value) => Self::of_value(value),
            Vector::Values(_) => Self::UNKNOWN,
            Vector::Array(_, array) => Self {
                extent: extent_of(vector, array.len()),
                may_be_null: array.null_count() > 0,
            },
        }
    }

    /// The memory of the two values.
    pub(crate) fn bytes(&self) -> usize {
        match &self.extent {
            Extent::Between(least, greatest) => least.bytes() + greatest.bytes(),
            _ => 0,
        }
    }
}

fn extent_of(vector: &Vector, rows: usize) -> Extent {
    if let Some((kind, ints)) = vector.ints() {
        return match least_and_greatest(ints.iter().flatten(), |a, b| a < b) {
            Some((least, greatest)) => {
                Extent::Between(kind.value_of(least), kind.value_of(greatest))
            }
            None => Extent::Empty,
        };
    }
    let compare = vector.comparator(false, false);
    let present = (0..rows).filter(|row| !vector.is_null(*row));
    let Some((least, greatest)) = least_and_greatest(present, |a, b| compare(a, b).is_lt()) else {
        return Extent::Empty;
    };
    let is_long = |row: usize| {
        let strings = vector.byte_strings();
        strings.is_some_and(|(_, strings)| strings.value(row).len() > STRING_BYTES_MAX)
    };
    if is_long(least) || is_long(greatest) {
        return Extent::Unknown;
    }
    Extent::Between(vector.get(least), vector.get(greatest))
}

fn least_and_greatest<T: Copy>(
    mut items: impl Iterator<Item = T>,
    is_less: impl Fn(T, T) -> bool,
) -> Option<(T, T)> {
    let mut least = items.next()?;
    let mut greatest = least;
    for item in items {
        if is_less(item, least) {
            least = item;
        } else if is_less(greatest, item) {
            greatest = item;
        }
    }
    Some((least, greatest))
}
