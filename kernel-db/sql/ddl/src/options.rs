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
        volatility: match create.behavior {
            Some(FunctionBehavior::Immutable) => Volatility::Immutable,
            Some(FunctionBehavior::Stable) => Volatility::Stable,
            Some(FunctionBehavior::Volatile) | None => Volatility::Volatile,
        },
        parallel: match create.parallel {
            Some(FunctionParallel::Safe) => Parallel::Safe,
            Some(FunctionParallel::Restricted) => Parallel::Restricted,
            Some(FunctionParallel::Unsafe) | None => Parallel::Unsafe,
        },
        security_definer: create.security == Some(ast::FunctionSecurity::Definer),
        ..FunctionOptions::default()
    };
    for param in &create.set_params {
        match &param.value {
            FunctionSetValue::Values(value) if is_cost(&param.name) => {
                options.cost = Some(positive("COST", value)?)
            }
            _ if is_rows(&param.name) && !returns_set => {
                let message = "ROWS is not applicable when function does not return a set";
                return Err(Error::invalid_parameter(message));
            }
            FunctionSetValue::Values(value) if is_rows(&param.name) => {
                options.rows = Some(positive("ROWS", value)?)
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

fn positive(option: &str, values: &[ast::Expr]) -> Result<f64> {
    let number = values.first().and_then(|e| e.to_string().parse().ok());
    let number = number.filter(|n: &f64| *n > 0.0 && n.is_finite());
    number.ok_or_else(|| Error::invalid_parameter(format!("{option} must be positive")))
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
