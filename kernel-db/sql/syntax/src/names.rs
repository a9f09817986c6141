//! Identifiers and qualified names, as PostgreSQL reads them.

use sqlparser::ast::{self, BinaryOperator};
use sqlparser::tokenizer::Span;

use kernel_base::error::{Error, Result};

/// An identifier as PostgreSQL reads it: lower case unless quoted.
pub fn ident(ident: &ast::Ident) -> String {
    if ident.quote_style.is_some() {
        ident.value.clone()
    } else {
        ident.value.to_lowercase()
    }
}

/// Schema, if given, and name.
pub fn object_name(name: &ast::ObjectName) -> Result<(Option<String>, String)> {
    let mut parts = Vec::with_capacity(2);
    for part in &name.0 {
        match part {
            ast::ObjectNamePart::Identifier(i) => parts.push(ident(i)),
            ast::ObjectNamePart::Function(_) => {
                return Err(Error::syntax(format!("invalid name {name}")));
            }
        }
    }
    let last = parts
        .pop()
        .ok_or_else(|| Error::syntax("a name is missing"))?;
    let schema = parts.pop();
    Ok((schema, last))
}

/// The schema, if given, and the name of the table that SELECT INTO creates.
pub fn into_name(into: &ast::SelectInto) -> Result<(Option<String>, String)> {
    let parts = match into.targets.as_slice() {
        [ast::Expr::Identifier(name)] => vec![name.clone()],
        [ast::Expr::CompoundIdentifier(parts)] => parts.clone(),
        _ => return Err(Error::syntax("SELECT INTO takes the name of one table")),
    };
    object_name(&parts.into())
}

/// Span of a name's last part.
pub fn name_span(name: &ast::ObjectName) -> Span {
    match name.0.first() {
        Some(ast::ObjectNamePart::Identifier(i)) => i.span,
        _ => Span::empty(),
    }
}

/// `OPERATOR(pg_catalog.~)`.
pub fn named_operator(path: &[String]) -> Result<BinaryOperator> {
    let unknown = || {
        Error::new(
            sqlstate::UNDEFINED_FUNCTION,
            format!("operator does not exist: {}", path.join(".")),
        )
    };
    let name = match path {
        [schema, name] if schema == "pg_catalog" => name,
        [name] => name,
        _ => return Err(unknown()),
    };
    Ok(match name.as_str() {
        "=" => BinaryOperator::Eq,
        "<>" | "!=" => BinaryOperator::NotEq,
        "<" => BinaryOperator::Lt,
        "<=" => BinaryOperator::LtEq,
        ">" => BinaryOperator::Gt,
        ">=" => BinaryOperator::GtEq,
        "~" => BinaryOperator::PGRegexMatch,
        "!~" => BinaryOperator::PGRegexNotMatch,
        "~*" => BinaryOperator::PGRegexIMatch,
        "!~*" => BinaryOperator::PGRegexNotIMatch,
        "~~" => BinaryOperator::PGLikeMatch,
        "!~~" => BinaryOperator::PGNotLikeMatch,
        "~~*" => BinaryOperator::PGILikeMatch,
        "!~~*" => BinaryOperator::PGNotILikeMatch,
        "||" => BinaryOperator::StringConcat,
        "+" => BinaryOperator::Plus,
        "-" => BinaryOperator::Minus,
        other => BinaryOperator::Custom(other.to_string()),
    })
}
