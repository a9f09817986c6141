//! Functions and operators over arrays.

use std::collections::HashSet;

use super::overload::{
    ANY_ARRAY, ANY_COMPATIBLE, ANY_COMPATIBLE_ARRAY, ANY_ELEMENT, Overload, collect, f,
};
use super::{Args, FnCtx, mismatch, string};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{self, Bool, Int4, Text};
use kernel_sql_types::Value;
use kernel_sql_types::array::{self, Dimension, Elements};
use kernel_sql_types::compare::{GroupKey, not_distinct};
use kernel_sql_types::errors::wrong_subscript_count;

const LIST: DataType = ANY_COMPATIBLE_ARRAY;
const ITEM: DataType = ANY_COMPATIBLE;
const INT4_ARRAY: DataType = Int4.array_of();

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("array_length", &[ANY_ARRAY, Int4], Int4, |args, _| dimension(args, |d| d.length)),
    f("array_lower", &[ANY_ARRAY, Int4], Int4, |args, _| dimension(args, |d| d.lower)),
    f("array_upper", &[ANY_ARRAY, Int4], Int4, |args, _| dimension(args, Dimension::upper)),
    f("array_ndims", &[ANY_ARRAY], Int4, dimension_count),
    f("array_dims", &[ANY_ARRAY], Text, dimensions_text),
    f("cardinality", &[ANY_ARRAY], Int4, |args, _| Ok(Value::Int4(array::items(&args[0]).map_or(0, Elements::len) as i32))),
    f("array_to_string", &[ANY_ARRAY, Text], Text, to_string).stable(),
    f("array_to_string", &[ANY_ARRAY, Text, Text], Text, to_string).stable().accepts_null(),
    f("array_append", &[LIST, ITEM], LIST, append).accepts_null(),
    f("array_prepend", &[ITEM, LIST], LIST, prepend).accepts_null(),
    f("array_cat", &[LIST, LIST], LIST, concat).accepts_null(),
    f("||", &[LIST, ITEM], LIST, append).accepts_null(),
    f("||", &[ITEM, LIST], LIST, prepend).accepts_null(),
    f("||", &[LIST, LIST], LIST, concat).accepts_null(),
    f("@>", &[ANY_ARRAY, ANY_ARRAY], Bool, |args, _| contains(&args[0], &args[1])),
    f("<@", &[ANY_ARRAY, ANY_ARRAY], Bool, |args, _| contains(&args[1], &args[0])),
    f("&&", &[ANY_ARRAY, ANY_ARRAY], Bool, overlaps),
    f("array_position", &[LIST, ITEM], Int4, position).accepts_null(),
    f("array_position", &[LIST, ITEM, Int4], Int4, position).accepts_null(),
    f("array_positions", &[LIST, ITEM], INT4_ARRAY, positions).accepts_null(),
    f("array_remove", &[LIST, ITEM], LIST, remove).accepts_null(),
    f("array_replace", &[LIST, ITEM, ITEM], LIST, replace).accepts_null(),
    f("array_fill", &[ANY_ELEMENT, INT4_ARRAY], ANY_ARRAY, fill).accepts_null(),
    f("array_fill", &[ANY_ELEMENT, INT4_ARRAY, INT4_ARRAY], ANY_ARRAY, fill).accepts_null(),
    f("trim_array", &[ANY_ARRAY, Int4], ANY_ARRAY, trim),
    collect("array_agg", &[ANY_ARRAY], ANY_ARRAY, stack),
];

/// The elements of an array; none for NULL.
fn items(value: &Value) -> &[Value] {
    array::items(value).map_or(&[], |items| items)
}

fn dimension(args: &[Value], part: fn(Dimension) -> i32) -> Result<Value> {
    let index = usize::try_from(args.int(1)? - 1).ok();
    let found = index.and_then(|index| array::dimensions(&args[0]).get(index).copied());
    Ok(found.map(part).into())
}

fn dimension_count(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let count = array::dimensions(&args[0]).len() as i32;
    Ok((count > 0).then_some(count).into())
}

