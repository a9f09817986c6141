//! Expressions.

use sqlparser::ast::{self, BinaryOperator, UnaryOperator};

use super::array::all_argument;
use super::coerce::{no_operator, parameter};
use super::inline::is_plain;
use super::rows::row_fields;
use super::stored_names::without_current_name;
use super::{Binder, Typed};
use crate::cast::{self, CastContext};
use crate::plan::{CompareOp, Expr};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::no_parameter;
use kernel_sql_types::letters::{Collation, Mode};

/// The literal or parameter after ESCAPE. 0A000 for another expression.
pub(super) fn escape_value(escape: Option<&ast::Expr>) -> Result<Option<&ast::ValueWithSpan>> {
    match escape {
        None => Ok(None),
        Some(ast::Expr::Value(value)) => Ok(Some(value)),
        Some(_) => Err(Error::unsupported("a computed ESCAPE")),
    }
}

impl Binder<'_> {
    pub(super) fn expr(&mut self, e: &ast::Expr) -> Result<Typed> {
        let bound = self.nested(|binder| {
            binder.with_collation(|binder| binder.expr_inner(super::rows::unnested(e)))
        });
        if bound
            .as_ref()
            .is_ok_and(|bound| bound.data_type.scalar().is_reg())
        {
            crate::catalog::Flag::DESCRIBES.note();
        }
        bound.map_err(|error| self.at_expression(error, e))
    }

    fn collate(&mut self, expr: &ast::Expr, collation: &ast::ObjectName) -> Result<Typed> {
        let name = collation.to_string().to_lowercase();
        match name.trim_start_matches("pg_catalog.").trim_matches('"') {
            "c" | "posix" => self
                .expr(expr)
                .inspect(|_| self.collation = Collation::ExplicitC),
            "default" => self
                .expr(expr)
                .inspect(|_| self.collation = Collation::ExplicitDefault),
            _ => Err(Error::unsupported(format!("collation {collation}"))
                .hint("text sorts as COLLATE \"C\"")),
        }
    }

    fn expr_inner(&mut self, e: &ast::Expr) -> Result<Typed> {
        use ast::Expr as E;
        match e {
            E::Identifier(id) => self.name(id),
            E::CompoundIdentifier(parts) => self.qualified_name(parts),
            E::QualifiedWildcard(name, _) => {
                let record = kernel_sql_syntax::object_name(name)?.1;
                self.whole_row(&record)?
                    .map_or_else(|| self.name(&ast::Ident::with_quote('"', record)), Ok)
            }
            E::Value(value) => self.literal(value),
            E::BinaryOp { left, op, right } => self.binary(left, op, right),
            E::UnaryOp { op, expr } => self.unary(*op, expr),
            E::Cast {
                kind: ast::CastKind::Cast | ast::CastKind::DoubleColon,
                expr,
                data_type,
                ..
            } => self.cast(expr, data_type),
            E::TypedString(typed) => self.typed_literal(typed),
            E::Interval(interval) => self.interval_literal(interval),
            E::Case {
                operand,
                conditions,
                else_result,
                ..
            } => self.without_set_call(|b| {
                b.case(operand.as_deref(), conditions, else_result.as_deref())
            }),
            E::Exists { subquery, negated } => self.exists(subquery, *negated),
            E::Subquery(query) => self.scalar_subquery(query),
            E::Function(call) => self.function(call),
            E::Tuple(list) => self.row(list.iter()),
            E::Array(list) => self.array(&list.elem),
            E::CompoundFieldAccess { root, access_chain } => match access_chain.as_slice() {
                [ast::AccessExpr::Dot(E::Identifier(field))] => self.field(root, field),
                chain => self.subscript(root, chain),
            },
            E::AnyOp {
                left,
                compare_op,
                right,
                ..
            } => self.quantified(left, compare_op, right, false),
            E::AllOp {
                left,
                compare_op,
                right,
            } => self.quantified(left, compare_op, right, true),
            E::Collate { expr, collation } => self.collate(expr, collation),
            other => self.predicate(other),
        }
    }

    fn predicate(&mut self, e: &ast::Expr) -> Result<Typed> {
        use ast::Expr as E;
        match e {
            E::IsNull(x) => self.is_null(x, false),
            E::IsNotNull(x) => self.is_null(x, true),
            E::IsUnknown(x) => self.is_unknown(x, false),
            E::IsNotUnknown(x) => self.is_unknown(x, true),
            E::IsTrue(x) => self.is_bool(x, true, false),
            E::IsNotTrue(x) => self.is_bool(x, true, true),
            E::IsFalse(x) => self.is_bool(x, false, false),
            E::IsNotFalse(x) => self.is_bool(x, false, true),
            E::IsDistinctFrom(l, r) => self.distinct_from(l, r, false),
            E::IsNotDistinctFrom(l, r) => self.distinct_from(l, r, true),
            E::In {
                expr,
                target: ast::InTarget::List(list),
                global: false,
                negated,
            } => self.in_list(expr, list, *negated),
            E::In {
                expr,
                target: ast::InTarget::Subquery(subquery),
                global: false,
                negated,
            } => self.in_subquery(expr, subquery, *negated),
            E::Between {
                expr,
                negated,
                low,
                high,
            } => self.between(expr, *negated, low, high),
            E::Like { pattern, .. } | E::ILike { pattern, .. }
                if all_argument(pattern).is_some() =>
            {
                self.special_form(e)
            }
            E::Like {
                negated,
                any: false,
                expr,
                pattern,
                escape_char,
            } => self.like(
                expr,
                pattern,
                escape_value(escape_char.as_deref())?,
                false,
                *negated,
            ),
            E::ILike {
                negated,
                any: false,
                expr,
                pattern,
                escape_char,
            } => self.like(
                expr,
                pattern,
                escape_value(escape_char.as_deref())?,
                true,
                *negated,
            ),
            other => self.special_form(other),
        }
    }

    pub(super) fn literal(&mut self, v: &ast::ValueWithSpan) -> Result<Typed> {
        use ast::Value as V;
        let mut unknown = |text: &str| {
            let literal = self.string_literal(text, v.span.start);
            Typed::new(Expr::Const(literal), DataType::Unknown)
        };
        Ok(match &v.value {
            V::Number(digits, _) => number(digits).map_err(|e| self.at(e, v.span))?,
            V::SingleQuotedString(s) | V::EscapedStringLiteral(s) | V::UnicodeStringLiteral(s) => {
                unknown(s)
            }
            V::DollarQuotedString(s) => unknown(&s.value),
            V::SingleQuotedByteStringLiteral(digits) => {
                bits('b', digits).map_err(|e| self.at(e, v.span))?
            }
            V::HexStringLiteral(digits) => bits('x', digits).map_err(|e| self.at(e, v.span))?,
            V::Boolean(b) => Typed::new(Expr::Const(Value::Bool(*b)), DataType::Bool),
            V::Null => Typed::new(Expr::Const(Value::Null), DataType::Unknown),
            V::Placeholder(name) => self.placeholder(name).map_err(|e| self.at(e, v.span))?,
            other => return Err(self.at(Error::unsupported(format!("literal {other}")), v.span)),
        })
    }

    fn placeholder(&mut self, name: &str) -> Result<Typed> {
        let number = name
            .strip_prefix('$')
            .and_then(|n| n.parse::<usize>().ok())
            .filter(|n| (1..=65_535).contains(n));
        let Some(number) = number else {
            return Err(no_parameter(name));
        };
        while self.growable && self.positional.len() < number {
            self.positional.push(self.params.len());
            self.params.push(None);
        }
        let Some(&slot) = self.positional.get(number - 1) else {
            return Err(no_parameter(name));
        };
        let data_type = self
            .params
            .get(slot)
            .copied()
            .flatten()
            .unwrap_or(DataType::Unknown);
        let expr = match self.fixed.iter().find(|(own, _)| *own == slot) {
            Some((_, value)) if !data_type.needs_catalog() => Expr::Const(value.clone()),
            _ => parameter(slot, data_type),
        };
        Ok(Typed::new(expr, data_type))
    }

    fn binary(
        &mut self,
        left: &ast::Expr,
        op: &BinaryOperator,
        right: &ast::Expr,
    ) -> Result<Typed> {
        let named;
        let op = match op {
            BinaryOperator::PGCustomBinaryOperator(path) => {
                named = self.named_operator(path)?;
                &named
            }
            op => op,
        };
        if matches!(op, BinaryOperator::And | BinaryOperator::Or) {
            return self.connected(left, op, right);
        }
        if *op == BinaryOperator::Overlaps {
            return self.overlaps(left, right);
        }
        if let Some(op) = compare_op(op) {
            let compared = self.comparison(op, left, right)?;
            return Ok(Typed::new(compared, DataType::Bool));
        }
        let (l, r) = (self.expr(left)?, self.expr(right)?);
        match op {
            BinaryOperator::PGLikeMatch => self.like_bound(l, r, None, false, false),
            BinaryOperator::PGNotLikeMatch => self.like_bound(l, r, None, false, true),
            BinaryOperator::PGILikeMatch => self.like_bound(l, r, None, true, false),
            BinaryOperator::PGNotILikeMatch => self.like_bound(l, r, None, true, true),
            _ => {
                let made = self.operator(op, l, r);
                made.map_err(|e| self.at_operator(e, &op.to_string(), right))
            }
        }
    }

    /// `left op right`.
    pub(super) fn comparison(
        &mut self,
        op: CompareOp,
        left: &ast::Expr,
        right: &ast::Expr,
    ) -> Result<Expr> {
        if let Some(compared) = self.row_comparison(op, left, right)? {
            return Ok(compared);
        }
        let (l, r) = (self.expr(left)?, self.expr(right)?);
        let compared = self.compare(op, l, r);
        compared.map_err(|e| self.at_operator(e, op.symbol(), right))
    }

    /// A chain of ANDs, or of ORs, of any length: it is one level deep.
    fn connected(
        &mut self,
        mut left: &ast::Expr,
        op: &BinaryOperator,
        right: &ast::Expr,
    ) -> Result<Typed> {
        let mut operands = vec![right];
        while let ast::Expr::BinaryOp {
            left: first,
            op: same,
            right: next,
        } = left
            && same == op
        {
            operands.push(next);
            left = first;
        }
        operands.push(left);
        let and = *op == BinaryOperator::And;
        let what = if and { "AND" } else { "OR" };
        let mut list = Vec::with_capacity(operands.len());
        for operand in operands.into_iter().rev() {
            let bound = self.expr(operand)?;
            match self.condition(bound, what)? {
                Expr::And(inner) if and => list.extend(inner),
                Expr::Or(inner) if !and => list.extend(inner),
                other => list.push(other),
            }
        }
        let expr = if and { Expr::And(list) } else { Expr::Or(list) };
        Ok(Typed::new(expr, DataType::Bool))
    }

    fn unary(&mut self, op: UnaryOperator, inner: &ast::Expr) -> Result<Typed> {
        if let (UnaryOperator::Minus, ast::Expr::Value(literal)) = (op, inner)
            && let ast::Value::Number(digits, _) = &literal.value
        {
            return number(&format!("-{digits}")).map_err(|e| self.at(e, literal.span));
        }
        let bound = self.expr(inner)?;
        if op != UnaryOperator::Not {
            return self.unary_operator(op, bound);
        }
        let expr = self.condition(bound, "NOT")?;
        Ok(Typed::new(Expr::Not(Box::new(expr)), DataType::Bool))
    }

    fn is_null(&mut self, x: &ast::Expr, negated: bool) -> Result<Typed> {
        let bound = self.expr(x)?;
        let bound = self.settle(bound)?;
        if bound.data_type.is_composite() {
            let args = vec![bound.expr, Expr::Const(negated.into())];
            return Ok(Typed::new(
                Expr::call(crate::functions::records::row_is_null(), args),
                DataType::Bool,
            ));
        }
        Ok(Typed::new(
            Expr::IsNull {
                expr: Box::new(without_current_name(bound.expr)),
                negated,
            },
            DataType::Bool,
        ))
    }

    fn is_unknown(&mut self, x: &ast::Expr, negated: bool) -> Result<Typed> {
        let bound = self.expr(x)?;
        let expr = Box::new(self.condition(bound, "IS UNKNOWN")?);
        Ok(Typed::new(Expr::IsNull { expr, negated }, DataType::Bool))
    }

    fn is_bool(&mut self, x: &ast::Expr, want: bool, negated: bool) -> Result<Typed> {
        let bound = self.expr(x)?;
        let expr = Box::new(self.condition(bound, if want { "IS TRUE" } else { "IS FALSE" })?);
        Ok(Typed::new(
            Expr::IsBool {
                expr,
                want,
                negated,
            },
            DataType::Bool,
        ))
    }

    fn distinct_from(&mut self, l: &ast::Expr, r: &ast::Expr, negated: bool) -> Result<Typed> {
        if let (Some(l), Some(r)) = (row_fields(l), row_fields(r)) {
            return self.rows_distinct(&l, &r, negated);
        }
        let (l, r) = (self.expr(l)?, self.expr(r)?);
        let (left, right) = self.comparable("IS DISTINCT FROM", l, r)?;
        let expr = Expr::Distinct {
            left: Box::new(left),
            right: Box::new(right),
            negated,
        };
        Ok(Typed::new(expr, DataType::Bool))
    }

    fn like(
        &mut self,
        x: &ast::Expr,
        pattern: &ast::Expr,
        escape: Option<&ast::ValueWithSpan>,
        insensitive: bool,
        negated: bool,
    ) -> Result<Typed> {
        let x = self.expr(x)?;
        let mut pattern = self.expr(pattern)?;
        let escape = match escape.map(|given| (given, &given.value)) {
            None => Some('\\'),
            Some((_, ast::Value::SingleQuotedString(s))) => {
                let mut chars = s.chars();
                match (chars.next(), chars.next()) {
                    (first, None) => first,
                    _ => {
                        return Err(Error::new(
                            sqlstate::INVALID_ESCAPE_SEQUENCE,
                            "invalid escape string",
                        )
                        .hint("Escape string must be empty or one character."));
                    }
                }
            }
            Some((given, _)) => {
                let escape = self.expr(&ast::Expr::Value(given.clone()))?;
                pattern = self.builtin("like_escape", vec![pattern, escape])?;
                Some('\\')
            }
        };
        self.like_bound(x, pattern, Some(escape), insensitive, negated)
    }

    fn like_bound(
        &mut self,
        x: Typed,
        pattern: Typed,
        escape: Option<Option<char>>,
        insensitive: bool,
        negated: bool,
    ) -> Result<Typed> {
        let symbol = match (insensitive, negated) {
            (false, false) => "~~",
            (false, true) => "!~~",
            (true, false) => "~~*",
            (true, true) => "!~~*",
        };
        let (l, r) = (x.data_type, pattern.data_type);
        if l == DataType::Bytea {
            return Err(Error::unsupported("LIKE for bytea").hint("use position or substring"));
        }
        for side in [l, r] {
            if !cast::can_cast(side, DataType::Text, CastContext::Implicit) {
                return Err(no_operator(symbol, l, r));
            }
        }
        let l = if (l, r) == (DataType::Unknown, DataType::Citext) {
            r
        } else {
            l
        };
        let insensitive = insensitive || l == DataType::Citext;
        let x = if l == DataType::Citext {
            self.assign(x, DataType::Text, None)?
        } else {
            self.settle(x)?.expr
        };
        let pattern = self.marked(
            pattern,
            if insensitive {
                self.letter_mode(l)
            } else {
                Mode::Ascii
            },
        )?;
        let escape = escape.unwrap_or(Some('\\'));
        let expr = Expr::Like {
            expr: Box::new(x),
            pattern: Box::new(pattern),
            escape,
            insensitive,
            negated,
        };
        Ok(Typed::new(expr, DataType::Bool))
    }

    fn case(
        &mut self,
        operand: Option<&ast::Expr>,
        conditions: &[ast::CaseWhen],
        otherwise: Option<&ast::Expr>,
    ) -> Result<Typed> {
        let mut whens = Vec::with_capacity(conditions.len());
        let mut results = Vec::with_capacity(conditions.len() + 1);
        let mut operand = operand.map(|e| self.apart(|b| b.expr(e)).0).transpose()?;
        let once = operand.as_mut().filter(|o| !is_plain(&o.expr));
        let once = once.map(|o| std::mem::replace(&mut o.expr, Expr::Operand));
        for when in conditions {
            let condition = self.apart(|b| b.expr(&when.condition)).0?;
            whens.push(match &operand {
                None => self.condition(condition, "CASE/WHEN")?,
                Some(operand) => self.compare(CompareOp::Eq, operand.clone(), condition)?,
            });
            results.push(self.expr(&when.result)?);
        }
        if let Some(otherwise) = otherwise {
            // As in PostgreSQL, the type of ELSE is the first candidate.
            results.insert(0, self.expr(otherwise)?);
        }
        let mut written = Vec::from_iter(results.iter().map(|result| result.data_type));
        written.rotate_left(usize::from(otherwise.is_some()));
        let (mut exprs, data_type) = self.unify(results, "CASE")?;
        let as_written = cast::common_type(&written, "CASE");
        if as_written.is_ok_and(|of| of != data_type && of != DataType::Unknown) {
            crate::catalog::Flag::RETYPED.note();
        }
        let otherwise = otherwise.map(|_| Box::new(exprs.remove(0)));
        let whens = whens.into_iter().zip(exprs).collect();
        let case = Expr::Case { whens, otherwise };
        let case = match once {
            Some(operand) => Expr::Switch(Box::new((operand, case))),
            None => case,
        };
        Ok(Typed::new(case, data_type))
    }
}

