//! FROM: tables, subqueries, functions and joins become steps.

use std::sync::Arc;

use sqlparser::ast::{self, TableFactor};

use super::Binder;
use super::closed::Closed;
use super::nested_join::keeps_right;
use super::recursive::CteOf;
use super::scope::ScopeTable;
use crate::DataType;
use crate::catalog::{
    BOOTSTRAP_ROLE, Flag, KERNEL_SCHEMA, PolicyCommand, Privileges, Relation, Table,
};
use crate::plan::{Access, Expr, JoinKind, Query, Source, Step, TABLES_MAX};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::utility::copy::TARGET_ALIAS;
use kernel_sql_syntax::{ident, name_span, object_name};
use kernel_sql_types::errors::no_relation;

/// What FROM gave: steps, and the conditions of inner joins.
#[derive(Default)]
pub struct From {
    pub steps: Vec<Step>,
    pub conditions: Vec<Expr>,
}

/// A source before it has its place in the row.
pub(super) struct Factor {
    pub(super) source: Source,
    pub(super) alias: String,
    pub(super) columns: Vec<(String, DataType)>,
    visible: usize,
    /// A function with one column, for which its alias stands too.
    pub(super) is_scalar: bool,
    /// The field names of its whole row, if column aliases hide them.
    row_names: Option<Vec<String>>,
    /// A function whose arguments give its columns the collation `C`.
    has_c_arguments: bool,
    /// By their positions, the columns that the role may not read.
    pub(super) closed: Closed,
}

impl Factor {
    /// Lets the locking clauses of the query reach the tables of this subquery or view.
    pub(super) fn make_lockable(&mut self) {
        if let Source::Query(query) = &mut self.source {
            query.locked_as = Some(self.alias.clone());
        }
    }

    pub(super) fn new(source: Source, alias: String, columns: Vec<(String, DataType)>) -> Self {
        Self {
            source,
            alias,
            visible: columns.len(),
            columns,
            is_scalar: false,
            row_names: None,
            has_c_arguments: false,
            closed: Closed::default(),
        }
    }

    /// As `rename`, for rows of a table's or a view's type. Their fields keep their names.
    pub(super) fn rename_typed(&mut self, alias: Option<&ast::TableAlias>) -> Result<()> {
        if alias.is_some_and(|alias| !alias.columns.is_empty()) {
            let visible = self.columns[..self.visible].iter();
            self.row_names = Some(visible.map(|(name, _)| name.clone()).collect());
        }
        self.rename(alias)
    }

    pub(super) fn rename(&mut self, alias: Option<&ast::TableAlias>) -> Result<()> {
        let Some(alias) = alias else { return Ok(()) };
        self.alias = ident(&alias.name);
        if alias.columns.len() > self.visible {
            let message = format!(
                "table \"{}\" has {} columns available but {} columns specified",
                self.alias,
                self.visible,
                alias.columns.len()
            );
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
        }
        for (column, new) in self.columns.iter_mut().zip(&alias.columns) {
            column.0 = ident(&new.name);
        }
        Ok(())
    }
}

