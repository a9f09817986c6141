//! Arrays in expressions: constructors, subscripts, `op ANY (array)` and `op ALL (array)`.

use sqlparser::ast::{self, AccessExpr, BinaryOperator, Subscript};

use super::coerce::cast_target;
use super::expr::compare_op;
use super::rows::{row_fields, unnested};
use super::{Binder, Typed};
use crate::cast::{CastContext, cannot_cast};
use crate::plan::{AnyOf, CompareOp, Expr, InList, SubqueryKind};
use crate::{DataType, Value, array};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// `ARRAY[a, b]`.
    pub(super) fn array(&mut self, list: &[ast::Expr]) -> Result<Typed> {
        let mut items = Vec::with_capacity(list.len());
        for item in list {
            items.push(self.expr(item)?);
        }
        if items.is_empty() {
            let error = Error::new("42P18", "cannot determine type of empty array");
            return Err(
                error.hint("Explicitly cast to the desired type, for example ARRAY[]::integer[].")
            );
        }
        let (items, element) = self.unify(items, "ARRAY")?;
        Ok(Typed::new(Expr::Array { element, items }, element.array()?))
    }

    /// `ARRAY[a, b]::type[]`: each element is cast by itself, so they need no common type.
    pub(super) fn array_as(&mut self, list: &[ast::Expr], to: DataType) -> Result<Typed> {
        let mut bound = Vec::with_capacity(list.len());
        for item in list {
            bound.push(match item {
                ast::Expr::Array(inner) => self.nested(|b| b.array_as(&inner.elem, to))?,
                other => self.expr(other)?,
            });
        }
        let nests = bound
            .iter()
            .any(|item| matches!(item.data_type, DataType::Array(_)));
        let element = if nests { to } else { to.scalar() };
        let mut items = Vec::with_capacity(list.len());
        for item in bound {
            let from = item.data_type;
            let cast = self.coerce(item, element, CastContext::Explicit)?;
            items.push(cast.ok_or_else(|| cannot_cast(from, element))?);
        }
        Ok(Typed::new(Expr::Array { element, items }, to))
    }

    /// `ARRAY(SELECT ...)`.
    pub(super) fn array_subquery(&mut self, query: &ast::Query) -> Result<Typed> {
        let query = self.query(query)?;
        let [column] = query.columns.as_slice() else {
            return Err(Error::new("42601", "subquery must return only one column"));
        };
        let element = column.data_type;
        let data_type = element.array()?;
        let expr = Expr::subquery(SubqueryKind::Array(element), query);
        Ok(Typed::new(expr, data_type))
    }

    /// `left op ANY (right)` or, with `all`, `left op ALL (right)`.
    pub(super) fn quantified(
        &mut self,
        left: &ast::Expr,
        op: &BinaryOperator,
        right: &ast::Expr,
        all: bool,
    ) -> Result<Typed> {
        let Some(op) = compare_op(op) else {
            return Err(Error::unsupported(format!("{op} ANY")));
        };
        let inner = unnested(right);
        if let ast::Expr::Subquery(query) = inner {
            match (op, all) {
                (CompareOp::Eq, false) => return self.in_subquery(left, query, false),
                (CompareOp::Ne, true) => return self.in_subquery(left, query, true),
                _ if row_fields(left).is_some() => {
                    let what = format!("comparing a row with {} ANY or ALL", op.symbol());
                    return Err(Error::unsupported(what).hint("use EXISTS"));
                }
                _ => {}
            }
        }
        let left = self.expr(left)?;
        let right = match inner {
            ast::Expr::Subquery(query) => self.array_subquery(query)?,
            other => self.expr(other)?,
        };
        let (expr, array) = self.element_comparable(op, left, right)?;
        let listed = match (op, all, &array) {
            (CompareOp::Eq, false, _) | (CompareOp::Ne, true, _) => listed(&array),
            _ => None,
        };
        let made = match listed {
            Some(list) => Expr::In(Box::new(InList {
                expr,
                list,
                negated: all,
            })),
            None => Expr::Any(Box::new(AnyOf {
                op,
                expr,
                array,
                all,
            })),
        };
        Ok(Typed::new(made, DataType::Bool))
    }

    /// Brings a value and an array to types whose elements compare.
    fn element_comparable(
        &mut self,
        op: CompareOp,
        left: Typed,
        right: Typed,
    ) -> Result<(Expr, Expr)> {
        if right.data_type == DataType::Unknown {
            let left = self.settle(left)?;
            let want = left.data_type.array()?;
            let array = self.coerce(right, want, CastContext::Implicit)?;
            let array = array.ok_or_else(|| Error::internal("an unknown value has no type"))?;
            return Ok((left.expr, array));
        }
        let Some(element) = right.data_type.element() else {
            return Err(Error::new(
                "42809",
                "op ANY/ALL (array) requires array on right side",
            ));
        };
        let placeholder = Typed::new(Expr::Column(usize::MAX), element);
        let (expr, side) = self.comparable(op.symbol(), left, placeholder)?;
        let array = match cast_target(&side) {
            Some(to) => {
                let array = self.coerce(right, to.array()?, CastContext::Explicit)?;
                array.ok_or_else(|| Error::internal("elements compare and do not cast"))?
            }
            None => right.expr,
        };
        Ok((expr, array))
    }

    /// `array[i]`.
    pub(super) fn subscript(&mut self, root: &ast::Expr, chain: &[AccessExpr]) -> Result<Typed> {
        let root = self.expr(root)?;
        if root.data_type == DataType::Jsonb {
            return self.jsonb_subscript(root, chain);
        }
        let [AccessExpr::Subscript(Subscript::Index { index })] = chain else {
            return Err(Error::unsupported(
                "an array slice, or a chain of subscripts and fields",
            ));
        };
        let Some(element) = root.data_type.element() else {
            let message = format!(
                "cannot subscript type {} because it does not support subscripting",
                root.data_type
            );
            return Err(Error::new("42804", message));
        };
        let index = self.expr(index)?;
        let from = index.data_type;
        let Some(index) = self.coerce(index, DataType::Int4, CastContext::Assignment)? else {
            let message = format!("array subscript must have type integer, not {from}");
            return Err(Error::new("42804", message));
        };
        let expr = Expr::Element {
            array: Box::new(root.expr),
            index: Box::new(index),
        };
        Ok(Typed::new(expr, element))
    }

    /// `document['key'][0]`, which follows a path as the operator `#>` does.
    fn jsonb_subscript(&mut self, root: Typed, chain: &[AccessExpr]) -> Result<Typed> {
        let mut args = vec![root];
        for access in chain {
            let AccessExpr::Subscript(Subscript::Index { index }) = access else {
                return Err(Error::new(
                    "42804",
                    "jsonb subscript does not support slices or fields",
                ));
            };
            let index = self.expr(index)?;
            let from = index.data_type;
            let is_valid = from.is_string()
                || matches!(from, DataType::Unknown | DataType::Int2 | DataType::Int4);
            let step = self.coerce(index, DataType::Text, CastContext::Explicit)?;
            let Some(step) = step.filter(|_| is_valid) else {
                return Err(
                    Error::new("42804", format!("subscript type {from} is not supported"))
                        .hint("jsonb subscript must be coercible to either integer or text."),
                );
            };
            args.push(Typed::new(step, DataType::Text));
        }
        self.builtin("jsonb_extract_path", args)
    }
}

/// The elements of an array that is written out.
fn listed(array: &Expr) -> Option<Vec<Expr>> {
    match array {
        Expr::Array { element, items } if element.element().is_none() => Some(items.clone()),
        Expr::Const(Value::Null) => None,
        Expr::Const(value) => {
            let items = array::items(value)?;
            Some(items.iter().cloned().map(Expr::Const).collect())
        }
        _ => None,
    }
}
