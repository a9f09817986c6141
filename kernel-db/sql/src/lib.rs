//! SQL, in PostgreSQL's dialect. This crate joins the crates in its folder, and holds their tests.
//!
//! | Folder | Holds | Uses |
//! |---|---|---|
//! | `types` | values, types, settings and the format of replies | |
//! | `syntax` | the parsers | `types` |
//! | `functions` | built-in functions and operators | `types` |
//! | `engine` | the catalogue, binder, planner and executor | the three above |
//! | `plpgsql` | the compiler and the interpreter of PL/pgSQL | `engine` |
//! | `columns` | vectors, their kernels, and the reader of the column cache | `types` |
//! | `batch` | batch plans, statistics and pushdown | `engine`, `columns` |
//! | `ddl` | schema changes and backups | `engine`, `plpgsql` |
//! | `system` | system relations, provenance and replay | `engine` |
//!
//! Start at [`kernel_sql_engine`], which follows one statement through all of them.

pub mod literals;
pub mod testing;

pub use kernel_sql_batch::pushdown;
pub use kernel_sql_ddl::{backup, schema};
pub use kernel_sql_engine::{
    audit, catalog, cluster, exec, explain, fingerprint, functions, plan, prepare, run, run_cost,
    subject, transaction,
};
pub use kernel_sql_syntax as syntax;
pub use kernel_sql_system::{provenance, relation_cache, verify};
pub use kernel_sql_types::*;

/// Gives the engine DDL, the system relations, batch plans and PL/pgSQL. A process calls this
/// before it prepares a statement. Further calls have no effect.
pub fn install() {
    kernel_sql_engine::extensions::install(kernel_sql_engine::extensions::Extensions {
        ddl: &kernel_sql_ddl::DdlExecutor,
        system: &kernel_sql_system::SystemCatalog,
        batches: &kernel_sql_batch::BatchExecutor,
        plpgsql: kernel_sql_plpgsql::compile,
    });
}
