//! FROM: tables, subqueries, functions and joins become steps.

use std::sync::Arc;

use sqlparser::ast::{self, TableFactor};

use super::call::Position;
use super::recursive::CteOf;
use super::scope::ScopeTable;
use super::{Binder, ident, name_span, object_name};
use crate::DataType;
use crate::cast::CastContext;
use crate::catalog::Table;
use crate::plan::{Access, Expr, JoinKind, Query, Source, Step};
use kernel_base::error::{Error, Result};

/// Tables of one FROM.
pub const TABLES_MAX: usize = 64;

/// What FROM gave: steps, and the conditions of inner joins.
#[derive(Default)]
pub struct From {
    pub steps: Vec<Step>,
    pub conditions: Vec<Expr>,
}

/// A source before it has its place in the row.
pub(super) struct Factor {
    pub(super) source: Source,
    alias: String,
    pub(super) columns: Vec<(String, DataType)>,
    visible: usize,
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
        let first = self.scope()?.tables.is_empty();
        let left = self.scope()?.columns.len();
        self.relation(&item.relation, JoinKind::Inner, from)?;
        for join in &item.joins {
            self.join(join, first, left, from)?;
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
            alias: None,
        } = relation
        {
            if kind == JoinKind::Inner {
                return self.table_with_joins(table_with_joins, from);
            }
            if table_with_joins.joins.is_empty() {
                return self.relation(&table_with_joins.relation, kind, from);
            }
            return Err(Error::unsupported("an outer join of a join in parentheses")
                .hint("put the inner join into a subquery: LEFT JOIN (SELECT ...) AS x"));
        }
        let factor = self.factor(relation)?;
        self.add(factor, kind, from)
    }

    fn add(&mut self, factor: Factor, kind: JoinKind, from: &mut From) -> Result<()> {
        if from.steps.len() >= TABLES_MAX {
            return Err(Error::new(
                "54000",
                format!("more than {TABLES_MAX} tables in one FROM"),
            ));
        }
        let scope = self.scope()?;
        if scope.tables.iter().any(|t| t.alias == factor.alias) {
            return Err(Error::new(
                "42712",
                format!("table name \"{}\" specified more than once", factor.alias),
            ));
        }
        let offset = scope.width();
        let width = factor.columns.len();
        scope.add(ScopeTable {
            alias: factor.alias,
            columns: factor.columns,
            visible: factor.visible,
            offset,
        });
        from.steps
            .push(Step::new(factor.source, kind, offset, width));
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
                with_ordinality: false,
                ..
            } => self.table_function(name, &args.args, alias.as_ref()),
            TableFactor::Function {
                name,
                alias,
                args,
                with_ordinality: false,
                ..
            } => self.table_function(name, args, alias.as_ref()),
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
                with_ordinality: false,
                ..
            } => {
                let arrays: Vec<&ast::Expr> = array_exprs.iter().collect();
                let factor = self.unnest(&arrays)?;
                named_function(factor, "unnest", alias.as_ref())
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
        let Some(table) = self.catalog.table(schema.as_deref(), &plain).cloned() else {
            return Err(self.no_table(name, schema.as_deref(), &plain));
        };
        let columns = table
            .columns
            .iter()
            .map(|c| (c.name.clone(), c.data_type))
            .collect();
        let visible = table.visible_columns().len();
        let source = if table.is_system {
            Source::System { table }
        } else {
            let shown = alias.map_or_else(|| plain.clone(), |a| ident(&a.name));
            Source::Table {
                wanted: table.types().into_iter().map(Some).collect(),
                table,
                alias: shown,
                access: Access::full(),
            }
        };
        let mut factor = Factor {
            source,
            alias: plain,
            columns,
            visible,
        };
        rename(&mut factor, alias)?;
        Ok(factor)
    }

    fn no_table(&self, name: &ast::ObjectName, schema: Option<&str>, plain: &str) -> Error {
        if matches!(schema, Some("pg_catalog" | "information_schema")) || plain.starts_with("pg_") {
            let error = Error::unsupported(format!("the system view {plain}")).hint(
                "query information_schema.tables or .columns, the tables of schema dbos, or SHOW ALL",
            );
            return self.at(error, name_span(name));
        }
        let shown = schema.map_or_else(|| plain.to_string(), |s| format!("{s}.{plain}"));
        self.at(
            Error::new("42P01", format!("relation \"{shown}\" does not exist")),
            name_span(name),
        )
    }

    /// A WITH query is bound anew at each use; it sees only those before it.
    fn cte(&mut self, position: usize, alias: Option<&ast::TableAlias>) -> Result<Factor> {
        if let CteOf::Working { id, columns, uses } = &mut self.ctes[position].of {
            *uses += 1;
            let (id, columns) = (*id, columns.clone());
            let name = self.ctes[position].name.clone();
            let mut factor = Factor {
                visible: columns.len(),
                columns,
                source: Source::Working {
                    id,
                    name: name.clone(),
                },
                alias: name,
            };
            rename(&mut factor, alias)?;
            return Ok(factor);
        }
        let hidden = self.ctes.split_off(position);
        self.hide(&hidden);
        let made = match &hidden[0].of {
            CteOf::Query {
                cte,
                recursive,
                shared,
                ..
            } => self.derived_by(false, Some(&cte.alias), |binder| {
                let query = binder.with_query(cte, *recursive)?;
                match shared {
                    Some(place) => binder.shared(query, *place),
                    None => Ok(query),
                }
            }),
            CteOf::Hidden(error) => Err((**error).clone()),
            CteOf::Working { .. } => Err(Error::internal("a query inside of itself")),
        };
        self.ctes.truncate(position);
        self.ctes.extend(hidden);
        let mut factor = made?;
        rename(&mut factor, alias)?;
        Ok(factor)
    }

    fn derived(
        &mut self,
        query: &ast::Query,
        lateral: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Factor> {
        self.derived_by(lateral, alias, |binder| binder.query(query))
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
        let visible = columns.len();
        let unnamed = format!("*SELECT* {}", self.scope()?.tables.len());
        let mut factor = Factor {
            source: Source::Query(Box::new(query)),
            alias: unnamed,
            columns,
            visible,
        };
        rename(&mut factor, alias)?;
        Ok(factor)
    }

    fn table_function(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
        alias: Option<&ast::TableAlias>,
    ) -> Result<Factor> {
        let (_, plain) = object_name(name)?;
        let mut exprs = Vec::with_capacity(args.len());
        for arg in args {
            match arg {
                ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(e)) => exprs.push(e),
                other => return Err(Error::unsupported(format!("argument {other}"))),
            }
        }
        let factor = match plain.as_str() {
            "generate_series" => self.series(&exprs)?,
            "unnest" => self.unnest(&exprs)?,
            _ => self.routine_table(name, args)?,
        };
        named_function(factor, &plain, alias)
    }

    pub(super) fn series(&mut self, args: &[&ast::Expr]) -> Result<Factor> {
        if !(2..=3).contains(&args.len()) {
            return Err(Error::new(
                "42883",
                "generate_series takes two or three arguments",
            ));
        }
        let mut bound = Vec::with_capacity(args.len());
        for arg in args {
            bound.push(self.expr(arg)?);
        }
        let types: Vec<DataType> = bound.iter().map(|t| t.data_type).collect();
        if types.contains(&DataType::Timestamptz) && args.len() == 2 {
            return Err(crate::functions::does_not_exist("generate_series", &types));
        }
        let data_type = if types.contains(&DataType::Timestamptz) {
            DataType::Timestamptz
        } else if types.contains(&DataType::Int8) {
            DataType::Int8
        } else if types
            .iter()
            .all(|t| matches!(t, DataType::Int4 | DataType::Int2 | DataType::Unknown))
        {
            DataType::Int4
        } else {
            return Err(Error::unsupported(format!(
                "generate_series over {}",
                types[0]
            )));
        };
        let mut exprs = Vec::with_capacity(bound.len());
        for (i, arg) in bound.into_iter().enumerate() {
            let to = if i == 2 && data_type == DataType::Timestamptz {
                DataType::Interval
            } else {
                data_type
            };
            let from = arg.data_type;
            let expr = self.coerce(arg, to, CastContext::Implicit)?;
            exprs.push(expr.ok_or_else(|| {
                Error::new("42883", format!("generate_series does not take {from}"))
            })?);
        }
        let columns = vec![("generate_series".to_string(), data_type)];
        Ok(Factor {
            source: Source::Series(exprs),
            alias: "generate_series".to_string(),
            columns,
            visible: 1,
        })
    }

    pub(super) fn unnest(&mut self, args: &[&ast::Expr]) -> Result<Factor> {
        let [list] = args else {
            return Err(Error::unsupported("unnest of several arrays"));
        };
        let list = self.expr(list)?;
        let Some(element) = list.data_type.element() else {
            let types = [list.data_type];
            return Err(crate::functions::does_not_exist("unnest", &types));
        };
        Ok(Factor {
            source: Source::Unnest(list.expr),
            alias: "unnest".to_string(),
            columns: vec![("unnest".to_string(), element)],
            visible: 1,
        })
    }

    /// A function as a table: the rows of a set, or one row.
    fn routine_table(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
    ) -> Result<Factor> {
        let call = ast::Function {
            name: name.clone(),
            uses_odbc_syntax: false,
            parameters: ast::FunctionArguments::None,
            args: ast::FunctionArguments::List(ast::FunctionArgumentList {
                duplicate_treatment: None,
                args: args.to_vec(),
                clauses: Vec::new(),
            }),
            filter: None,
            null_treatment: None,
            over: None,
            within_group: Vec::new(),
        };
        let bound = self.function(&call, Position::From)?;
        let (_, plain) = object_name(name)?;
        let mut columns = vec![(plain.clone(), bound.data_type)];
        if let Expr::Routine(call) = &bound.expr
            && !call.def.returns.columns.is_empty()
        {
            columns = call
                .def
                .returns
                .columns
                .iter()
                .map(|(n, t)| (n.clone(), t.0))
                .collect();
        }
        let width = columns.len();
        let source = Source::Routine {
            call: bound.expr,
            columns: width,
        };
        Ok(Factor {
            source,
            alias: plain,
            columns,
            visible: width,
        })
    }

    /// Scope of the table a statement writes to.
    pub(super) fn target_scope(table: &Table, alias: String, offset: usize) -> ScopeTable {
        ScopeTable {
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
        let Some(table) = self.catalog.table(schema.as_deref(), &plain) else {
            return Err(self.no_table(name, schema.as_deref(), &plain));
        };
        if table.is_system {
            let message = format!(
                "cannot write to {}.{}: it shows the system's state",
                table.schema, table.name
            );
            return Err(Error::new("42809", message));
        }
        Ok(Arc::clone(table))
    }
}

/// A function as a table under its alias. With one unnamed column, the column is called like the table.
fn named_function(
    mut factor: Factor,
    plain: &str,
    alias: Option<&ast::TableAlias>,
) -> Result<Factor> {
    let scalar = factor.columns.len() == 1;
    rename(&mut factor, alias)?;
    if scalar && alias.is_some_and(|a| a.columns.is_empty()) && factor.columns[0].0 == plain {
        factor.columns[0].0.clone_from(&factor.alias);
    }
    Ok(factor)
}

fn rename(factor: &mut Factor, alias: Option<&ast::TableAlias>) -> Result<()> {
    let Some(alias) = alias else { return Ok(()) };
    factor.alias = ident(&alias.name);
    if alias.columns.len() > factor.visible {
        let message = format!(
            "table \"{}\" has {} columns available but {} columns specified",
            factor.alias,
            factor.visible,
            alias.columns.len()
        );
        return Err(Error::new("42P10", message));
    }
    for (column, new) in factor.columns.iter_mut().zip(&alias.columns) {
        column.0 = ident(&new.name);
    }
    Ok(())
}
