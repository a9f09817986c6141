//! Procedures in plpgsql: parsed, compiled once per schema version, run many times.
//!
//! Every variable is a slot of one frame; SQL inside the body is prepared with the frame as its parameters, so a run
//! looks nothing up by name. The SQL statements' routes tell whether the whole procedure stays in the partition of one
//! of its arguments.
//!
//! What differs from PostgreSQL on purpose: a record variable has the fields of the textually latest statement that
//! filled it, known when the procedure is compiled, and a field keeps one type throughout. A procedure with DDL or
//! EXECUTE is compiled as it runs (`compile/late.rs`). Left out: cursors and transaction control.

mod code;
mod compile;
mod extra_checks;
mod run;
mod scope;

use std::sync::Arc;

use super::catalog::{Catalog, FunctionDef, Procedure};
pub use extra_checks::check_shadowing;
use kernel_base::error::Result;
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
