//! Settling types: unknown literals and parameters adopt their surroundings' type, other values are cast where
//! PostgreSQL casts unasked.

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::stored_names::without_current_name;
use super::{Binder, Typed};
use crate::cast::{self, CastContext, Session, can_cast};
use crate::catalog::{ColumnDef, Table};
use crate::plan::{CompareOp, Expr};
use crate::types::temporal;
use crate::{Category, DataType, Value, functions};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// Makes `typed` a value of `to`, if it can be cast in `context`; 42804-free: the caller words the error.
    pub(super) fn coerce(
        &mut self,
        typed: Typed,
        to: DataType,
        context: CastContext,
    ) -> Result<Option<Expr>> {
        let printing = match to.scalar().category() {
            Category::String if typed.data_type != to => self.printing_of(&typed),
            _ => super::Printing::default(),
        };
        let Typed { expr, data_type } = typed;
        let is_text = data_type.is_string() || data_type == DataType::Char;
        if data_type == to || is_text && matches!(to, DataType::Text | DataType::Varchar) {
            return Ok(Some(expr));
        }
        if data_type.is_composite() && to == DataType::Record {
            return Ok(Some(expr));
        }
        if to.scalar().is_composite() && can_cast(data_type, to, context) {
            return self
                .composite(Typed::new(expr, data_type), to, context)
                .map(Some);
        }
        if data_type == DataType::Unknown {
            return self.adopt(expr, to).map(Some);
        }
        if !can_cast(data_type, to, context) {
            return Ok(None);
        }
        self.printing |= printing;
        let is_literal = matches!(expr, Expr::Const(Value::Text(_)));
        // Plans and routes must not depend on `bytea_output`.
        let prints_bytes = printing.bytes && expr.is_pure() && !self.authority.is_stored;
        if prints_bytes || printing.zone || cast::is_stable(data_type, to) && !is_literal {
            return Ok(Some(stable_cast(expr, to)));
        }
        if (data_type, to) == (DataType::Char, DataType::Int4) {
            return Ok(Some(Expr::call(functions::char_code(), vec![expr])));
        }
        let mut cast = cast_expr(expr, to, context == CastContext::Explicit, None)?;
        if let Expr::Cast { keeps_slot, .. } = &mut cast {
            *keeps_slot = data_type.is_int() && to.is_int();
        }
        Ok(Some(cast))
    }

    /// Gives an untyped parameter or literal the type `to`.
    pub(super) fn adopt(&mut self, expr: Expr, to: DataType) -> Result<Expr> {
        if let Expr::Const(Value::Text(text)) = &expr
            && let Some(value) = self.typed_constant(text, to)
        {
            return Ok(Expr::Const(value));
        }
        match expr {
            Expr::Param(slot) => {
                if let Some(known @ None) = self.params.get_mut(slot) {
                    *known = Some(to);
                }
                match self.params.get(slot).copied().flatten() {
                    Some(known) if known != to => cast_expr(Expr::Param(slot), to, true, None),
                    _ => Ok(parameter(slot, to)),
                }
            }
            Expr::Const(name) if to.needs_catalog() => {
                let session = Session {
                    catalog: &**self.catalog,
                    now: None,
                };
                let read = || cast::cast_in(&name, to, CastContext::Explicit, Some(session));
                match crate::time::style::if_independent(read) {
                    Some(value) => value.map(Expr::Const),
                    None => Ok(stable_cast(Expr::Const(name), to)),
                }
            }
            other => cast_expr(other, to, true, None),
        }
    }

    /// A type as written in a statement, and its modifier.
    pub(super) fn data_type(&mut self, sql: &ast::DataType) -> Result<(DataType, Option<u32>)> {
        self.catalog.data_type(sql)
    }

    /// `type 'text'`.
    pub(super) fn typed_literal(&mut self, typed: &ast::TypedString) -> Result<Typed> {
        let (to, modifier) = match typed.data_type {
            // Here `char` without a length does not mean `char(1)`.
            ast::DataType::Char(None) | ast::DataType::Character(None) => (DataType::Bpchar, None),
            ast::DataType::Bit(None) => (DataType::Bit, None),
            ast::DataType::Custom(..) => {
                return self.cast(&ast::Expr::Value(typed.value.clone()), &typed.data_type);
            }
            _ => self.data_type(&typed.data_type)?,
        };
        let text = self.literal(&typed.value)?;
        let value = self.adopt(text.expr, to).and_then(|value| match modifier {
            Some(_) => cast_expr(value, to, true, modifier),
            None => Ok(value),
        });
        Ok(Typed::new(
            value.map_err(|e| self.at(e, typed.value.span))?,
            to,
        ))
    }

    /// CAST (x AS type), x::type.
    pub(super) fn cast(&mut self, inner: &ast::Expr, to: &ast::DataType) -> Result<Typed> {
        let declared = self.catalog.column_of_type("", to)?;
        let cast = self.cast_to(inner, &declared)?;
        match declared
            .domain
            .filter(|own| *own != self.declared_type(&cast))
        {
            Some(domain) => Ok(Typed::new(
                self.in_domain(cast.expr, domain)?,
                cast.data_type,
            )),
            None => Ok(cast),
        }
    }

    fn cast_to(&mut self, inner: &ast::Expr, declared: &ColumnDef) -> Result<Typed> {
        let to = declared.data_type;
        let max_len = declared.max_len;
        let bound = match (inner, to) {
            (ast::Expr::Array(list), DataType::Array(_)) => self.array_as(&list.elem, to)?,
            (ast::Expr::Array(list), DataType::OidVector | DataType::Int2Vector) => {
                self.vector(&list.elem, to)?
            }
            _ => self.expr_for(inner, to)?,
        };
        // The text of an array of a domain is input for the domain, which cuts nothing off.
        let is_text = bound.data_type == DataType::Unknown || bound.data_type.is_string();
        let is_input = is_text && declared.domain.is_some_and(|of| of.element().is_some());
        let bound = with_fields_of(bound, declared)?;
        let from = bound.data_type;
        if let (DataType::Int4 | DataType::Int8, DataType::Bit) = (from, to) {
            let length = Expr::Const(Value::Int4(max_len.unwrap_or(1).cast_signed()));
            return self.builtin("bit", vec![bound, Typed::new(length, DataType::Int4)]);
        }
        // What is wrong with a literal is said of its place.
        let span = match inner {
            ast::Expr::Value(value) => value.span,
            _ => Span::empty(),
        };
        let coerced = self.coerce(bound, to, CastContext::Explicit);
        let Some(expr) = coerced.map_err(|e| self.at(e, span))? else {
            return Err(Error::new(
                sqlstate::CANNOT_COERCE,
                format!(
                    "cannot cast type {} to {}",
                    self.catalog.type_name(from),
                    self.catalog.type_name(to)
                ),
            ));
        };
        match max_len {
            Some(_) => Ok(Typed::new(cast_expr(expr, to, !is_input, max_len)?, to)),
            None => Ok(Typed::new(expr, to)),
        }
    }

    /// Ends inference: what is still unknown is text.
    pub(super) fn settle(&mut self, typed: Typed) -> Result<Typed> {
        if typed.data_type != DataType::Unknown {
            return Ok(typed);
        }
        let expr = self.adopt(typed.expr, DataType::Text)?;
        Ok(Typed::new(expr, DataType::Text))
    }

    /// A value stored into a column or variable of type `to`.
    pub(super) fn assign(
        &mut self,
        typed: Typed,
        to: DataType,
        column: Option<&str>,
    ) -> Result<Expr> {
        let from = typed.data_type;
        if let Some(expr) = self.coerce(typed, to, CastContext::Assignment)? {
            return Ok(expr);
        }
        let message = match column {
            Some(column) => format!(
                "column \"{column}\" is of type {} but expression is of type {}",
                self.catalog.type_name(to),
                self.catalog.type_name(from)
            ),
            None => format!(
                "cannot cast type {} to {}",
                self.catalog.type_name(from),
                self.catalog.type_name(to)
            ),
        };
        let code = if column.is_some() {
            sqlstate::DATATYPE_MISMATCH
        } else {
            sqlstate::CANNOT_COERCE
        };
        Err(Error::new(code, message).hint("You will need to rewrite or cast the expression."))
    }

    /// A value stored into a column, with its declared length.
    pub(super) fn assign_column(&mut self, typed: Typed, column: &ColumnDef) -> Result<Expr> {
        let typed = with_fields_of(typed, column)?;
        let expr = self.assign(typed, column.data_type, Some(&column.name))?;
        let fitted = match column.max_len {
            Some(_) => cast_expr(expr, column.data_type, false, column.max_len)?,
            None => expr,
        };
        self.in_column(fitted, column)
    }

    /// As [`Self::assign_column`], for a value that INSERT or UPDATE gives a column of `table`.
    pub(super) fn assign_given(
        &mut self,
        typed: Typed,
        table: &Table,
        column: &ColumnDef,
    ) -> Result<Expr> {
        if !self.catalog.writes_verbatim(table) {
            return self.assign_column(typed, column);
        }
        let unlimited = ColumnDef {
            max_len: None,
            ..column.clone()
        };
        self.assign_column(typed, &unlimited)
    }

    /// A condition: boolean, or 42804.
    pub(super) fn condition(&mut self, typed: Typed, what: &str) -> Result<Expr> {
        let from = typed.data_type;
        match self.coerce(typed, DataType::Bool, CastContext::Implicit)? {
            Some(mut expr) if matches!(what, "WHERE" | "JOIN/ON") => {
                self.add_tid_lookups(&mut expr);
                Ok(expr)
            }
            Some(expr) => Ok(expr),
            None => Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                format!(
                    "argument of {what} must be type boolean, not type {}",
                    self.catalog.type_name(from)
                ),
            )),
        }
    }

    /// Brings values to one type (CASE, COALESCE, IN, VALUES, UNION).
    pub(super) fn unify(&mut self, list: Vec<Typed>, what: &str) -> Result<(Vec<Expr>, DataType)> {
        let types: Vec<DataType> = list.iter().map(|t| t.data_type).collect();
        let common = match cast::common_type(&types, what)? {
            DataType::Unknown => DataType::Text,
            known => known,
        };
        let mut exprs = Vec::with_capacity(list.len());
        for typed in list {
            let from = typed.data_type;
            match self.coerce(typed, common, CastContext::Implicit)? {
                Some(expr) => exprs.push(expr),
                None => {
                    let message = format!(
                        "{what} could not convert type {} to {}",
                        self.catalog.type_name(from),
                        common.name()
                    );
                    return Err(Error::new(sqlstate::CANNOT_COERCE, message));
                }
            }
        }
        Ok((exprs, common))
    }

    /// Brings two sides of a comparison to types that compare.
    pub(super) fn comparable(
        &mut self,
        symbol: &str,
        left: Typed,
        right: Typed,
    ) -> Result<(Expr, Expr)> {
        let (l, r) = (left.data_type, right.data_type);
        if !l.is_ordered() || !r.is_ordered() {
            return Err(no_operator(symbol, l, r));
        }
        let is_xid = l == DataType::Xid && r == DataType::Int4;
        if l == r && l != DataType::Unknown || (l.is_int() && r.is_int()) || is_xid {
            return Ok((left.expr, right.expr));
        }
        // PostgreSQL reads a literal beside a `cidr` as an `inet`, but a cast of the column would
        // keep it from its index.
        let is_host = |e: &Expr| matches!(e, Expr::Const(text) if cast::cast(text, DataType::Cidr, CastContext::Explicit).is_err());
        let widen = |common| match common {
            DataType::Cidr if is_host(&left.expr) || is_host(&right.expr) => DataType::Inet,
            other => other,
        };
        if let Some(common) = compared_as(l, r).map(widen) {
            let left = self.coerce(left, common, CastContext::Implicit)?;
            let right = self.coerce(right, common, CastContext::Implicit)?;
            if let (Some(left), Some(right)) = (left, right) {
                return Ok((left, right));
            }
        }
        Err(no_operator(symbol, l, r))
    }

    pub(super) fn compare(&mut self, op: CompareOp, left: Typed, right: Typed) -> Result<Expr> {
        let (left, right) = self.comparable(op.symbol(), left, right)?;
        Ok(Expr::Compare {
            op,
            left: Box::new(without_current_name(left)),
            right: Box::new(without_current_name(right)),
        })
    }
}

