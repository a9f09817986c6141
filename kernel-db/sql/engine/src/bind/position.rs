//! Positions for errors that arise where the syntax tree is not at hand: of literals, type names
//! and operators.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Spanned, Visit};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::rows::unnested;
use kernel_base::error::Error;
use kernel_sql_syntax::{name_span, object_name, parser, walk};

impl Binder<'_> {
    /// Gives an error that arose in `e` the position of its literal, type or operator.
    pub(super) fn at_expression(&self, error: Error, e: &ast::Expr) -> Error {
        use ast::Expr as E;
        let error = self.at_quoted(error, e);
        if error.position().is_some() || error.sqlstate() != sqlstate::UNDEFINED_FUNCTION {
            return error;
        }
        let (word, negated, right) = match unnested(e) {
            E::Like {
                negated, pattern, ..
            } => ("like".to_string(), *negated, &**pattern),
            E::ILike {
                negated, pattern, ..
            } => ("ilike".to_string(), *negated, &**pattern),
            E::Between { negated, low, .. } => ("between".to_string(), *negated, &**low),
            E::In {
                negated,
                target: ast::InTarget::List(list),
                ..
            } if !list.is_empty() => ("in".to_string(), *negated, &list[0]),
            E::AnyOp {
                compare_op, right, ..
            }
            | E::AllOp {
                compare_op, right, ..
            } => (compare_op.to_string(), false, &**right),
            E::UnaryOp { op, expr } => (op.to_string(), false, &**expr),
            other => return self.at(error, start_of(other)),
        };
        self.at_operator(error, if negated { "not" } else { &word }, right)
    }

    /// Points at the string literal or the type name in `node` that the error's message quotes.
    pub(super) fn at_quoted(&self, error: Error, node: &impl Visit) -> Error {
        let Some(text) = self.text else { return error };
        let is_literal = error.sqlstate().starts_with("22");
        if !is_literal
            && (error.sqlstate() != sqlstate::UNDEFINED_OBJECT || error.position().is_some())
        {
            return error;
        }
        let pointed = error
            .position()
            .and_then(|at| text.chars().nth(at as usize - 1));
        if pointed == Some('\'') {
            return error;
        }
        let quoted = |name: &str| error.message().contains(&format!("\"{name}\""));
        let mut literals = Vec::new();
        let found = walk::expressions(node, |e| {
            let span = match e {
                ast::Expr::Value(value) if is_literal => {
                    let string = value.value.clone().into_string();
                    literals.extend(string.as_ref().map(|_| value.span));
                    string.filter(|string| quoted(string)).map(|_| value.span)
                }
                ast::Expr::Cast { data_type, .. } if !is_literal => type_span(data_type, &quoted),
                _ => None,
            };
            span.map_or(ControlFlow::Continue(()), ControlFlow::Break)
        });
        // The messages of JSON do not quote their input.
        let only = (literals.len() == 1
            && error.sqlstate() == sqlstate::INVALID_TEXT_REPRESENTATION)
            .then(|| literals[0]);
        match found.break_value().or(only) {
            Some(span) if span.start.line > 0 => error.moved(parser::position(text, span.start)),
            _ => error,
        }
    }

    /// Points at the operator or lower-case keyword `symbol`, which stands before the operand `right`.
    pub(super) fn at_operator(&self, error: Error, symbol: &str, right: &ast::Expr) -> Error {
        let operand = start_of(right);
        let Some(text) = self.text.filter(|_| operand.start.line > 0) else {
            return error;
        };
        if error.sqlstate().starts_with("22") {
            return error;
        }
        let before = text[..parser::byte_offset(text, operand.start)].to_ascii_lowercase();
        let other_spelling = before.rfind("!=").filter(|_| symbol == "<>");
        match before.rfind(symbol).max(other_spelling) {
            Some(at) => error.at(u32::try_from(before[..at].chars().count() + 1).unwrap_or(1)),
            None => self.at(error, operand),
        }
    }
}

/// The span of the leftmost part of an expression that has one.
pub(super) fn start_of(mut e: &ast::Expr) -> Span {
    loop {
        e = match e {
            ast::Expr::BinaryOp { left, .. } => left,
            ast::Expr::Nested(inner)
            | ast::Expr::Cast { expr: inner, .. }
            | ast::Expr::UnaryOp { expr: inner, .. } => inner,
            other => return other.span(),
        };
    }
}

fn type_span(data_type: &ast::DataType, quoted: &dyn Fn(&str) -> bool) -> Option<Span> {
    match data_type {
        ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(element, _)) => {
            type_span(element, &|name| {
                quoted(name) || quoted(&format!("{name}[]"))
            })
        }
        ast::DataType::Custom(name, _) => {
            let (_, plain) = object_name(name).ok()?;
            (quoted(&plain) || quoted(&name.to_string())).then(|| name_span(name))
        }
        _ => None,
    }
}
