//! The columns that a function returns, and the table whose rows they are.

use super::{ArgMode, FunctionDef, Table};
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