/// Reads a literal that becomes an interval with fields. As in PostgreSQL, the fields give the unit
/// of a bare number only in a literal, and not in that of an array.
pub(super) fn with_fields(value: Typed, to: DataType, modifier: Option<u32>) -> Result<Typed> {
    if to != DataType::Interval {
        return Ok(value);
    }
    read_with_fields(value, to, modifier)
}

/// As [`with_fields`]. The elements of an array of a domain get the fields too.
fn with_fields_of(value: Typed, column: &ColumnDef) -> Result<Typed> {
    match column.domain {
        Some(declared) if declared.element().is_some() => {
            read_with_fields(value, column.data_type, column.max_len)
        }
        _ => with_fields(value, column.data_type, column.max_len),
    }
}

fn read_with_fields(value: Typed, to: DataType, modifier: Option<u32>) -> Result<Typed> {
    if let (DataType::Unknown, Expr::Const(Value::Text(text))) = (value.data_type, &value.expr)
        && let Some(read) = cast::read_with_fields(text, to, modifier)
    {
        return Ok(Typed::new(Expr::Const(read?), to));
    }
    Ok(value)
}

/// For an expression that is the literal of an interval with fields: a literal of the same value
/// that needs no fields.
pub fn spelled_out(expr: &ast::Expr, to: DataType, modifier: Option<u32>) -> Option<String> {
    let ast::Expr::Value(literal) = super::rows::unnested(expr) else {
        return None;
    };
    let text = literal.value.clone().into_string()?;
    let value = cast::read_with_fields(&text, to, modifier).filter(|_| to == DataType::Interval)?;
    let _defaults = crate::time::style::enter(None);
    let text = crate::text::to_text(&value.ok()?)?;
    Some(kernel_sql_types::quote::plain_literal(&text))
}

