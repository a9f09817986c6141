//! INSERT, UPDATE and DELETE on a simple view become the same statement on the view's relation.
//!
//! The statement's expressions are first bound as a SELECT from the view, which qualifies every
//! column name. Then each column of the view is replaced by its definition.

use std::ops::ControlFlow;

use sqlparser::ast::{self, ObjectName, SelectItem, SetExpr, Statement, TableFactor, VisitorMut};

use super::Resolved;
use super::columns::aliases;
use crate::bind::Binder;
use crate::bind::assignments::refuse_default;
use crate::bind::rows::{row_fields, row_fields_mut};
use crate::bind::stored::{OutputNames, identifier, table_alias};
use crate::bind::write::is_default;
use crate::catalog::{Privileges, Relation, TriggerEvent, View};
use crate::plan::QueryBody;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::{assigned_element, assigned_element_mut};
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_syntax::{ident, object_name, walk};
use kernel_sql_types::errors::no_column_in;

/// A view that selects from one relation. Its expressions call that relation `alias`.
struct Simple {
    /// The names of the columns that have fields.
    composites: Vec<String>,
    name: String,
    relation: ObjectName,
    alias: String,
    columns: Vec<(String, ast::Expr)>,
    filter: Option<ast::Expr>,
    /// The columns of the relation.
    base_columns: Vec<String>,
}

/// The expressions of a statement that can read the view.
#[derive(Default)]
struct Parts<'s> {
    /// The numbers of the view's columns that the statement writes.
    written: Vec<u16>,
    values: Vec<&'s mut ast::Expr>,
    /// The subqueries that give several columns their values.
    rows: Vec<&'s mut Box<ast::Query>>,
    from: Option<&'s mut Vec<ast::TableWithJoins>>,
    selection: Option<&'s mut Option<ast::Expr>>,
    returning: Option<&'s mut Vec<SelectItem>>,
}

/// The name and the alias of the relation that a statement writes.
fn target_of(statement: &Statement) -> Option<(&ObjectName, Option<&ast::Ident>)> {
    let factor = match statement {
        Statement::Insert(insert) => {
            let ast::TableObject::TableName(name) = &insert.table else {
                return None;
            };
            return Some((name, insert.table_alias.as_ref().map(|a| &a.alias)));
        }
        Statement::Update(update) => &update.table.relation,
        Statement::Delete(delete) => {
            let (ast::FromTable::WithFromKeyword(list) | ast::FromTable::WithoutKeyword(list)) =
                &delete.from;
            &list.first()?.relation
        }
        _ => return None,
    };
    match factor {
        TableFactor::Table { name, alias, .. } => Some((name, alias.as_ref().map(|a| &a.name))),
        _ => None,
    }
}

