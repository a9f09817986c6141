//! The views of changing state: connections, locks, settings and sequences.

use std::collections::HashSet;
use std::sync::Arc;

use super::super::rows::{Rows, row, set};
use super::super::{model, oid};
use kernel_base::error::Result;
use kernel_sql_engine::catalog::Privileges;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::cluster::{ACTIVITY, BLOCKERS, LOCKS, cluster, role_in};
use kernel_sql_engine::exec::{ExecCtx, advisory};
use kernel_sql_types::Value;
use kernel_sql_types::settings::definitions;

/// The columns that follow the pid, the database and the role in a row of [`ACTIVITY`].
const ACTIVITY_COLUMNS: [&str; 10] = [
    "usename",
    "application_name",
    "client_addr",
    "client_port",
    "backend_start",
    "xact_start",
    "query_start",
    "state_change",
    "state",
    "query",
];

pub(super) fn connections(rows: &mut Rows<'_>, ctx: &ExecCtx<'_>) -> Result<()> {
    let connections = cluster(ctx)?.rows(ACTIVITY)?;
    let waits = cluster(ctx)?.rows(BLOCKERS)?;
    let waiting: HashSet<u32> = waits.iter().filter_map(|w| w.first()).map(oid_of).collect();
    let (catalog, own) = (ctx.catalog(), ctx.role());
    let own_name = model::user_without_role(catalog, ctx.env.context.as_deref());
    for connection in connections {
        let [pid, database, _, rest @ ..] = &connection[..] else {
            continue;
        };
        let database = ctx.catalog().object(oid_of(database));
        let user = rest.first().and_then(Value::as_str);
        let role = user.and_then(|name| Some(oid::role(catalog.role(name)?.meta.oid)));
        row!(rows;
            pid = pid,
            datid = database.map(|database| oid::object(database.meta())),
            datname = database.map(|database| database.name()),
            usesysid = role.or((user == own_name).then_some(oid::SESSION_ROLE)),
            backend_type = "client backend",
        );
        if !catalog.may_monitor(own) && !catalog.has_privileges_of(own, role_in(&connection)) {
            set!(rows; usename = user, application_name = rest.get(1), query = "<insufficient privilege>");
            continue;
        }
        for (column, value) in ACTIVITY_COLUMNS.iter().zip(rest) {
            rows.set(column, value);
        }
        if waiting.contains(&oid_of(pid)) {
            set!(rows; wait_event_type = "Lock", wait_event = "transactionid");
        } else if rest
            .iter()
            .rev()
            .nth(1)
            .is_none_or(|s| s.as_str() != Some("active"))
        {
            set!(rows; wait_event_type = "Client", wait_event = "ClientRead");
        }
    }
    Ok(())
}

/// Locks on rows show as PostgreSQL's table lock for that kind of access.
pub(super) fn locks(rows: &mut Rows<'_>, ctx: &ExecCtx<'_>) -> Result<()> {
    let catalog = ctx.catalog();
    for lock in cluster(ctx)?.rows(LOCKS)? {
        let [
            pid,
            id,
            Value::Bool(whole),
            Value::Bool(exclusive),
            granted,
            since,
            key,
        ] = &lock[..]
        else {
            continue;
        };
        if let Value::Bytea(key) = key
            && let Some((database, class, object, numbers)) = advisory::describe(key)
        {
            row!(rows;
                locktype = "advisory",
                database = catalog.object(database).map(|own| oid::object(own.meta())),
                classid = class,
                objid = object,
                objsubid = numbers,
                pid = pid,
                mode = if *exclusive { "ExclusiveLock" } else { "ShareLock" },
                granted = granted,
                fastpath = false,
                waitstart = since,
            );
        }
        let Some(table) = catalog.table_by_id(oid_of(id)) else {
            continue;
        };
        let schema = catalog.object(table.meta.parent);
        let database = schema.and_then(|schema| catalog.object(schema.meta().parent));
        row!(rows;
            locktype = "relation",
            database = database.map(|database| oid::object(database.meta())),
            relation = oid::table(table),
            pid = Some(pid).filter(|pid| oid_of(pid) != 0),
            mode = match (whole, exclusive) {
                (true, true) => "AccessExclusiveLock",
                (true, false) => "ShareLock",
                (false, true) => "RowExclusiveLock",
                (false, false) => "RowShareLock",
            },
            granted = granted,
            fastpath = false,
            waitstart = since,
        );
    }
    Ok(())
}

