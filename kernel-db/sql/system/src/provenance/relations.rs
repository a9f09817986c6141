//! The relations `dbos.provenance_*` and the functions `dbos_provenance_*`.

use std::ops::Range;

use super::events::{Events, Start, visible_since};
use crate::introspect::oid;
use kernel_base::error::{Error, Result};
use kernel_base::journal::{Acknowledge, Action, Backlog, Reader};
use kernel_base::transaction::Store;
use kernel_sql_engine::catalog::{CaptureLevel, Catalog, KERNEL_SCHEMA, Table, denied, system};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::set::{Resolver, Rows, SetFunction};
use kernel_sql_types::DataType::{self, Int4, Int8, Oid, Text, Timestamptz};
use kernel_sql_types::quote::qualified;
use kernel_sql_types::settings::{PURPOSE, purpose};
use kernel_sql_types::{Value, array};

const EVENTS: &str = "provenance_events";

pub(crate) const SETS: &[(&str, Resolver)] = &[
    (
        kernel_sql_engine::provenance::ERASE_EVENTS,
        super::erase::function,
    ),
    ("dbos_provenance_accesses", super::accesses::accesses),
    ("dbos_provenance_between", between),
    ("dbos_provenance_classified", super::accesses::classified),
    ("dbos_provenance_lost", super::accesses::lost),
    ("dbos_provenance_readable", readable),
    ("dbos_provenance_trace", super::accesses::trace),
    ("dbos_provenance_feed", feed),
];

/// The rows of a system relation about provenance. None for any other.
pub(crate) fn rows(table: &Table, ctx: &ExecCtx<'_>) -> Result<Option<Rows>> {
    let listed = match table.name.as_str() {
        _ if table.schema != KERNEL_SCHEMA => return Ok(None),
        EVENTS => {
            let events = events(0..ctx.env.partitions, Start::Oldest, ctx)?;
            return Ok(Some(Box::new(events)));
        }
        "personal_tables" => personal_tables(ctx.catalog())?,
        "provenance_tables" => tables(ctx.catalog())?,
        "provenance_partitions" => of_each_partition(ctx, partition)?,
        "provenance_consumers" => {
            let bytes_max = cluster(ctx)?.journal_bytes_max()?;
            of_each_partition(ctx, |reader| consumers(reader, bytes_max))?
        }
        "provenance_removed" => {
            let catalog = ctx.acting_catalog();
            of_each_partition(ctx, |reader| super::removed::rows(reader, &catalog))?
        }
        _ => return Ok(None),
    };
    Ok(Some(Box::new(listed.into_iter().map(Ok))))
}

pub(crate) fn snapshot(ctx: &ExecCtx<'_>) -> Result<Box<dyn Store + Send>> {
    ctx.require_present("read provenance events")?;
    let snapshot = cluster(ctx)?.snapshot()?;
    snapshot.ok_or_else(|| Error::unsupported("provenance events without a node"))
}

fn events(partitions: Range<u32>, start: Start, ctx: &ExecCtx<'_>) -> Result<Events> {
    let (store, catalog) = (snapshot(ctx)?, ctx.acting_catalog());
    let mut events = Events::new(store, catalog, partitions, start);
    events.has_purpose = has_purpose(ctx);
    Ok(events)
}

pub(super) fn has_purpose(ctx: &ExecCtx<'_>) -> bool {
    let context = ctx.env.context.as_ref();
    context
        .and_then(|own| own.setting(PURPOSE))
        .and_then(purpose)
        .is_some()
}

