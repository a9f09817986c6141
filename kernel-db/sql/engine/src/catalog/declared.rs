//! The columns that a declaration names with `%TYPE` or `%ROWTYPE`.

use super::{Catalog, ColumnDef, Relation};
use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::{no_column_in, no_relation};

impl Catalog {
    /// The columns and the oid of the table, view or composite type with this dotted name.
    pub fn relation_columns(&self, name: &[String]) -> Result<(Vec<&ColumnDef>, u32)> {
        let relation = match name {
            [table] => self.relation(None, table),
            [schema, table] => self.relation(Some(schema), table),
            _ => {
                let message = format!("improper relation name {}", name.join("."));
                return Err(Error::syntax(message));
            }
        };
        Ok(match relation {
            Some(Relation::Table(table)) => {
                (Vec::from_iter(table.visible_columns()), table.meta.oid)
            }
            Some(Relation::View(view)) => (view.columns.iter().collect(), view.meta.oid),
            Some(Relation::Composite(def)) => (def.fields.iter().flatten().collect(), def.meta.oid),
            _ => return Err(no_relation(&name.join("."))),
        })
    }

    /// The column of `[schema.]relation.column%TYPE`.
    pub fn referenced_column(&self, name: &[String]) -> Result<&ColumnDef> {
        let Some((column, relation @ [_, ..])) = name.split_last() else {
            let message = format!("variable \"{}\" does not exist", name.join("."));
            return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
        };
        let (columns, _) = self.relation_columns(relation)?;
        let found = columns.into_iter().find(|def| def.name == *column);
        found.ok_or_else(|| no_column_in(column, &relation.join(".")))
    }
}
