//! The rows of the system relations, by subject.

mod activity;
pub mod cache;
mod classes;
mod constraints;
mod database_counts;
mod databases;
mod dependencies;
pub(super) mod extensions;
mod grants;
mod information;
mod kernel;
mod private;
pub(super) mod roles;
mod routines;
mod statistics;
mod text_search;
pub(super) mod triggers;
pub(super) mod types;
pub(super) mod user_types;

use std::sync::Arc;

use super::model::members;
use super::rows::Rows;
use super::search::{self, Selection};
use cache::Whole;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, KERNEL_SCHEMA, PG_CATALOG, Table, denied};
use kernel_sql_engine::exec::ExecCtx;

/// The steps that describing one object costs. A large catalogue exceeds the run limit, so the
/// event loop does not describe it.
const STEPS_PER_OBJECT: u64 = 100;

/// The relations of the schema `dbos` that show the statements, keys or session ids of all roles.
const MONITORED: [&str; 5] = [
    "hot_keys",
    "problems",
    "sessions",
    "statement_statistics",
    "statements",
];

/// The relations whose size does not grow with the objects of the schemas.
const SMALL: [&str; 18] = [
    "pg_am",
    "pg_auth_members",
    "pg_available_extension_versions",
    "pg_available_extensions",
    "pg_cast",
    "pg_collation",
    "pg_database",
    "pg_db_role_setting",
    "pg_default_acl",
    "pg_extension",
    "pg_group",
    "pg_language",
    "pg_namespace",
    "pg_opclass",
    "pg_shdescription",
    "pg_tablespace",
    "pg_ts_config",
    "schemata",
];

/// The rows of a system relation.
pub(crate) fn rows(ctx: &mut ExecCtx<'_>, table: &Table) -> Result<cache::SharedRows> {
    let mut catalog = ctx.acting_catalog();
    // The others check the caller's rights, which must not be those of an earlier time.
    if table.schema != KERNEL_SCHEMA {
        catalog = catalog.described_handle();
    }
    let from_catalog = match table.schema.as_str() {
        KERNEL_SCHEMA if MONITORED.contains(&&*table.name) && !catalog.may_monitor(ctx.role()) => {
            let error = denied(format!("permission denied for view {}", table.name));
            return Err(error.hint("members of the role pg_monitor can read it"));
        }
        KERNEL_SCHEMA if table.name == "pg_stat_statements" => None,
        KERNEL_SCHEMA => match kernel::source(&table.name) {
            None => {
                let all = kernel_sql_engine::cluster::cluster(ctx)?.rows(&table.name)?;
                return Ok(Whole::shared(private::visible(
                    &catalog,
                    ctx.role(),
                    table,
                    all,
                )));
            }
            source => source,
        },
        _ => source(table),
    };
    if let Some(fill) = from_catalog {
        return computed(&catalog, table, fill, ctx);
    }
    let selection = Selection::all(&catalog);
    let mut rows = Rows::new(&selection, table)?;
    match table.name.as_str() {
        "pg_locks" => activity::locks(&mut rows, ctx)?,
        "pg_roles" => roles::roles(&mut rows, &catalog, ctx.env.context.as_deref()),
        "pg_sequences" => activity::sequences(&mut rows, ctx)?,
        "pg_settings" => activity::settings(&mut rows, ctx),
        "pg_stat_activity" => activity::connections(&mut rows, ctx)?,
        "pg_stat_archiver" => rows.start(),
        "pg_stat_bgwriter" => database_counts::background_writer(&mut rows),
        "pg_stat_database" => database_counts::counts(&mut rows, ctx)?,
        "pg_stat_database_conflicts" => database_counts::conflicts(&mut rows, &catalog),
        "pg_stat_statements" => activity::statements(&mut rows, ctx)?,
        name if name.starts_with("pg_stat") => statistics::fill(&mut rows, ctx, table)?,
        "pg_timezone_names" => activity::time_zones(&mut rows, ctx.env.wall_us),
        "pg_user" => roles::users(&mut rows, &catalog, ctx.env.context.as_deref()),
        // The others describe features that do not exist here, and have no rows.
        _ => {}
    }
    rows.finish().map(Whole::shared)
}

/// All rows of a relation that depends on the catalogue alone.
pub(super) fn computed(
    catalog: &Arc<Catalog>,
    table: &Table,
    fill: Source,
    ctx: &mut ExecCtx<'_>,
) -> Result<cache::SharedRows> {
    cache::cached(catalog, table.id, || {
        if !SMALL.contains(&table.name.as_str()) {
            for _ in members(catalog) {
                ctx.steps(STEPS_PER_OBJECT)?;
            }
        }
        search::compute(&Selection::all(catalog), table, fill)
    })
}

/// Fills a relation that depends on the catalogue alone.
pub(super) type Source = fn(&mut Rows<'_>, &Catalog);

/// Some for a relation of PostgreSQL's that depends on the catalogue alone.
pub(super) fn source(table: &Table) -> Option<Source> {
    match table.schema.as_str() {
        _ if !table.is_system => None,
        KERNEL_SCHEMA => None,
        PG_CATALOG => catalog_source(&table.name),
        _ => information::source(&table.name),
    }
}

/// True for a catalogue table of a feature that does not exist here. Only views show the state of
/// the session or of the nodes.
pub(super) fn is_always_empty(table: &Table) -> bool {
    let is_table = table.is_system && table.hidden_row_id;
    is_table && table.schema == PG_CATALOG && source(table).is_none()
}

fn catalog_source(name: &str) -> Option<Source> {
    Some(match name {
        "pg_aggregate" => user_types::aggregates,
        "pg_am" => databases::access_methods,
        "pg_attrdef" => classes::defaults,
        "pg_attribute" => classes::attributes,
        "pg_auth_members" => roles::members,
        "pg_available_extension_versions" => extensions::versions,
        "pg_available_extensions" => extensions::available,
        "pg_cast" => super::built_in::casts,
        "pg_class" => classes::classes,
        "pg_collation" => types::collations,
        "pg_constraint" => constraints::constraints,
        "pg_database" => databases::databases,
        "pg_db_role_setting" => databases::settings,
        "pg_default_acl" => roles::default_privileges,
        "pg_depend" => dependencies::dependencies,
        "pg_description" => dependencies::comments,
        "pg_enum" => types::enum_labels,
        "pg_extension" => extensions::extensions,
        "pg_group" => roles::groups,
        "pg_index" => constraints::indexes,
        "pg_indexes" => constraints::index_definitions,
        "pg_language" => routines::languages,
        "pg_namespace" => databases::schemas,
        "pg_opclass" => types::operator_classes,
        "pg_policies" => roles::policy_definitions,
        "pg_policy" => roles::policies,
        "pg_proc" => routines::functions,
        "pg_matviews" => classes::materialized_views,
        "pg_rewrite" => classes::rules,
        "pg_sequence" => classes::sequences,
        "pg_shdescription" => databases::comments,
        "pg_tables" => classes::tables,
        "pg_tablespace" => databases::tablespaces,
        "pg_trigger" => triggers::triggers,
        "pg_ts_config" => text_search::configurations,
        "pg_type" => types::types,
        "pg_views" => classes::views,
        _ => return None,
    })
}