impl Binder<'_> {
    /// The statement to bind instead, if `statement` writes to a view without a trigger for it.
    pub(in crate::bind) fn through_view(
        &mut self,
        statement: &Statement,
    ) -> Result<Option<Statement>> {
        let Some((name, alias)) = target_of(statement) else {
            return Ok(None);
        };
        let (schema, plain) = object_name(name)?;
        let Some(view) = self.catalog.view(schema.as_deref(), &plain) else {
            return Ok(None);
        };
        let event = match statement {
            Statement::Insert(_) => TriggerEvent::Insert,
            Statement::Update(_) => TriggerEvent::Update,
            _ => TriggerEvent::Delete,
        };
        if view.has_instead_trigger(event) {
            return Ok(None);
        }
        let alias = alias.map_or(plain, ident);
        super::with_deep_stack(|| self.on_relation(statement, view, &alias))
    }

    fn on_relation(
        &mut self,
        statement: &Statement,
        view: &View,
        alias: &str,
    ) -> Result<Option<Statement>> {
        // The rewritten statement is checked when it is bound.
        let simple = self.unchecked(|binder| binder.simple_view(view))?;
        let mut rewritten = statement.clone();
        let (mut parts, privilege) = match &mut rewritten {
            Statement::Insert(insert) => {
                let parts = self.unchecked(|binder| binder.retarget_insert(&simple, insert))?;
                (parts, Privileges::INSERT)
            }
            Statement::Update(update) => (simple.retarget_update(update)?, Privileges::UPDATE),
            Statement::Delete(delete) => (simple.retarget_delete(delete), Privileges::DELETE),
            _ => return Ok(None),
        };
        let written = std::mem::take(&mut parts.written);
        let read = self.unchecked(|binder| binder.substitute(&simple, view, alias, parts))?;
        self.enter_written_view(view, privilege, written, read)?;
        self.check_subqueries(&simple, view)?;
        Ok(Some(rewritten))
    }

    /// The rewritten statement reads other relations as the current role, and not as the view's
    /// owner. That is refused where it could give another result.
    fn check_subqueries(&self, simple: &Simple, view: &View) -> Result<()> {
        let exprs = simple.columns.iter().map(|(_, expr)| expr);
        let reads_others = |expr| walk::relations(expr, |_| ControlFlow::Break(())).is_break();
        let (role, owner) = (self.catalog.current_role(), view.meta.owner);
        let is_same = role == owner
            || [role, owner]
                .iter()
                .all(|own| self.catalog.is_superuser_role(*own));
        if is_same || self.authority.is_unchecked || !exprs.chain(&simple.filter).any(reads_others)
        {
            return Ok(());
        }
        Err(
            Error::unsupported("writing to another role's view that has a subquery")
                .hint("write to its table, or call a SECURITY DEFINER function"),
        )
    }

    /// 55000 unless PostgreSQL would update the view automatically.
    fn simple_view(&mut self, view: &View) -> Result<Simple> {
        let refused = || {
            Error::new(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("cannot write to view \"{}\"", view.name),
            )
            .detail("Only a view that filters and projects one table or view is updatable.")
            .hint("create an INSTEAD OF trigger on the view")
        };
        let (planned, query) = (self.view_query(view)?, parse_query(&view.query)?);
        let is_plain = matches!(&planned.body, QueryBody::Select { grouping: None, windows, .. }
            if windows.is_empty())
            && planned.sets.is_empty()
            && (planned.limit.is_none() && planned.offset.is_none() && query.with.is_none());
        let SetExpr::Select(mut select) = *query.body else {
            return Err(refused());
        };
        let has_one_relation = matches!(&select.from[..], [only] if only.joins.is_empty());
        let from = select
            .from
            .pop()
            .filter(|_| is_plain && has_one_relation && select.distinct.is_none());
        let Some(TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        }) = from.map(|f| f.relation)
        else {
            return Err(refused());
        };
        if alias
            .as_ref()
            .is_some_and(|alias| !alias.columns.is_empty())
        {
            return Err(Error::unsupported(
                "writing to a view that renames columns in FROM",
            ));
        }
        let (schema, plain) = object_name(&name)?;
        let base_columns = match self.catalog.readable_relation(schema.as_deref(), &plain) {
            Some(Relation::Table(table)) => &table.columns,
            Some(Relation::View(view)) => &view.columns,
            _ => return Err(refused()),
        };
        // No statement can contain this alias, so no subquery can hide it.
        let own = format!("\0{}", view.name);
        let base_columns: Vec<String> = base_columns.iter().map(|c| c.name.clone()).collect();
        let column =
            |name: &str| ast::Expr::CompoundIdentifier(vec![identifier(&own), identifier(name)]);
        let renamed: Vec<_> = base_columns
            .iter()
            .map(|name| (name.clone(), column(name)))
            .collect();
        let old_alias = alias.map_or(plain, |alias| ident(&alias.name));
        Substitution::run(&mut select, &old_alias, &renamed, &[])?;
        let exprs = select.projection.into_iter().filter_map(|item| match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
            _ => None,
        });
        let names = view.columns.iter().map(|c| c.name.clone());
        Ok(Simple {
            composites: composite_columns(view),
            name: view.name.clone(),
            relation: name,
            alias: own,
            columns: names.zip(exprs).collect(),
            filter: select.selection,
            base_columns,
        })
    }

    fn retarget_insert<'s>(
        &mut self,
        view: &Simple,
        insert: &'s mut ast::Insert,
    ) -> Result<Parts<'s>> {
        if insert.on.is_some() {
            return Err(Error::unsupported("ON CONFLICT on a view").hint("write to its table"));
        }
        let listed = kernel_sql_syntax::clauses::overriding(&insert.columns)
            .1
            .len();
        let first = insert.columns.len() - listed;
        if let Some(source) = insert.source.as_deref().filter(|_| listed == 0) {
            let width = match &*source.body {
                SetExpr::Values(values) => match values.rows.first() {
                    Some(row) => self.spread_all(row)?.len(),
                    None => 0,
                },
                _ => self
                    .tentatively(|binder| binder.query(source))?
                    .columns
                    .len(),
            };
            let names = view.columns.iter().take(width);
            insert
                .columns
                .extend(names.map(|(name, _)| vec![identifier(name)].into()));
        }
        let mut written = Vec::new();
        for column in &mut insert.columns[first..] {
            written.push(view.rename_to_base(column)?);
        }
        insert.table = ast::TableObject::TableName(view.relation.clone());
        insert.table_alias = Some(ast::TableAliasWithoutColumns {
            explicit: true,
            alias: identifier(&view.alias),
        });
        Ok(Parts {
            written,
            returning: insert.returning.as_mut(),
            ..Parts::default()
        })
    }

    /// Binds something without fixing the types of the statement's parameters.
    fn tentatively<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (params, positional) = (self.params.clone(), self.positional.clone());
        let bound = bind(self);
        (self.params, self.positional) = (params, positional);
        bound
    }

    /// Rewrites `parts`, in which the view is called `alias`, to read the view's relation. Returns
    /// the numbers of the view's columns that they read.
    fn substitute(
        &mut self,
        simple: &Simple,
        view: &View,
        alias: &str,
        parts: Parts<'_>,
    ) -> Result<Vec<u16>> {
        let (schema, name) = (self.catalog.schema_name(&view.meta), &view.name);
        let mut probe = parse_query("SELECT 1 FROM t")?;
        let select = select_of(&mut probe)?;
        let view_name = vec![identifier(schema), identifier(name)].into();
        retarget(&mut select.from[0].relation, view_name, alias);
        select
            .from
            .extend(parts.from.as_deref().into_iter().flatten().cloned());
        select.selection = parts.selection.as_deref().cloned().flatten();
        let values = parts
            .values
            .iter()
            .map(|value| SelectItem::UnnamedExpr((**value).clone()));
        // EXISTS takes any number of columns.
        let rows = parts.rows.iter().map(|query| {
            SelectItem::UnnamedExpr(ast::Expr::Exists {
                subquery: (**query).clone(),
                negated: false,
            })
        });
        select.projection = values.chain(rows).collect();
        select
            .projection
            .extend(parts.returning.as_deref().into_iter().flatten().cloned());

        self.resolved = Some(Box::<Resolved>::default());
        let bound = self.tentatively(|binder| binder.query(&probe));
        let mut resolved = self.resolved.take().unwrap_or_default();
        bound?;
        let _ = walk::edit(&mut probe, &mut *resolved);
        let select = select_of(&mut probe)?;
        select.from.remove(0);
        let read = Substitution::run(select, alias, &simple.columns, &simple.base_columns)?;

        let mut rows = select.projection.split_off(parts.values.len());
        let returning = rows.split_off(parts.rows.len());
        for (query, item) in parts.rows.into_iter().zip(rows) {
            if let SelectItem::UnnamedExpr(ast::Expr::Exists { subquery, .. }) = item {
                *query = subquery;
            }
        }
        // A star that is left would show the relation's columns, with the privileges of the view's owner.
        if returning
            .iter()
            .any(|item| matches!(item, SelectItem::Wildcard(_)))
        {
            let what = "RETURNING * with ambiguous column names in a write to a view";
            return Err(Error::unsupported(what).hint("list the columns"));
        }
        for (value, item) in parts.values.into_iter().zip(select.projection.drain(..)) {
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
                *value = expr;
            }
        }
        if let Some(items) = parts.returning {
            *items = returning;
        }
        if let Some(from) = parts.from {
            *from = std::mem::take(&mut select.from);
        }
        if let Some(selection) = parts.selection {
            let conditions = simple
                .filter
                .clone()
                .into_iter()
                .chain(select.selection.take());
            *selection = conditions.reduce(|left, right| ast::Expr::BinaryOp {
                left: Box::new(left),
                op: ast::BinaryOperator::And,
                right: Box::new(right),
            });
        }
        Ok(read)
    }
}

