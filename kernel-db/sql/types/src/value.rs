//! Values as the executor holds them.

use std::sync::Arc;

use bytes::Bytes;

use super::array::{Elements, Shape};
use super::numeric::Decimal;
use super::record::Record;
pub use super::types::DataType;

/// One value. Equality here is representation equality; SQL comparison is [`super::compare`].
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Bool(bool),
    Int2(i16),
    Int4(i32),
    Int8(i64),
    Float4(f32),
    Float8(f64),
    Numeric(Decimal),
    /// A numeric that is NaN or infinite.
    NonFinite(f64),
    /// Also varchar, name and `"char"`.
    Text(Arc<str>),
    /// `char(n)`, with its padding.
    Bpchar(Arc<str>),
    Bytea(Bytes),
    /// Days since the Unix epoch; `i32::MIN` and `i32::MAX` are the two infinities.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    Timetz {
        micros: i64,
        /// Seconds east of UTC.
        offset: i32,
    },
    /// As `Timestamptz`, in no time zone.
    Timestamp(i64),
    /// Microseconds since the Unix epoch, UTC; `i64::MIN` and `i64::MAX` are the two infinities.
    Timestamptz(i64),
    Interval {
        months: i32,
        days: i32,
        micros: i64,
    },
    Uuid([u8; 16]),
    /// Valid JSON, as it was written.
    Json(Arc<str>),
    /// JSON in the form that PostgreSQL prints for jsonb.
    Jsonb(Arc<str>),
    /// Also xid.
    Oid(u32),
    /// A `regclass` or the like. It compares as its oid and prints as its name.
    Reg {
        kind: DataType,
        oid: u32,
        name: Arc<str>,
    },
    /// It compares as its rank and prints as its label. A label's rank never changes.
    Enum {
        type_id: u32,
        rank: i64,
        label: Arc<str>,
    },
    Record(Record),
    Packed(super::packed::Packed),
    Array {
        element: DataType,
        /// Values of type `element` or NULLs. The last subscript varies fastest.
        items: Elements,
        /// None for an empty array, and for one dimension that starts at 1.
        shape: Option<Arc<Shape>>,
    },
}

// Rows are vectors of values: a wider value slows down every statement.
const _: () = assert!(size_of::<Value>() <= 40);

impl Value {
    /// True for the most common values that hold no memory.
    #[inline]
    pub fn is_plain(&self) -> bool {
        use Value::{Bool, Float8, Int2, Int4, Int8, Null, Timestamptz};
        matches!(
            self,
            Null | Bool(_) | Int2(_) | Int4(_) | Int8(_) | Float8(_) | Timestamptz(_)
        )
    }

    /// Bytes it takes in a result, roughly.
    #[inline]
    pub fn bytes(&self) -> usize {
        match self {
            _ if self.is_plain() => 8,
            Value::Bytea(bytes) => bytes.len(),
            _ => self.bytes_of_any(),
        }
    }

    fn bytes_of_any(&self) -> usize {
        match self {
            Value::Text(text)
            | Value::Bpchar(text)
            | Value::Json(text)
            | Value::Jsonb(text)
            | Value::Reg { name: text, .. }
            | Value::Enum { label: text, .. } => text.len(),
            Value::Bytea(bytes) => bytes.len(),
            Value::Packed(packed) => packed.bytes.len(),
            Value::Numeric(number) => (number.bits() / 3)
                .max(number.scale().unsigned_abs())
                .max(8) as usize,
            Value::Record(record) => list_bytes(record),
            Value::Array { items, .. } => items.encoded_size().unwrap_or_else(|| list_bytes(items)),
            Value::Null
            | Value::Bool(_)
            | Value::Int2(_)
            | Value::Int4(_)
            | Value::Int8(_)
            | Value::Float4(_)
            | Value::Float8(_)
            | Value::NonFinite(_)
            | Value::Date(_)
            | Value::Time(_)
            | Value::Timetz { .. }
            | Value::Timestamp(_)
            | Value::Timestamptz(_)
            | Value::Interval { .. }
            | Value::Uuid(_)
            | Value::Oid(_) => 8,
        }
    }

