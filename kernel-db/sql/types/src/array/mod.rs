//! Array values: up to six dimensions, each with its own lower bound, as in PostgreSQL.
//!
//! The elements are one flat list. The usual array, with one dimension that starts at 1, carries
//! nothing else. An empty array has no dimensions.

mod binary;
mod elements;
mod subscript;
mod text;

use std::cmp::Ordering;
use std::sync::Arc;

pub use binary::{from_shared_binary, send_head};
pub(crate) use binary::{receive, send};
pub(crate) use elements::Layout;
pub use elements::{Elements, Strings};
pub use subscript::{slice, with_element};
pub(crate) use text::{parse, parse_vector, parse_with, write_text};

use super::{DataType, Value};
use kernel_base::error::{Error, Result};

/// Most elements of one array.
pub const ELEMENTS_MAX: usize = 1 << 20;
/// PostgreSQL's MAXDIM.
pub const DIMENSIONS_MAX: usize = 6;
/// Most bytes of the values of one array or row. They may all be the same text, which is there once until it is written out.
pub const BYTES_MAX: usize = 256 << 20;

/// The subscripts of one dimension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dimension {
    pub length: i32,
    pub lower: i32,
}

impl Dimension {
    /// Subscripts from 1. A length beyond the limit stays beyond it.
    pub fn of(length: usize) -> Self {
        let length = length.min(ELEMENTS_MAX + 1) as i32;
        Self { length, lower: 1 }
    }

    pub fn upper(self) -> i32 {
        self.lower.saturating_add(self.length - 1)
    }
}

/// The dimensions of an array that is not a plain list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape {
    pub dimensions: Vec<Dimension>,
    /// The value is an `int2vector` or an `oidvector`.
    pub is_vector: bool,
}

/// 54000 if an array or row of these values would be too long.
pub fn check_bytes(items: &[Value]) -> Result<()> {
    let mut bytes = 0;
    for item in items {
        bytes = item.bytes().saturating_add(bytes);
        if bytes > BYTES_MAX {
            let message = format!("an array or row of more than {BYTES_MAX} bytes");
            return Err(Error::limit_exceeded(message));
        }
    }
    Ok(())
}

pub fn too_many_elements() -> Error {
    Error::limit_exceeded(format!("an array of more than {ELEMENTS_MAX} elements"))
}

pub fn too_many_dimensions(count: usize) -> Error {
    let message = format!(
        "number of array dimensions ({count}) exceeds the maximum allowed ({DIMENSIONS_MAX})"
    );
    Error::limit_exceeded(message)
}

/// The number of elements in these dimensions; 54000 beyond the limits.
pub fn count(dimensions: &[Dimension]) -> Result<usize> {
    if dimensions.len() > DIMENSIONS_MAX {
        return Err(too_many_dimensions(dimensions.len()));
    }
    let mut count = usize::from(!dimensions.is_empty());
    for dimension in dimensions {
        let length = usize::try_from(dimension.length).map_err(|_| too_many_elements())?;
        count = count.saturating_mul(length);
        if dimension.lower.checked_add(dimension.length).is_none() {
            let message = format!("array lower bound is too large: {}", dimension.lower);
            return Err(Error::limit_exceeded(message));
        }
    }
    if count > ELEMENTS_MAX {
        Err(too_many_elements())
    } else {
        Ok(count)
    }
}

/// An array of one dimension; the elements have the type `element` or are NULL. 54000 if there are
/// too many.
pub fn value(element: DataType, items: Vec<Value>) -> Result<Value> {
    if items.len() > ELEMENTS_MAX {
        return Err(too_many_elements());
    }
    check_bytes(&items)?;
    Ok(Value::Array {
        element,
        items: items.into(),
        shape: None,
    })
}

/// An array with these dimensions, which must have as many places as there are items.
pub fn shaped(element: DataType, items: Vec<Value>, dimensions: Vec<Dimension>) -> Result<Value> {
    if count(&dimensions)? != items.len() {
        return Err(Error::internal(
            "an array's dimensions do not match its elements",
        ));
    }
    if items.is_empty() || matches!(dimensions[..], [Dimension { lower: 1, .. }]) {
        return value(element, items);
    }
    with_shape(
        element,
        items,
        Shape {
            dimensions,
            is_vector: false,
        },
    )
}

