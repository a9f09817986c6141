//! The binary format of arrays (`array_send` and `array_recv`).

use bytes::{BufMut, BytesMut};

use super::{DIMENSIONS_MAX, Dimension, too_many_dimensions};
use crate::binary::{malformed, put_with_length};
use crate::{Category, DataType, Value};
use kernel_base::error::{Error, Result};

pub(crate) fn send(array: &Value, out: &mut BytesMut) {
    let Value::Array { element, items, .. } = array else {
        return;
    };
    let dimensions = super::dimensions(array);
    out.put_i32(dimensions.len() as i32);
    out.put_i32(i32::from(items.iter().any(Value::is_null)));
    out.put_u32(element.oid());
    for dimension in dimensions {
        out.put_i32(dimension.length);
        out.put_i32(dimension.lower);
    }
    for item in items.iter() {
        put_with_length(item, out);
    }
}

pub(crate) fn receive(bytes: &[u8], to: DataType) -> Result<Value> {
    let element = to.scalar();
    let array = from_binary(bytes, element, |item| element.receive(item))?;
    match (to, super::items(&array)) {
        (DataType::Int2Vector | DataType::OidVector, Some(items)) => {
            if items.iter().any(Value::is_null) {
                return Err(malformed());
            }
            super::vector(element, items.to_vec())
        }
        _ => Ok(array),
    }
}

/// Reads an array of `element`, whose elements `one` reads. 22P03 for malformed bytes, 42804 for
/// elements of another type.
pub fn from_binary(
    bytes: &[u8],
    element: DataType,
    one: impl Fn(&[u8]) -> Result<Value>,
) -> Result<Value> {
    let rest = &mut &bytes[..];
    let (count, _has_nulls, oid) = (int(rest)?, int(rest)?, int(rest)?);
    let count = usize::try_from(count).map_err(|_| malformed())?;
    if count > DIMENSIONS_MAX {
        return Err(too_many_dimensions(count));
    }
    let is_string = |data_type: DataType| data_type.category() == Category::String;
    let fits = |sent| {
        sent == element
            || matches!(sent, DataType::Domain(_))
            || is_string(sent) && is_string(element)
    };
    if !DataType::from_oid(oid.cast_unsigned()).is_some_and(fits) {
        return Err(Error::new(
            sqlstate::DATATYPE_MISMATCH,
            "wrong element type",
        ));
    }
    let mut dimensions = Vec::with_capacity(count);
    for _ in 0..count {
        dimensions.push(Dimension {
            length: int(rest)?,
            lower: int(rest)?,
        });
    }
    let count = super::count(&dimensions)?;
    // Every element has at least its length.
    let mut items = Vec::with_capacity(count.min(rest.len() / 4));
    for _ in 0..count {
        items.push(match int(rest)? {
            -1 => Value::Null,
            length => {
                let length = usize::try_from(length).map_err(|_| malformed())?;
                one(rest.split_off(..length).ok_or_else(malformed)?)?
            }
        });
    }
    if !rest.is_empty() {
        return Err(malformed());
    }
    super::shaped(super::text::unresolved(element), items, dimensions)
}

fn int(rest: &mut &[u8]) -> Result<i32> {
    let (head, tail) = rest.split_first_chunk::<4>().ok_or_else(malformed)?;
    *rest = tail;
    Ok(i32::from_be_bytes(*head))
}
