//! The system relations and the functions that go with them: `pg_catalog`, `information_schema`, the
//! schema `dbos`, provenance events and replay.
//!
//! The engine knows the columns of these relations. It gets their rows through [`SystemCatalog`].

mod branches;
mod introspect;
pub mod provenance;
mod replay;
pub mod verify;

pub use introspect::relations::cache as relation_cache;

use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, Table};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::steps::SystemSearch;
use kernel_sql_engine::extensions::SystemExtension;
use kernel_sql_engine::functions::Lookup;
use kernel_sql_engine::functions::overload::Overload;
use kernel_sql_engine::functions::set::{Resolver, Rows};
use kernel_sql_types::{DataType, Value};

/// The extension through which the engine reaches this crate.
pub struct SystemCatalog;

impl SystemExtension for SystemCatalog {
    fn functions(&self) -> Vec<&'static [Overload]> {
        vec![
            introspect::functions::FUNCTIONS,
            introspect::index_properties::FUNCTIONS,
            introspect::privileges::FUNCTIONS,
            introspect::quotas::FUNCTIONS,
            introspect::type_limits::FUNCTIONS,
            introspect::updatable::FUNCTIONS,
        ]
    }

    fn set_functions(&self) -> &'static [&'static [(&'static str, Resolver)]] {
        &[
            branches::SETS,
            introspect::sets::SETS,
            provenance::SETS,
            replay::SETS,
        ]
    }

    fn rows(&self, table: &Table, ctx: &mut ExecCtx<'_>) -> Result<Rows> {
        match provenance::rows(table, ctx)? {
            Some(rows) => Ok(rows),
            None => {
                let whole = introspect::rows(ctx, table)?;
                Ok(Box::new(
                    (0..whole.rows.len()).map(move |at| Ok(whole.rows[at].clone())),
                ))
            }
        }
    }

    fn search(
        &self,
        search: &SystemSearch<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        introspect::search(search, ctx)
    }

    fn call(&self, lookup: Lookup, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
        branches::call(lookup, args, ctx)?
            .map_or_else(|| introspect::lookups::call(lookup, args, ctx), Ok)
    }

    fn cast_to_reg(&self, catalog: &Catalog, value: &Value, to: DataType) -> Result<Value> {
        introspect::reg::cast(catalog.described(), value, to)
    }

    fn type_name(&self, catalog: &Catalog, data_type: DataType) -> String {
        introspect::reg::type_name(catalog, data_type)
    }
}