impl Binder<'_> {
    /// Binds FROM into the current scope.
    pub(super) fn from(&mut self, list: &[ast::TableWithJoins]) -> Result<From> {
        let mut from = From::default();
        for item in list {
            self.table_with_joins(item, &mut from)?;
        }
        Ok(from)
    }

    fn table_with_joins(&mut self, item: &ast::TableWithJoins, from: &mut From) -> Result<()> {
        if keeps_right(item) && !self.scope()?.tables.is_empty() {
            return self.nested_join(item, None, JoinKind::Inner, from);
        }
        self.scope()?.has_later_outer_join |= keeps_right(item);
        let left = self.scope()?.columns.len();
        self.relation(&item.relation, JoinKind::Inner, from)?;
        for join in &item.joins {
            self.join(join, left, from)?;
        }
        Ok(())
    }

    pub(super) fn relation(
        &mut self,
        relation: &TableFactor,
        kind: JoinKind,
        from: &mut From,
    ) -> Result<()> {
        if let TableFactor::NestedJoin {
            table_with_joins,
            alias,
        } = relation
        {
            return match (kind, alias) {
                (JoinKind::Inner, None) => {
                    self.nested(|b| b.table_with_joins(table_with_joins, from))
                }
                _ => self.nested_join(table_with_joins, alias.as_ref(), kind, from),
            };
        }
        let (factor, collation) = self.apart(|binder| binder.factor(relation));
        let mut factor = factor?;
        factor.has_c_arguments =
            collation.is_c() && matches!(factor.source, Source::Functions { .. });
        if !self.names_with_query(relation) {
            factor.make_lockable();
        }
        self.add(factor, kind, from)
    }

    pub(super) fn names_with_query(&self, relation: &TableFactor) -> bool {
        let TableFactor::Table { name, .. } = relation else {
            return false;
        };
        matches!(object_name(name), Ok((None, name)) if self.ctes.iter().any(|cte| cte.name == name))
    }

    pub(super) fn add(&mut self, factor: Factor, kind: JoinKind, from: &mut From) -> Result<()> {
        self.check_new_table(&factor.alias, from)?;
        let levels = self.scopes.len();
        let scope = self.scope()?;
        let needs_witness = (kind.keeps_left() || scope.has_later_outer_join)
            && scope.row_references.contains(&factor.alias);
        let (factor, witness) = factor.with_witness(needs_witness, levels);
        let offset = scope.width();
        let step = Step::new(factor.source, kind, offset, factor.columns.len());
        for (index, (_, data_type)) in factor.columns.iter().enumerate() {
            if data_type.scalar() == DataType::Record {
                let fields = super::record_fields::of_step(&step, index);
                scope
                    .records
                    .extend(fields.map(|fields| (offset + index, fields)));
            }
        }
        scope.scalars.extend(factor.is_scalar.then_some(offset));
        let row_names = factor.row_names.map(|names| (factor.alias.clone(), names));
        scope.row_names.extend(row_names);
        scope.closed.append(factor.closed, offset);
        scope.add(ScopeTable {
            table: match &step.source {
                Source::Table { table, .. } => Some(table.meta.oid),
                _ => None,
            },
            declarations: crate::plan::declarations_of(&step, &factor.columns),
            c_columns: (0..factor.columns.len())
                .filter(|at| factor.has_c_arguments || step.source.has_c_collation(*at))
                .collect(),
            may_be_missing: false,
            is_join: false,
            witness,
            alias: factor.alias,
            columns: factor.columns,
            visible: factor.visible,
            offset,
        });
        if kind == JoinKind::Inner {
            from.conditions
                .extend(super::policies::key_conditions(&step));
        }
        from.steps.push(step);
        Ok(())
    }

    pub(super) fn check_new_table(&mut self, alias: &str, from: &From) -> Result<()> {
        if from.steps.len() >= TABLES_MAX {
            let message = format!("more than {TABLES_MAX} tables in one FROM");
            return Err(Error::limit_exceeded(message));
        }
        self.check_new_alias(alias)
    }

    pub(super) fn check_new_alias(&mut self, alias: &str) -> Result<()> {
        if self.scope()?.has_alias(alias) {
            let message = format!("table name \"{alias}\" specified more than once");
            return Err(Error::new(sqlstate::DUPLICATE_ALIAS, message));
        }
        Ok(())
    }

    fn factor(&mut self, relation: &TableFactor) -> Result<Factor> {
        match relation {
            TableFactor::Table {
                name,
                alias,
                args: None,
                sample: None,
                version: None,
                ..
            } => self.named_table(name, alias.as_ref()),
            TableFactor::Table {
                name,
                alias,
                args: Some(args),
                with_ordinality,
                ..
            } => self.table_function(name, &args.args, *with_ordinality, alias.as_ref()),
            TableFactor::Function {
                name,
                alias,
                args,
                with_ordinality,
                ..
            } => self.table_function(name, args, *with_ordinality, alias.as_ref()),
            TableFactor::Derived {
                lateral,
                subquery,
                alias,
                ..
            } => self.derived(subquery, *lateral, alias.as_ref()),
            TableFactor::UNNEST {
                alias,
                array_exprs,
                with_offset: false,
                with_ordinality,
                ..
            } => {
                let name = ast::ObjectName::from(vec![ast::Ident::new("unnest")]);
                let arrays = array_exprs.iter().cloned().map(ast::FunctionArgExpr::Expr);
                let args: Vec<_> = arrays.map(ast::FunctionArg::Unnamed).collect();
                self.table_function(&name, &args, *with_ordinality, alias.as_ref())
            }
            other => Err(Error::unsupported(format!("FROM {other}"))),
        }
    }

    fn named_table(
        &mut self,
        name: &ast::ObjectName,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Factor> {
        let (schema, plain) = object_name(name)?;
        if schema.is_none()
            && let Some(position) = self.ctes.iter().rposition(|c| c.name == plain)
        {
            return self.cte(position, alias);
        }
        if let Some(mut factor) = self.transition_table(schema.as_deref(), &plain) {
            return factor.rename(alias).map(|()| factor);
        }
        let relation = self.catalog.readable_relation(schema.as_deref(), &plain);
        if alias.is_some_and(|alias| alias.name.value == TARGET_ALIAS)
            && let Some(factor) = self.copy_target(relation)?
        {
            return Ok(factor);
        }
        let closed = self.closed_for_reader(relation);
        let table = match relation {
            Some(Relation::Table(table)) if self.withholds(table) => {
                let factor = self.expanded(plain, alias, |binder| binder.permitted_rows(table))?;
                return Ok(Factor { closed, ..factor });
            }
            Some(Relation::Table(table)) => Arc::clone(table),
            Some(Relation::View(view)) => {
                self.require_select(view.secured())?;
                let factor = self.expanded(plain, alias, |binder| binder.view_query(view))?;
                return Ok(Factor { closed, ..factor });
            }
            Some(Relation::Sequence(sequence)) => {
                self.require_select(sequence.secured())?;
                return self.expanded(plain, alias, |b| b.sequence_query(sequence));
            }
            Some(Relation::Composite(_)) => {
                return Err(Error::new(
                    sqlstate::WRONG_OBJECT_TYPE,
                    format!("\"{plain}\" is a composite type"),
                ));
            }
            _ => return Err(self.no_table(name, schema.as_deref(), &plain)),
        };
        let columns = table
            .columns
            .iter()
            .map(|c| (c.name.clone(), c.data_type))
            .collect();
        let visible = table.visible_columns().len();
        // A view may name a materialized view without rows, so only the executor refuses it.
        let source = if table.is_system || !table.is_populated() {
            self.system_source(table)
        } else {
            let shown = alias.map_or_else(|| plain.clone(), |a| ident(&a.name));
            let reader = match self.looks_up_opt_outs(&table) {
                true => BOOTSTRAP_ROLE,
                false => self
                    .require_select(table.secured())
                    .map(|()| self.reader())?,
            };
            Source::Table {
                reader,
                guard: self.guard(reader, &table, &[PolicyCommand::Select])?,
                wanted: table.types().into_iter().map(Some).collect(),
                computed: self.readable_indexes(&table),
                table,
                alias: shown,
                access: Access::full(),
            }
        };
        let mut factor = Factor {
            visible,
            closed,
            ..Factor::new(source, plain, columns)
        };
        factor.rename_typed(alias)?;
        Ok(factor)
    }

    pub(super) fn closed_for_reader(&self, relation: Option<Relation<'_>>) -> Closed {
        // The columns are closed outside of the query that withholds personal values.
        if self.authority.is_withholding && self.authority.policies.is_empty() {
            return Closed::default();
        }
        match relation {
            Some(Relation::Table(table)) => self.closed_in_table(self.reader(), table),
            Some(Relation::View(view)) => self.closed_in_view(self.reader(), view),
            _ => Closed::default(),
        }
    }

    /// COPY FROM plans a SELECT to learn its columns. A role that may not read them all gets a
    /// source that only describes them, and that the executor refuses.
    fn copy_target(&self, relation: Option<Relation<'_>>) -> Result<Option<Factor>> {
        let table = match relation {
            Some(Relation::Table(table)) if !table.is_system => Arc::clone(table),
            Some(Relation::View(view)) => view.as_table(self.catalog),
            _ => return Ok(None),
        };
        let secured = super::access::secured_target(&table);
        if self
            .catalog
            .allows(self.reader(), secured, Privileges::SELECT)
        {
            return Ok(None);
        }
        self.require_named(self.reader(), secured, Privileges::INSERT)?;
        let columns = table.visible_columns().iter();
        let columns = columns.map(|c| (c.name.clone(), c.data_type)).collect();
        let source = Source::System { table };
        Ok(Some(Factor::new(source, TARGET_ALIAS.to_owned(), columns)))
    }

    /// A relation that is bound as a query.
    fn expanded(
        &mut self,
        name: String,
        alias: Option<&ast::TableAlias>,
        bind: impl FnOnce(&mut Self) -> Result<Query>,
    ) -> Result<Factor> {
        let mut factor = self.derived_by(false, None, bind)?;
        factor.alias = name;
        factor.rename_typed(alias)?;
        Ok(factor)
    }

    fn no_table(&self, name: &ast::ObjectName, schema: Option<&str>, plain: &str) -> Error {
        if matches!(schema, Some("pg_catalog" | "information_schema")) || plain.starts_with("pg_") {
            let error = Error::unsupported(format!("the system view {plain}")).hint(
                "query information_schema.tables or .columns, the tables of schema dbos, or SHOW ALL",
            );
            return self.at(error, name_span(name));
        }
        if kernel_sql_syntax::is_value_keyword(name) {
            return Error::unsupported(format!("{plain} in FROM"));
        }
        let shown = schema.map_or_else(|| plain.to_string(), |s| format!("{s}.{plain}"));
        self.at(no_relation(&shown), name_span(name))
    }

    fn system_source(&mut self, table: std::sync::Arc<Table>) -> Source {
        if table.is_system && !self.authority.is_stored {
            self.system_relations.push(table.clone());
        }
        // The settings belong to the session.
        if table.is_system && table.schema != KERNEL_SCHEMA && table.name != "pg_settings" {
            Flag::DESCRIBES.note();
        }
        Source::System { table }
    }

    /// A WITH query is bound anew at each use; it sees only those before it.
    fn cte(&mut self, position: usize, alias: Option<&ast::TableAlias>) -> Result<Factor> {
        let rows = match &mut self.ctes[position].of {
            CteOf::Working { id, columns, uses } => {
                *uses += 1;
                Some((*id, columns.clone(), Closed::default(), true))
            }
            CteOf::Written {
                id,
                columns,
                closed,
            } => Some((*id, columns.clone(), closed.clone(), false)),
            CteOf::Query { .. } | CteOf::Hidden(_) => None,
        };
        if let Some((id, columns, closed, recursive)) = rows {
            let name = self.ctes[position].name.clone();
            let source = Source::Working {
                id,
                name: name.clone(),
                recursive,
            };
            let mut factor = Factor::new(source, name, columns);
            factor.closed = closed;
            // MERGE keeps hidden columns behind those of its source.
            factor.visible -= factor
                .columns
                .iter()
                .filter(|(name, _)| name.starts_with('\0'))
                .count();
            factor.rename(alias)?;
            return Ok(factor);
        }
        let hidden = self.ctes.split_off(position);
        self.hide(&hidden);
        let made = match &hidden[0].of {
            CteOf::Query {
                cte,
                recursive,
                usage,
                ..
            } => self.derived_by(false, Some(&cte.alias), |binder| {
                let query = binder.with_query(cte, *recursive)?;
                binder.run_once(cte, *usage, query)
            }),
            CteOf::Hidden(error) => Err((**error).clone()),
            CteOf::Working { .. } | CteOf::Written { .. } => {
                Err(Error::internal("a query inside of itself"))
            }
        };
        self.ctes.truncate(position);
        self.ctes.extend(hidden);
        let mut factor = made?;
        factor.rename(alias)?;
        Ok(factor)
    }

    fn derived(
        &mut self,
        query: &ast::Query,
        lateral: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Factor> {
        self.derived_by(lateral, alias, |binder| binder.subquery(query))
    }

    fn derived_by(
        &mut self,
        lateral: bool,
        alias: Option<&ast::TableAlias>,
        bind: impl FnOnce(&mut Self) -> Result<Query>,
    ) -> Result<Factor> {
        // Without LATERAL the tables beside it are not seen.
        let beside = if lateral {
            None
        } else {
            Some(std::mem::take(self.scope()?))
        };
        let bound = bind(self);
        if let Some(beside) = beside {
            *self.scope()? = beside;
        }
        let query: Query = bound?;
        let columns: Vec<(String, DataType)> = query
            .columns
            .iter()
            .map(|c| (c.name.clone(), c.data_type))
            .collect();
        let unnamed = format!("*SELECT* {}", self.scope()?.tables.len());
        let mut factor = Factor::new(Source::Query(Box::new(query)), unnamed, columns);
        factor.rename(alias)?;
        Ok(factor)
    }

    /// Scope of the table a statement writes to.
    pub(super) fn target_scope(table: &Table, alias: String, offset: usize) -> ScopeTable {
        ScopeTable {
            table: Some(table.meta.oid),
            declarations: table
                .columns
                .iter()
                .map(crate::plan::Declaration::of)
                .collect(),
            c_columns: (0..table.columns.len())
                .filter(|at| table.columns[*at].has_c_collation)
                .collect(),
            may_be_missing: false,
            is_join: false,
            witness: None,
            alias,
            columns: table
                .columns
                .iter()
                .map(|c| (c.name.clone(), c.data_type))
                .collect(),
            visible: table.visible_columns().len(),
            offset,
        }
    }

    /// The table a statement writes to.
    pub(super) fn target(&self, name: &ast::ObjectName) -> Result<Arc<Table>> {
        let (schema, plain) = object_name(name)?;
        if self.transition_table(schema.as_deref(), &plain).is_some() {
            return Err(Error::unsupported("writing to a transition table"));
        }
        let found = self.catalog.readable_relation(schema.as_deref(), &plain);
        let Some(Relation::Table(table)) = found else {
            if self.catalog.view(schema.as_deref(), &plain).is_some() {
                return Err(Error::unsupported("writing to a view in this position")
                    .hint("write to its table"));
            }
            return Err(self.no_table(name, schema.as_deref(), &plain));
        };
        if table.is_system && table.hidden_row_id {
            return Err(Error::unsupported("writing to a table of pg_catalog"));
        }
        if table.is_system {
            let message = format!(
                "cannot write to {}.{}: it shows the system's state",
                table.schema, table.name
            );
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        table.require_changeable()?;
        Ok(Arc::clone(table))
    }
}
