//! Functions that return the elements of an array as rows.

use super::set::{Resolver, Rows, SetFunction};
use crate::exec::ExecCtx;
use crate::{DataType, Value, array};
use kernel_base::error::Result;

pub(super) const SETS: &[(&str, Resolver)] = &[
    ("unnest", |args| unnest(args).or_else(|| lexemes(args))),
    ("_pg_expandarray", expand_array),
    ("information_schema._pg_expandarray", expand_array),
];

fn unnest(args: &[DataType]) -> Option<SetFunction> {
    let [array] = args else { return None };
    Some(SetFunction {
        name: "unnest",
        args: vec![*array],
        columns: vec![("unnest".to_string(), array.element()?)],
        strict: true,
        rows: elements,
    })
}

fn lexemes(args: &[DataType]) -> Option<SetFunction> {
    (args == [DataType::Tsvector]).then(|| SetFunction {
        name: "unnest lexemes",
        args: args.to_vec(),
        columns: vec![
            ("lexeme".to_string(), DataType::Text),
            ("positions".to_string(), DataType::Int2.array_of()),
            ("weights".to_string(), DataType::Text.array_of()),
        ],
        strict: true,
        rows: |_, args, _| Ok(Box::new(kernel_sql_functions::text_search::unnest(args)?)),
    })
}

/// Each element `x` with its position `n`, from 1.
fn expand_array(args: &[DataType]) -> Option<SetFunction> {
    let mut function = unnest(args)?;
    function.name = "_pg_expandarray";
    function.columns[0].0 = "x".to_string();
    function.columns.push(("n".to_string(), DataType::Int4));
    Some(function)
}

fn elements(function: &SetFunction, args: &[Value], _: &mut ExecCtx<'_>) -> Result<Rows> {
    let items = args.first().and_then(array::items);
    let items = items.map_or_else(Vec::new, |items| items.to_vec());
    let numbered = function.columns.len() > 1;
    let row = move |(item, n)| match numbered {
        true => Ok(vec![item, Value::Int4(n)]),
        false => Ok(vec![item]),
    };
    Ok(Box::new(items.into_iter().zip(1..).map(row)))
}

/// `unnest` of composite values in FROM, where each field is a column.
pub(crate) fn unnest_fields(array: DataType, columns: super::set::Columns) -> SetFunction {
    SetFunction {
        name: "unnest fields",
        args: vec![array],
        columns,
        strict: true,
        rows: |function, args, _| {
            let (items, width) = (
                args.first()
                    .and_then(array::items)
                    .map_or_else(Vec::new, |own| own.to_vec()),
                function.columns.len(),
            );
            Ok(Box::new(items.into_iter().map(move |item| match item {
                Value::Record(fields) => Ok(fields.to_vec()),
                _ => Ok(vec![Value::Null; width]),
            })))
        },
    }
}