    /// The type this representation stands for. NULL has none and says `Unknown`.
    pub fn data_type(&self) -> DataType {
        match self {
            Value::Null => DataType::Unknown,
            Value::Bool(_) => DataType::Bool,
            Value::Int2(_) => DataType::Int2,
            Value::Int4(_) => DataType::Int4,
            Value::Int8(_) => DataType::Int8,
            Value::Float4(_) => DataType::Float4,
            Value::Float8(_) => DataType::Float8,
            Value::Numeric(_) | Value::NonFinite(_) => DataType::Numeric,
            Value::Text(_) => DataType::Text,
            Value::Bpchar(_) => DataType::Bpchar,
            Value::Bytea(_) => DataType::Bytea,
            Value::Date(_) => DataType::Date,
            Value::Time(_) => DataType::Time,
            Value::Timetz { .. } => DataType::Timetz,
            Value::Timestamp(_) => DataType::Timestamp,
            Value::Timestamptz(_) => DataType::Timestamptz,
            Value::Interval { .. } => DataType::Interval,
            Value::Uuid(_) => DataType::Uuid,
            Value::Json(_) => DataType::Json,
            Value::Jsonb(_) => DataType::Jsonb,
            Value::Oid(_) => DataType::Oid,
            Value::Reg { kind, .. } => *kind,
            Value::Enum { type_id, .. } => DataType::Enum(*type_id),
            Value::Record(record) => record.data_type(),
            Value::Packed(packed) => packed.data_type,
            Value::Array { element, shape, .. } => {
                super::array::type_of(*element, shape.as_deref())
            }
        }
    }

    /// Whether this is NULL or the representation of a value of the type.
    #[inline(always)]
    pub fn is_of(&self, data_type: DataType) -> bool {
        match (self, data_type) {
            (Value::Null, _)
            | (Value::Int4(_), DataType::Int4)
            | (Value::Int8(_), DataType::Int8)
            | (Value::Timestamptz(_), DataType::Timestamptz)
            | (Value::Bytea(_), DataType::Bytea)
            | (Value::Text(_), DataType::Varchar | DataType::Name | DataType::Char)
            | (Value::Text(_), DataType::Cstring)
            | (Value::Record(_), DataType::Record)
            | (Value::Oid(_), DataType::Xid) => true,
            _ => self.data_type() == data_type,
        }
    }

    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    pub fn text(text: impl Into<Arc<str>>) -> Self {
        Value::Text(text.into())
    }

    pub fn bytea(bytes: impl Into<Bytes>) -> Self {
        Value::Bytea(bytes.into())
    }

    pub fn numeric(number: Decimal) -> Self {
        Value::Numeric(number)
    }

    /// Any integer or oid, widened.
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        match self {
            Value::Int2(value) => Some(i64::from(*value)),
            Value::Int4(value) => Some(i64::from(*value)),
            Value::Int8(value) => Some(*value),
            Value::Oid(oid) | Value::Reg { oid, .. } => Some(i64::from(*oid)),
            _ => None,
        }
    }

    /// A text, or a `char(n)` with its padding.
    #[inline]
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::Text(text) | Value::Bpchar(text) => Some(text),
            _ => None,
        }
    }
}

fn list_bytes(items: &[Value]) -> usize {
    // Something for each, so that what nests empty ones is bounded too.
    let one = |item: &Value| match item {
        // As text it is quoted: each level doubles the quotes of those within it.
        Value::Record(_) => item.bytes().saturating_mul(2),
        _ => item.bytes(),
    };
    let each = items.iter().map(|item| one(item).saturating_add(8));
    each.fold(0, usize::saturating_add)
}

macro_rules! from {
    ($($rust:ty => $variant:ident),* $(,)?) => {
        $(impl From<$rust> for Value {
            fn from(value: $rust) -> Self {
                Value::$variant(value.into())
            }
        })*
    };
}

from! {
    bool => Bool,
    i16 => Int2,
    i32 => Int4,
    i64 => Int8,
    f32 => Float4,
    f64 => Float8,
    &str => Text,
    String => Text,
    Bytes => Bytea,
    Vec<u8> => Bytea,
    [u8; 16] => Uuid,
    Decimal => Numeric,
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}
