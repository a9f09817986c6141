//! The columns that a function returns, and the table whose rows they are.

use super::{ArgMode, Catalog, FunctionDef, Table};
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

impl Catalog {
    /// The oids of the functions that return rows of `table`. An older one stores only the columns.
    /// If several tables have these, it belongs to those that its body names.
    pub fn functions_returning(&self, table: &Table) -> Vec<u32> {
        let is_meant = |def: &FunctionDef| {
            if let Some(declared) = def.returns.declared {
                return declared.user_id() == Some(table.meta.oid);
            }
            let mut words = def.body.split(|c: char| !c.is_alphanumeric() && c != '_');
            words.any(|word| word.eq_ignore_ascii_case(&table.name))
                || self.tables().filter(|t| def.returns_columns_of(t)).count() == 1
        };
        let functions = self.functions();
        let found = functions.filter(|def| def.returns_columns_of(table) && is_meant(def));
        found.map(|def| def.id).collect()
    }
}
