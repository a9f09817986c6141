//! The built-in functions that need the catalogue or the executor.
//!
//! All others, and the rules that choose an overload, are in `kernel-sql-functions`. This module
//! re-exports that crate.

mod enums;
mod json_rows;
mod leases;
mod lookup;
pub(crate) mod row_id;
mod session;
pub mod set;
mod split_rows;
mod unnest;

pub use kernel_sql_functions::*;
pub use lookup::Lookup;
pub use session::{Caller, catalog_of, running_actor, uses_session};
pub(crate) use unnest::unnest_fields;

/// Registers this module's scalar functions, and `others`.
pub(crate) fn register_with(others: Vec<&'static [overload::Overload]>) {
    let own = vec![enums::FUNCTIONS, leases::FUNCTIONS, session::FUNCTIONS];
    register(&[own, others].concat());
}
