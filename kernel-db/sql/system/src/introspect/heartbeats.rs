//! `dbos_heartbeat` and `dbos_last_heartbeat`, which reach the memory of a partition's leader.

use kernel_base::error::{Error, Result};
use kernel_base::heartbeats::{Request, Subject};
use kernel_sql_engine::catalog::{Privileges, oid};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_types::{Value, codec};

/// Stands for NULL in the record of a call.
const NO_TIME: i64 = i64::MIN;

/// The arguments are a table, a partition key and an id.
pub(super) fn call(is_heartbeat: bool, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let [table, Value::Int8(key), Value::Int8(id)] = args else {
        return Err(Error::internal("a heartbeat needs a table and two numbers"));
    };
    let catalog = ctx.catalog();
    let table =
        super::model::object_by_oid(catalog, oid::oid_of(table)).and_then(|own| own.as_table());
    let table = table
        .ok_or_else(|| Error::new(sqlstate::WRONG_OBJECT_TYPE, "a heartbeat needs a table"))?;
    if is_heartbeat {
        catalog.require_of(ctx.role(), table.secured(), Privileges::UPDATE)?;
    }
    let request = Request {
        subject: Subject {
            table: table.meta.oid,
            key: *key,
            id: *id,
        },
        is_heartbeat,
        grown_to: catalog.grown().map_or(0, |layout| layout.partitions),
    };
    let time_us = match ctx.env.clock.replayed() {
        Some(time_us) => time_us,
        None => ask_leader(request, ctx)?.unwrap_or(NO_TIME),
    };
    ctx.env.clock.note(time_us);
    if time_us == NO_TIME {
        return Ok(Value::Null);
    }
    Ok(Value::Timestamptz(time_us))
}

fn ask_leader(request: Request, ctx: &mut ExecCtx<'_>) -> Result<Option<i64>> {
    let layout = ctx.catalog().layout();
    let partitions = layout.map_or(ctx.env.partitions, |layout| layout.partitions);
    let slot = codec::slot(&Value::Int8(request.subject.key));
    let partition = u32::from(slot) % partitions.max(1);
    if partition == ctx.env.partition
        && let Some(heartbeats) = ctx.store.heartbeats()
    {
        return Ok(Some(heartbeats.serve(request, ctx.env.wall_us)));
    }
    cluster(ctx)?.heartbeat(partition, request)
}
