//! Slices of an array, and assignment to one element.

use super::{Dimension, count, dimensions, element, items, shaped, too_many_elements};
use crate::errors::wrong_subscript_count;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};

/// The part of an array between a lower and an upper bound per dimension. Bounds are clipped to the
/// array, and the subscripts of the result start at 1.
pub fn slice(array: &Value, bounds: &[[i64; 2]]) -> Result<Value> {
    if let (
        Value::Array {
            element,
            items,
            shape: None,
        },
        [[from, to]],
    ) = (array, bounds)
    {
        let index = |bound: i64| bound.clamp(0, items.len() as i64) as usize;
        let end = index(*to);
        let start = index(from.saturating_sub(1)).min(end);
        return Ok(Value::Array {
            element: *element,
            items: items.slice(start..end),
            shape: None,
        });
    }
    let (element_type, whole) = (array.data_type().scalar(), dimensions(array));
    if bounds.len() > whole.len() {
        return super::value(element_type, Vec::new());
    }
    // Offsets of the wanted parts, counted in parts of the dimension reached so far.
    let (mut offsets, mut kept) = (vec![0], Vec::new());
    for (index, dimension) in whole.iter().enumerate() {
        let (lower, length) = (i64::from(dimension.lower), i64::from(dimension.length));
        let [from, to] = bounds
            .get(index)
            .copied()
            .unwrap_or([lower, lower + length]);
        let range = (from - lower).max(0)..(to - lower + 1).min(length);
        kept.push(Dimension::of(range.clone().count()));
        let within = |outer: i64| range.clone().map(move |inner| outer * length + inner);
        offsets = offsets.into_iter().flat_map(within).collect();
    }
    let all = items(array).map_or(&[][..], |items| items);
    let wanted = offsets
        .into_iter()
        .filter_map(|offset| all.get(offset as usize));
    shaped(element_type, wanted.cloned().collect(), kept)
}

/// The array with one element replaced. NULL counts as an empty array. An array of one dimension
/// grows to reach the subscript, and NULLs fill the gap.
pub fn with_element(
    array: &Value,
    element_type: DataType,
    subscripts: &[i64],
    value: Value,
) -> Result<Value> {
    let narrow = |number: i64| i32::try_from(number).map_err(|_| too_many_elements());
    let mut all = items(array).map_or_else(Vec::new, |items| items.to_vec());
    let mut shape = dimensions(array);
    match (&mut shape[..], subscripts) {
        ([], _) => {
            let single = |lower: &i64| {
                Ok(Dimension {
                    length: 1,
                    lower: narrow(*lower)?,
                })
            };
            let shape = subscripts.iter().map(single).collect::<Result<_>>()?;
            return shaped(element_type, vec![value], shape);
        }
        ([only], &[subscript]) => {
            let lower = subscript.min(only.lower.into());
            let length = narrow(subscript.max(only.upper().into()) - lower + 1)?;
            let before = (i64::from(only.lower) - lower) as usize;
            *only = Dimension {
                length,
                lower: narrow(lower)?,
            };
            let length = count(&[*only])?;
            all.splice(..0, std::iter::repeat_n(Value::Null, before));
            all.resize(length, Value::Null);
        }
        (shape, _) if shape.len() != subscripts.len() => {
            return Err(wrong_subscript_count());
        }
        _ if element(array, subscripts).is_none() => {
            return Err(Error::new(
                sqlstate::ARRAY_SUBSCRIPT_ERROR,
                "array subscript out of range",
            ));
        }
        _ => {}
    }
    let offset = shape
        .iter()
        .zip(subscripts)
        .fold(0, |outer, (dimension, subscript)| {
            outer * i64::from(dimension.length) + subscript - i64::from(dimension.lower)
        });
    all[offset as usize] = value;
    shaped(element_type, all, shape)
}
