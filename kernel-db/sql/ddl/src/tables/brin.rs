//! The operator classes and the storage parameters of BRIN indexes.

use std::ops::RangeInclusive;

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::IndexMethod;
use kernel_sql_engine::functions::brin::{Class, Summary};
use kernel_sql_syntax::ddl::tables::IndexKey;
use kernel_sql_types::{DataType, text};

/// Checks the operator class of a key. Returns false for the default class, which is not recorded.
pub(super) fn check_class(name: Option<&str>, data_type: DataType) -> Result<bool> {
    let default = Class::of(None, data_type).map(|class| class.oid);
    let (code, message) = match (Class::of(name, data_type), name) {
        (Some(class), _) if class.accepts(data_type) => return Ok(Some(class.oid) != default),
        (Some(class), _) => (
            sqlstate::DATATYPE_MISMATCH,
            format!(
                "operator class \"{}\" does not accept data type {data_type}",
                class.name()
            ),
        ),
        (None, Some(name)) => (
            sqlstate::UNDEFINED_OBJECT,
            format!("operator class \"{name}\" does not exist for access method \"brin\""),
        ),
        (None, None) => (
            sqlstate::UNDEFINED_OBJECT,
            format!(
                "data type {data_type} has no default operator class for access method \"brin\""
            ),
        ),
    };
    Err(Error::new(code, message))
}

/// 22023 for a parameter that the key's class lacks. Only classes of BRIN have any.
pub(super) fn check_class_options(method: IndexMethod, key: &IndexKey) -> Result<()> {
    use Summary::{Bloom, MinMaxMulti};
    let class = Class::of(key.operator_class.as_deref(), DataType::Unknown);
    let class = class.filter(|_| method == IndexMethod::Brin);
    for option in &key.class_options {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let fault = match (class.map(|class| class.summary), name) {
            (Some(Bloom), "n_distinct_per_range") => {
                number_fault(name, value, -1.0..=i32::MAX.into())
            }
            (Some(Bloom), "false_positive_rate") => number_fault(name, value, 0.0001..=0.25),
            (Some(MinMaxMulti), "values_per_range") => number_fault(name, value, 8.0..=256.0),
            _ => Some(format!("unrecognized parameter \"{name}\"")),
        };
        if let Some(fault) = fault {
            return Err(Error::invalid_parameter(fault));
        }
    }
    Ok(())
}

/// What is wrong with a storage parameter.
pub(super) fn option_fault(name: &str, value: &str) -> Option<String> {
    match name {
        "pages_per_range" => number_fault(name, value, 1.0..=131_072.0),
        "autosummarize" if text::boolean(value, DataType::Bool).is_ok() => None,
        "autosummarize" => Some(format!(
            "invalid value for boolean option \"{name}\": {value}"
        )),
        _ => Some(format!("unrecognized parameter \"{name}\"")),
    }
}

fn number_fault(name: &str, value: &str, bounds: RangeInclusive<f64>) -> Option<String> {
    match value.parse::<f64>() {
        Ok(number) if bounds.contains(&number) => None,
        Ok(_) => Some(format!("value {value} out of bounds for option \"{name}\"")),
        Err(_) => Some(format!("invalid value for option \"{name}\": {value}")),
    }
}
