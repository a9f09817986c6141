//! The values of one column for some rows.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, BinaryViewArray, Int64Array, UInt32Array, new_null_array};

use crate::{Builder, misused};
use kernel_base::error::Result;
use kernel_sql_types::compare::compare;
use kernel_sql_types::numeric::small::Small;
use kernel_sql_types::{DataType, Value};

/// The memory of a byte string's view, and of any other value in an array.
const VIEW_BYTES: usize = 16;
const WORD_BYTES: usize = 8;
pub(crate) const DAY_US: i64 = 86_400_000_000;

/// What the elements of an array stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Bool,
    Float8,
    // These are all `Int64Array`s.
    Int2,
    Int4,
    Int8,
    /// The digits of numerics that all have this scale.
    Decimal(u8),
    Date,
    Time,
    Timestamp,
    Timestamptz,
    /// The microseconds of intervals between timestamps, whose whole days are split off.
    Elapsed,
    // These are all `BinaryViewArray`s.
    Text,
    /// Values of `char(n)` without their padding, which gives each this many characters.
    Padded(u32),
    Bytea,
}

impl Kind {
    /// The kind of a type that rows store as integers.
    pub fn of_integer_type(data_type: DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Int2 => Self::Int2,
            DataType::Int4 => Self::Int4,
            DataType::Int8 => Self::Int8,
            DataType::Date => Self::Date,
            DataType::Time => Self::Time,
            DataType::Timestamp => Self::Timestamp,
            DataType::Timestamptz => Self::Timestamptz,
            _ => return None,
        })
    }

    pub fn is_bytes(self) -> bool {
        matches!(self, Self::Text | Self::Padded(_) | Self::Bytea)
    }

    /// Some for integers and numerics.
    pub fn scale(self) -> Option<u8> {
        match self {
            Self::Int2 | Self::Int4 | Self::Int8 => Some(0),
            Self::Decimal(scale) => Some(scale),
            _ => None,
        }
    }

    /// The value behind an element of an `Int64Array` of this kind.
    #[inline]
    pub fn value_of(self, int: i64) -> Value {
        match self {
            Self::Int2 => Value::Int2(int as i16),
            Self::Int4 => Value::Int4(int as i32),
            Self::Decimal(scale) => Value::numeric(Small { digits: int, scale }.into()),
            Self::Date => Value::Date(int as i32),
            Self::Time => Value::Time(int),
            Self::Timestamp => Value::Timestamp(int),
            Self::Timestamptz => Value::Timestamptz(int),
            Self::Elapsed => Value::Interval {
                months: 0,
                days: (int / DAY_US) as i32,
                micros: int % DAY_US,
            },
            _ => Value::Int8(int),
        }
    }
}

/// Its batch knows its length.
#[derive(Clone, Debug)]
pub enum Vector {
    /// The same value in every row.
    Constant(Value),
    Array(Kind, ArrayRef),
    /// Values of any other type, or of several kinds.
    Values(Arc<[Value]>),
}

impl Vector {
    pub fn of_ints(kind: Kind, ints: impl Into<Int64Array>) -> Self {
        Self::Array(kind, Arc::new(ints.into()))
    }

    #[inline]
    pub fn ints(&self) -> Option<(Kind, &Int64Array)> {
        match self {
            Self::Array(kind, array) => Some((*kind, array.as_primitive_opt::<Int64Type>()?)),
            _ => None,
        }
    }

    #[inline]
    pub fn byte_strings(&self) -> Option<(Kind, &BinaryViewArray)> {
        match self {
            Self::Array(kind, array) => Some((*kind, array.as_binary_view_opt()?)),
            _ => None,
        }
    }

