//! Procedures in plpgsql: parsed, compiled once per schema version, run many times.
//!
//! Every variable is a slot of one frame; SQL inside the body is prepared with the frame as its parameters, so a run
//! looks nothing up by name. The SQL statements' routes tell whether the whole procedure stays in the partition of one
//! of its arguments.
//!
//! A record variable has the fields of the assignment that ran last. Where several can reach a statement, the run picks
//! one of its variants (`compile/variants.rs`). A procedure with DDL, EXECUTE or a cursor is compiled as it runs
//! (`compile/late.rs`). Left out: transaction control.

mod assignments;
mod code;
mod compile;
mod extra_checks;
mod field;
mod run;
mod scope;

use std::sync::Arc;

pub use extra_checks::check_shadowing;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, FunctionDef, Procedure};
use kernel_sql_syntax::plpgsql::parse;

/// Compiles the body of `def` against `catalog`. Positions of syntax errors count characters of the body.
pub fn compile(catalog: &Arc<Catalog>, def: &FunctionDef) -> Result<Arc<dyn Procedure>> {
    let block = parse(&def.body)?;
    Ok(Arc::new(compile::compile(catalog, def, &block)?))
}

/// Parses the body of a trigger function. It can be compiled only for a table.
pub fn check_syntax(body: &str) -> Result<()> {
    parse(body).map(drop)
}
