//! Turns the query of CREATE VIEW into text whose meaning later DDL cannot change.
//!
//! `*` becomes a list of columns, each column is qualified by its table, and each object by its
//! schema. The binder reports what the names resolved to, by their positions in the text.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, JoinConstraint, SelectItem, SetExpr, VisitorMut};
use sqlparser::tokenizer::Location;

use super::NO_VARIABLES;
use super::columns::constraints;
use crate::bind::Binder;
use crate::bind::names::column_name;
use crate::bind::scope::Scope;
use crate::bind::stored::{identifier, qualify_query};
use crate::catalog::{Catalog, ColumnDef};
use crate::prepare::Prepared;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_syntax::print::query_text;
use kernel_sql_syntax::{ident, name_span, object_name, walk};
use kernel_sql_types::errors::{no_parameter, repeated_column};

/// What the catalogue stores of a view's query.
pub struct Definition {
    pub text: String,
    pub columns: Vec<ColumnDef>,
    pub depends: Vec<u32>,
}

/// What the binder has found for the column names and the stars of a text.
#[derive(Default)]
pub struct Resolved {
    columns: HashMap<Location, ast::Expr>,
    stars: HashMap<Location, Vec<ast::Expr>>,
    /// The names in USING clauses. Such a column belongs to a join, not to one table.
    merged: HashSet<String>,
}

/// The functions and sequences that a stored query uses, in the order of its text.
pub fn objects_used(catalog: &Arc<Catalog>, text: &str) -> Result<Vec<u32>> {
    let mut binder = Binder::new(catalog, Vec::new(), &NO_VARIABLES, Vec::new());
    binder.authority.is_unchecked = true;
    binder.query(&*parse_query(text)?)?;
    Ok(binder.uses)
}

/// `names` renames the first columns. Privileges are checked when the text is used, not here.
pub fn define(catalog: &Arc<Catalog>, query: &ast::Query, names: &[String]) -> Result<Definition> {
    let text = query.to_string();
    let prepared = crate::bind::describe_text(catalog, &text);
    let prepared = prepared.map_err(kernel_sql_syntax::parser::without_position)?;
    if !prepared.params.is_empty() {
        return Err(no_parameter("$1"));
    }
    let columns = columns_of(&prepared, names)?;
    // Parsed again, so that no two names share a position.
    let mut query = parse_query(&text)?;
    let mut survey = Survey::default();
    if let ControlFlow::Break(error) = walk::edit(&mut query, &mut survey) {
        return Err(error);
    }
    let mut binder = Binder::new(catalog, Vec::new(), &NO_VARIABLES, Vec::new());
    binder.authority.is_unchecked = true;
    binder.resolved = Some(Box::new(Resolved {
        merged: survey.merged,
        ..Resolved::default()
    }));
    binder.query(&query)?;
    let _ = walk::edit(&mut query, &mut *binder.resolved.take().unwrap_or_default());
    let depends = qualify_query(catalog, &mut query, &binder.uses);
    let is_renamed = prepared
        .columns
        .iter()
        .zip(&columns)
        .any(|(a, b)| a.name != b.name);
    let text = match is_renamed {
        true => super::with_deep_stack(|| with_names(&mut query, &columns)),
        false => query.to_string(),
    };
    Ok(Definition {
        text: query_text(text),
        columns,
        depends,
    })
}

fn columns_of(prepared: &Prepared, names: &[String]) -> Result<Vec<ColumnDef>> {
    if names.len() > prepared.columns.len() {
        let message = "CREATE VIEW specifies more column names than columns";
        return Err(Error::syntax(message));
    }
    let mut taken = HashSet::new();
    let mut columns = Vec::with_capacity(prepared.columns.len());
    for (i, (column, origin)) in prepared.columns.iter().zip(prepared.origins()).enumerate() {
        let name = names.get(i).unwrap_or(&column.name);
        if !taken.insert(name) {
            return Err(repeated_column(name));
        }
        let mut def = ColumnDef::new(name, column.data_type);
        def.max_len = origin.and_then(|o| column.data_type.modifier_of(o.type_modifier));
        def.domain = origin.and_then(|own| own.domain);
        columns.push(def);
    }
    Ok(columns)
}