/// The type that the left side of a comparison is cast to; none if the two do not compare.
pub fn compared_as(left: DataType, right: DataType) -> Option<DataType> {
    use DataType::*;
    let is_oid = |side: DataType| side == Oid || side.is_reg();
    let is_text = |side: DataType| side == Char || side.category() == Category::String;
    match (left, right) {
        (Unknown, Unknown) => Some(Text),
        (Unknown, known) | (known, Unknown) => Some(known),
        _ if left == right || left.is_int() && right.is_int() => Some(left),
        (Record, named @ Composite(_)) | (named @ Composite(_), Record) => Some(named),
        (Record, _) | (_, Record) => None,
        (Bpchar, Varchar) | (Varchar, Bpchar) => Some(Bpchar),
        _ if is_text(left) && is_text(right) => Some(Text),
        _ if left.is_number() && right.is_number() => Some(functions::wider(left, right)),
        _ if is_oid(left) || is_oid(right) => Some(Oid),
        _ => cast::common_type(&[left, right], "").ok(),
    }
}

pub fn no_operator(symbol: &str, left: DataType, right: DataType) -> Error {
    Error::new(sqlstate::UNDEFINED_FUNCTION, format!("operator does not exist: {} {symbol} {}", left.name(), right.name()))
        .hint("No operator matches the given name and argument types. You might need to add explicit type casts.")
}

