//! Syntax of its own for matching and editing text: SIMILAR TO, `LIKE ANY`, SUBSTRING and OVERLAY.

use sqlparser::ast::{self, BinaryOperator};

use crate::bind::array::all_argument;
use crate::bind::coerce::no_operator;
use crate::bind::expr::escape_value;
use crate::bind::rows::unnested;
use crate::bind::{Binder, Typed};
use crate::cast::CastContext;
use crate::plan::Expr;
use crate::{DataType, Value, functions};
use kernel_base::error::{Error, Result};

const PATTERN_OPERATORS: [&str; 8] = ["~~", "~~*", "!~~", "!~~*", "~", "~*", "!~", "!~*"];

impl Binder<'_> {
    /// Binds the expression if it is one of this file's forms.
    pub(super) fn pattern_form(&mut self, e: &ast::Expr) -> Result<Option<Typed>> {
        use ast::Expr as E;
        let bound = match e {
            E::SimilarTo {
                negated,
                expr,
                pattern,
                escape_char,
            } => {
                let text = self.expr(expr)?;
                let mut args = vec![self.expr(pattern)?];
                let escape = escape_value(escape_char.as_deref())?;
                args.extend(escape.map(|c| self.literal(c)).transpose()?);
                let regex = self.builtin("similar_to_escape", args)?;
                let op = match negated {
                    true => BinaryOperator::PGRegexNotMatch,
                    false => BinaryOperator::PGRegexMatch,
                };
                self.operator(&op, text, regex)?
            }
            E::Like {
                negated,
                any,
                expr,
                pattern,
                escape_char: None,
            }
            | E::ILike {
                negated,
                any,
                expr,
                pattern,
                escape_char: None,
            } => {
                let (patterns, all) = match (any, all_argument(pattern)) {
                    (true, _) => (pattern.as_ref(), false),
                    (false, Some(patterns)) => (patterns, true),
                    (false, None) => return Ok(None),
                };
                let index = 2 * usize::from(*negated) + usize::from(matches!(e, E::ILike { .. }));
                self.match_each(expr, PATTERN_OPERATORS[index], patterns, all)?
            }
            E::Overlay {
                expr,
                overlay_what,
                overlay_from,
                overlay_for,
            } => {
                let parts = [expr, overlay_what, overlay_from]
                    .into_iter()
                    .chain(overlay_for);
                let args = parts.map(|part| self.expr(part)).collect::<Result<_>>()?;
                self.builtin("overlay", args)?
            }
            E::Substring {
                expr,
                substring_from,
                substring_for,
                shorthand,
                ..
            } => {
                let (from, length) = (substring_from.as_deref(), substring_for.as_deref());
                let args = self.substring_arguments(expr, from, length)?;
                self.builtin(if *shorthand { "substr" } else { "substring" }, args)?
            }
            _ => return Ok(None),
        };
        Ok(Some(bound))
    }

    fn substring_arguments(
        &mut self,
        text: &ast::Expr,
        from: Option<&ast::Expr>,
        length: Option<&ast::Expr>,
    ) -> Result<Vec<Typed>> {
        let mut args = vec![self.expr(text)?];
        args.push(match from {
            Some(from) => self.expr(from)?,
            None => Typed::new(Expr::Const(Value::Int4(1)), DataType::Int4),
        });
        args.extend(length.map(|length| self.expr(length)).transpose()?);
        Ok(args)
    }

    /// ANY and ALL for the other boolean operators, such as `address << ANY (networks)`.
    fn apply_each(
        &mut self,
        left: &ast::Expr,
        symbol: &str,
        list: &ast::Expr,
        all: bool,
    ) -> Result<Typed> {
        let refusal = || Error::unsupported(format!("{symbol} ANY"));
        let left = self.expr(left)?;
        let list = match unnested(list) {
            ast::Expr::Subquery(query) => self.array_subquery(query)?,
            other => self.expr(other)?,
        };
        let operator = self
            .operator_function(
                &BinaryOperator::Custom(symbol.into()),
                left.data_type,
                list.data_type.scalar(),
            )
            .map_err(|_| refusal())?;
        let each = functions::split::apply_each(&operator).ok_or_else(refusal)?;
        let left = self.coerce(left, each.args[0], CastContext::Implicit)?;
        let list = self.coerce(list, each.args[1], CastContext::Implicit)?;
        let (left, list) = left.zip(list).ok_or_else(refusal)?;
        let args = vec![
            left,
            list,
            Expr::Const(symbol.into()),
            Expr::Const(all.into()),
        ];
        Ok(Typed::new(Expr::call(each, args), DataType::Bool))
    }

    /// `text op ANY (patterns)` or, with `all`, `text op ALL (patterns)`.
    pub(in crate::bind) fn match_each(
        &mut self,
        text: &ast::Expr,
        symbol: &str,
        patterns: &ast::Expr,
        all: bool,
    ) -> Result<Typed> {
        if !PATTERN_OPERATORS.contains(&symbol) {
            return self.apply_each(text, symbol, patterns, all);
        }
        if !symbol.contains("~~") {
            crate::catalog::Flag::REMATCHED.note();
        }
        let text = self.expr(text)?;
        let patterns = match unnested(patterns) {
            ast::Expr::Subquery(query) => self.array_subquery(query)?,
            other => self.expr(other)?,
        };
        let missing = no_operator(symbol, text.data_type, patterns.data_type.scalar());
        let symbol = [self.letter_mode(text.data_type).mark(), symbol].concat();
        let text = match text.data_type {
            // Patterns see the padding.
            DataType::Bpchar => Some(text.expr),
            _ => self.coerce(text, DataType::Text, CastContext::Implicit)?,
        };
        let patterns = self.coerce(patterns, DataType::Text.array_of(), CastContext::Implicit)?;
        let (text, patterns) = text.zip(patterns).ok_or(missing)?;
        let args = vec![
            text,
            patterns,
            Expr::Const(symbol.into()),
            Expr::Const(all.into()),
        ];
        Ok(Typed::new(
            Expr::call(functions::match_each(), args),
            DataType::Bool,
        ))
    }
}