/// The query with the view's column names, because a dump writes the query alone.
fn with_names(query: &mut ast::Query, columns: &[ColumnDef]) -> String {
    let names: Vec<ast::Ident> = columns.iter().map(|c| identifier(&c.name)).collect();
    // ORDER BY, GROUP BY and DISTINCT ON may refer to the old names.
    if let (SetExpr::Select(select), None) = (&mut *query.body, &query.order_by)
        && select.distinct.is_none()
        && matches!(&select.group_by, ast::GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && select.projection.iter().all(|item| star_of(item).is_none())
    {
        for (item, alias) in select.projection.iter_mut().zip(names) {
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
                let expr = expr.clone();
                *item = match column_name(&expr) == alias.value {
                    true => SelectItem::UnnamedExpr(expr),
                    false => SelectItem::ExprWithAlias { expr, alias },
                };
            }
        }
        return query.to_string();
    }
    let list = |prefix: &str| {
        let names = names.iter().map(|name| format!("{prefix}{name}"));
        names.collect::<Vec<_>>().join(", ")
    };
    format!("SELECT {} FROM ({query}) v ({})", list("v."), list(""))
}

/// The position of a `*` in a select list.
pub(super) fn star_of(item: &SelectItem) -> Option<Location> {
    match item {
        SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
            Some(options.wildcard_token.0.span.start)
        }
        _ => None,
    }
}

/// Finds the USING clauses, and what a view cannot contain.
#[derive(Default)]
struct Survey {
    merged: HashSet<String>,
}