/// An `int2vector` for the element type `Int2`, an `oidvector` for `Oid`.
pub fn vector(element: DataType, items: Vec<Value>) -> Result<Value> {
    let dimensions = vec![Dimension {
        lower: 0,
        ..Dimension::of(items.len())
    }];
    count(&dimensions)?;
    with_shape(
        element,
        items,
        Shape {
            dimensions,
            is_vector: true,
        },
    )
}

fn with_shape(element: DataType, items: Vec<Value>, shape: Shape) -> Result<Value> {
    check_bytes(&items)?;
    Ok(Value::Array {
        element,
        items: items.into(),
        shape: Some(Arc::new(shape)),
    })
}

/// `ARRAY[a, b]`: an array of the values. If they are arrays, it has one more dimension than they.
pub fn construct(element: DataType, parts: Vec<Value>) -> Result<Value> {
    if !matches!(element, DataType::Array(_)) {
        return value(element, parts);
    }
    let inner = parts.first().map(dimensions).unwrap_or_default();
    if parts.iter().any(|part| dimensions(part) != inner) {
        let message =
            "multidimensional arrays must have array expressions with matching dimensions";
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
    }
    if inner.is_empty() {
        return value(element.scalar(), Vec::new());
    }
    let all = [vec![Dimension::of(parts.len())], inner].concat();
    count(&all)?;
    let flat = parts
        .iter()
        .filter_map(items)
        .flat_map(|items| items.iter().cloned());
    shaped(element.scalar(), flat.collect(), all)
}

/// The type of an array value.
pub fn type_of(element: DataType, shape: Option<&Shape>) -> DataType {
    match (element, shape.is_some_and(|shape| shape.is_vector)) {
        (DataType::Int2, true) => DataType::Int2Vector,
        (DataType::Oid, true) => DataType::OidVector,
        _ => element.array_of(),
    }
}

/// The elements of an array value.
pub fn items(value: &Value) -> Option<&Elements> {
    match value {
        Value::Array { items, .. } => Some(items),
        _ => None,
    }
}

/// The dimensions of an array value; none for an empty array and for NULL.
pub fn dimensions(value: &Value) -> Vec<Dimension> {
    match value {
        Value::Array {
            shape: Some(shape), ..
        } => shape.dimensions.clone(),
        Value::Array { items, .. } if !items.is_empty() => vec![Dimension::of(items.len())],
        _ => Vec::new(),
    }
}

/// The element at these subscripts; `None` outside of the array.
pub fn element(array: &Value, subscripts: &[i64]) -> Option<Value> {
    let Value::Array { items, shape, .. } = array else {
        return None;
    };
    let list = [Dimension::of(items.len())];
    let dimensions = shape.as_ref().map_or(&list[..], |shape| &shape.dimensions);
    if subscripts.len() != dimensions.len() {
        return None;
    }
    let mut offset = 0;
    for (subscript, dimension) in subscripts.iter().zip(dimensions) {
        let index = subscript - i64::from(dimension.lower);
        if !(0..i64::from(dimension.length)).contains(&index) {
            return None;
        }
        offset = offset * dimension.length as usize + index as usize;
    }
    items.cloned_at(offset)
}

/// An array of the same dimensions whose elements `convert` makes.
pub fn map(
    array: &Value,
    element: DataType,
    convert: impl Fn(&Value) -> Result<Value>,
) -> Result<Value> {
    let old = items(array).map_or(&[][..], |items| items);
    let new = old.iter().map(convert).collect::<Result<_>>()?;
    shaped(element, new, dimensions(array))
}

/// The order of two arrays with equal elements, as in PostgreSQL's `array_cmp`.
pub(crate) fn compare_shapes(a: &Value, b: &Value) -> Ordering {
    if let (Value::Array { shape: None, .. }, Value::Array { shape: None, .. }) = (a, b) {
        return Ordering::Equal;
    }
    let (a, b) = (dimensions(a), dimensions(b));
    let lengths = || a.iter().map(|d| d.length).cmp(b.iter().map(|d| d.length));
    let lower_bounds = || a.iter().map(|d| d.lower).cmp(b.iter().map(|d| d.lower));
    a.len()
        .cmp(&b.len())
        .then_with(lengths)
        .then_with(lower_bounds)
}