    pub fn get(&self, row: usize) -> Value {
        let (kind, array) = match self {
            Self::Constant(value) => return value.clone(),
            Self::Values(values) => return values[row].clone(),
            Self::Array(_, array) if array.is_null(row) => return Value::Null,
            Self::Array(kind, array) => (*kind, array),
        };
        let bytes = || array.as_binary_view().value(row);
        // The builder has checked the encoding.
        let text = || std::str::from_utf8(bytes()).unwrap_or_default();
        match kind {
            Kind::Bool => Value::Bool(array.as_boolean().value(row)),
            Kind::Float8 => Value::Float8(array.as_primitive::<Float64Type>().value(row)),
            Kind::Text => Value::text(text()),
            Kind::Padded(length) => {
                let padding = (length as usize).saturating_sub(text().chars().count());
                Value::Bpchar([text(), &" ".repeat(padding)].concat().into())
            }
            Kind::Bytea => Value::bytea(bytes().to_vec()),
            _ => kind.value_of(array.as_primitive::<Int64Type>().value(row)),
        }
    }

    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        match self {
            Self::Constant(value) => value.is_null(),
            Self::Array(_, array) => array.is_null(row),
            Self::Values(values) => values[row].is_null(),
        }
    }

    pub fn may_have_nulls(&self) -> bool {
        match self {
            Self::Constant(value) => value.is_null(),
            Self::Array(_, array) => array.null_count() > 0,
            Self::Values(_) => true,
        }
    }

    /// Compares two of its rows as ORDER BY does.
    pub fn comparator(
        &self,
        desc: bool,
        nulls_first: bool,
    ) -> Box<dyn Fn(usize, usize) -> Ordering + '_> {
        let values: Box<dyn Fn(usize, usize) -> Ordering + '_> =
            match (self.ints(), self.byte_strings(), self) {
                (Some((_, ints)), ..) => Box::new(|a, b| ints.value(a).cmp(&ints.value(b))),
                (_, Some((_, bytes)), _) => Box::new(|a, b| bytes.value(a).cmp(bytes.value(b))),
                (.., Self::Values(values)) => Box::new(|a, b| compare(&values[a], &values[b])),
                _ => Box::new(|a, b| compare(&self.get(a), &self.get(b))),
            };
        if !desc && matches!(self, Self::Array(_, array) if array.null_count() == 0) {
            return values;
        }
        Box::new(move |a, b| match (self.is_null(a), self.is_null(b)) {
            (false, false) if desc => values(b, a),
            (false, false) => values(a, b),
            (a, b) if nulls_first => b.cmp(&a),
            (a, b) => a.cmp(&b),
        })
    }

    pub fn take(&self, rows: &[u32]) -> Result<Self> {
        self.take_array(&UInt32Array::from(rows.to_vec()))
    }

    pub(crate) fn take_array(&self, rows: &UInt32Array) -> Result<Self> {
        Ok(match self {
            Self::Constant(_) => self.clone(),
            Self::Array(kind, array) => {
                let taken = arrow_select::take::take(array, rows, None);
                Self::Array(*kind, taken.map_err(misused)?)
            }
            Self::Values(values) => {
                let rows = rows.values().iter();
                Self::Values(rows.map(|row| values[*row as usize].clone()).collect())
            }
        })
    }

    #[must_use]
    pub fn slice(&self, start: usize, length: usize) -> Self {
        match self {
            Self::Constant(_) => self.clone(),
            Self::Array(kind, array) => Self::Array(*kind, array.slice(start, length)),
            Self::Values(values) => Self::Values(values[start..start + length].into()),
        }
    }

    /// A constant other than NULL becomes `rows` elements.
    pub fn expanded(&self, rows: usize) -> Result<Self> {
        let Self::Constant(value) = self else {
            return Ok(self.clone());
        };
        let mut one = Builder::default();
        one.push(value.clone());
        let one = one.finish();
        match one.ints() {
            _ if rows == 1 => Ok(one),
            Some((kind, int)) => Ok(Self::of_ints(kind, vec![int.value(0); rows])),
            None => one.take(&vec![0; rows]),
        }
    }

    /// Each part comes with its number of rows.
    pub fn concat(parts: &[(Self, usize)]) -> Result<Self> {
        let parts = parts.iter().filter(|(_, rows)| *rows > 0);
        let parts = parts.map(|(part, rows)| Ok((part.expanded(*rows)?, *rows)));
        let parts = parts.collect::<Result<Vec<_>>>()?;
        if let Some((kind, arrays)) = same_kind(&parts) {
            let arrays: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
            let whole = arrow_select::concat::concat(&arrays).map_err(misused)?;
            return Ok(Self::Array(kind, whole));
        }
        let mut whole = Builder::default();
        for (part, rows) in &parts {
            (0..*rows).for_each(|row| whole.push(part.get(row)));
        }
        Ok(whole.finish())
    }

    /// A copy that keeps no byte strings of other rows in memory.
    #[must_use]
    pub fn compact(&self) -> Self {
        match self.byte_strings() {
            Some((kind, strings)) => Self::Array(kind, Arc::new(strings.gc())),
            None => self.clone(),
        }
    }

    /// About its memory, if it is compact.
    pub fn bytes(&self) -> usize {
        match (self, self.byte_strings()) {
            (_, Some((_, strings))) => {
                let buffers = strings.data_buffers().iter().map(|buffer| buffer.len());
                strings.len() * VIEW_BYTES + buffers.sum::<usize>()
            }
            (Self::Constant(_), _) => 0,
            (Self::Array(_, array), _) => array.len() * WORD_BYTES,
            (Self::Values(values), _) => values.iter().map(value_bytes).sum(),
        }
    }
}

/// The value, and its allocation if it has one.
pub(crate) fn value_bytes(value: &Value) -> usize {
    2 * size_of::<Value>() + value.bytes()
}

/// The parts as arrays, if each is of one kind or all NULL.
fn same_kind(parts: &[(Vector, usize)]) -> Option<(Kind, Vec<ArrayRef>)> {
    let (kind, model) = parts.iter().find_map(|(part, _)| match part {
        Vector::Array(kind, array) => Some((*kind, array)),
        _ => None,
    })?;
    let arrays = parts.iter().map(|(part, rows)| match part {
        Vector::Array(own, array) if *own == kind => Some(Arc::clone(array)),
        Vector::Constant(Value::Null) => Some(new_null_array(model.data_type(), *rows)),
        _ => None,
    });
    Some((kind, arrays.collect::<Option<_>>()?))
}
