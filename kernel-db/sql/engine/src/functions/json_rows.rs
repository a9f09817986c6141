//! Functions that take a JSON document apart into rows.

use super::set::{Resolver, Rows, SetFunction};
use crate::DataType::{self, Json, Jsonb, Text, Unknown};
use crate::Value;
use crate::exec::ExecCtx;
use crate::json::scan::{self, Kind};
use kernel_base::error::{Error, Result};
use kernel_sql_functions::json::{document, part};

type Body = fn(&SetFunction, &[Value], &mut ExecCtx<'_>) -> Result<Rows>;

macro_rules! sets {
    ($($name:literal($input:expr) -> $columns:tt $body:expr;)*) => {
        &[$(($name, |args| resolve($name, $input, &$columns, $body, args))),*]
    };
}

pub(super) const SETS: &[(&str, Resolver)] = sets! {
    "json_each"(Json) -> [("key", Text), ("value", Json)] each;
    "jsonb_each"(Jsonb) -> [("key", Text), ("value", Jsonb)] each;
    "json_each_text"(Json) -> [("key", Text), ("value", Text)] each;
    "jsonb_each_text"(Jsonb) -> [("key", Text), ("value", Text)] each;
    "json_object_keys"(Json) -> [("json_object_keys", Text)] each;
    "jsonb_object_keys"(Jsonb) -> [("jsonb_object_keys", Text)] each;
    "json_array_elements"(Json) -> [("value", Json)] elements;
    "jsonb_array_elements"(Jsonb) -> [("value", Jsonb)] elements;
    "json_array_elements_text"(Json) -> [("value", Text)] elements;
    "jsonb_array_elements_text"(Jsonb) -> [("value", Text)] elements;
    "json_to_record"(Json) -> [] to_record;
    "jsonb_to_record"(Jsonb) -> [] to_record;
    "json_to_recordset"(Json) -> [] to_recordset;
    "jsonb_to_recordset"(Jsonb) -> [] to_recordset;
};

fn resolve(
    name: &'static str,
    input: DataType,
    columns: &[(&str, DataType)],
    rows: Body,
    args: &[DataType],
) -> Option<SetFunction> {
    (args == [input] || args == [Unknown]).then(|| SetFunction {
        name,
        args: vec![input],
        columns: columns
            .iter()
            .map(|(name, data_type)| (name.to_string(), *data_type))
            .collect(),
        strict: true,
        rows,
    })
}

fn expect<'a>(function: &SetFunction, text: &'a str, kind: Kind) -> Result<&'a str> {
    if Kind::of(text) == kind {
        return Ok(text);
    }
    Err(Error::invalid_parameter(format!(
        "cannot call {} on a non-{}",
        function.name,
        kind.name()
    )))
}

/// The rows for the children of a document, which are found only as they are asked for. `row` gets
/// the rest of the document and advances it.
fn lazily(
    args: &[Value],
    row: impl Fn(&mut &str) -> Option<Result<Vec<Value>>> + 'static,
) -> Result<Rows> {
    let owner = args.to_vec();
    let mut left = scan::inside(document(args, 0)?).len();
    Ok(Box::new(std::iter::from_fn(move || {
        let text = document(&owner, 0).ok()?;
        let mut rest = &text[text.len() - left..];
        let next = row(&mut rest);
        left = rest.len();
        next
    })))
}

/// The key of each member, and its value if the function has a column for it.
fn each(function: &SetFunction, args: &[Value], _: &mut ExecCtx<'_>) -> Result<Rows> {
    expect(function, document(args, 0)?, Kind::Object)?;
    let value_type = function.columns.get(1).map(|column| column.1);
    lazily(args, move |rest| {
        let (key, value) = (scan::next_child(rest)?, scan::next_child(rest));
        let value = value_type.map(|to| part(value, to));
        Some(
            std::iter::once(part(Some(key), Text))
                .chain(value)
                .collect(),
        )
    })
}

fn elements(function: &SetFunction, args: &[Value], _: &mut ExecCtx<'_>) -> Result<Rows> {
    expect(function, document(args, 0)?, Kind::Array)?;
    let to = function.columns[0].1;
    lazily(args, move |rest| {
        Some(part(Some(scan::next_child(rest)?), to).map(|value| vec![value]))
    })
}

fn to_record(function: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let row = record(function, args, document(args, 0)?, ctx);
    Ok(Box::new(std::iter::once(row)))
}

fn to_recordset(function: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for object in scan::children(expect(function, document(args, 0)?, Kind::Array)?) {
        ctx.step()?;
        let row = record(function, args, object, ctx)?;
        bytes += crate::exec::row_bytes(&row);
        ctx.env.budget.check_result(bytes)?;
        rows.push(row);
    }
    Ok(Box::new(rows.into_iter().map(Ok)))
}

/// The members of an object as the columns of the call's column definition list. If a column has
/// a type modifier, the binder passes those of all columns as a second argument.
fn record(
    function: &SetFunction,
    args: &[Value],
    object: &str,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let mut members = std::collections::HashMap::new();
    for (key, value) in scan::members(expect(function, object, Kind::Object)?) {
        members.insert(scan::unquote(key)?, value);
    }
    let session = ctx.functions().session();
    let modifiers = args.get(1).and_then(crate::array::items);
    let column = |(at, (name, to)): (usize, &(String, DataType))| {
        let json = members.get(name.as_str()).copied().unwrap_or("null");
        let modifier = modifiers.and_then(|all| u32::try_from(all[at].as_int()?).ok());
        let value = super::records::field_from_json(json, &Value::Null, *to, modifier, session);
        value.map_err(|error| error.hint(format!("See the value of key \"{name}\".")))
    };
    function.columns.iter().enumerate().map(column).collect()
}