fn bits(base: char, digits: &str) -> Result<Typed> {
    let value = crate::text::from_text(&format!("{base}{digits}"), DataType::Bit)?;
    Ok(Typed::new(Expr::Const(value), DataType::Bit))
}

/// A number literal: the smallest of int4, int8 and numeric that holds it.
fn number(digits: &str) -> Result<Typed> {
    if let Ok(value) = digits.parse::<i32>() {
        return Ok(Typed::new(Expr::Const(Value::Int4(value)), DataType::Int4));
    }
    if let Ok(value) = digits.parse::<i64>() {
        return Ok(Typed::new(Expr::Const(Value::Int8(value)), DataType::Int8));
    }
    let value = cast::cast(
        &Value::text(digits),
        DataType::Numeric,
        CastContext::Explicit,
    )?;
    Ok(Typed::new(Expr::Const(value), DataType::Numeric))
}

pub fn compare_op(op: &BinaryOperator) -> Option<CompareOp> {
    Some(match op {
        BinaryOperator::Eq => CompareOp::Eq,
        BinaryOperator::NotEq => CompareOp::Ne,
        BinaryOperator::Lt => CompareOp::Lt,
        BinaryOperator::LtEq => CompareOp::Le,
        BinaryOperator::Gt => CompareOp::Gt,
        BinaryOperator::GtEq => CompareOp::Ge,
        _ => return None,
    })
}
