//! The operator classes and the storage parameters of GIN indexes.

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::functions::inverted::Class;
use kernel_sql_types::DataType;

/// Checks the operator class of a key. Returns false for a default class, which is not recorded.
pub(super) fn check_class(
    catalog: &Catalog,
    name: Option<&str>,
    data_type: DataType,
) -> Result<bool> {
    let exists = |class: &Class| *class != Class::Trigram || catalog.has_extension("pg_trgm");
    let (code, message) = match (Class::of(name, data_type).filter(exists), name) {
        (Some(class), _) if class.accepts(data_type) => return Ok(!class.is_default()),
        (Some(class), _) => (
            sqlstate::DATATYPE_MISMATCH,
            format!(
                "operator class \"{}\" does not accept data type {data_type}",
                class.name()
            ),
        ),
        (None, Some(name)) => (
            sqlstate::UNDEFINED_OBJECT,
            format!("operator class \"{name}\" does not exist for access method \"gin\""),
        ),
        (None, None) => (
            sqlstate::UNDEFINED_OBJECT,
            format!(
                "data type {data_type} has no default operator class for access method \"gin\""
            ),
        ),
    };
    Err(Error::new(code, message))
}

/// What is wrong with the value of `fastupdate` or `gin_pending_list_limit`.
pub(super) fn option_fault(name: &str, value: &str) -> Option<String> {
    const BOOLEANS: [&str; 13] = [
        "", "true", "false", "t", "f", "on", "off", "yes", "no", "y", "n", "1", "0",
    ];
    let kind = match (name, value.parse::<i32>()) {
        ("fastupdate", _) if BOOLEANS.contains(&value.to_ascii_lowercase().as_str()) => {
            return None;
        }
        ("fastupdate", _) => "boolean",
        (_, Ok(64..)) => return None,
        (_, Ok(_)) => return Some(format!("value {value} out of bounds for option \"{name}\"")),
        (_, Err(_)) => "integer",
    };
    Some(format!(
        "invalid value for {kind} option \"{name}\": {value}"
    ))
}