fn tables(catalog: &Catalog) -> Result<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in catalog.tables() {
        let Some(capture) = &table.capture else {
            continue;
        };
        let omitted = capture.omitted.iter().filter_map(|n| table.position_of(*n));
        let omitted = omitted.map(|at| Value::text(table.columns[at].name.as_str()));
        let has_reads = table.captures(CaptureLevel::Reads);
        let reads_since = has_reads.then(|| since(capture.since.reads_us));
        rows.push(vec![
            Value::Oid(oid::table(table)),
            Value::text(qualified(&table.schema, &table.name).as_str()),
            Value::text(capture.level.name()),
            array::value(Text, omitted.collect())?,
            since(capture.since.writes_us),
            reads_since.unwrap_or(Value::Null),
            since(capture.since.layout_us),
        ]);
    }
    Ok(rows)
}

/// The time 0 is shown as `-infinity`.
fn since(time_us: i64) -> Value {
    Value::Timestamptz(if time_us == 0 { i64::MIN } else { time_us })
}

fn of_each_partition(
    ctx: &ExecCtx<'_>,
    rows_of: impl Fn(&mut Reader<'_>) -> Result<Vec<Vec<Value>>>,
) -> Result<Vec<Vec<Value>>> {
    let (mut store, mut rows) = (snapshot(ctx)?, Vec::new());
    for partition in 0..ctx.env.partitions {
        let store = &mut *store;
        rows.extend(rows_of(&mut Reader { store, partition })?);
    }
    Ok(rows)
}

pub(super) fn number(number: u64) -> Value {
    Value::Int8(number.cast_signed())
}

fn partition(reader: &mut Reader<'_>) -> Result<Vec<Vec<Value>>> {
    let control = reader.control()?;
    let head = reader.head(&control)?;
    let oldest = reader.pages_after(control.trimmed_position, 1)?.pop();
    Ok(vec![vec![
        Value::Int4(reader.partition.cast_signed()),
        number(control.trimmed_position + 1),
        number(head.position),
        oldest.map_or(Value::Null, |(mark, _)| {
            Value::Timestamptz(mark.ts.cast_signed())
        }),
        number(head.bytes.saturating_sub(control.trimmed_bytes)),
        Value::Bool(control.is_full),
        match control.trimmed_position {
            0 => Value::Null,
            _ => Value::Timestamptz(control.trimmed_ts.cast_signed()),
        },
    ]])
}

fn consumers(reader: &mut Reader<'_>, bytes_max: u64) -> Result<Vec<Vec<Value>>> {
    let partition = Value::Int4(reader.partition.cast_signed());
    let row = |backlog: Backlog| {
        vec![
            Value::text(backlog.consumer.as_str()),
            partition.clone(),
            number(backlog.position),
            number(backlog.bytes),
            number(backlog.percent_of(bytes_max)),
        ]
    };
    Ok(reader.backlogs()?.into_iter().map(row).collect())
}

fn event_columns() -> Vec<(String, DataType)> {
    let columns = system::fallback(EVENTS)
        .into_iter()
        .flat_map(|t| &t.columns);
    columns.map(|c| (c.name.clone(), c.data_type)).collect()
}

fn between(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 2).then(|| SetFunction {
        name: "dbos_provenance_between",
        args: vec![Timestamptz, Timestamptz],
        columns: event_columns(),
        strict: true,
        rows: |_, args, ctx| {
            let [Value::Timestamptz(from), Value::Timestamptz(to)] = *args else {
                return Err(Error::internal("a period without its times"));
            };
            let mut events = events(0..ctx.env.partitions, Start::Time(from), ctx)?;
            events.period = from..to;
            Ok(Box::new(events))
        },
    })
}

/// The tables of this database whose events the caller sees. It sees those after `since`, except
/// those of the transaction that gave it the right.
fn readable(args: &[DataType]) -> Option<SetFunction> {
    let columns = [
        ("table_oid", Oid),
        ("since", Timestamptz),
        ("transaction_id", Int8),
    ];
    args.is_empty().then(|| SetFunction {
        name: "dbos_provenance_readable",
        args: Vec::new(),
        columns: columns.map(|(name, of)| (name.to_owned(), of)).into(),
        strict: true,
        rows: |_, _, ctx| {
            let catalog = ctx.acting_catalog();
            let mut rows = Vec::new();
            for table in catalog.tables() {
                ctx.step()?;
                rows.extend(visible_since(&catalog, Some(table)).map(|since| {
                    let at = Value::Timestamptz(since.at_us);
                    vec![Value::Oid(oid::table(table)), at, number(since.transaction)]
                }));
            }
            Ok(Box::new(rows.into_iter().map(Ok)))
        },
    })
}

