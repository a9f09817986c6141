//! `pg_stat_database`, `pg_stat_database_conflicts` and `pg_stat_bgwriter`.
//!
//! The nodes count connections and the ends of their transactions. The other counters are NULL.

use std::collections::HashMap;

use super::super::oid;
use super::super::rows::{Rows, row};
use kernel_base::error::Result;
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::cluster::{DATABASE_COUNTS, cluster};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_types::Value;

/// The columns that follow the database in a row of [`DATABASE_COUNTS`].
const COUNTED: [&str; 5] = [
    "numbackends",
    "sessions",
    "xact_commit",
    "xact_rollback",
    "deadlocks",
];

pub(super) fn counts(rows: &mut Rows<'_>, ctx: &ExecCtx<'_>) -> Result<()> {
    let mut sums: HashMap<u32, [i64; COUNTED.len()]> = HashMap::new();
    for part in cluster(ctx)?.rows(DATABASE_COUNTS)? {
        let Some((database, counts)) = part.split_first() else {
            continue;
        };
        for (sum, count) in sums
            .entry(oid_of(database))
            .or_default()
            .iter_mut()
            .zip(counts)
        {
            *sum += count.as_int().unwrap_or(0);
        }
    }
    let mut add = |datid: u32, datname: Option<&str>, sums: [i64; COUNTED.len()]| {
        row!(rows; datid = datid, datname = datname, conflicts = 0);
        for (column, sum) in COUNTED.iter().zip(sums) {
            rows.set(column, sum);
        }
    };
    // PostgreSQL's row for the objects that belong to no database.
    add(0, None, Default::default());
    for database in ctx.catalog().databases() {
        let sums = sums.remove(&database.meta.oid).unwrap_or_default();
        add(oid::object(&database.meta), Some(&database.name), sums);
    }
    Ok(())
}

/// No replica cancels a query in order to apply its log.
pub(super) fn conflicts(rows: &mut Rows<'_>, catalog: &Catalog) {
    for database in catalog.databases() {
        row!(rows;
            datid = oid::object(&database.meta),
            datname = &database.name,
            confl_tablespace = 0,
            confl_lock = 0,
            confl_snapshot = 0,
            confl_bufferpin = 0,
            confl_deadlock = 0,
        );
    }
}

/// A node has no shared buffers to write. Older versions of `postgres_exporter` fail on a NULL here.
pub(super) fn background_writer(rows: &mut Rows<'_>) {
    row!(rows;
        checkpoints_timed = 0,
        checkpoints_req = 0,
        checkpoint_write_time = Value::Float8(0.0),
        checkpoint_sync_time = Value::Float8(0.0),
        buffers_checkpoint = 0,
        buffers_clean = 0,
        maxwritten_clean = 0,
        buffers_backend = 0,
        buffers_backend_fsync = 0,
        buffers_alloc = 0,
        stats_reset = Value::Timestamptz(0),
    );
}