pub(super) fn settings(rows: &mut Rows<'_>, ctx: &ExecCtx<'_>) {
    let context = ctx.env.context.as_deref();
    for setting in definitions() {
        let own = context.and_then(|c| c.setting(&setting.name.to_ascii_lowercase()));
        row!(rows;
            name = setting.name,
            setting = setting.value(context),
            unit = setting.unit,
            // Monitoring tools fail on NULL.
            short_desc = "",
            context = if setting.is_fixed() { "internal" } else { "user" },
            vartype = setting.kind,
            source = own.map_or("default", |_| "session"),
            boot_val = setting.default,
            pending_restart = false,
        );
    }
}

pub(super) fn time_zones(rows: &mut Rows<'_>, now_us: i64) {
    for zone in kernel_sql_types::time::zone_names(now_us) {
        row!(rows;
            name = zone.name,
            abbrev = zone.abbreviation,
            utc_offset = Value::Interval {
                months: 0,
                days: 0,
                micros: i64::from(zone.offset) * 1_000_000,
            },
            is_dst = zone.is_dst,
        );
    }
}

pub(super) fn sequences(rows: &mut Rows<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let catalog = Arc::clone(ctx.catalog());
    let all: Vec<_> = catalog.sequences().cloned().collect();
    for (sequence, position) in all
        .iter()
        .zip(super::super::sequences::positions(&all, ctx)?)
    {
        let needed = Privileges::SELECT | Privileges::USAGE;
        let is_readable = catalog.allows(ctx.role(), sequence.secured(), needed);
        row!(rows;
            schemaname = catalog.schema_name(&sequence.meta),
            sequencename = &sequence.name,
            sequenceowner = model::role_name(&catalog, sequence.meta.owner),
            data_type = sequence.value_type.data_type().oid(),
            start_value = sequence.start,
            min_value = sequence.min,
            max_value = sequence.max,
            increment_by = sequence.increment,
            cycle = sequence.cycle,
            cache_size = sequence.cache.unwrap_or(1),
            last_value = (position.called && is_readable).then_some(position.last),
        );
    }
    Ok(())
}

/// `pg_stat_statements`. As in PostgreSQL, only `pg_monitor` sees the texts of other roles.
pub(super) fn statements(rows: &mut Rows<'_>, ctx: &ExecCtx<'_>) -> Result<()> {
    let (catalog, own) = (ctx.catalog(), ctx.role());
    for statement in cluster(ctx)?.rows("statement_statistics")? {
        let [
            id,
            user,
            database,
            query,
            _,
            Value::Int8(calls),
            _,
            Value::Float8(total_ms),
            ..,
            max_ms,
        ] = &statement[..]
        else {
            continue;
        };
        let role = user
            .as_str()
            .and_then(|name| Some(catalog.role(name)?.meta.oid));
        let database = database.as_str().and_then(|name| catalog.database(name));
        row!(rows;
            userid = role.map(oid::role), dbid = database.map(|own| oid::object(&own.meta)),
            toplevel = true, query = "<insufficient privilege>", calls = *calls,
            total_exec_time = *total_ms, max_exec_time = max_ms,
            mean_exec_time = total_ms / *calls as f64,
        );
        if catalog.may_monitor(own) || role == Some(own) {
            set!(rows; queryid = id, query = query);
        }
    }
    Ok(())
}
