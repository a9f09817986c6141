//! The set-returning functions that clients use in catalogue queries.

use super::rows::Cell;
use kernel_sql_engine::functions::set::{Resolver, Rows, SetFunction};
use kernel_sql_types::DataType::{self, Regclass, Text};
use kernel_sql_types::{Value, array};

pub(crate) const SETS: &[(&str, Resolver)] = &[
    ("pg_options_to_table", options_to_table),
    ("pg_partition_ancestors", partition_ancestors),
];

fn options_to_table(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 1).then(|| SetFunction {
        name: "pg_options_to_table",
        args: vec![Text.array_of()],
        columns: vec![("option_name".into(), Text), ("option_value".into(), Text)],
        strict: true,
        rows: |_, args, _| {
            let options = array::items(&args[0])
                .into_iter()
                .flat_map(|all| all.iter());
            let rows = options.filter_map(Value::as_str).map(|option| {
                Ok(match option.split_once('=') {
                    Some((name, value)) => vec![name.value(), value.value()],
                    None => vec![option.value(), Value::Null],
                })
            });
            Ok(Box::new(rows.collect::<Vec<_>>().into_iter()) as Rows)
        },
    })
}

/// No table is a partition of another in PostgreSQL's sense, so none has ancestors.
fn partition_ancestors(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 1).then(|| SetFunction {
        name: "pg_partition_ancestors",
        args: vec![Regclass],
        columns: vec![("relid".into(), Regclass)],
        strict: true,
        rows: |_, _, _| Ok(Box::new(std::iter::empty())),
    })
}
