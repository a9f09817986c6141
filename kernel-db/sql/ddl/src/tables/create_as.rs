//! CREATE TABLE AS and SELECT INTO.

use sqlparser::ast::{self, SetExpr};

use super::super::Change;
use super::columns::{add_row_id, check_storable, push_column};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{ColumnDef, Table};
use kernel_sql_engine::exec::rebuild;
use kernel_sql_engine::plan::{Expr, Plan, Query, QueryBody, RowRules};
use kernel_sql_syntax::ddl::tables::{CreateTable, Name, TableQuery};
use kernel_sql_syntax::object_name;

impl Change<'_> {
    /// Puts `table` with the columns of a query. Returns the number of rows, if it stores them.
    pub(super) fn create_from_query(
        &mut self,
        mut table: Table,
        source: &TableQuery,
    ) -> Result<Option<u64>> {
        // The query is bound first, so that the new table's name does not hide one that it reads.
        let prepared = self.prepare_statement(&ast::Statement::Query(source.query.clone()))?;
        let Plan::Query(query) = &prepared.plan else {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "CREATE TABLE AS takes a query",
            ));
        };
        if source.columns.len() > prepared.columns.len() {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "too many column names were specified",
            ));
        }
        for (i, (column, origin)) in prepared.columns.iter().zip(prepared.origins()).enumerate() {
            let name = source.columns.get(i).unwrap_or(&column.name);
            let mut def = ColumnDef::new(name, column.data_type);
            check_storable(&def)?;
            def.max_len = match origin {
                Some(origin) => column.data_type.modifier_of(origin.type_modifier),
                None => cast_modifier(query, i),
            };
            push_column(&mut table, def)?;
        }
        add_row_id(&mut table);
        let oid = table.meta.oid;
        self.catalog.put(table);
        if !source.with_data {
            return Ok(None);
        }
        let (rules, params) = (RowRules::of(&self.definition(oid)?), self.params());
        self.with_executor(|ctx| rebuild::store_query(query, &params, &rules, ctx).map(Some))
    }

    /// Runs a query that has an INTO clause, and returns the command tag.
    pub(in super::super) fn select_into(&mut self, query: &ast::Query) -> Result<String> {
        let mut query = Box::new(query.clone());
        let mut first = &mut *query.body;
        while let SetExpr::SetOperation { left, .. } = first {
            first = left;
        }
        let into = match first {
            SetExpr::Select(select) => select.into.take(),
            _ => None,
        };
        let into = into.ok_or_else(|| Error::internal("a query without INTO ran as DDL"))?;
        let (schema, name) = object_name(&into.name)?;
        self.create_table(&CreateTable {
            name: Name { schema, name },
            temporary: into.temporary,
            unlogged: into.unlogged,
            query: Some(TableQuery {
                columns: Vec::new(),
                query,
                with_data: true,
            }),
            ..CreateTable::default()
        })
    }
}

/// The type modifier of a result column that is a cast.
fn cast_modifier(query: &Query, column: usize) -> Option<u32> {
    match &query.body {
        QueryBody::Select { project, .. } => match project.get(column)? {
            Expr::Cast { max_len, .. } => *max_len,
            _ => None,
        },
        _ => None,
    }
}
