//! The functions that ask the nodes: sizes, signals, restarts and the consumers of events.

use super::model::{Class, object_by_oid};
use super::rows::Cell;
use super::{heartbeats, reg, sequences, sizes};
use crate::provenance;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{Privileges, denied};
use kernel_sql_engine::cluster::{BLOCKERS, LAST_NODE, Signal, cluster, send_signal};
use kernel_sql_engine::exec::{ExecCtx, Notice};
use kernel_sql_engine::functions::Lookup;
use kernel_sql_types::DataType::Int4;
use kernel_sql_types::{Value, array};

/// No argument is NULL.
pub(crate) fn call(lookup: Lookup, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let number = args.first().map_or(0, oid_of);
    let catalog = std::sync::Arc::clone(ctx.catalog());
    let (own, indexes) = match lookup {
        Lookup::Cancel => return signal(ctx, number as i32, Signal::Cancel),
        Lookup::Terminate | Lookup::TerminateWithin => {
            return signal(ctx, number as i32, Signal::Terminate);
        }
        Lookup::RestartNode | Lookup::CheckRestart if !catalog.is_superuser_role(ctx.role()) => {
            return Err(denied("must be superuser to restart a node"));
        }
        Lookup::RestartNode | Lookup::CheckRestart => {
            cluster(ctx)?.restart(number as i32, lookup == Lookup::CheckRestart)?;
            return Ok(Value::text(""));
        }
        Lookup::LastNodeId => {
            let mut values = cluster(ctx)?.rows(LAST_NODE)?.into_iter().flatten();
            return Ok(values.next().unwrap_or(Value::Null));
        }
        Lookup::Heartbeat | Lookup::LastHeartbeat => {
            return heartbeats::call(lookup == Lookup::Heartbeat, args, ctx);
        }
        Lookup::ChangeMark => {
            let subject = args[0].as_str().unwrap_or_default();
            return Ok(cluster(ctx)?.change_mark(subject)?.value());
        }
        Lookup::Acknowledge => return provenance::acknowledge(args, ctx),
        Lookup::DropConsumer => return provenance::drop_consumer(args, ctx),
        Lookup::Blockers => return blockers(ctx, &args[0]),
        Lookup::DatabaseSize | Lookup::DatabaseSizeByOid => {
            let found = match args[0].as_str() {
                Some(name) => catalog.database(name),
                None => object_by_oid(&catalog, number).and_then(|o| o.as_database()),
            };
            let name = || kernel_sql_types::text::to_text(&args[0]).unwrap_or_default();
            let found = found
                .ok_or_else(|| reg::missing(sqlstate::INVALID_CATALOG_NAME, "database", &name()))?;
            catalog.require_of(ctx.role(), found.secured(), Privileges::CONNECT)?;
            return Ok(sizes::database(ctx, found.meta.oid)?.value());
        }
        Lookup::ForkSize => match args[1].as_str() {
            Some("main") => (true, false),
            Some("fsm" | "vm" | "init") => (false, false),
            _ => {
                return Err(Error::invalid_parameter("invalid fork name"));
            }
        },
        Lookup::RelationSize | Lookup::TableSize => (true, false),
        Lookup::IndexesSize => (false, true),
        Lookup::TotalSize => (true, true),
        _ => return sequences::call(lookup, args, ctx),
    };
    let class = Class::by_oid(&catalog, number);
    let size = class.map(|class| sizes::relation(ctx, class.relation, own, indexes));
    Ok(size.transpose()?.value())
}

fn signal(ctx: &mut ExecCtx<'_>, pid: i32, signal: Signal) -> Result<Value> {
    let found = send_signal(ctx, pid, signal)?;
    if !found {
        let message = format!("PID {pid} is not a client connection");
        ctx.notify(Notice::warning(sqlstate::WARNING, message))?;
    }
    Ok(Value::Bool(found))
}

fn blockers(ctx: &ExecCtx<'_>, pid: &Value) -> Result<Value> {
    let mut pids = Vec::new();
    for row in cluster(ctx)?.rows(BLOCKERS)? {
        if let [waiting, blocking] = &row[..]
            && waiting == pid
            && !pids.contains(blocking)
        {
            pids.push(blocking.clone());
        }
    }
    array::value(Int4, pids)
}
