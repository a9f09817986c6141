//! Queries around SELECT: WITH, VALUES, set operations, ORDER BY of a result, LIMIT.

use sqlparser::ast::{self, SetExpr, SetOperator, SetQuantifier};

use super::coerce::cast_expr;
use super::scope::Scope;
use super::select::{COLUMNS_MAX, check_comparable, ordinal, sort_key};
use super::{Aggregates, Binder, Typed};
use crate::cast::{self, CastContext};
use crate::plan::{Expr, JoinKind, Query, QueryBody, SetKind, Source, Step};
use crate::prepare::Column;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::ident;
use kernel_sql_types::errors::no_column;
use kernel_sql_types::letters::Collation;

impl Binder<'_> {
    pub(super) fn query(&mut self, query: &ast::Query) -> Result<Query> {
        if let Some(statement) = super::with_writes::written(query) {
            let error = Error::syntax("a statement that writes cannot be a subquery");
            return Err(self.at(error, ast::Spanned::span(statement)));
        }
        let ctes = self.ctes.len();
        let bind = |b: &mut Self| b.with(query).and_then(|()| b.query_body(query));
        let (bound, _) = self.apart(|b| b.nested(bind));
        self.ctes.truncate(ctes);
        if bound.as_ref().is_ok_and(|query| query.has_c_collation(0)) {
            self.collation = self.collation.max(Collation::ImplicitC);
        }
        bound
    }

    pub(super) fn query_body(&mut self, query: &ast::Query) -> Result<Query> {
        let outer = self.is_under_locks;
        self.is_under_locks |= !query.locks.is_empty();
        let bound = self.query_clauses(query);
        self.is_under_locks = outer;
        bound
    }

    fn query_clauses(&mut self, query: &ast::Query) -> Result<Query> {
        if query.fetch.as_ref().is_some_and(|fetch| fetch.percent) {
            return Err(Error::syntax("syntax error at or near \"PERCENT\""));
        }
        let order: &[ast::OrderByExpr] = match query.order_by.as_ref().map(|o| &o.kind) {
            None => &[],
            Some(ast::OrderByKind::Expressions(list)) => list,
            Some(ast::OrderByKind::All(_)) => return Err(Error::unsupported("ORDER BY ALL")),
        };
        let limited = query.limit_clause.is_some() || query.fetch.is_some();
        let mut bound = match query.body.as_ref() {
            SetExpr::Select(select) => {
                let outer = std::mem::replace(&mut self.locks_rows, !query.locks.is_empty());
                let bound = self.select(select, order, limited);
                self.locks_rows = outer;
                bound?
            }
            SetExpr::Query(inner) => {
                let mut inner = self.query(inner)?;
                if order.is_empty() && !limited {
                    self.row_locks(query, &mut inner)?;
                    return Ok(inner);
                }
                let sorted = !inner.sort.is_empty() || !inner.presorted.is_empty();
                let has_limit = inner.limit.is_some() || inner.offset.is_some();
                if sorted && !order.is_empty() {
                    return Err(Error::syntax("multiple ORDER BY clauses not allowed"));
                }
                if has_limit {
                    return Err(Error::unsupported(
                        "ORDER BY or LIMIT around a query that has a LIMIT",
                    ));
                }
                self.sort_output(inner, order)?
            }
            SetExpr::Values(values) => {
                let made = self.values(&values.rows)?;
                self.sort_output(made, order)?
            }
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier,
                right,
            } => {
                let made = self.set_operation(left, *op, *set_quantifier, right)?;
                self.sort_output(made, order)?
            }
            other => return Err(Error::unsupported(format!("{other} as a query"))),
        };
        self.limits(query, &mut bound)?;
        self.row_locks(query, &mut bound)?;
        Ok(bound)
    }

    fn limits(&mut self, query: &ast::Query, bound: &mut Query) -> Result<()> {
        let (limit, offset) = match &query.limit_clause {
            None => (None, None),
            Some(ast::LimitClause::LimitOffset { limit, offset, .. }) => {
                (limit.as_ref(), offset.as_ref().map(|o| &o.value))
            }
            Some(ast::LimitClause::OffsetCommaLimit { .. }) => {
                return Err(Error::syntax("LIMIT #,# syntax is not supported")
                    .hint("Use separate LIMIT and OFFSET clauses."));
            }
        };
        let fetch = query.fetch.as_ref();
        let one = fetch
            .filter(|f| f.quantity.is_none())
            .map(|_| Expr::Const(Value::Int8(1)));
        let limit = limit.or_else(|| fetch.and_then(|f| f.quantity.as_ref()));
        self.scopes.push(Scope::default());
        let made = self
            .limit(limit, "LIMIT")
            .and_then(|l| Ok((l, self.limit(offset, "OFFSET")?)));
        self.scopes.pop();
        let (limit, offset) = made?;
        bound.limit = limit.or(one);
        bound.offset = offset;
        bound.with_ties = fetch.is_some_and(|fetch| fetch.with_ties);
        if bound.with_ties && bound.sort.is_empty() && bound.presorted.is_empty() {
            let message = "WITH TIES cannot be specified without ORDER BY clause";
            return Err(Error::syntax(message));
        }
        Ok(())
    }

    fn limit(&mut self, e: Option<&ast::Expr>, what: &'static str) -> Result<Option<Expr>> {
        let Some(e) = e else { return Ok(None) };
        let bound = self.without_aggregates(what, |b| b.expr(e))?;
        let from = bound.data_type;
        match self.coerce(bound, DataType::Int8, CastContext::Assignment)? {
            Some(expr) => Ok(Some(expr)),
            None => Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                format!("argument of {what} must be type bigint, not type {from}"),
            )),
        }
    }

    fn values(&mut self, rows: &[ast::Parens<Vec<ast::Expr>>]) -> Result<Query> {
        self.scopes.push(Scope::default());
        let made = self.without_aggregates("VALUES", |b| b.values_in_scope(rows));
        self.scopes.pop();
        made
    }

    /// Binds what is of no SELECT, at a level of its own where neither aggregates nor window functions stand.
    pub(super) fn without_aggregates<T>(
        &mut self,
        place: &'static str,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.aggregates.push(Aggregates {
            forbidden: Some(place),
            ..Aggregates::default()
        });
        let bound = bind(self);
        self.aggregates.pop();
        bound
    }

    fn values_in_scope(&mut self, rows: &[ast::Parens<Vec<ast::Expr>>]) -> Result<Query> {
        let first = rows.first().map(|row| self.spread_all(row)).transpose()?;
        let width = first.map_or(0, |row| row.len());
        let mut by_column: Vec<Vec<Typed>> = vec![Vec::new(); width];
        let mut out: Vec<Vec<Expr>> = Vec::with_capacity(rows.len());
        let mut c_columns = Vec::new();
        super::lists::each_row(self, rows, |binder, row| {
            let row = binder.spread_all(row)?;
            if row.len() != width {
                return Err(uneven_values());
            }
            for (at, e) in row.iter().enumerate() {
                let (value, collation) = binder.apart(|b| b.expr(e));
                by_column[at].push(value?);
                if collation.is_c() && !c_columns.contains(&at) {
                    c_columns.push(at);
                }
            }
            out.push(Vec::with_capacity(width));
            Ok(())
        })?;
        let mut columns = Vec::with_capacity(width);
        for (i, column) in by_column.into_iter().enumerate() {
            let (exprs, data_type) = self.unify(column, "VALUES")?;
            for (row, expr) in out.iter_mut().zip(exprs) {
                row.push(expr);
            }
            columns.push(Column {
                name: format!("column{}", i + 1),
                data_type,
            });
        }
        let mut query = Query::new(QueryBody::Values(out), columns);
        query.c_columns = Some(c_columns);
        Ok(query)
    }

    fn set_operation(
        &mut self,
        left: &SetExpr,
        op: SetOperator,
        quantifier: SetQuantifier,
        right: &SetExpr,
    ) -> Result<Query> {
        let all = match quantifier {
            SetQuantifier::All => true,
            SetQuantifier::None | SetQuantifier::Distinct => false,
            _ => return Err(Error::unsupported(format!("{op} {quantifier}"))),
        };
        let kind = match op {
            SetOperator::Union => SetKind::Union,
            SetOperator::Except | SetOperator::Minus => SetKind::Except,
            SetOperator::Intersect => SetKind::Intersect,
        };
        let left = self.untyped_side(left)?;
        let right = self.untyped_side(right)?;
        if left.columns.len() != right.columns.len() {
            return Err(Error::syntax(format!(
                "each {op} query must have the same number of columns"
            )));
        }
        let mut types = Vec::with_capacity(left.columns.len());
        for (l, r) in left.columns.iter().zip(&right.columns) {
            let common = cast::common_type(&[l.data_type, r.data_type], &op.to_string())?;
            if !all || kind != SetKind::Union {
                check_comparable(common)?;
            }
            types.push(match common {
                DataType::Unknown => DataType::Text,
                known => known,
            });
        }
        let left = self.typed_side(left, &types)?;
        let right = self.typed_side(right, &types)?;
        let columns = left.columns.clone();
        let body = QueryBody::SetOperation {
            left: Box::new(left),
            right: Box::new(right),
            kind,
            all,
        };
        Ok(Query::new(body, columns))
    }

    /// A side whose literals are of no type yet: the other side may have one for them.
    fn untyped_side(&mut self, side: &SetExpr) -> Result<Query> {
        if matches!(side, SetExpr::Select(_)) {
            self.target_types = vec![(DataType::Unknown, None); COLUMNS_MAX];
        }
        self.set_side(side)
    }

    fn typed_side(&mut self, mut query: Query, types: &[DataType]) -> Result<Query> {
        if let QueryBody::Select { project, .. } = &mut query.body {
            for ((expr, column), to) in project.iter_mut().zip(&mut query.columns).zip(types) {
                if column.data_type == DataType::Unknown {
                    *expr = self.adopt(std::mem::replace(expr, Expr::TRUE), *to)?;
                    column.data_type = *to;
                }
            }
        }
        Ok(cast_columns(query, types))
    }

    pub(super) fn set_side(&mut self, side: &SetExpr) -> Result<Query> {
        self.nested(|binder| match side {
            SetExpr::Select(select) => binder.select(select, &[], false),
            SetExpr::Values(values) => binder.values(&values.rows),
            SetExpr::Query(query) => binder.query(query),
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier,
                right,
            } => binder.set_operation(left, *op, *set_quantifier, right),
            other => Err(Error::unsupported(format!("{other} as a query"))),
        })
    }

    /// ORDER BY over a result's own columns: names and positions only.
    fn sort_output(&mut self, mut query: Query, order: &[ast::OrderByExpr]) -> Result<Query> {
        for key in order {
            let position = match &key.expr {
                ast::Expr::Identifier(id) => {
                    let name = ident(id);
                    query
                        .columns
                        .iter()
                        .position(|c| c.name == name)
                        .ok_or_else(|| self.at(no_column(&name), id.span))?
                }
                other => match ordinal(other, query.columns.len())? {
                    Some(position) => position,
                    None => {
                        return Err(Error::unsupported("ORDER BY an expression over a set operation or VALUES")
                            .hint("Add the expression to every SELECT, or move the UNION into a FROM clause."));
                    }
                },
            };
            check_comparable(query.columns[position].data_type)?;
            query.sort.push(sort_key(position, &key.options));
        }
        Ok(query)
    }
}