fn dimensions_text(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let bounds = |d: &Dimension| format!("[{}:{}]", d.lower, d.upper());
    let text: String = array::dimensions(&args[0]).iter().map(bounds).collect();
    Ok((!text.is_empty()).then_some(text).into())
}

/// NULL elements are left out, unless the third argument replaces them.
fn to_string(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() || args[1].is_null() {
        return Ok(Value::Null);
    }
    let replacement = args.get(2).unwrap_or(&Value::Null);
    let shown = items(&args[0])
        .iter()
        .map(|item| if item.is_null() { replacement } else { item });
    string::joined(args.text(1)?, shown)
}

/// The lower bound of an array that must not have several dimensions.
fn lower_bound(list: &Value, refusal: impl FnOnce() -> Error) -> Result<i32> {
    match array::dimensions(list)[..] {
        [] => Ok(1),
        [only] => Ok(only.lower),
        _ => Err(refusal()),
    }
}

fn list_from(lower: i32, items: Vec<Value>, context: &FnCtx<'_>) -> Result<Value> {
    let dimension = Dimension {
        lower,
        ..Dimension::of(items.len())
    };
    array::shaped(context.ret.scalar(), items, vec![dimension])
}

fn not_a_list() -> Error {
    Error::new(
        sqlstate::DATA_EXCEPTION,
        "argument must be empty or one-dimensional array",
    )
}

/// NULL counts as an empty array.
fn append(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let lower = lower_bound(&args[0], not_a_list)?;
    list_from(lower, [items(&args[0]), &args[1..]].concat(), context)
}

fn prepend(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let lower = lower_bound(&args[1], not_a_list)?;
    list_from(lower, [&args[..1], items(&args[1])].concat(), context)
}

/// Joins along the first dimension. An array with one dimension less is one element of the other.
fn concat(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [left, right] = args else {
        return Err(mismatch(args));
    };
    let (a, b) = (array::dimensions(left), array::dimensions(right));
    let (mut dimensions, more) = match (&a[..], &b[..]) {
        (_, []) if !left.is_null() => return Ok(left.clone()),
        ([], _) => return Ok(right.clone()),
        ([_, inner @ ..], [outer, other @ ..]) if inner == other => (a.clone(), outer.length),
        ([_, inner @ ..], other) if inner == other => (a.clone(), 1),
        (other, [_, inner @ ..]) if inner == other => (b.clone(), 1),
        _ => {
            return Err(Error::new(
                sqlstate::ARRAY_SUBSCRIPT_ERROR,
                "cannot concatenate incompatible arrays",
            ));
        }
    };
    dimensions[0].length += more;
    array::shaped(
        context.ret.scalar(),
        [items(left), items(right)].concat(),
        dimensions,
    )
}

/// Elements are found by equality, which json lacks.
fn check_equality(list: &Value) -> Result<()> {
    let element = list.data_type().scalar();
    if element.is_ordered() {
        return Ok(());
    }
    let message = format!("could not identify an equality operator for type {element}");
    Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message))
}

/// Tests whether a value that is not NULL is in the array. Long arrays are hashed.
fn membership(list: &Value) -> Result<impl Fn(&Value) -> bool> {
    const SEARCHED_MAX: usize = 16;
    check_equality(list)?;
    let known = items(list);
    let hashed: Option<HashSet<GroupKey>> = (known.len() > SEARCHED_MAX)
        .then(|| known.iter().map(|item| GroupKey::new([item])).collect());
    Ok(move |value: &Value| match &hashed {
        _ if value.is_null() => false,
        Some(keys) => keys.contains(&GroupKey::new([value])),
        None => known.iter().any(|item| not_distinct(item, value)),
    })
}

fn contains(whole: &Value, part: &Value) -> Result<Value> {
    Ok(items(part).iter().all(membership(whole)?).into())
}

fn overlaps(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(items(&args[0]).iter().any(membership(&args[1])?).into())
}

