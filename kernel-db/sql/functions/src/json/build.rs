//! Functions and aggregates that build JSON from SQL values.
//!
//! Each writes the text of its `json` variant. The `jsonb` variant makes that text canonical.

use super::super::overload::{ANY, ANY_ARRAY, ANY_ELEMENT, Overload, TEXT_ARRAY, collect, f};
use super::super::{FnCtx, mismatch};
use super::built;
use super::convert::{write_key, write_value};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{self, Bool, Json, Jsonb, Record};
use kernel_sql_types::{Value, array};

#[rustfmt::skip]
pub(in super::super) static FUNCTIONS: &[Overload] = &[
    f("to_json", &[ANY_ELEMENT], Json, to_json).stable(),
    f("to_jsonb", &[ANY_ELEMENT], Jsonb, to_json).stable(),
    f("row_to_json", &[Record], Json, to_json).stable(),
    f("row_to_json", &[Record, Bool], Json, to_json).stable(),
    f("array_to_json", &[ANY_ARRAY], Json, to_json).stable(),
    f("array_to_json", &[ANY_ARRAY, Bool], Json, to_json).stable(),
    f("json_build_array", &[], Json, build_array).stable(),
    f("json_build_array", &[ANY], Json, build_array).stable().accepts_null().variadic(),
    f("jsonb_build_array", &[], Jsonb, build_array).stable(),
    f("jsonb_build_array", &[ANY], Jsonb, build_array).stable().accepts_null().variadic(),
    f("json_build_object", &[], Json, build_object).stable(),
    f("json_build_object", &[ANY], Json, build_object).stable().accepts_null().variadic(),
    f("jsonb_build_object", &[], Jsonb, build_object).stable(),
    f("jsonb_build_object", &[ANY], Jsonb, build_object).stable().accepts_null().variadic(),
    f("json_object", &[TEXT_ARRAY], Json, object_of_pairs),
    f("json_object", &[TEXT_ARRAY, TEXT_ARRAY], Json, object_of_lists),
    f("jsonb_object", &[TEXT_ARRAY], Jsonb, object_of_pairs),
    f("jsonb_object", &[TEXT_ARRAY, TEXT_ARRAY], Jsonb, object_of_lists),
    collect("json_agg", &[ANY_ELEMENT], Json, |items| aggregate_array(items, Json)),
    collect("jsonb_agg", &[ANY_ELEMENT], Jsonb, |items| aggregate_array(items, Jsonb)),
    collect("json_object_agg", &[ANY, ANY], Json, |items| object_of(items, " ", sqlstate::INVALID_PARAMETER_VALUE, Json)),
    collect("jsonb_object_agg", &[ANY, ANY], Jsonb, |items| object_of(items, " ", sqlstate::INVALID_PARAMETER_VALUE, Jsonb)),
];

fn to_json(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let mut out = String::new();
    write_value(&mut out, &args[0], args.get(1) == Some(&Value::Bool(true)))?;
    built(&out, context.ret)
}

fn array_of(items: &[Value], separator: fn(&Value) -> &'static str, to: DataType) -> Result<Value> {
    let mut out = String::from("[");
    for (index, item) in items.iter().enumerate() {
        out.push_str(if index > 0 { separator(item) } else { "" });
        write_value(&mut out, item, false)?;
    }
    out.push(']');
    built(&out, to)
}

fn build_array(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    array_of(args, |_| ", ", context.ret)
}

fn aggregate_array(items: &[Value], to: DataType) -> Result<Value> {
    let separator = |item: &Value| match item {
        Value::Array { .. } | Value::Record(_) => ", \n ",
        _ => ", ",
    };
    array_of(items, separator, to)
}

/// An object of keys and values in turn. `null_key` is the SQLSTATE for a key that is NULL.
fn object_of(items: &[Value], padding: &str, null_key: &str, to: DataType) -> Result<Value> {
    let mut out = format!("{{{padding}");
    for (index, pair) in items.as_chunks::<2>().0.iter().enumerate() {
        if pair[0].is_null() {
            return Err(Error::new(
                null_key,
                "null value not allowed for object key",
            ));
        }
        out.push_str(if index > 0 { ", " } else { "" });
        write_key(&mut out, &pair[0])?;
        out.push_str(" : ");
        write_value(&mut out, &pair[1], false)?;
    }
    out.push_str(padding);
    out.push('}');
    built(&out, to)
}

fn build_object(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    if !args.len().is_multiple_of(2) {
        return Err(
            Error::invalid_parameter("argument list must have even number of elements")
                .hint("The arguments must consist of alternating keys and values."),
        );
    }
    object_of(args, "", sqlstate::INVALID_PARAMETER_VALUE, context.ret)
}

fn object_of_pairs(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let Value::Array { items, .. } = &args[0] else {
        return Err(mismatch(args));
    };
    let problem = match &array::dimensions(&args[0])[..] {
        [_] if !items.len().is_multiple_of(2) => "array must have even number of elements",
        [_, columns] if columns.length != 2 => "array must have two columns",
        [_, _, _, ..] => "wrong number of array subscripts",
        _ => return object_of(items, "", sqlstate::NULL_VALUE_NOT_ALLOWED, context.ret),
    };
    Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, problem))
}

fn object_of_lists(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [
        Value::Array { items: keys, .. },
        Value::Array { items: values, .. },
    ] = args
    else {
        return Err(mismatch(args));
    };
    args.iter().try_for_each(super::check_one_dimension)?;
    if keys.len() != values.len() {
        return Err(Error::new(
            sqlstate::ARRAY_SUBSCRIPT_ERROR,
            "mismatched array dimensions",
        ));
    }
    let pairs = keys
        .iter()
        .zip(values.iter())
        .flat_map(|(key, value)| [key, value]);
    object_of(
        &pairs.cloned().collect::<Vec<_>>(),
        "",
        sqlstate::NULL_VALUE_NOT_ALLOWED,
        context.ret,
    )
}