pub(super) fn uneven_values() -> Error {
    Error::syntax("VALUES lists must all be the same length")
}

/// A query that selects from this one, with its columns cast: for one whose own rows must stay as they are.
pub(super) fn around(query: Query, types: &[DataType]) -> Query {
    let columns = query.columns.clone();
    let width = columns.len();
    let source = Source::Query(Box::new(query));
    let step = Step::new(source, JoinKind::Inner, 0, width);
    let body = QueryBody::Select {
        steps: vec![step],
        filter: None,
        grouping: None,
        windows: Vec::new(),
        project: (0..width).map(Expr::Column).collect(),
        known: Vec::new(),
    };
    cast_columns(Query::new(body, columns), types)
}

/// Casts a query's columns where their types differ.
pub fn cast_columns(mut query: Query, types: &[DataType]) -> Query {
    if query
        .columns
        .iter()
        .map(|c| c.data_type)
        .eq(types.iter().copied())
    {
        return query;
    }
    let cast = |expr: &mut Expr, from: DataType, to: DataType| {
        if from != to && !(from.is_string() && to.is_string()) {
            let inner = std::mem::replace(expr, Expr::TRUE);
            // A constant that does not fit fails when it is evaluated, like any other value.
            *expr = cast_expr(inner.clone(), to, true, None).unwrap_or(Expr::Cast {
                expr: Box::new(inner),
                to,
                explicit: true,
                max_len: None,
                keeps_slot: false,
            });
        }
    };
    let from: Vec<DataType> = query.columns.iter().map(|c| c.data_type).collect();
    match &mut query.body {
        QueryBody::Select { project, .. } => {
            for (i, to) in types.iter().enumerate() {
                cast(&mut project[i], from[i], *to);
            }
        }
        QueryBody::Values(rows) => {
            for row in rows {
                for (i, to) in types.iter().enumerate() {
                    cast(&mut row[i], from[i], *to);
                }
            }
        }
        QueryBody::SetOperation { left, right, .. } => {
            for side in [left, right] {
                let empty = Query::new(QueryBody::Values(Vec::new()), Vec::new());
                let taken = std::mem::replace(side.as_mut(), empty);
                **side = cast_columns(taken, types);
            }
        }
        QueryBody::Recursive(_) => return around(query, types),
    }
    for (column, to) in query.columns.iter_mut().zip(types) {
        column.data_type = *to;
    }
    query
}
