//! Schema changes: DDL statements, the rows that they commit, and what a backup holds.
//!
//! The executor runs DDL like any other statement, through [`DdlExecutor`]. A `Change` edits the
//! transaction's private catalogue, and reads and writes rows through the transaction's store.
//! [`schema`] turns that catalogue into rows of the system group when the transaction commits.

mod access;
mod backfill_end;
pub mod backup;
mod change;
mod dependents;
mod enums;
mod erase;
mod erase_restored;
mod function;
mod lock_table;
mod namespace;
mod options;
mod overloads;
mod restore;
pub mod schema;
mod statement;
mod tables;

use sqlparser::ast::Statement;

use access::role_uses;
use change::Change;
use change::kept_until_us;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{IndexState, Table};
pub use statement::DdlExecutor;
use statement::DdlStatement;

impl Change<'_> {
    fn statement(&mut self, statement: &Statement, text: &str) -> Result<String> {
        let tag = match statement {
            Statement::Query(query) => return self.select_into(query),
            Statement::CreateFunction(create) => self
                .create_function(create, text)
                .map(|()| "CREATE FUNCTION"),
            Statement::DropFunction(drop) => self.drop_function(drop).map(|()| "DROP FUNCTION"),
            Statement::Drop { object_type, .. } => {
                Err(Error::unsupported(format!("DROP {object_type}")))
            }
            other => Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                format!("{other} does not change the catalogue"),
            )),
        };
        tag.map(str::to_string)
    }

    fn edit_table(&mut self, id: u32, edit: impl FnOnce(&mut Table)) {
        let found = self.catalog.table_by_id(id).cloned();
        if let Some(table) = found {
            let mut table = Table::clone(&table);
            edit(&mut table);
            self.catalog.put(table);
        }
    }

    /// Two nodes may fill one index: what the second comes to is late.
    fn is_unfinished(&self, table: u32, index: u16) -> bool {
        let table = self.catalog.table_by_id(table);
        let mut indexes = table.into_iter().flat_map(|table| &table.indexes);
        indexes.any(|i| i.id == index && i.state == IndexState::WriteOnly)
    }

    /// An index could not be filled.
    pub fn index_failed(&mut self, table: u32, index: u16) {
        if self.is_unfinished(table, index) {
            self.remove_index(table, index);
        }
    }

    /// Every partition has filled the index.
    pub fn index_ready(&mut self, table: u32, index: u16) {
        if !self.is_unfinished(table, index) {
            return;
        }
        let version = self.next_version();
        self.edit_table(table, |t| {
            for i in t.indexes.iter_mut().filter(|i| i.id == index) {
                i.state = IndexState::Ready;
                i.since = Some(version);
            }
        });
    }

    pub fn remove_index(&mut self, table: u32, index: u16) {
        self.edit_table(table, |t| t.indexes.retain(|i| i.id != index));
        self.drop_storage(table, Some(index));
    }
}
