//! Functions over arrays. Their argument and result types follow from the call.

use super::{Eval, FnCtx, Function, Volatility, mismatch, string};
use crate::cast::common_type;
use crate::{DataType, Value, array};
use kernel_base::error::Result;

/// The function `name` over an array, none if it is no function of arrays.
pub(super) fn resolve(name: &str, args: &[DataType]) -> Option<Function> {
    use DataType::{Int4, Text};
    let joins = match name {
        "array_append" => Some(("array_append", (false, true))),
        "array_prepend" => Some(("array_prepend", (true, false))),
        "array_cat" => Some(("array_cat", (false, false))),
        _ => None,
    };
    if let (Some((name, single)), [left, right]) = (joins, args) {
        return joining(name, *left, *right, single);
    }
    let first = *args.first()?;
    first.element()?;
    let (name, rest, ret, eval): (_, &[DataType], _, Eval) = match (name, args.len()) {
        ("array_length", 2) => ("array_length", &[Int4], Int4, length),
        ("array_upper", 2) => ("array_upper", &[Int4], Int4, length),
        ("array_lower", 2) => ("array_lower", &[Int4], Int4, lower),
        ("cardinality", 1) => ("cardinality", &[], Int4, cardinality),
        ("array_to_string", 2) => ("array_to_string", &[Text], Text, to_string),
        _ => return None,
    };
    let mut all = vec![first];
    all.extend_from_slice(rest);
    Some(function(name, all, ret, true, eval))
}

/// `||` with an array on one side at least. A literal beside one is an array too.
pub(super) fn concatenation(left: DataType, right: DataType) -> Option<Function> {
    left.element().or(right.element())?;
    let single = |given: DataType| given != DataType::Unknown && given.element().is_none();
    joining("||", left, right, (single(left), single(right)))
}

/// Makes one array of two, or of one and an element (`single`): of the type that both fit.
fn joining(
    name: &'static str,
    left: DataType,
    right: DataType,
    single: (bool, bool),
) -> Option<Function> {
    let element = |given: DataType, single: bool| match given {
        DataType::Unknown => Some(given),
        _ if single => Some(given),
        _ => given.element(),
    };
    let both = [element(left, single.0)?, element(right, single.1)?];
    let element = common_type(&both, name).ok()?;
    let list = element.array().ok()?;
    let (args, eval): (_, Eval) = match single {
        (true, _) => (vec![element, list], prepend),
        (_, true) => (vec![list, element], append),
        _ => (vec![list, list], concat),
    };
    Some(function(name, args, list, false, eval))
}

fn function(
    name: &'static str,
    args: Vec<DataType>,
    ret: DataType,
    strict: bool,
    eval: Eval,
) -> Function {
    Function {
        name,
        args,
        ret,
        strict,
        volatility: Volatility::Immutable,
        eval,
    }
}

fn items(args: &[Value]) -> Result<&[Value]> {
    let first = args.first().and_then(array::items);
    first.map(|i| &i[..]).ok_or_else(|| mismatch(args))
}

/// Of dimension 1, the only one; NULL of an empty array.
fn dimension(args: &[Value], value: usize) -> Result<Value> {
    if items(args)?.is_empty() || args.get(1).and_then(Value::as_int) != Some(1) {
        return Ok(Value::Null);
    }
    Ok(Value::Int4(i32::try_from(value).unwrap_or(i32::MAX)))
}

fn length(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    dimension(args, items(args)?.len())
}

fn lower(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    dimension(args, 1)
}

fn cardinality(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(
        i32::try_from(items(args)?.len()).unwrap_or(i32::MAX),
    ))
}

/// NULL elements are left out.
fn to_string(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let between = args.get(1).and_then(Value::as_str).unwrap_or_default();
    string::joined(between, items(args)?)
}

fn append(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [list, one] => with_one(list, one, false),
        _ => Err(mismatch(args)),
    }
}

fn prepend(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [one, list] => with_one(list, one, true),
        _ => Err(mismatch(args)),
    }
}

/// NULL counts as an empty array.
fn with_one(list: &Value, one: &Value, first: bool) -> Result<Value> {
    let (element, items) = match list {
        Value::Array { element, items } => (*element, &items[..]),
        _ => (one.data_type(), &[][..]),
    };
    let one = std::slice::from_ref(one);
    let both = if first { [one, items] } else { [items, one] };
    array::value(element, both.concat())
}

/// NULL counts as an empty array unless both are.
fn concat(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Null, other] | [other, Value::Null] => Ok(other.clone()),
        [
            Value::Array { element, items: a },
            Value::Array { items: b, .. },
        ] => array::value(*element, a.iter().chain(b.iter()).cloned().collect()),
        _ => Err(mismatch(args)),
    }
}
