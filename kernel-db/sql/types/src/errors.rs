//! The errors that several parts of SQL raise, with PostgreSQL's SQLSTATEs and texts.

use kernel_base::error::Error;

pub fn no_relation(name: &str) -> Error {
    let message = format!("relation \"{name}\" does not exist");
    Error::new(sqlstate::UNDEFINED_TABLE, message)
}

pub fn no_column(name: &str) -> Error {
    let message = format!("column \"{name}\" does not exist");
    Error::new(sqlstate::UNDEFINED_COLUMN, message)
}

pub fn no_column_in(name: &str, relation: &str) -> Error {
    let message = format!("column \"{name}\" of relation \"{relation}\" does not exist");
    Error::new(sqlstate::UNDEFINED_COLUMN, message)
}

pub fn no_function(name: &str) -> Error {
    let message = format!("function {name} does not exist");
    Error::new(sqlstate::UNDEFINED_FUNCTION, message)
}

pub fn no_type(name: &str) -> Error {
    let message = format!("type \"{name}\" does not exist");
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}

pub(crate) const MISSING_TYPE_HINT: &str = "docs/reference/sql.md lists the types available here";

/// Whether the error refuses a type of PostgreSQL. A newer catalogue may have a type of that name.
pub fn is_missing_type(error: &Error) -> bool {
    error.get_hint() == Some(MISSING_TYPE_HINT)
}

pub fn no_parameter(name: &str) -> Error {
    let message = format!("there is no parameter {name}");
    Error::new(sqlstate::UNDEFINED_PARAMETER, message)
}

pub fn repeated_column(name: &str) -> Error {
    let message = format!("column \"{name}\" specified more than once");
    Error::new(sqlstate::DUPLICATE_COLUMN, message)
}

pub fn invalid_setting(name: &str, value: &str) -> Error {
    let message = format!("invalid value for parameter \"{name}\": \"{value}\"");
    Error::invalid_parameter(message)
}

pub fn result_type_changed() -> Error {
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, RESULT_TYPE_CHANGED)
}

/// The message of [`result_type_changed`].
pub const RESULT_TYPE_CHANGED: &str = "cached plan must not change result type";

pub fn invalid_utf8() -> Error {
    let message = "invalid byte sequence for encoding \"UTF8\"";
    Error::new(sqlstate::CHARACTER_NOT_IN_REPERTOIRE, message)
}

pub fn wrong_subscript_count() -> Error {
    let message = "wrong number of array subscripts";
    Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message)
}

pub fn division_by_zero() -> Error {
    Error::new(sqlstate::DIVISION_BY_ZERO, "division by zero")
}

pub fn float_overflow() -> Error {
    let message = "value out of range: overflow";
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

pub fn float_underflow() -> Error {
    let message = "value out of range: underflow";
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

pub fn numeric_overflow() -> Error {
    let message = "value overflows numeric format";
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

pub fn root_of_negative() -> Error {
    let message = "cannot take square root of a negative number";
    Error::new(sqlstate::INVALID_ARGUMENT_FOR_POWER_FUNCTION, message)
}

pub fn negative_power_of_zero() -> Error {
    let message = "zero raised to a negative power is undefined";
    Error::new(sqlstate::INVALID_ARGUMENT_FOR_POWER_FUNCTION, message)
}

pub fn complex_power() -> Error {
    let message = "a negative number raised to a non-integer power yields a complex result";
    Error::new(sqlstate::INVALID_ARGUMENT_FOR_POWER_FUNCTION, message)
}

/// The argument of a logarithm is zero or negative.
pub fn no_logarithm(is_zero: bool) -> Error {
    let what = if is_zero { "zero" } else { "a negative number" };
    let message = format!("cannot take logarithm of {what}");
    Error::new(sqlstate::INVALID_ARGUMENT_FOR_LOGARITHM, message)
}
