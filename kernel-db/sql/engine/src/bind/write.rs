//! INSERT, UPDATE, DELETE.

use std::sync::Arc;

use sqlparser::ast;

use super::Binder;
use super::assignments::generated_always;
use super::closed::Closed;
use super::from::From;
use super::policies::{key_conditions, reads_target, steps_read_target};
use super::rules::Writes;
use super::scope::Scope;
use crate::DataType;
use crate::catalog::{ColumnDef, Identity, PolicyCommand, Privileges, Table, TriggerEvent};
use crate::plan::choose::{self, Planned};
use crate::plan::{
    Access, Assignment, Conflict, ConflictAction, Delete, Expr, Insert, InsertSource, JoinKind,
    Source, Step, Update,
};
use crate::prepare::Column;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::{Overriding, overriding};
use kernel_sql_syntax::ident;
use kernel_sql_types::errors::repeated_column;

/// The columns that an INSERT has values for.
struct Targets {
    columns: Vec<usize>,
    /// The statement lists them.
    named: bool,
    overriding: Overriding,
}

impl Binder<'_> {
    pub(super) fn insert(&mut self, insert: &ast::Insert) -> Result<(Insert, Vec<Column>)> {
        let ast::TableObject::TableName(name) = &insert.table else {
            return Err(Error::unsupported("INSERT into anything but a table"));
        };
        if insert.or.is_some()
            || insert.overwrite
            || insert.by_name
            || insert.replace_into
            || !insert.assignments.is_empty()
        {
            return Err(Error::syntax(
                "this form of INSERT is not valid PostgreSQL syntax",
            ));
        }
        let table = self.target_for(name, TriggerEvent::Insert)?;
        let writer = self.writer(table.secured())?;
        let (overriding, names) = overriding(&insert.columns);
        let targets = Targets {
            columns: self.insert_columns(&table, names)?,
            named: !names.is_empty(),
            overriding,
        };
        let closed = self.closed_in_table(writer, &table);
        let (source, width) = match insert.source.as_deref() {
            None => (
                InsertSource::Values(vec![self.full_row(&table, &targets, None)?]),
                0,
            ),
            Some(query) => self.insert_source(&table, &targets, query)?,
        };
        let alias = insert
            .table_alias
            .as_ref()
            .map_or_else(|| table.name.clone(), |a| ident(&a.alias));
        let conflict = match &insert.on {
            None => None,
            Some(_) if table.is_view => {
                return Err(Error::unsupported("ON CONFLICT on a view").hint("write to its table"));
            }
            Some(ast::OnInsert::OnConflict(on)) => {
                Some(self.on_conflict(&table, &alias, on, &closed)?)
            }
            Some(_) => {
                return Err(
                    Error::syntax("ON DUPLICATE KEY is not valid PostgreSQL syntax")
                        .hint("use ON CONFLICT"),
                );
            }
        };
        let assigned = conflict.as_ref().map_or(&[][..], Conflict::assignments);
        let mut rules = self.rules(&table, Writes::Insert(assigned))?;
        let (returning, columns) =
            self.returning_of(&table, &alias, insert.returning.as_deref(), closed)?;
        self.authorize_insert(writer, &mut rules, conflict.as_ref(), returning.as_ref())?;
        let inserted = targets.columns.iter().copied().take(width);
        self.require_written(writer, &table, Privileges::INSERT, inserted)?;
        let subqueries = in_values(&source)
            || conflict.as_ref().is_some_and(in_conflict)
            || returning.iter().flatten().any(Expr::has_subquery);
        let returns_xmax = super::system_columns::check_returning(
            &table,
            returning.as_deref().unwrap_or_default(),
            subqueries,
        )?;
        Ok((
            Insert {
                rules,
                source,
                conflict,
                returning,
                subqueries,
                returns_xmax,
            },
            columns,
        ))
    }

    fn returning_of(
        &mut self,
        table: &Table,
        alias: &str,
        items: Option<&[ast::SelectItem]>,
        mut closed: Closed,
    ) -> Result<(Option<Vec<Expr>>, Vec<Column>)> {
        let Some(items) = items else {
            return Ok((None, Vec::new()));
        };
        let mut target = Self::target_scope(table, alias.to_string(), 0);
        self.add_xmax(table, &mut target);
        if let Err(error) = closed.require_whole(0) {
            // The place of `xmax`.
            closed.close(table.columns.len(), error);
        }
        self.scopes.push(Scope {
            closed,
            ..Scope::of(target)
        });
        let bound = self.without_aggregates("RETURNING", |b| b.returning(Some(items)));
        self.scopes.pop();
        bound
    }

    /// Places of the columns an INSERT names; all visible ones if it names none.
    fn insert_columns(&mut self, table: &Table, names: &[ast::ObjectName]) -> Result<Vec<usize>> {
        if names.is_empty() {
            return Ok((0..table.visible_columns().len()).collect());
        }
        let mut targets = Vec::with_capacity(names.len());
        for name in names {
            let place = self.written_column(table, name)?;
            let column = &table.columns[place].name;
            if targets.contains(&place) {
                return Err(repeated_column(column));
            }
            targets.push(place);
        }
        Ok(targets)
    }

    /// Also returns how many of the targets get a value.
    fn insert_source(
        &mut self,
        table: &Table,
        targets: &Targets,
        query: &ast::Query,
    ) -> Result<(InsertSource, usize)> {
        if let ast::SetExpr::Values(values) = query.body.as_ref()
            && query.order_by.is_none()
            && query.limit_clause.is_none()
        {
            let width = self.spread_all(&values.rows[0])?.len();
            if self.condensed.is_none() {
                for row in &values.rows[1..] {
                    if self.spread_all(row)?.len() != width {
                        return Err(super::query::uneven_values());
                    }
                }
            }
            let mut rows = Vec::with_capacity(values.rows.len());
            self.scopes.push(Scope::default());
            let bound = super::lists::each_row(self, &values.rows, |binder, row| {
                let row = binder.spread_all(row)?;
                if row.len() != width {
                    return Err(super::query::uneven_values());
                }
                binder.reserve(table.columns.len().saturating_sub(row.len()))?;
                rows.push(binder.full_row(table, targets, Some(&row))?);
                Ok(())
            });
            self.scopes.pop();
            return bound.map(|()| (InsertSource::Values(rows), width));
        }
        // DISTINCT compares, and must know the types before.
        if let ast::SetExpr::Select(select) = query.body.as_ref()
            && select.distinct.is_none()
        {
            let columns = targets.columns.iter().map(|t| &table.columns[*t]);
            self.target_types = columns.map(|c| (c.data_type, c.max_len)).collect();
        }
        let query = self.query(query)?;
        let types: Vec<DataType> = query.columns.iter().map(|c| c.data_type).collect();
        check_count(types.len(), targets.columns.len(), targets.named)?;
        let mut columns = Vec::with_capacity(table.columns.len());
        for (place, column) in table.columns.iter().enumerate() {
            columns.push(
                match targets
                    .columns
                    .iter()
                    .take(types.len())
                    .position(|t| *t == place)
                {
                    Some(i) if Self::takes_value(column, targets.overriding)? => {
                        let value = super::Typed::new(Expr::Column(i), types[i]);
                        self.assign_given(value, table, column)?
                    }
                    _ => self.column_default(column)?,
                },
            );
        }
        let query = Box::new(query);
        Ok((InsertSource::Query { query, columns }, types.len()))
    }

    /// One row of VALUES as an expression per column of the table.
    fn full_row(
        &mut self,
        table: &Table,
        targets: &Targets,
        row: Option<&[ast::Expr]>,
    ) -> Result<Vec<Expr>> {
        let given = row.unwrap_or_default();
        if row.is_some() {
            check_count(given.len(), targets.columns.len(), targets.named)?;
        }
        let mut full = Vec::with_capacity(table.columns.len());
        for (place, column) in table.columns.iter().enumerate() {
            let value = targets
                .columns
                .iter()
                .position(|t| *t == place)
                .and_then(|i| given.get(i));
            full.push(match value {
                Some(e) if !is_default(e) && Self::takes_value(column, targets.overriding)? => {
                    let bound = self.expr_for(e, column.data_type)?;
                    let span = ast::Spanned::span(e);
                    self.assign_given(bound, table, column)
                        .map_err(|e| self.at(e, span))?
                }
                _ => self.column_default(column)?,
            });
        }
        Ok(full)
    }

    /// Whether INSERT stores the value that it has for `column`; 428C9 if it may not have one.
    fn takes_value(column: &ColumnDef, overriding: Overriding) -> Result<bool> {
        let message = || {
            format!(
                "cannot insert a non-DEFAULT value into column \"{}\"",
                column.name
            )
        };
        match (column.identity, overriding) {
            _ if column.generated.is_some() => Err(generated_always(column, message())),
            (Some(Identity::Always), Overriding::Nothing) => {
                Err(generated_always(column, message())
                    .hint("Use OVERRIDING SYSTEM VALUE to override."))
            }
            (Some(_), Overriding::User) => Ok(false),
            _ => Ok(true),
        }
    }

    /// The written table and the tables of FROM or USING, with the conditions of WHERE, planned.
    /// Also returns whether these read a column of the written table.
    fn targets(
        &mut self,
        (table, command): (&Arc<Table>, PolicyCommand),
        alias: String,
        others: &[ast::TableWithJoins],
        selection: Option<&ast::Expr>,
    ) -> Result<(Vec<Step>, Planned, bool)> {
        let writer = self.writer(table.secured())?;
        self.scope()?
            .add(Self::target_scope(table, alias.clone(), 0));
        self.scope()?.closed = self.closed_in_table(writer, table);
        let width = table.columns.len();
        let source = if table.is_view {
            self.view_rows(table, writer)?
        } else {
            Source::Table {
                table: Arc::clone(table),
                alias,
                wanted: table.types().into_iter().map(Some).collect(),
                access: Access::full(),
                computed: self.readable_indexes(table),
                reader: writer,
                guard: self.guard(writer, table, &[command])?,
            }
        };
        let first = Step::new(source, JoinKind::Inner, 0, width);
        let rest = self.from(others)?;
        let mut from = From {
            steps: vec![first],
            conditions: rest.conditions,
        };
        from.steps.extend(rest.steps);
        if let Some(selection) = selection {
            let bound = self.expr(selection)?;
            from.conditions
                .extend(self.condition(bound, "WHERE")?.conjuncts());
        }
        self.refuse_personal_reads(table, &from.conditions, &from.steps)?;
        let reads = reads_target(width, &from.conditions) || steps_read_target(width, &from.steps);
        from.conditions.extend(key_conditions(&from.steps[0]));
        let types = self.row_types()?;
        let planned = choose::plan(&mut from.steps, from.conditions, None, false, &types);
        Ok((from.steps, planned, reads))
    }

    fn write_scope<T>(&mut self, f: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.scopes.push(Scope::default());
        let made = self.without_aggregates("UPDATE and DELETE", f);
        self.scopes.pop();
        made
    }

    pub(super) fn update(&mut self, update: &ast::Update) -> Result<(Update, Vec<Column>)> {
        refuse_cluster(update.on_cluster.as_ref())?;
        if !update.table.joins.is_empty() || !update.order_by.is_empty() || update.limit.is_some() {
            return Err(Error::syntax(
                "UPDATE takes no JOIN on its target, ORDER BY or LIMIT",
            ));
        }
        let (table, alias) = self.written_table(&update.table.relation, TriggerEvent::Update)?;
        let others: &[ast::TableWithJoins] = match &update.from {
            None => &[],
            Some(
                ast::UpdateTableFromKind::AfterSet(list)
                | ast::UpdateTableFromKind::BeforeSet(list),
            ) => list,
        };
        self.write_scope(|binder| {
            if super::outer_rows::may_have_outer_join(others) {
                binder.scope()?.note_row_names(update);
            }
            let command = PolicyCommand::Update;
            let (mut steps, planned, reads) =
                binder.targets((&table, command), alias, others, update.selection.as_ref())?;
            let assignments = binder.assignments(&table, &update.assignments)?;
            let mut rules = binder.rules(&table, Writes::Update(&assignments))?;
            let (returning, columns) = binder.returning(update.returning.as_deref())?;
            let values = assignments.iter().map(|assignment| &assignment.value);
            let values = values.chain(returning.iter().flatten());
            binder.refuse_personal_reads(&table, values.clone(), &[])?;
            let reads = reads || reads_target(table.columns.len(), values);
            binder.authorize_change(command, &mut rules, &mut steps, &assignments, reads)?;
            let (filter, known) = (planned.filter, planned.known);
            let subqueries =
                in_assignments(&assignments) || returning.iter().flatten().any(Expr::has_subquery);
            Ok((
                Update {
                    rules,
                    steps,
                    filter,
                    known,
                    assignments,
                    returning,
                    subqueries,
                },
                columns,
            ))
        })
    }

    pub(super) fn delete(&mut self, delete: &ast::Delete) -> Result<(Delete, Vec<Column>)> {
        refuse_cluster(delete.on_cluster.as_ref())?;
        let (ast::FromTable::WithFromKeyword(list) | ast::FromTable::WithoutKeyword(list)) =
            &delete.from;
        let [target] = list.as_slice() else {
            return Err(Error::syntax("DELETE takes one table"));
        };
        if !target.joins.is_empty()
            || !delete.tables.is_empty()
            || !delete.order_by.is_empty()
            || delete.limit.is_some()
        {
            return Err(Error::syntax(
                "DELETE takes one target table, and no JOIN, ORDER BY or LIMIT",
            ));
        }
        let (table, alias) = self.written_table(&target.relation, TriggerEvent::Delete)?;
        let mut rules = self.rules(&table, Writes::Delete)?;
        self.write_scope(|binder| {
            if delete
                .using
                .as_deref()
                .is_some_and(super::outer_rows::may_have_outer_join)
            {
                binder.scope()?.note_row_names(delete);
            }
            let others = delete.using.as_deref().unwrap_or_default();
            let command = PolicyCommand::Delete;
            let (mut steps, planned, reads) =
                binder.targets((&table, command), alias, others, delete.selection.as_ref())?;
            let (returning, columns) = binder.returning(delete.returning.as_deref())?;
            binder.refuse_personal_reads(&table, returning.iter().flatten(), &[])?;
            let reads = reads || reads_target(table.columns.len(), returning.iter().flatten());
            binder.authorize_change(command, &mut rules, &mut steps, &[], reads)?;
            let subqueries = returning.iter().flatten().any(Expr::has_subquery);
            Ok((
                Delete {
                    rules,
                    steps,
                    filter: planned.filter,
                    known: planned.known,
                    returning,
                    subqueries,
                },
                columns,
            ))
        })
    }

    fn written_table(
        &mut self,
        relation: &ast::TableFactor,
        event: TriggerEvent,
    ) -> Result<(Arc<Table>, String)> {
        let ast::TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } = relation
        else {
            return Err(Error::syntax("UPDATE and DELETE take a table"));
        };
        let table = self.target_for(name, event)?;
        let alias = alias
            .as_ref()
            .map_or_else(|| table.name.clone(), |a| ident(&a.name));
        Ok((table, alias))
    }
}

