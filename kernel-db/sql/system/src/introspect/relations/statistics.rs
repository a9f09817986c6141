//! The `pg_stat_*` and `pg_statio_*` views of tables, indexes and sequences.
//!
//! They list the relations that PostgreSQL's views list, and count the live rows of tables. The
//! kernel keeps no other statistics of this kind, so the other counters are NULL.

use std::sync::Arc;

use super::super::model::Class;
use super::super::oid;
use super::super::rows::{Rows, row, set};
use super::super::sizes::Meter;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Relation, Table};
use kernel_sql_engine::exec::ExecCtx;

/// Fills a view whose name ends in `all`, `sys` or `user`, and a kind of relation.
pub(super) fn fill(rows: &mut Rows<'_>, ctx: &mut ExecCtx<'_>, view: &Table) -> Result<()> {
    let mut words = view.name.rsplit('_');
    let kinds = match words.next() {
        Some("tables") => "rm",
        Some("indexes") => "i",
        Some("sequences") => "S",
        _ => return Ok(()),
    };
    let scope = words.next();
    let catalog = Arc::clone(ctx.catalog());
    let mut meter = view
        .column("n_live_tup")
        .map(|_| Meter::new(ctx))
        .transpose()?;
    for class in Class::all(&catalog).filter(|class| kinds.contains(class.kind())) {
        let is_system = matches!(class.relation, Relation::Table(table) if table.is_system);
        if scope == Some(if is_system { "user" } else { "sys" }) {
            continue;
        }
        ctx.env.budget.step(super::STEPS_PER_OBJECT)?;
        row!(rows; relid = class.oid, schemaname = class.schema, relname = class.name);
        match (class.relation, &mut meter) {
            (Relation::Index(table, _), _) => set!(rows;
                relid = oid::table(table),
                relname = &table.name,
                indexrelid = class.oid,
                indexrelname = class.name,
            ),
            (Relation::Table(table), Some(meter)) if !is_system => {
                set!(rows; n_live_tup = meter.extent(ctx, table, 0)?.rows);
            }
            _ => {}
        }
    }
    Ok(())
}
