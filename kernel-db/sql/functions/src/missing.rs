//! PostgreSQL's built-in functions that this kernel lacks.
//!
//! A call of one is valid SQL, so it is refused with 0A000. 42883 would say that the statement is
//! wrong, and an exception handler would catch that.

use super::polymorphic::Binding;
use super::resolve::{does_not_exist, signature};
use kernel_base::error::Error;
use kernel_sql_types::DataType;

/// Names from PostgreSQL 15's `pg_proc`, without the support functions of types, operators and
/// indexes. Every name that begins with `pg_` counts as well.
const NAMES: &str = include_str!("missing.txt");

/// Those support functions.
const SUPPORT_NAMES: &str = include_str!("missing_support.txt");

/// The missing overloads of functions that exist.
const OVERLOADS: &[(&str, &[DataType])] = &[
    ("age", &[DataType::Xid]),
    ("bit", &[DataType::Bit, DataType::Int4, DataType::Bool]),
    ("length", &[DataType::Bytea, DataType::Name]),
    ("pg_get_viewdef", &[DataType::Oid, DataType::Int4]),
    ("pg_lsn", &[DataType::Numeric]),
    ("position", &[DataType::Bytea, DataType::Bytea]),
];

const HINT: &str =
    "PostgreSQL has this function; docs/reference/functions.md lists those available here";

/// The error for a name that no function here has: 0A000 if PostgreSQL has it, else 42883.
pub fn unknown_function(name: &str, args: &[DataType]) -> Error {
    let mut known = [NAMES, SUPPORT_NAMES]
        .into_iter()
        .flat_map(str::split_ascii_whitespace);
    let is_reserved = name.starts_with("pg_") || name.starts_with("information_schema._pg_");
    if is_reserved || known.any(|known| known == name) {
        return refusal(name, args);
    }
    does_not_exist(name, args)
}

/// The error for a call that fits no overload here: 0A000 if it fits one of PostgreSQL's, else 42883.
pub fn unknown_overload(name: &str, args: &[DataType]) -> Error {
    let fits = |types: &[DataType]| types.len() == args.len() && Binding::of(types, args).is_some();
    if OVERLOADS
        .iter()
        .any(|(own, types)| *own == name && fits(types))
    {
        return refusal(name, args);
    }
    does_not_exist(name, args)
}

pub(crate) fn refusal(name: &str, args: &[DataType]) -> Error {
    Error::unsupported(format!("function {}", signature(name, args))).hint(HINT)
}

/// Whether the error refuses a missing built-in function. A newer catalogue may have a
/// user-defined function of that name.
pub fn is_missing_built_in(error: &Error) -> bool {
    error.get_hint() == Some(HINT)
}