fn select_of(query: &mut ast::Query) -> Result<&mut ast::Select> {
    match &mut *query.body {
        SetExpr::Select(select) => Ok(select),
        _ => Err(Error::internal("a query that is not a SELECT")),
    }
}

fn retarget(factor: &mut TableFactor, relation: ObjectName, new_alias: &str) {
    if let TableFactor::Table { name, alias, .. } = factor {
        (*name, *alias) = (relation, Some(table_alias(new_alias)));
    }
}

fn composite_columns(view: &View) -> Vec<String> {
    let found = view.columns.iter().filter(|c| c.data_type.is_composite());
    found.map(|c| c.name.clone()).collect()
}

impl Simple {
    /// Replaces the name of a column that is written by the name that it has in the relation.
    /// Returns its number in the view.
    fn rename_to_base(&self, column: &mut ObjectName) -> Result<u16> {
        let first = column.0.first().and_then(|part| part.as_ident()).map(ident);
        let fields = if first.is_some_and(|own| self.composites.contains(&own)) {
            column.0.split_off(1)
        } else {
            Vec::new()
        };
        let ((_, name), view) = (object_name(column)?, &self.name);
        match (1..).zip(&self.columns).find(|(_, found)| found.0 == name) {
            Some((number, (_, ast::Expr::CompoundIdentifier(parts)))) => {
                *column = parts[parts.len() - 1..].to_vec().into();
                column.0.extend(fields);
                Ok(number)
            }
            Some(_) => {
                let message = format!("cannot write to column \"{name}\" of view \"{view}\"");
                Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
                    .detail("The column is computed."))
            }
            None => Err(no_column_in(&name, view)),
        }
    }

    fn retarget_update<'s>(&self, update: &'s mut ast::Update) -> Result<Parts<'s>> {
        retarget(
            &mut update.table.relation,
            self.relation.clone(),
            &self.alias,
        );
        let mut values = Vec::new();
        let mut written = Vec::new();
        let mut rows = Vec::new();
        for ast::Assignment { target, value } in &mut update.assignments {
            let is_list = matches!(target, ast::AssignmentTarget::Tuple(_));
            let names = match target {
                ast::AssignmentTarget::ColumnName(name) => std::slice::from_mut(name),
                ast::AssignmentTarget::Tuple(names) => names.as_mut_slice(),
            };
            for name in names.iter_mut() {
                written.push(self.rename_to_base(name)?);
            }
            if names.iter().any(|name| name.0.len() > 1) {
                refuse_default(value, "a subfield")?;
            }
            if let Some((_, element)) = assigned_element(value) {
                refuse_default(element, "an array element")?;
                values.extend(assigned_element_mut(value));
            } else if is_list && row_fields(value).is_some() {
                values.extend(row_fields_mut(value));
            } else {
                match (value, names.len()) {
                    (ast::Expr::Subquery(query), 2..) => rows.push(query),
                    (one, _) => values.push(one),
                }
            }
        }
        // DEFAULT means the default of the view's column, which has none.
        for value in values.iter_mut().filter(|value| is_default(value)) {
            **value = ast::Expr::value(ast::Value::Null);
        }
        let from = update.from.as_mut().map(|from| match from {
            ast::UpdateTableFromKind::AfterSet(list)
            | ast::UpdateTableFromKind::BeforeSet(list) => list,
        });
        Ok(Parts {
            written,
            values,
            rows,
            from,
            selection: Some(&mut update.selection),
            returning: update.returning.as_mut(),
        })
    }

    fn retarget_delete<'s>(&self, delete: &'s mut ast::Delete) -> Parts<'s> {
        let (ast::FromTable::WithFromKeyword(list) | ast::FromTable::WithoutKeyword(list)) =
            &mut delete.from;
        if let Some(target) = list.first_mut() {
            retarget(&mut target.relation, self.relation.clone(), &self.alias);
        }
        Parts {
            written: Vec::new(),
            values: Vec::new(),
            rows: Vec::new(),
            from: delete.using.as_mut(),
            selection: Some(&mut delete.selection),
            returning: delete.returning.as_mut(),
        }
    }
}

