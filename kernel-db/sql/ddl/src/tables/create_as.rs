//! CREATE TABLE AS and SELECT INTO.

use sqlparser::ast::{self, SetExpr};

use super::columns::{add_row_id, check_column_type, push_column};
use super::create::create_table;
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{ColumnDef, Table};
use kernel_sql_engine::exec::rebuild;
use kernel_sql_engine::plan::{Expr, Plan, Query, QueryBody, RowRules};
use kernel_sql_syntax::ddl::tables::{CreateTable, Name, TableQuery};
use kernel_sql_syntax::into_name;
use kernel_sql_types::DataType;

/// Puts `table` with the columns of a query. Returns the number of rows, if it stores them.
pub(super) fn create_from_query(
    change: &mut Change<'_>,
    mut table: Table,
    source: &TableQuery,
) -> Result<Option<u64>> {
    // The query is bound first, so that the new table's name does not hide one that it reads.
    let prepared = change.prepare_statement(&ast::Statement::Query(source.query.clone()))?;
    let Plan::Query(query) = &prepared.plan else {
        return Err(Error::syntax("CREATE TABLE AS takes a query"));
    };
    if source.columns.len() > prepared.columns.len() {
        return Err(Error::syntax("too many column names were specified"));
    }
    for (i, (column, origin)) in prepared.columns.iter().zip(prepared.origins()).enumerate() {
        let name = source.columns.get(i).unwrap_or(&column.name);
        let mut def = ColumnDef::new(name, column.data_type);
        if column.data_type.scalar() == DataType::Record && query.has_named_fields(i) {
            return Err(
                Error::unsupported("a new column of whole rows without a cast")
                    .hint("cast the row to its table's type"),
            );
        }
        check_column_type(&def)?;
        let is_c = query.has_c_collation(i) && column.data_type != DataType::Name;
        def.has_c_collation = super::columns::recorded_collation(change, &def, is_c)?;
        def.max_len = match origin {
            Some(origin) => column.data_type.modifier_of(origin.type_modifier),
            None => cast_modifier(query, i),
        };
        def.domain = origin.and_then(|own| own.domain);
        if let Some(domain) = change.catalog.domain_of(def.declared_type().scalar()) {
            def.max_len = domain.value.max_len;
        }
        push_column(&mut table, def)?;
    }
    add_row_id(&mut table);
    let oid = table.meta.oid;
    change.catalog.put(table);
    if !source.with_data {
        return Ok(None);
    }
    let (mut rules, params) = (RowRules::of(&change.definition(oid)?), change.params());
    rules.payer = change.catalog.storage_payer(&rules.table);
    change.with_executor(|ctx| rebuild::store_query(&prepared, &params, &rules, ctx).map(Some))
}

/// Runs a query that has an INTO clause, and returns the command tag.
pub(crate) fn select_into(change: &mut Change<'_>, query: &ast::Query) -> Result<String> {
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
    let (schema, name) = into_name(&into)?;
    let create = CreateTable {
        name: Name { schema, name },
        temporary: into.temporary,
        unlogged: into.unlogged,
        query: Some(TableQuery {
            columns: Vec::new(),
            query,
            with_data: true,
        }),
        ..CreateTable::default()
    };
    create_table(change, &create)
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