fn feed(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 3).then(|| SetFunction {
        name: "dbos_provenance_feed",
        args: vec![Int4, Int8, Int4],
        columns: event_columns(),
        strict: false,
        rows: |_, args, ctx| {
            let partition = partition_id(&args[0], ctx)?;
            let start = match &args[1] {
                Value::Null => Start::Oldest,
                after => Start::After(not_negative(after, "position")?),
            };
            let limit = not_negative(&args[2], "number of events")? as usize;
            Ok(Box::new(
                events(partition..partition + 1, start, ctx)?.take(limit),
            ))
        },
    })
}

pub(super) fn not_negative(value: &Value, what: &str) -> Result<u64> {
    let number = value.as_int().and_then(|int| u64::try_from(int).ok());
    number.ok_or_else(|| Error::invalid_parameter(format!("the {what} must be 0 or more")))
}

pub(super) fn partition_id(value: &Value, ctx: &ExecCtx<'_>) -> Result<u32> {
    let id = value.as_int().and_then(|int| u32::try_from(int).ok());
    id.filter(|id| *id < ctx.env.partitions).ok_or_else(|| {
        let last = ctx.env.partitions - 1;
        Error::invalid_parameter(format!("the partition must be from 0 to {last}"))
    })
}

/// A consumer can stop all writers of captured tables.
fn consumer(name: &Value, ctx: &ExecCtx<'_>) -> Result<String> {
    match ctx.catalog().is_superuser_role(ctx.role()) {
        true => Ok(name.as_str().unwrap_or_default().to_string()),
        false => Err(denied(
            "must be superuser to manage consumers of provenance events",
        )),
    }
}

/// `dbos_provenance_ack(consumer, partition_id, position)`.
pub(crate) fn acknowledge(args: &[Value], ctx: &ExecCtx<'_>) -> Result<Value> {
    let action = Action::Acknowledge(Acknowledge {
        consumer: consumer(&args[0], ctx)?,
        position: not_negative(&args[2], "position")?,
    });
    cluster(ctx)?.change_journal(partition_id(&args[1], ctx)?, action)?;
    Ok(Value::text(""))
}

/// `dbos_provenance_drop_consumer(consumer)`.
pub(crate) fn drop_consumer(args: &[Value], ctx: &ExecCtx<'_>) -> Result<Value> {
    let action = Action::DropConsumer(consumer(&args[0], ctx)?);
    for partition in 0..ctx.env.partitions {
        cluster(ctx)?.change_journal(partition, action.clone())?;
    }
    Ok(Value::text(""))
}

/// The rows of `dbos.personal_tables`.
fn personal_tables(catalog: &Catalog) -> Result<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in catalog.tables() {
        let Some(subject) = table.subject_column() else {
            continue;
        };
        let names = table.personal_columns().map(|(_, own)| own.name.as_str());
        let former = table.former_columns.iter().map(String::as_str);
        let numbers = table.personal.iter().flat_map(|marks| &marks.columns);
        let numbers = numbers.map(|number| Value::Int2(number.cast_signed()));
        rows.push(vec![
            Value::Oid(oid::table(table)),
            Value::text(qualified(&table.schema, &table.name).as_str()),
            Value::text(subject.name.as_str()),
            array::value(Text, names.map(Value::text).collect())?,
            array::value(Text, former.map(Value::text).collect())?,
            array::value(DataType::Int2, numbers.collect())?,
        ]);
    }
    Ok(rows)
}
