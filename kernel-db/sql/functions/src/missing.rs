//! PostgreSQL's built-in functions that this kernel lacks.
//!
//! A call of one is valid SQL, so it is refused with 0A000. 42883 would say that the statement is
//! wrong, and an exception handler would catch that.

use super::resolve::{does_not_exist, signature};
use kernel_base::error::Error;
use kernel_sql_types::DataType;

/// Names from PostgreSQL 15's `pg_proc`, without the support functions of types, operators and
/// indexes. Every name that begins with `pg_` counts as well.
const NAMES: &str = include_str!("missing.txt");

const HINT: &str =
    "PostgreSQL has this function; docs/reference/functions.md lists those available here";

/// The error for a name that no function here has: 0A000 if PostgreSQL has it, else 42883.
pub fn unknown_function(name: &str, args: &[DataType]) -> Error {
    match name.starts_with("pg_") || NAMES.split_ascii_whitespace().any(|known| known == name) {
        true => refusal(name, args),
        false => does_not_exist(name, args),
    }
}

pub(crate) fn refusal(name: &str, args: &[DataType]) -> Error {
    Error::unsupported(format!("function {}", signature(name, args))).hint(HINT)
}

/// Whether the error refuses a missing built-in function. A newer catalogue may have a
/// user-defined function of that name.
pub fn is_missing_built_in(error: &Error) -> bool {
    error.get_hint() == Some(HINT)
}