/// Replaces `alias.column` by an expression, except in subqueries that have the alias themselves.
struct Substitution<'a> {
    alias: &'a str,
    columns: &'a [(String, ast::Expr)],
    /// Unqualified names that would come to mean a column of the view's relation.
    captured: &'a [String],
    /// For each enclosing query and SELECT, whether it hides the alias.
    hidden: Vec<bool>,
    outputs: OutputNames,
    /// The numbers of the columns that were replaced.
    replaced: Vec<u16>,
}

impl<'a> Substitution<'a> {
    /// Returns the numbers of the columns that it has replaced.
    fn run(
        select: &mut ast::Select,
        alias: &'a str,
        columns: &'a [(String, ast::Expr)],
        captured: &'a [String],
    ) -> Result<Vec<u16>> {
        let mut substitution = Self {
            alias,
            columns,
            captured,
            hidden: Vec::new(),
            outputs: OutputNames::default(),
            replaced: Vec::new(),
        };
        match walk::edit(select, &mut substitution) {
            ControlFlow::Continue(()) => Ok(substitution.replaced),
            ControlFlow::Break(name) => {
                let what = format!("the unqualified name \"{name}\" in a write to a view");
                Err(Error::unsupported(what).hint("write to the view's table"))
            }
        }
    }

    fn hides(&self, select: &ast::Select) -> bool {
        aliases(select).any(|(alias, _)| alias == self.alias)
    }
}

