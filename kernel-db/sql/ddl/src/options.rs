//! Reads the options of CREATE FUNCTION from the syntax tree.

use sqlparser::ast::{self, FunctionBehavior, FunctionParallel, FunctionSetValue};

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{FunctionOptions, Parallel};
use kernel_sql_engine::functions::Volatility;
use kernel_sql_syntax::clauses::{is_cost, is_rows};
use kernel_sql_syntax::ident;
use kernel_sql_types::quote::plain_literal;

/// The options without the owner, which the statement does not name.
pub(super) fn function_options(
    create: &ast::CreateFunction,
    returns_set: bool,
) -> Result<FunctionOptions> {
    let mut options = FunctionOptions {
        volatility: create.behavior.as_ref().map(volatility).unwrap_or_default(),
        parallel: create.parallel.as_ref().map(parallel).unwrap_or_default(),
        security_definer: create.security == Some(ast::FunctionSecurity::Definer),
        ..FunctionOptions::default()
    };
    for param in &create.set_params {
        match &param.value {
            FunctionSetValue::Values(value) if is_cost(&param.name) => {
                options.cost = Some(positive("COST", number(value))?)
            }
            _ if is_rows(&param.name) && !returns_set => return Err(no_set()),
            FunctionSetValue::Values(value) if is_rows(&param.name) => {
                options.rows = Some(positive("ROWS", number(value))?)
            }
            FunctionSetValue::Values(values) => {
                let values: Vec<String> = values.iter().map(literal).collect();
                let setting = format!("{} TO {}", param.name, values.join(", "));
                options.settings.push(setting);
            }
            FunctionSetValue::FromCurrent => {
                options
                    .settings
                    .push(format!("{} FROM CURRENT", param.name));
            }
            FunctionSetValue::Default => {}
        }
    }
    Ok(options)
}

pub(super) fn volatility(given: &FunctionBehavior) -> Volatility {
    match given {
        FunctionBehavior::Immutable => Volatility::Immutable,
        FunctionBehavior::Stable => Volatility::Stable,
        FunctionBehavior::Volatile => Volatility::Volatile,
    }
}

pub(super) fn parallel(given: &FunctionParallel) -> Parallel {
    match given {
        FunctionParallel::Safe => Parallel::Safe,
        FunctionParallel::Restricted => Parallel::Restricted,
        FunctionParallel::Unsafe => Parallel::Unsafe,
    }
}

pub(super) fn no_set() -> Error {
    Error::invalid_parameter("ROWS is not applicable when function does not return a set")
}

fn number(values: &[ast::Expr]) -> f64 {
    let number = values.first().and_then(|e| e.to_string().parse().ok());
    number.unwrap_or_default()
}

pub(super) fn positive(option: &str, number: f64) -> Result<f64> {
    if number > 0.0 && number.is_finite() {
        return Ok(number);
    }
    Err(Error::invalid_parameter(format!(
        "{option} must be positive"
    )))
}

/// A setting's value as a string literal.
fn literal(value: &ast::Expr) -> String {
    let text = match value {
        ast::Expr::Identifier(name) => ident(name),
        ast::Expr::Value(v) => v
            .value
            .clone()
            .into_string()
            .unwrap_or_else(|| v.to_string()),
        other => other.to_string(),
    };
    plain_literal(&text)
}
