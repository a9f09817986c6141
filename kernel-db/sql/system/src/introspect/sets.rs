//! The set-returning functions that clients use in catalogue queries.

use super::rows::Cell;
use kernel_sql_engine::catalog::denied;
use kernel_sql_engine::cluster::{LOG_FILES, cluster};
use kernel_sql_engine::functions::set::{Resolver, Rows, SetFunction};
use kernel_sql_types::DataType::{self, Bool, Char, Int4, Int8, Oid, Regclass, Text, Timestamptz};
use kernel_sql_types::{Value, array};

pub(crate) const SETS: &[(&str, Resolver)] = &[
    ("aclexplode", super::acl_items::explode),
    ("dbos_roles_held", roles_held),
    ("pg_get_keywords", keywords),
    ("pg_ls_waldir", log_files),
    ("pg_options_to_table", options_to_table),
    ("pg_partition_ancestors", partition_ancestors),
    ("pg_stat_get_progress_info", progress),
];

/// The roles whose privileges the caller has, each with the time since which it has had them.
fn roles_held(args: &[DataType]) -> Option<SetFunction> {
    args.is_empty().then(|| SetFunction {
        name: "dbos_roles_held",
        args: Vec::new(),
        columns: vec![("role_name".into(), Text), ("since".into(), Timestamptz)],
        strict: true,
        rows: |_, _, ctx| {
            let catalog = ctx.acting_catalog();
            let row = |oid| {
                let name = catalog.role_by_oid(oid)?.name.as_str();
                let since = catalog.has_privileges_since(oid)?;
                Some(Ok(vec![name.value(), Value::Timestamptz(since.at_us)]))
            };
            let roles = catalog.memberships(ctx.role(), true);
            let rows = Vec::from_iter(roles.into_iter().filter_map(row));
            Ok(Box::new(rows.into_iter()) as Rows)
        },
    })
}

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

/// The files of this node's Raft log. Monitoring tools count the names of 24 hexadecimal digits.
fn log_files(args: &[DataType]) -> Option<SetFunction> {
    args.is_empty().then(|| SetFunction {
        name: "pg_ls_waldir",
        args: Vec::new(),
        columns: vec![
            ("name".into(), Text),
            ("size".into(), Int8),
            ("modification".into(), Timestamptz),
        ],
        strict: true,
        rows: |_, _, ctx| {
            if !ctx.acting_catalog().may_monitor(ctx.role()) {
                let error = denied("permission denied for function pg_ls_waldir");
                return Err(error.hint("members of the role pg_monitor can call it"));
            }
            let files = cluster(ctx)?.rows(LOG_FILES)?.into_iter().map(|mut file| {
                file[0] = format!("{:024X}", file[0].as_int().unwrap_or(0)).value();
                Ok(file)
            });
            Ok(Box::new(files) as Rows)
        },
    })
}

/// No command reports its progress in PostgreSQL's counters.
fn progress(args: &[DataType]) -> Option<SetFunction> {
    let subject = [
        ("pid".into(), Int4),
        ("datid".into(), Oid),
        ("relid".into(), Oid),
    ];
    let counters = (1..=20).map(|number| (format!("param{number}"), Int8));
    (args.len() == 1).then(|| SetFunction {
        name: "pg_stat_get_progress_info",
        args: vec![Text],
        columns: subject.into_iter().chain(counters).collect(),
        strict: true,
        rows: |_, _, _| Ok(Box::new(std::iter::empty())),
    })
}

fn keywords(args: &[DataType]) -> Option<SetFunction> {
    let columns = [
        ("word", Text),
        ("catcode", Char),
        ("barelabel", Bool),
        ("catdesc", Text),
        ("baredesc", Text),
    ];
    args.is_empty().then(|| SetFunction {
        name: "pg_get_keywords",
        args: Vec::new(),
        columns: columns
            .into_iter()
            .map(|(name, of)| (name.into(), of))
            .collect(),
        strict: true,
        rows: |_, _, _| {
            let lines = include_str!("built_in/keywords.txt").lines().skip(1);
            Ok(Box::new(
                lines
                    .flat_map(str::split_whitespace)
                    .filter_map(keyword)
                    .map(Ok),
            ) as Rows)
        },
    })
}

fn keyword(entry: &str) -> Option<Vec<Value>> {
    let (word, rest) = entry.split_once(':')?;
    let (code, is_bare) = (rest.get(..1)?, rest.ends_with('t'));
    let category = match code {
        "U" => "unreserved",
        "C" => "unreserved (cannot be function or type name)",
        "T" => "reserved (can be function or type name)",
        _ => "reserved",
    };
    let label = if is_bare {
        "can be bare label"
    } else {
        "requires AS"
    };
    Some(vec![
        word.value(),
        code.value(),
        is_bare.value(),
        category.value(),
        label.value(),
    ])
}