impl VisitorMut for Substitution<'_> {
    type Break = String;

    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<String> {
        let hides = matches!(&*query.body, SetExpr::Select(select) if self.hides(select));
        self.hidden.push(hides);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut ast::Query) -> ControlFlow<String> {
        self.hidden.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<String> {
        self.hidden.push(self.hides(select));
        self.outputs.enter(select);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<String> {
        self.hidden.pop();
        self.outputs.leave(select);
        ControlFlow::Continue(())
    }

    /// The parser reads `table.column[i]` as a field of `table`.
    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<String> {
        use ast::AccessExpr::{Dot, Subscript};
        if let ast::Expr::CompoundFieldAccess { root, access_chain } = expr
            && let ast::Expr::Identifier(table) = root.as_ref()
            && let [Dot(ast::Expr::Identifier(column)), Subscript(_), ..] = &access_chain[..]
        {
            **root = ast::Expr::CompoundIdentifier(vec![table.clone(), column.clone()]);
            access_chain.remove(0);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<String> {
        match expr {
            ast::Expr::CompoundIdentifier(parts) if !self.hidden.contains(&true) => {
                if let [table, column] = parts.as_slice()
                    && ident(table) == self.alias
                    && let Some((number, (_, new))) =
                        (1..).zip(self.columns).find(|(_, c)| c.0 == ident(column))
                {
                    *expr = new.clone();
                    self.replaced.push(number);
                }
            }
            ast::Expr::Identifier(id)
                if ident(id) == self.alias || self.captured.contains(&ident(id)) =>
            {
                return ControlFlow::Break(ident(id));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
