//! Arrays in expressions: constructors, subscripts, `op ANY (array)` and `op ALL (array)`.

use sqlparser::ast::{self, AccessExpr, BinaryOperator, Subscript};

use super::coerce::cast_target;
use super::expr::compare_op;
use super::lists::each_item;
use super::rows::{row_fields, unnested};
use super::{Binder, Typed};
use crate::cast::{CastContext, cannot_cast};
use crate::plan::{AnyOf, CompareOp, Expr, InList, SubqueryKind};
use crate::{DataType, Value, array, functions};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// `ARRAY[a, b]`.
    pub(super) fn array(&mut self, list: &[ast::Expr]) -> Result<Typed> {
        let mut items = Vec::with_capacity(list.len());
        each_item(self, list, &mut |binder, item| {
            binder.expr(item).map(|item| items.push(item))
        })?;
        if items.is_empty() {
            let error = Error::new(
                sqlstate::INDETERMINATE_DATATYPE,
                "cannot determine type of empty array",
            );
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
        each_item(self, list, &mut |binder, item| {
            bound.push(match item {
                ast::Expr::Array(inner) => binder.nested(|b| b.array_as(&inner.elem, to))?,
                other => binder.expr_for(other, to.scalar())?,
            });
            Ok(())
        })?;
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

    /// `ARRAY[a, b]::oidvector`.
    pub(super) fn vector(&mut self, list: &[ast::Expr], to: DataType) -> Result<Typed> {
        let array = self.array_as(list, to.element().unwrap_or(to).array_of())?;
        Ok(Typed::new(
            Expr::call(functions::to_vector(to), vec![array.expr]),
            to,
        ))
    }

    /// `ARRAY(SELECT ...)`.
    pub(super) fn array_subquery(&mut self, query: &ast::Query) -> Result<Typed> {
        let query = self.subquery(query)?;
        let [column] = query.columns.as_slice() else {
            return Err(Error::syntax("subquery must return only one column"));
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
        let op = match op {
            BinaryOperator::PGCustomBinaryOperator(path) => &self.named_operator(path)?,
            op => op,
        };
        let Some(op) = compare_op(op) else {
            return self.match_each(left, &op.to_string(), right, all);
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
            ast::Expr::Subquery(_) if matches!(left.data_type, DataType::Array(_)) => {
                let what = format!("comparing an array with {} ANY or ALL", op.symbol());
                return Err(Error::unsupported(what).hint("use EXISTS"));
            }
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
                sqlstate::WRONG_OBJECT_TYPE,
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

    /// `array[i][j]`, `array[i:j]` and `jsonb['key']`. The root may be a qualified name.
    pub(super) fn subscript(&mut self, root: &ast::Expr, chain: &[AccessExpr]) -> Result<Typed> {
        let field = |access: &AccessExpr| match access {
            AccessExpr::Dot(ast::Expr::Identifier(field)) => Some(field.clone()),
            _ => None,
        };
        let leading = Vec::from_iter(chain.iter().map_while(field));
        let (mut value, rest) = match (root, &leading[..]) {
            (_, []) => (self.expr(root)?, chain),
            (ast::Expr::Identifier(first), _) => (
                self.qualified_name(&[std::slice::from_ref(first), &leading].concat())?,
                &chain[leading.len()..],
            ),
            (_, [first, ..]) => (self.field(root, first)?, &chain[1..]),
        };
        for run in rest
            .chunk_by(|a, b| matches!((a, b), (AccessExpr::Subscript(_), AccessExpr::Subscript(_))))
        {
            let subscripts = Vec::from_iter(run.iter().filter_map(|own| match own {
                AccessExpr::Subscript(subscript) => Some(subscript),
                AccessExpr::Dot(_) => None,
            }));
            value = match field(&run[0]) {
                Some(field) => self.select_field(value, &field)?,
                None if subscripts.is_empty() => {
                    return Err(Error::syntax("a field name is expected after \".\""));
                }
                None => self.subscripts_of(value, subscripts)?,
            };
        }
        Ok(value)
    }

    fn subscripts_of(&mut self, root: Typed, subscripts: Vec<&Subscript>) -> Result<Typed> {
        if root.data_type == DataType::Jsonb {
            return subscripts
                .into_iter()
                .try_fold(root, |root, key| self.member(root, key));
        }
        if subscripts.len() > array::DIMENSIONS_MAX {
            return Err(array::too_many_dimensions(subscripts.len()));
        }
        let is_slice = subscripts
            .iter()
            .any(|s| matches!(s, Subscript::Slice { .. }));
        let function = match (root.data_type, root.data_type.element()) {
            (_, Some(element)) if is_slice => functions::array_slice(element.array_of()),
            (_, Some(element)) => functions::array_element(element),
            (DataType::Name, _) if !is_slice && subscripts.len() == 1 => functions::name_byte(),
            (other, _) => return Err(no_subscripts(other)),
        };
        let (mut args, data_type) = (Vec::new(), function.ret);
        for subscript in subscripts {
            self.bounds(subscript, is_slice, &mut args)?;
        }
        let expr = match <[Expr; 1]>::try_from(args) {
            Ok([index]) if root.data_type != DataType::Name => Expr::Element {
                array: Box::new(root.expr),
                index: Box::new(index),
            },
            Ok([index]) => Expr::call(function, vec![root.expr, index]),
            Err(args) => Expr::call(function, [vec![root.expr], args].concat()),
        };
        Ok(Typed::new(expr, data_type))
    }

    /// Appends a subscript, or two bounds in a slice. There, `[n]` means `[1:n]`.
    fn bounds(&mut self, subscript: &Subscript, is_slice: bool, out: &mut Vec<Expr>) -> Result<()> {
        let bounds = match subscript {
            Subscript::Index { index } if is_slice => vec![(None, 1), (Some(index), 0)],
            Subscript::Index { index } => vec![(Some(index), 0)],
            Subscript::Slice {
                lower_bound,
                upper_bound,
                stride: None,
            } => {
                vec![
                    (lower_bound.as_ref(), i32::MIN),
                    (upper_bound.as_ref(), i32::MAX),
                ]
            }
            Subscript::Slice { .. } => {
                return Err(Error::syntax("syntax error at or near \":\""));
            }
        };
        for (written, default) in bounds {
            let bound = match written {
                Some(written) => self.expr(written)?,
                None => Typed::new(Expr::Const(Value::Int4(default)), DataType::Int4),
            };
            let message = format!(
                "array subscript must have type integer, not {}",
                bound.data_type
            );
            let bound = self.coerce(bound, DataType::Int4, CastContext::Assignment)?;
            out.push(bound.ok_or_else(|| Error::new(sqlstate::DATATYPE_MISMATCH, message))?);
        }
        Ok(())
    }

    /// `jsonb[key]`, where a key that is a number also selects an element of an array.
    fn member(&mut self, root: Typed, key: &Subscript) -> Result<Typed> {
        let Subscript::Index { index } = key else {
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                "jsonb subscript does not support slices",
            ));
        };
        let key = self.expr(index)?;
        let key = self.settle(key)?;
        if !key.data_type.is_string() && !matches!(key.data_type, DataType::Int2 | DataType::Int4) {
            let message = format!("subscript type {} is not supported", key.data_type);
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        let (element, items) = (
            DataType::Text,
            vec![self.assign(key, DataType::Text, None)?],
        );
        let path = Typed::new(Expr::Array { element, items }, element.array_of());
        self.operator(&BinaryOperator::HashArrow, root, path)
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

/// The parser reads the `ALL (patterns)` after LIKE as a call.
pub(super) fn all_argument(pattern: &ast::Expr) -> Option<&ast::Expr> {
    let ast::Expr::Function(call) = pattern else {
        return None;
    };
    let ast::FunctionArguments::List(list) = &call.args else {
        return None;
    };
    match &list.args[..] {
        [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(argument))]
            if list.clauses.is_empty() =>
        {
            call.name
                .to_string()
                .eq_ignore_ascii_case("all")
                .then_some(argument)
        }
        _ => None,
    }
}

pub(super) fn no_subscripts(data_type: DataType) -> Error {
    let message =
        format!("cannot subscript type {data_type} because it does not support subscripting");
    Error::new(sqlstate::DATATYPE_MISMATCH, message)
}
