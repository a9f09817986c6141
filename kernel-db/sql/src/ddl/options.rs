//! Reads the options of CREATE FUNCTION from the syntax tree.

use sqlparser::ast::{self, FunctionBehavior, FunctionParallel, FunctionSetValue};

use crate::bind::{COST, ROWS, ident, object_name};
use crate::catalog::{FunctionOptions, Parallel};
use crate::functions::Volatility;
use kernel_base::error::{Error, Result};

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
        match (object_name(&param.name)?.1.as_str(), &param.value) {
            (COST, FunctionSetValue::Values(value)) => {
                options.cost = Some(positive("COST", value)?)
            }
            (ROWS, _) if !returns_set => {
                let message = "ROWS is not applicable when function does not return a set";
                return Err(Error::new("22023", message));
            }
            (ROWS, FunctionSetValue::Values(value)) => {
                options.rows = Some(positive("ROWS", value)?)
            }
            (_, FunctionSetValue::Values(values)) => {
                let values: Vec<String> = values.iter().map(literal).collect();
                let setting = format!("{} TO {}", param.name, values.join(", "));
                options.settings.push(setting);
            }
            (_, FunctionSetValue::FromCurrent) => {
                options
                    .settings
                    .push(format!("{} FROM CURRENT", param.name));
            }
            (_, FunctionSetValue::Default) => {}
        }
    }
    Ok(options)
}

fn positive(option: &str, values: &[ast::Expr]) -> Result<f64> {
    let number = values.first().and_then(|e| e.to_string().parse().ok());
    let number = number.filter(|n: &f64| *n > 0.0 && n.is_finite());
    number.ok_or_else(|| Error::new("22023", format!("{option} must be positive")))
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
    format!("'{}'", text.replace('\'', "''"))
}
