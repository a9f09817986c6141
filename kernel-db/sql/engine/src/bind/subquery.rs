//! Subqueries inside of expressions.

use std::cmp::Ordering;

use sqlparser::ast;

use super::rows::row_fields;
use super::{Binder, Typed};
use crate::DataType;
use crate::plan::{Expr, Query, QueryBody, SubqueryKind};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    pub(super) fn exists(&mut self, query: &ast::Query, negated: bool) -> Result<Typed> {
        let mut query = self.subquery(query)?;
        forget_values(&mut query);
        let expr = Expr::subquery(SubqueryKind::Exists, query);
        Ok(Typed::new(
            if negated {
                Expr::Not(Box::new(expr))
            } else {
                expr
            },
            DataType::Bool,
        ))
    }

    pub(super) fn scalar_subquery(&mut self, query: &ast::Query) -> Result<Typed> {
        let query = self.subquery(query)?;
        let [column] = query.columns.as_slice() else {
            return Err(Error::syntax("subquery must return only one column"));
        };
        let data_type = column.data_type;
        Ok(Typed::new(
            Expr::subquery(SubqueryKind::Scalar, query),
            data_type,
        ))
    }

    /// `x IN (SELECT ...)`, `(x, y) IN (SELECT ...)`.
    pub(super) fn in_subquery(
        &mut self,
        x: &ast::Expr,
        query: &ast::Query,
        negated: bool,
    ) -> Result<Typed> {
        let fields = row_fields(x).unwrap_or_else(|| vec![x]);
        let mut left = Vec::with_capacity(fields.len());
        for field in fields {
            left.push(self.expr(field)?);
        }
        let query = self.subquery(query)?;
        check_width(&query, left.len())?;
        let mut types = Vec::with_capacity(left.len());
        let mut exprs = Vec::with_capacity(left.len());
        for (field, column) in left.into_iter().zip(&query.columns) {
            let placeholder = Typed::new(Expr::Column(0), column.data_type);
            let (expr, as_right) = self.comparable("=", field, placeholder)?;
            types.push(super::coerce::cast_target(&as_right).unwrap_or(column.data_type));
            exprs.push(expr);
        }
        let query = super::query::cast_columns(query, &types);
        let expr = match exprs.len() {
            1 => exprs.remove(0),
            _ => Expr::Row(exprs),
        };
        let kind = SubqueryKind::In {
            expr: Box::new(expr),
            negated,
        };
        Ok(Typed::new(Expr::subquery(kind, query), DataType::Bool))
    }
}

/// 42601 unless the subquery has one column for each field that it is compared with.
pub(super) fn check_width(query: &Query, fields: usize) -> Result<()> {
    let what = match query.columns.len().cmp(&fields) {
        Ordering::Equal => return Ok(()),
        Ordering::Greater => "many",
        Ordering::Less => "few",
    };
    Err(Error::syntax(format!("subquery has too {what} columns")))
}

/// EXISTS asks for rows, not for what is in them: as in PostgreSQL, `SELECT 1/0` does not fail there.
fn forget_values(query: &mut Query) {
    let plain = !query.with_ties
        && !query.distinct
        && query.distinct_on.is_empty()
        && query.locks.is_empty();
    if let QueryBody::Select {
        grouping: None,
        windows,
        project,
        ..
    } = &mut query.body
        && plain
        && windows.is_empty()
    {
        project.clear();
        query.columns.clear();
        query.sort.clear();
        query.presorted.clear();
        query.late.clear();
    }
}