/// The subscripts at which the second argument stands in the first.
fn subscripts(args: &[Value]) -> Result<impl Iterator<Item = i32>> {
    let message = "searching for elements in multidimensional arrays is not supported";
    let lower = lower_bound(&args[0], || {
        Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
    })?;
    check_equality(&args[0])?;
    // An encoded array knows that it has no NULL.
    let is_absent = args[1].is_null() && !array::items(&args[0]).is_some_and(Elements::has_nulls);
    let searched = if is_absent { &[] } else { items(&args[0]) };
    let numbered = searched.iter().zip(lower..);
    Ok(numbered
        .filter(|(item, _)| not_distinct(item, &args[1]))
        .map(|(_, subscript)| subscript))
}

fn position(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let start = match args.get(2) {
        None => i64::MIN,
        Some(_) if args[0].is_null() => return Ok(Value::Null),
        Some(Value::Null) => {
            return Err(Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "initial position must not be null",
            ));
        }
        Some(_) => args.int(2)?,
    };
    Ok(subscripts(args)?
        .find(|subscript| i64::from(*subscript) >= start)
        .into())
}

fn positions(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() {
        return Ok(Value::Null);
    }
    array::value(Int4, subscripts(args)?.map(Value::Int4).collect())
}

fn remove(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() {
        return Ok(Value::Null);
    }
    let message = "removing elements from multidimensional arrays is not supported";
    let lower = lower_bound(&args[0], || {
        Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
    })?;
    check_equality(&args[0])?;
    let kept = items(&args[0])
        .iter()
        .filter(|item| !not_distinct(item, &args[1]));
    list_from(lower, kept.cloned().collect(), context)
}

fn replace(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() {
        return Ok(Value::Null);
    }
    check_equality(&args[0])?;
    array::map(&args[0], context.ret.scalar(), |item| {
        Ok(if not_distinct(item, &args[1]) {
            &args[2]
        } else {
            item
        }
        .clone())
    })
}

/// `array_fill(value, lengths [, lower bounds])`.
fn fill(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].data_type().element().is_some() {
        let message = format!("could not find array type for data type {}", context.ret);
        return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
    }
    let numbers = |list: &Value| -> Result<Vec<i32>> {
        let null = || {
            Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "dimension values cannot be null",
            )
        };
        lower_bound(list, wrong_subscript_count)?;
        let all = array::items(list).ok_or_else(null)?.iter();
        all.map(|item| item.as_int().map(|n| n as i32).ok_or_else(null))
            .collect()
    };
    let lengths = numbers(&args[1])?;
    let lowers = args
        .get(2)
        .map_or_else(|| Ok(vec![1; lengths.len()]), numbers)?;
    if lowers.len() != lengths.len() {
        return Err(wrong_subscript_count());
    }
    let dimension = |(length, lower)| Dimension { length, lower };
    let dimensions: Vec<_> = lengths.into_iter().zip(lowers).map(dimension).collect();
    let items = vec![args[0].clone(); array::count(&dimensions)?];
    array::shaped(context.ret.scalar(), items, dimensions)
}

/// Removes elements from the end of the first dimension.
fn trim(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let mut dimensions = array::dimensions(&args[0]);
    let (length, count) = (dimensions.first().map_or(0, |d| d.length), args.int(1)?);
    if !(0..=i64::from(length)).contains(&count) {
        let message = format!("number of elements to trim must be between 0 and {length}");
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
    }
    dimensions
        .iter_mut()
        .for_each(|dimension| dimension.lower = 1);
    if let Some(first) = dimensions.first_mut() {
        first.length -= count as i32;
    }
    let kept = items(&args[0])[..array::count(&dimensions)?].to_vec();
    array::shaped(context.ret.scalar(), kept, dimensions)
}

/// `array_agg` of arrays, which adds a dimension.
fn stack(parts: &[Value]) -> Result<Value> {
    if parts.iter().any(Value::is_null) {
        return Err(Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            "cannot accumulate null arrays",
        ));
    }
    if items(&parts[0]).is_empty() {
        return Err(Error::new(
            sqlstate::ARRAY_SUBSCRIPT_ERROR,
            "cannot accumulate empty arrays",
        ));
    }
    array::construct(parts[0].data_type().scalar().array_of(), parts.to_vec())
}
