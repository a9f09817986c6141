//! Functions and operators of `json` and `jsonb`.

pub(super) mod build;
mod convert;

pub use convert::write_value;

use std::collections::HashSet;

use super::overload::{Overload, TEXT_ARRAY, f};
use super::{Args, FnCtx, Function, Volatility, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{self, Bool, Int4, Json, Jsonb, Text};
use kernel_sql_types::Value;
use kernel_sql_types::errors::wrong_subscript_count;
use kernel_sql_types::json::edit::{self, Edit};
use kernel_sql_types::json::scan::{self, Kind};
use kernel_sql_types::json::{self, Node};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("->", &[Json, Text], Json, child),
    f("->", &[Json, Int4], Json, child),
    f("->", &[Jsonb, Text], Jsonb, child),
    f("->", &[Jsonb, Int4], Jsonb, child),
    f("->>", &[Json, Text], Text, child),
    f("->>", &[Json, Int4], Text, child),
    f("->>", &[Jsonb, Text], Text, child),
    f("->>", &[Jsonb, Int4], Text, child),
    f("json_object_field", &[Json, Text], Json, child),
    f("json_object_field_text", &[Json, Text], Text, child),
    f("json_array_element", &[Json, Int4], Json, child),
    f("json_array_element_text", &[Json, Int4], Text, child),
    f("jsonb_object_field", &[Jsonb, Text], Jsonb, child),
    f("jsonb_object_field_text", &[Jsonb, Text], Text, child),
    f("jsonb_array_element", &[Jsonb, Int4], Jsonb, child),
    f("jsonb_array_element_text", &[Jsonb, Int4], Text, child),
    f("#>", &[Json, TEXT_ARRAY], Json, at_path),
    f("#>", &[Jsonb, TEXT_ARRAY], Jsonb, at_path),
    f("#>>", &[Json, TEXT_ARRAY], Text, at_path),
    f("#>>", &[Jsonb, TEXT_ARRAY], Text, at_path),
    f("json_extract_path", &[Json, Text], Json, at_path).variadic(),
    f("json_extract_path_text", &[Json, Text], Text, at_path).variadic(),
    f("jsonb_extract_path", &[Jsonb, Text], Jsonb, at_path).variadic(),
    f("jsonb_extract_path_text", &[Jsonb, Text], Text, at_path).variadic(),
    f("@>", &[Jsonb, Jsonb], Bool, |args, _| contains(args, 0, 1)),
    f("<@", &[Jsonb, Jsonb], Bool, |args, _| contains(args, 1, 0)),
    f("jsonb_contains", &[Jsonb, Jsonb], Bool, |args, _| contains(args, 0, 1)),
    f("jsonb_contained", &[Jsonb, Jsonb], Bool, |args, _| contains(args, 1, 0)),
    f("?", &[Jsonb, Text], Bool, exists_any),
    f("?|", &[Jsonb, TEXT_ARRAY], Bool, exists_any),
    f("?&", &[Jsonb, TEXT_ARRAY], Bool, exists_all),
    // JDBC programs call these, because `?` is their parameter marker.
    f("jsonb_exists", &[Jsonb, Text], Bool, exists_any),
    f("jsonb_exists_any", &[Jsonb, TEXT_ARRAY], Bool, exists_any),
    f("jsonb_exists_all", &[Jsonb, TEXT_ARRAY], Bool, exists_all),
    f("||", &[Jsonb, Jsonb], Jsonb, concatenate),
    f("jsonb_concat", &[Jsonb, Jsonb], Jsonb, concatenate),
    f("-", &[Jsonb, Text], Jsonb, delete),
    f("-", &[Jsonb, Int4], Jsonb, delete),
    f("-", &[Jsonb, TEXT_ARRAY], Jsonb, delete),
    f("#-", &[Jsonb, TEXT_ARRAY], Jsonb, |args, _| edited(args, Edit::Delete)),
    f("jsonb_delete", &[Jsonb, Text], Jsonb, delete).variadic(),
    f("jsonb_delete", &[Jsonb, Int4], Jsonb, delete),
    f("jsonb_delete_path", &[Jsonb, TEXT_ARRAY], Jsonb, |args, _| edited(args, Edit::Delete)),
    f("jsonb_set", &[Jsonb, TEXT_ARRAY, Jsonb], Jsonb, set),
    f("jsonb_set", &[Jsonb, TEXT_ARRAY, Jsonb, Bool], Jsonb, set),
    f("jsonb_insert", &[Jsonb, TEXT_ARRAY, Jsonb], Jsonb, insert),
    f("jsonb_insert", &[Jsonb, TEXT_ARRAY, Jsonb, Bool], Jsonb, insert),
    f("json_typeof", &[Json], Text, type_of),
    f("jsonb_typeof", &[Jsonb], Text, type_of),
    f("json_array_length", &[Json], Int4, array_length),
    f("jsonb_array_length", &[Jsonb], Int4, array_length),
    f("json_strip_nulls", &[Json], Json, strip_nulls),
    f("jsonb_strip_nulls", &[Jsonb], Jsonb, strip_nulls),
    f("jsonb_pretty", &[Jsonb], Text, |args, _| Ok(node(args, 0)?.to_pretty_text()?.into())),
];

/// The name of [`named_record`], which no call can mean.
pub const NAMED_RECORD: &str = "named record";

