//! The set-returning functions that split a text into parts.

use super::overload::TEXT_ARRAY;
use super::regex;
use super::set::{Resolver, Rows, SetFunction};
use crate::DataType::{self, Text};
use crate::Value;
use crate::cast::{CastContext, can_cast};
use crate::exec::ExecCtx;
use kernel_base::error::Result;
use kernel_sql_functions::split::parts;

pub(super) const SETS: &[(&str, Resolver)] = &[
    ("string_to_table", |args| {
        of_texts("string_to_table", args, Text)
    }),
    ("regexp_split_to_table", |args| {
        of_texts("regexp_split_to_table", args, Text)
    }),
    ("regexp_matches", |args| {
        of_texts("regexp_matches", args, TEXT_ARRAY)
    }),
];

/// A function of two or three texts that returns one column.
fn of_texts(name: &'static str, args: &[DataType], column: DataType) -> Option<SetFunction> {
    let are_texts = args
        .iter()
        .all(|arg| can_cast(*arg, Text, CastContext::Implicit));
    (are_texts && matches!(args.len(), 2 | 3)).then(|| SetFunction {
        name,
        args: vec![Text; args.len()],
        columns: vec![(name.to_string(), column)],
        strict: name != "string_to_table",
        rows,
    })
}

fn rows(function: &SetFunction, args: &[Value], _: &mut ExecCtx<'_>) -> Result<Rows> {
    let values = match function.name {
        "regexp_matches" => {
            return Ok(Box::new(
                regex::all_matches(args)?.map(|row| Ok(vec![row?])),
            ));
        }
        "regexp_split_to_table" => regex::split(args)?,
        _ => parts(args)?,
    };
    Ok(Box::new(values.into_iter().map(|value| Ok(vec![value]))))
}