impl VisitorMut for Survey {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<Error> {
        for constraint in constraints(&select.from) {
            match constraint {
                JoinConstraint::Using(names) => {
                    let names = names.iter().filter_map(|name| object_name(name).ok());
                    self.merged.extend(names.map(|(_, name)| name));
                }
                JoinConstraint::Natural => {
                    let error = Error::unsupported("NATURAL JOIN in a view");
                    return ControlFlow::Break(error.hint("write JOIN ... USING (columns)"));
                }
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_statement(&mut self, _: &mut ast::Statement) -> ControlFlow<Error> {
        let message = "views must not contain data-modifying statements in WITH";
        ControlFlow::Break(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
    }
}

impl Resolved {
    /// Replaces each `table.*` in the VALUES lists of `body` by its columns.
    fn spread_values(&self, body: &mut SetExpr) {
        match body {
            SetExpr::Values(values) => {
                for row in &mut values.rows {
                    for value in std::mem::take(&mut row.content) {
                        match self.columns_of_star(&value) {
                            Some(columns) => row.content.extend_from_slice(columns),
                            None => row.content.push(value),
                        }
                    }
                }
            }
            SetExpr::SetOperation { left, right, .. } => {
                self.spread_values(left);
                self.spread_values(right);
            }
            _ => {}
        }
    }

    fn columns_of_star(&self, value: &ast::Expr) -> Option<&Vec<ast::Expr>> {
        let ast::Expr::QualifiedWildcard(name, _) = value else {
            return None;
        };
        self.stars.get(&name_span(name).start)
    }
}

impl VisitorMut for Resolved {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        self.spread_values(&mut query.body);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        for item in std::mem::take(&mut select.projection) {
            match star_of(&item).and_then(|star| self.stars.get(&star)) {
                Some(columns) => {
                    let columns = columns.iter().cloned().map(SelectItem::UnnamedExpr);
                    select.projection.extend(columns);
                }
                None => select.projection.push(item),
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        match expr {
            ast::Expr::Identifier(name) => {
                if let Some(qualified) = self.columns.get(&name.span.start) {
                    *expr = qualified.clone();
                }
            }
            // `schema.table.column` would not survive a rename of the schema.
            ast::Expr::CompoundIdentifier(parts) if parts.len() > 2 => {
                parts.drain(..parts.len() - 2);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// `table.column` for a place of the row, if that name is unambiguous.
fn reference(scope: &Scope, place: usize, name: &str) -> Option<(String, ast::Expr)> {
    let mut tables = scope.tables.iter();
    let table = tables.find(|t| (t.offset..t.offset + t.columns.len()).contains(&place))?;
    let count = table.columns.iter().filter(|(n, _)| n == name).count();
    // The binder gives an unnamed subquery an alias that starts with `*`.
    (count == 1 && !table.alias.starts_with('*')).then(|| {
        let parts = vec![identifier(&table.alias), identifier(name)];
        (table.alias.clone(), ast::Expr::CompoundIdentifier(parts))
    })
}

impl Binder<'_> {
    /// Notes the table of an unqualified column name, while a view is being defined.
    pub(in crate::bind) fn note_column(&mut self, id: &ast::Ident) {
        let Some(resolved) = &mut self.resolved else {
            return;
        };
        let name = ident(id);
        let levels = self.scopes.iter().enumerate().rev();
        let mut found = levels.filter_map(|(level, scope)| {
            let column = scope.columns.iter().find(|c| c.name == name)?;
            Some((level, reference(scope, column.place, &name)))
        });
        let Some((level, Some((alias, qualified)))) = found.next() else {
            return;
        };
        let mut inner = self.scopes[level + 1..].iter().flat_map(|s| &s.tables);
        if !resolved.merged.contains(&name) && !inner.any(|table| table.alias == alias) {
            resolved.columns.insert(id.span.start, qualified);
        }
    }

    /// Notes the columns of `name.*` in VALUES, while a view is being defined.
    pub(in crate::bind) fn note_values_star(
        &mut self,
        name: &ast::ObjectName,
        columns: &[ast::Expr],
    ) {
        if let Some(resolved) = &mut self.resolved {
            resolved
                .stars
                .insert(name_span(name).start, columns.to_vec());
        }
    }

    /// Notes the columns of a `*`, while a view is being defined.
    pub(in crate::bind) fn note_star(&mut self, item: &SelectItem) {
        let (Some(resolved), Some(star), Some(scope)) =
            (&mut self.resolved, star_of(item), self.scopes.last())
        else {
            return;
        };
        let qualified = |place, name: &str| Some(reference(scope, place, name)?.1);
        let columns: Option<Vec<ast::Expr>> = match item {
            SelectItem::QualifiedWildcard(
                ast::SelectItemQualifiedWildcardKind::ObjectName(name),
                _,
            ) => {
                let alias = object_name(name)
                    .map(|(_, alias)| alias)
                    .unwrap_or_default();
                let found = self.scopes.iter().rev().find_map(|level| {
                    Some((level, level.tables.iter().find(|t| t.alias == alias)?))
                });
                found.and_then(|(level, table)| {
                    let visible = table.columns[..table.visible].iter().enumerate();
                    visible
                        .map(|(i, (name, _))| Some(reference(level, table.offset + i, name)?.1))
                        .collect()
                })
            }
            SelectItem::Wildcard(_) => {
                let is_unique =
                    |name: &str| scope.columns.iter().filter(|c| c.name == name).count() == 1;
                let visible = scope.columns.iter().filter(|column| column.visible);
                let columns = visible.map(|column| {
                    let bare = || {
                        is_unique(&column.name)
                            .then(|| ast::Expr::Identifier(identifier(&column.name)))
                    };
                    match resolved.merged.contains(&column.name) {
                        true => bare(),
                        false => qualified(column.place, &column.name).or_else(bare),
                    }
                });
                columns.collect()
            }
            _ => None,
        };
        if let Some(columns) = columns {
            resolved.stars.insert(star, columns);
        }
    }
}
