//! Rewrites stored composite values, which carry the names of their fields and their enums' labels.

use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, Table};
use kernel_sql_engine::functions::{Function, catalog_of, stable_cast};
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::cast::Names;
use kernel_sql_types::record::Record;
use kernel_sql_types::{Value, array};

use super::{containers, tables_with};
use crate::change::Change;
use crate::tables::{Target, rewrite};

/// Rewrites the tables that have values of the changed type `id` within another type, or as rows.
pub(crate) fn refresh_values(change: &mut Change<'_>, id: u32) -> Result<()> {
    let types = containers(&change.catalog, id);
    for table in tables_with(&change.catalog, id) {
        let mut columns = Vec::new();
        for (position, column) in table.visible_columns().iter().enumerate() {
            let is_nested = column.domain.is_some() || column.data_type.scalar().is_composite();
            columns.push(
                if is_nested
                    && column
                        .declared_type()
                        .user_id()
                        .is_some_and(|own| types.contains(&own))
                {
                    let function = Function {
                        eval: |args, ctx| refreshed(catalog_of(ctx), &args[0]),
                        ..stable_cast(column.data_type)
                    };
                    Expr::call(function, vec![Expr::Column(position)])
                } else {
                    Expr::Column(position)
                },
            );
        }
        if columns.iter().any(|own| !matches!(own, Expr::Column(_))) {
            change.catalog.require_owner(table.secured())?;
            rewrite(
                change,
                Target::existing(table.meta.oid),
                Table::clone(&table),
                &columns,
            )?;
        }
    }
    Ok(())
}

fn refreshed(catalog: &Catalog, value: &Value) -> Result<Value> {
    match value {
        Value::Array { element, .. } => {
            array::map(value, *element, |item| refreshed(catalog, item))
        }
        Value::Enum { rank, .. } => {
            let def = catalog.enum_of(value.data_type())?;
            Ok(def
                .labels
                .iter()
                .find(|own| own.rank == *rank)
                .map_or_else(|| value.clone(), |own| def.value(own)))
        }
        Value::Record(record) => {
            let Some((id, old)) = record.composite() else {
                return Ok(value.clone());
            };
            let row_type = catalog.composite(id)?.row_type;
            let values = row_type.fields.iter().map(|field| {
                let found = old.binary_search_by_key(&field.number, |own| own.number);
                found.map_or(Ok(Value::Null), |index| refreshed(catalog, &record[index]))
            });
            Ok(Value::Record(Record::new(
                values.collect::<Result<_>>()?,
                row_type,
            )))
        }
        _ => Ok(value.clone()),
    }
}
