//! The functions `dbos_recorded_functions`, `dbos_recorded_calls`, `dbos_replay` and
//! `dbos_replay_period`.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::history::History;
use super::{period, single};
use crate::provenance::snapshot;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, denied};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::replay::call::shown_result;
use kernel_sql_engine::functions::set::{Resolver, Rows, SetFunction};
use kernel_sql_engine::provenance::{CALL, Origin};
use kernel_sql_types::DataType::{self, Bool, Int4, Int8, Jsonb, Text, Timestamptz};
use kernel_sql_types::Value;
use kernel_sql_types::quote::qualified;

pub(crate) const SETS: &[(&str, Resolver)] = &[
    ("dbos_recorded_functions", functions),
    ("dbos_recorded_calls", calls),
    ("dbos_replay", replay),
    ("dbos_replay_period", replay_period),
];

fn columns(list: &[(&str, DataType)]) -> Vec<(String, DataType)> {
    let owned = list.iter().map(|(name, of)| (name.to_string(), *of));
    owned.collect()
}

fn listed(rows: Vec<Vec<Value>>) -> Rows {
    Box::new(rows.into_iter().map(Ok))
}

/// A record has whole rows of any table, and a replay acts as any role.
fn require_access(ctx: &ExecCtx<'_>) -> Result<()> {
    if !ctx.catalog().is_superuser_role(ctx.role()) {
        return Err(denied("must be superuser to read or replay recorded calls"));
    }
    let context = ctx.env.context.as_deref();
    match context.and_then(|context| context.setting("dbos.purpose")) {
        None | Some("") => Ok(()),
        Some(_) => Err(
            denied("a session with a purpose cannot read or replay recorded calls").hint(
                "personal values cannot be withheld from a record; connect without dbos.purpose",
            ),
        ),
    }
}

fn period_of(args: &[Value]) -> Result<Range<i64>> {
    match *args {
        [Value::Timestamptz(from), Value::Timestamptz(to), ..] if from <= to => Ok(from..to),
        _ => Err(Error::invalid_parameter("the period ends before it starts")),
    }
}

fn functions(args: &[DataType]) -> Option<SetFunction> {
    args.is_empty().then(|| SetFunction {
        name: "dbos_recorded_functions",
        args: Vec::new(),
        columns: columns(&[("procedure_name", Text), ("argument_types", Text)]),
        strict: true,
        rows: |_, _, ctx| {
            let (catalog, mut rows) = (ctx.acting_catalog(), Vec::new());
            for def in catalog.functions().filter(|def| def.options.is_recorded) {
                let types: Vec<&str> = def.arg_types().iter().map(|of| of.name()).collect();
                let name = qualified(catalog.schema_name(&def.meta), &def.name);
                rows.push(vec![name.into(), types.join(", ").into()]);
            }
            Ok(listed(rows))
        },
    })
}

fn calls(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 2).then(|| SetFunction {
        name: "dbos_recorded_calls",
        args: vec![Timestamptz, Timestamptz],
        columns: columns(&[
            ("partition_id", Int4),
            ("position", Int8),
            ("at", Timestamptz),
            ("transaction_id", Int8),
            ("database_name", Text),
            ("user_name", Text),
            ("procedure_name", Text),
            ("arguments", Text),
            ("result", Text),
            ("obstacle", Text),
        ]),
        strict: true,
        rows: |_, args, ctx| {
            require_access(ctx)?;
            let is_call = |_: &Origin<'_>, rest: &Bytes| rest.first() == Some(&CALL);
            let history = History::read(&mut *snapshot(ctx)?, &period_of(args)?, &is_call, ctx)?;
            let mut rows = Vec::new();
            for (found, call) in history.records.iter().filter_map(|f| Some((f, f.call()?))) {
                rows.push(vec![
                    Value::Int4(found.partition.cast_signed()),
                    Value::Int8(found.position.cast_signed()),
                    Value::Timestamptz(found.at),
                    Value::Int8(found.transaction.cast_signed()),
                    found.database.clone().into(),
                    found.user.clone().into(),
                    single::name_of(found).into(),
                    call.shown_arguments()?,
                    shown_result(&call.parts.result)?,
                    call.obstacle().map_or(Value::Null, Value::text),
                ]);
            }
            Ok(listed(rows))
        },
    })
}

fn replay(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 1).then(|| SetFunction {
        name: "dbos_replay",
        args: vec![Int8],
        columns: columns(&[
            ("at", Timestamptz),
            ("user_name", Text),
            ("procedure_name", Text),
            ("arguments", Text),
            ("recorded", Text),
            ("replayed", Text),
            ("is_same", Bool),
            ("statements", Int8),
            ("steps", Jsonb),
        ]),
        strict: true,
        rows: |_, args, ctx| replay_transaction(args[0].as_int().unwrap_or(0), ctx).map(listed),
    })
}

fn replay_transaction(id: i64, ctx: &mut ExecCtx<'_>) -> Result<Vec<Vec<Value>>> {
    require_access(ctx)?;
    let is_wanted = |origin: &Origin<'_>, rest: &Bytes| {
        origin.transaction.cast_signed() == id && rest.first() == Some(&CALL)
    };
    let always = i64::MIN..i64::MAX;
    let mut history = History::read(&mut *snapshot(ctx)?, &always, &is_wanted, ctx)?;
    if history.records.is_empty() {
        let message = format!("transaction {id} has no recorded call in the retained events");
        let hint = "its function was not recorded, or provenance_retention_s or \
                    provenance_bytes_max has removed the call";
        return Err(Error::new(sqlstate::NO_DATA_FOUND, message).hint(hint));
    }
    history
        .records
        .sort_by_key(|found| found.call().map(|call| call.header.number));
    let mut catalog = Catalog::clone(ctx.catalog());
    catalog.traces = true;
    let (catalog, mut rows, mut bytes) = (Arc::new(catalog), Vec::new(), 0);
    for call in history.records.iter().filter_map(|f| Some((f, f.call()?))) {
        let row = single::replay(call, &catalog, ctx)?;
        bytes += kernel_sql_engine::exec::row_bytes(&row);
        ctx.env.budget.check_result(bytes)?;
        rows.push(row);
    }
    Ok(rows)
}

fn replay_period(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 3).then(|| SetFunction {
        name: "dbos_replay_period",
        args: vec![Timestamptz, Timestamptz, Text],
        columns: columns(&[
            ("kind", Text),
            ("at", Timestamptz),
            ("transaction_id", Int8),
            ("subject", Text),
            ("arguments", Text),
            ("recorded", Text),
            ("unchanged", Text),
            ("changed", Text),
        ]),
        strict: true,
        rows: |_, args, ctx| {
            require_access(ctx)?;
            let script = args[2].as_str().unwrap_or_default();
            period::replay(&period_of(args)?, script, ctx).map(listed)
        },
    })
}
