//! The binary format of arrays (`array_send` and `array_recv`).

use bytes::{BufMut, Bytes, BytesMut};

use super::{BYTES_MAX, DIMENSIONS_MAX, Dimension, Elements, Layout, too_many_dimensions};
use crate::binary::{malformed, put_with_length};
use crate::{Category, DataType, Value};
use kernel_base::error::{Error, Result};

/// Appends what precedes the elements.
pub fn send_head(array: &Value, out: &mut BytesMut) {
    let Value::Array { element, items, .. } = array else {
        return;
    };
    let dimensions = super::dimensions(array);
    out.put_i32(dimensions.len() as i32);
    out.put_i32(i32::from(items.has_nulls()));
    out.put_u32(element.oid());
    for dimension in dimensions {
        out.put_i32(dimension.length);
        out.put_i32(dimension.lower);
    }
}

pub(crate) fn send(array: &Value, out: &mut BytesMut) {
    let Value::Array { items, .. } = array else {
        return;
    };
    send_head(array, out);
    let Some(strings) = items.strings() else {
        return items.iter().for_each(|item| put_with_length(item, out));
    };
    for string in strings {
        let length = string.map_or(-1, |string| string.len() as i32);
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(string.unwrap_or_default());
    }
}

pub(crate) fn receive(bytes: &[u8], to: DataType) -> Result<Value> {
    if Elements::stay_encoded(to.scalar()) {
        return from_shared_binary(&Bytes::copy_from_slice(bytes), to);
    }
    let element = to.scalar();
    let array = from_binary(bytes, element, None)?;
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

/// As `receive`. The elements of an array of `bytea` or `text` share the memory of `bytes`.
pub fn from_shared_binary(bytes: &Bytes, to: DataType) -> Result<Value> {
    if !Elements::stay_encoded(to.scalar()) {
        return to.receive(bytes);
    }
    from_binary(bytes, to.scalar(), Some(bytes))
}

/// Reads an array of `element`. 22P03 for malformed bytes, 42804 for elements of another type.
/// `shared` is `bytes` again, if the elements may stay encoded.
fn from_binary(bytes: &[u8], element: DataType, shared: Option<&Bytes>) -> Result<Value> {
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
    let mut after = *rest;
    if let Some(shared) = shared
        && matches!(dimensions[..], [Dimension { lower: 1, .. }])
        && bytes.len() <= BYTES_MAX / 2
        && let Some(items) =
            Elements::take_encoded(shared, &mut after, Layout::Wire, element, count)
        && after.is_empty()
    {
        return Ok(Value::Array {
            element,
            items,
            shape: None,
        });
    }
    // Every element has at least its length.
    let mut items = Vec::with_capacity(count.min(rest.len() / 4));
    for _ in 0..count {
        items.push(match int(rest)? {
            -1 => Value::Null,
            length => {
                let length = usize::try_from(length).map_err(|_| malformed())?;
                element.receive(rest.split_off(..length).ok_or_else(malformed)?)?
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
