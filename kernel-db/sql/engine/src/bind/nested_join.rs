//! Joins that cannot be a run of steps in their query: the nullable side of an outer join, a join
//! with an alias, and a RIGHT or FULL join behind other tables. Such a join becomes a subquery that
//! returns all its columns.

use sqlparser::ast::{self, JoinOperator};

use super::Binder;
use super::from::{Factor, From};
use super::scope::Scope;
use crate::DataType;
use crate::plan::{Expr, JoinKind, Query, QueryBody, Source, Step, choose};
use crate::prepare::Column;
use kernel_base::error::{Error, Result};

/// Whether the chain of joins has a RIGHT or FULL one, which makes NULLs of all steps before it.
pub(super) fn keeps_right(item: &ast::TableWithJoins) -> bool {
    use JoinOperator::{FullOuter, Right, RightOuter};
    let mut operators = item.joins.iter().map(|join| &join.join_operator);
    operators.any(|operator| matches!(operator, Right(_) | RightOuter(_) | FullOuter(_)))
}

impl Binder<'_> {
    /// Adds the join to `from` as one step. Without an alias its tables keep their names.
    pub(super) fn nested_join(
        &mut self,
        item: &ast::TableWithJoins,
        alias: Option<&ast::TableAlias>,
        kind: JoinKind,
        from: &mut From,
    ) -> Result<()> {
        let row_references = self.scope()?.row_references.clone();
        self.scopes.push(Scope {
            row_references,
            has_later_outer_join: true,
            ..Scope::default()
        });
        let bound = self.nested(|binder| {
            let inner = binder.from(std::slice::from_ref(item))?;
            Ok((inner, binder.row_types()?))
        });
        let scope = self.scopes.pop();
        let scope = scope.ok_or_else(|| Error::internal("no query level"))?;
        let (inner, types) = bound?;
        if alias.is_some() {
            let visible = scope.columns.iter().filter(|column| column.visible);
            let closed = scope.closed.projected(visible.clone().map(|c| c.place));
            let named = visible.map(|c| (c.value(0).expr, (c.name.clone(), c.data_type)));
            let (project, columns): (Vec<Expr>, Vec<_>) = named.unzip();
            let source = subquery(inner, &types, project, &columns);
            let mut factor = Factor::new(source, String::new(), columns);
            factor.closed = closed;
            factor.rename(alias)?;
            factor.make_lockable();
            self.add(factor, kind, from)?;
            if let Some(table) = self.scope()?.tables.last_mut() {
                table.is_join = true;
            }
            return Ok(());
        }
        let columns = scope.tables.iter().flat_map(|table| table.columns.clone());
        let project = (0..types.len()).map(Expr::Column).collect();
        let source = subquery(inner, &types, project, &columns.collect::<Vec<_>>());
        for table in &scope.tables {
            self.check_new_table(&table.alias, from)?;
        }
        let offset = self.scope()?.append(scope);
        from.steps
            .push(Step::new(source, kind, offset, types.len()));
        Ok(())
    }
}

fn subquery(
    from: From,
    types: &[DataType],
    project: Vec<Expr>,
    columns: &[(String, DataType)],
) -> Source {
    let mut steps = from.steps;
    let planned = choose::plan(&mut steps, from.conditions, None, false, types);
    let body = QueryBody::Select {
        steps,
        filter: planned.filter,
        grouping: None,
        windows: Vec::new(),
        project,
        known: planned.known,
    };
    let columns = columns.iter().cloned();
    let columns = columns.map(|(name, data_type)| Column { name, data_type });
    let mut query = Query::new(body, columns.collect());
    query.locked_as = Some(String::new());
    Source::Query(Box::new(query))
}