/// Gives a record the field names of a second one. If the third argument is true, a record whose
/// fields are all NULL becomes NULL.
pub fn named_record() -> Function {
    Function {
        name: NAMED_RECORD,
        args: vec![DataType::Record, DataType::Record, Bool],
        ret: DataType::Record,
        strict: true,
        volatility: Volatility::Immutable,
        eval: |args, _| match args {
            [Value::Record(row), _, Value::Bool(true)] if row.iter().all(Value::is_null) => {
                Ok(Value::Null)
            }
            [Value::Record(row), Value::Record(names), _] => {
                Ok(Value::Record(row.named_like(names)))
            }
            _ => Err(mismatch(args)),
        },
    }
}

/// The text of a `json` or `jsonb` argument.
pub fn document(args: &[Value], at: usize) -> Result<&str> {
    match args.get(at) {
        Some(Value::Json(text) | Value::Jsonb(text)) => Ok(text),
        _ => Err(mismatch(args)),
    }
}

fn node(args: &[Value], at: usize) -> Result<Node> {
    Node::parse(document(args, at)?)
}

fn jsonb(node: &Node) -> Result<Value> {
    Ok(Value::Jsonb(node.to_text()?.into()))
}

/// A value of type `json` or `jsonb` from JSON text that a function has built.
fn built(text: &str, to: DataType) -> Result<Value> {
    match to {
        Jsonb => Ok(Value::Jsonb(json::canonical(text)?.into())),
        // The text is valid, but it may nest too deeply.
        _ => json::validate(text).map(|()| Value::Json(text.into())),
    }
}

/// A part of a document, as the document's type or as `text`.
pub fn part(text: Option<&str>, to: DataType) -> Result<Value> {
    Ok(match (text, to) {
        (None, _) => Value::Null,
        (Some(text), Json) => Value::Json(text.trim_ascii().into()),
        (Some(text), Jsonb) => Value::Jsonb(text.into()),
        (Some(text), _) => scan::as_text(text)?.map_or(Value::Null, Value::text),
    })
}

/// The arguments after the first, or the elements of the second if it is an array.
fn texts(args: &[Value]) -> impl Iterator<Item = Option<&str>> {
    let values = match &args[1] {
        Value::Array { items, .. } => &items[..],
        _ => &args[1..],
    };
    values.iter().map(Value::as_str)
}

fn child(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let text = document(args, 0)?;
    let is_scalar = || !matches!(Kind::of(text), Kind::Array | Kind::Object);
    let found = match (&args[0], args[1].as_int()) {
        // PostgreSQL stores a `jsonb` scalar as an array of one element.
        (Value::Jsonb(_), Some(0 | -1)) if is_scalar() => Some(text),
        (_, Some(index)) => scan::element(text, index),
        (_, None) => scan::field(text, args.text(1)?)?,
    };
    part(found, context.ret)
}

fn at_path(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let mut found = Some(document(args, 0)?);
    for step in texts(args) {
        let Some((text, step)) = found.zip(step) else {
            return Ok(Value::Null);
        };
        found = scan::step(text, step)?;
    }
    part(found, context.ret)
}

fn contains(args: &[Value], outer: usize, inner: usize) -> Result<Value> {
    Ok(json::contains(&node(args, outer)?, &node(args, inner)?).into())
}

/// For each wanted string, whether the document has it at its top level.
fn exists(args: &[Value]) -> Result<impl Iterator<Item = bool>> {
    let present: HashSet<_> = scan::top_level_strings(document(args, 0)?)?
        .into_iter()
        .collect();
    Ok(texts(args)
        .flatten()
        .map(move |wanted| present.contains(wanted)))
}

fn exists_any(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(exists(args)?.any(|found| found).into())
}

fn exists_all(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(exists(args)?.all(|found| found).into())
}

fn concatenate(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    jsonb(&edit::concatenate(node(args, 0)?, node(args, 1)?))
}

fn check_one_dimension(array: &Value) -> Result<()> {
    match matches!(array, Value::Array { .. })
        && kernel_sql_types::array::dimensions(array).len() > 1
    {
        true => Err(wrong_subscript_count()),
        false => Ok(()),
    }
}

fn delete(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    check_one_dimension(&args[1])?;
    let mut root = node(args, 0)?;
    match args[1].as_int() {
        Some(index) => edit::delete_element(&mut root, index)?,
        None => edit::delete_keys(&mut root, &texts(args).flatten().collect())?,
    }
    jsonb(&root)
}

fn edited(args: &[Value], edit: Edit) -> Result<Value> {
    check_one_dimension(&args[1])?;
    let mut root = node(args, 0)?;
    edit::edit_path(&mut root, &texts(args).collect::<Vec<_>>(), edit)?;
    jsonb(&root)
}

fn set(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args.get(3) {
        Some(Value::Bool(false)) => edited(args, Edit::Replace(node(args, 2)?)),
        _ => edited(args, Edit::Set(node(args, 2)?)),
    }
}

fn insert(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args.get(3) {
        Some(Value::Bool(true)) => edited(args, Edit::InsertAfter(node(args, 2)?)),
        _ => edited(args, Edit::InsertBefore(node(args, 2)?)),
    }
}

fn type_of(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Kind::of(document(args, 0)?).name().into())
}

fn array_length(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let text = document(args, 0)?;
    match Kind::of(text) {
        Kind::Array => Ok(Value::Int4(scan::children(text).count() as i32)),
        Kind::Object => Err(Error::invalid_parameter(
            "cannot get array length of a non-array",
        )),
        _ => Err(Error::invalid_parameter(
            "cannot get array length of a scalar",
        )),
    }
}

fn strip_nulls(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    built(&scan::strip_nulls(document(args, 0)?)?, context.ret)
}
