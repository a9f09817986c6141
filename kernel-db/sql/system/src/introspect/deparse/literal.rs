//! Constants.

use sqlparser::ast::{self, Expr};

use super::super::reg;
use super::Printer;
use kernel_sql_types::{DataType, Value, text};

/// The contents of a string literal.
pub(super) fn string(e: &Expr) -> Option<&str> {
    let Expr::Value(literal) = e else { return None };
    match &literal.value {
        ast::Value::SingleQuotedString(text) | ast::Value::EscapedStringLiteral(text) => Some(text),
        ast::Value::DollarQuotedString(quoted) => Some(&quoted.value),
        _ => None,
    }
}

/// A bit string literal in the type's input form.
pub(super) fn bits(e: &Expr) -> Option<String> {
    let Expr::Value(literal) = e else { return None };
    match &literal.value {
        ast::Value::SingleQuotedByteStringLiteral(digits) => Some(format!("b{digits}")),
        ast::Value::HexStringLiteral(digits) => Some(format!("x{digits}")),
        _ => None,
    }
}

pub(super) fn is_untyped(e: &Expr) -> bool {
    string(e).is_some() || matches!(e, Expr::Value(literal) if literal.value == ast::Value::Null)
}

/// The digits of a numeric literal, with its sign.
pub(super) fn number(e: &Expr) -> Option<String> {
    match e {
        Expr::Value(literal) => match &literal.value {
            ast::Value::Number(digits, _) => Some(digits.to_string()),
            _ => None,
        },
        Expr::UnaryOp {
            op: ast::UnaryOperator::Minus,
            expr,
        } => Some(format!(
            "-{}",
            number(expr).filter(|n| !n.starts_with('-'))?
        )),
        _ => None,
    }
}

impl Printer<'_> {
    /// A numeric literal has the narrowest of the types integer, bigint and numeric.
    pub(super) fn number(&self, digits: &str) -> String {
        let data_type = match digits.parse::<i64>() {
            Ok(n) if i32::try_from(n).is_ok() => DataType::Int4,
            Ok(_) => DataType::Int8,
            Err(_) => DataType::Numeric,
        };
        self.constant(Some(digits), data_type, None)
    }

    /// A literal, or NULL, as a constant of a type. Its text is the type's output form.
    pub(super) fn constant(
        &self,
        literal: Option<&str>,
        data_type: DataType,
        modifier: Option<u32>,
    ) -> String {
        let type_name = reg::type_name_with(self.catalog, data_type, modifier);
        let Some(literal) = literal else {
            return format!("NULL::{type_name}");
        };
        let value = match data_type.is_reg() {
            true => reg::cast(self.catalog, &Value::from(literal), data_type),
            false => text::from_text(literal, data_type),
        };
        let output = value.as_ref().ok().and_then(text::to_text);
        let output = output.as_deref().unwrap_or(literal);
        let is_unsigned = output.starts_with(|c: char| c.is_ascii_digit());
        match (data_type, value) {
            (DataType::Bool, Ok(Value::Bool(truth))) => truth.to_string(),
            (DataType::Int4, Ok(_)) if is_unsigned => output.to_string(),
            (DataType::Numeric, Ok(_)) if is_unsigned && output.contains('.') => match modifier {
                None => output.to_string(),
                Some(_) => format!("{output}::{type_name}"),
            },
            _ => format!("'{}'::{type_name}", output.replace('\'', "''")),
        }
    }
}