/// A parameter of a type. A client sends the label of an enum, or the name in a `regclass`, which
/// the executor has to look up.
pub fn parameter(slot: usize, data_type: DataType) -> Expr {
    match data_type.needs_catalog() {
        true => stable_cast(Expr::Param(slot), data_type),
        false => Expr::Param(slot),
    }
}

fn stable_cast(expr: Expr, to: DataType) -> Expr {
    Expr::call(functions::stable_cast(to), vec![expr])
}

/// The type that this expression casts its operand to, if it is a cast.
pub fn cast_target(expr: &Expr) -> Option<DataType> {
    match expr {
        Expr::Cast { to, .. } => Some(*to),
        Expr::Function { function, .. } if function.name == functions::STABLE_CAST => {
            Some(function.ret)
        }
        _ => None,
    }
}

/// A cast. That of a constant is evaluated at once, unless it depends on the session.
pub fn cast_expr(expr: Expr, to: DataType, explicit: bool, max_len: Option<u32>) -> Result<Expr> {
    let expr = if to == DataType::Oid {
        without_current_name(expr)
    } else {
        expr
    };
    let context = if explicit {
        CastContext::Explicit
    } else {
        CastContext::Assignment
    };
    let is_stable = match &expr {
        Expr::Const(Value::Null) => false,
        Expr::Const(Value::Text(text)) if to.scalar().category() == Category::DateTime => {
            temporal::depends_on_session(text, to)
        }
        // Its text depends on IntervalStyle.
        Expr::Const(Value::Interval { .. }) => to.is_string(),
        Expr::Const(value) => cast::is_stable(value.data_type(), to),
        _ => to.needs_catalog(),
    };
    let expr = match expr {
        Expr::Const(Value::Text(ref text)) if is_stable && temporal::is_relative(text, to) => {
            Expr::call(functions::read_time(to), vec![expr])
        }
        _ if is_stable => stable_cast(expr, to),
        Expr::Const(value) => {
            let value = cast::cast(&value, to, context)?;
            return Ok(Expr::Const(match max_len {
                Some(modifier) => cast::fit(value, modifier, context)?,
                None => value,
            }));
        }
        other => other,
    };
    if is_stable && max_len.is_none() {
        return Ok(expr);
    }
    Ok(Expr::Cast {
        expr: Box::new(expr),
        to,
        explicit,
        max_len,
        keeps_slot: false,
    })
}
