//! Introspection: the rows of `pg_catalog`, `information_schema` and `dbos`, and the functions that
//! describe objects.
//!
//! Nothing here is stored. A statement computes a relation's rows from its transaction's catalogue,
//! so it sees that transaction's own DDL. What only the nodes know comes through `SystemTables`.
//!
//! Left out on purpose: built-in operators are not listed, and tables have no
//! row types.

mod acl_items;
mod built_in;
mod definitions;
mod deparse;
pub(crate) mod functions;
mod gin_classes;
mod heartbeats;
pub(crate) mod index_properties;
mod kernel_comments;
pub(crate) mod lookups;
mod model;
pub(crate) mod oid;
pub(crate) mod privileges;
mod pseudo_types;
pub(crate) mod quotas;
pub(crate) mod reg;
pub(crate) mod relations;
mod rows;
mod search;
mod sequences;
pub(crate) mod sets;
mod sizes;
pub(crate) mod statements;
mod system_row_types;
pub(crate) mod type_limits;
pub(crate) mod updatable;

pub(crate) use relations::rows;
pub(crate) use search::search;

use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::functions::FnCtx;

/// The catalogue whose objects a function describes.
fn catalog_of<'a>(ctx: &FnCtx<'a>) -> &'a Catalog {
    kernel_sql_engine::functions::catalog_of(ctx).described()
}
