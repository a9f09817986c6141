//! The columns that a function returns, and the table whose rows they are.

use kernel_base::error::Result;

use super::{ArgMode, Catalog, ColumnDef, FunctionDef, Table};
use crate::DataType;

impl FunctionDef {
    /// The columns of the result. An OUT argument without a name is called after its position, or
    /// after the function if it is the only one.
    pub fn result_columns(&self) -> Vec<(String, DataType)> {
        let columns = &self.returns.columns;
        let named = columns.iter().zip(1..).map(|((name, of), number)| {
            let name = match (name.as_str(), columns.len()) {
                ("", 1) => self.name.clone(),
                ("", _) => format!("column{number}"),
                _ => name.clone(),
            };
            (name, of.0)
        });
        named.collect()
    }

    /// The types of the result's columns, with their domains and modifiers. A scalar has one column.
    /// The list is empty for the rows of a table that is not known.
    pub fn result_fields(&self, catalog: &Catalog) -> Result<Vec<ColumnDef>> {
        if self.has_row_type() {
            let row_type = self.row_type(catalog);
            let fields = row_type.map_or(Ok(Vec::new()), |row| catalog.fields(row))?;
            return Ok(fields.into_iter().map(|(_, field)| field.clone()).collect());
        }
        if self.returns.columns.is_empty() {
            return Ok(vec![catalog.value_of_type(self.returns.declared_type())]);
        }
        let outs = self.args.iter().filter(|arg| arg.mode != ArgMode::In);
        Ok(outs
            .map(|arg| catalog.value_of_type(arg.declared_type()))
            .collect())
    }

    /// The row type of the result. An older function stores only the columns of its table.
    fn row_type(&self, catalog: &Catalog) -> Option<DataType> {
        self.returns.declared.or_else(|| {
            let mut tables = catalog
                .tables()
                .filter(|table| self.returns_columns_of(table));
            let table =
                tables.find(|table| catalog.functions_returning(table).contains(&self.id))?;
            Some(DataType::Composite(table.meta.oid))
        })
    }

    /// The function was declared to return rows of a table.
    pub fn has_row_type(&self) -> bool {
        !self.returns.columns.is_empty() && self.args.iter().all(|arg| arg.mode == ArgMode::In)
    }

    /// Whether the function returns rows of a table, and `table` has their columns.
    pub fn returns_columns_of(&self, table: &Table) -> bool {
        let own = table.visible_columns().iter();
        let returned = self.returns.columns.iter().map(|(name, of)| (name, of.0));
        self.has_row_type() && own.map(|c| (&c.name, c.data_type)).eq(returned)
    }
}