/// 42601 for ClickHouse's ON CLUSTER, which sqlparser reads in every dialect.
fn refuse_cluster(cluster: Option<&ast::Ident>) -> Result<()> {
    match cluster {
        Some(_) => Err(Error::syntax("syntax error at or near \"ON\"")),
        None => Ok(()),
    }
}

/// Whether subqueries stand among the values. Those of a query have run when the first row is written.
fn in_values(source: &InsertSource) -> bool {
    matches!(source, InsertSource::Values(rows) if rows.iter().flatten().any(Expr::has_subquery))
}

fn in_conflict(conflict: &Conflict) -> bool {
    match &conflict.action {
        ConflictAction::Nothing => false,
        ConflictAction::Update {
            assignments,
            filter,
        } => in_assignments(assignments) || filter.as_ref().is_some_and(Expr::has_subquery),
    }
}

fn in_assignments(list: &[Assignment]) -> bool {
    list.iter().any(|a| a.value.has_subquery())
}

/// Too many values; or too few, when the INSERT names its columns.
fn check_count(given: usize, targets: usize, named: bool) -> Result<()> {
    if named && given < targets {
        return Err(Error::syntax(
            "INSERT has more target columns than expressions",
        ));
    }
    if given > targets {
        return Err(Error::syntax(
            "INSERT has more expressions than target columns",
        ));
    }
    Ok(())
}

pub(super) fn is_default(e: &ast::Expr) -> bool {
    matches!(e, ast::Expr::Identifier(id) if id.quote_style.is_none() && id.value.eq_ignore_ascii_case("default"))
}
