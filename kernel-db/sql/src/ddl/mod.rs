//! DDL statements.
//!
//! The executor runs DDL like any other statement. A [`Change`] edits the transaction's private
//! catalogue, and reads and writes rows through the transaction's store.

mod access;
mod backfill_end;
mod change;
mod dependents;
mod enums;
mod erase;
mod erase_restored;
mod function;
mod grammar;
mod lock_table;
mod missing;
mod namespace;
mod options;
mod overloads;
mod restore;
mod syntax;
mod tables;

use sqlparser::ast::Statement;
use sqlparser::parser::Parser;

use super::catalog::{IndexState, Table};
pub(crate) use access::role_uses;
pub use backfill_end::end_backfill;
pub(crate) use change::kept_until_us;
pub use change::{Change, DdlPlan};
use kernel_base::error::{Error, Result};
pub use namespace::{COMMIT_ACTIONS, DISCARD_TEMP};
pub use restore::{begin_restore, finish_restore};
pub use syntax::{DdlStatement, Parse, Syntax, parse_own};

/// Parsers that get each statement before `sqlparser` does, in this order.
#[rustfmt::skip]
const PARSERS: &[fn(&mut Parser<'_>) -> Parse] = &[
    access::try_parse,
    enums::try_parse,
    namespace::try_parse,
    erase::try_parse,
    lock_table::try_parse,
    grammar::try_parse,
    missing::try_parse,
];

/// True for the statements of `sqlparser` that change the catalogue.
pub fn is_ddl(statement: &Statement) -> bool {
    match statement {
        Statement::CreateFunction(_) | Statement::Drop { .. } | Statement::DropFunction(_) => true,
        Statement::Query(query) => tables::creates_table(query),
        _ => false,
    }
}

impl Change<'_> {
    /// The body of a DO, as a function. What of it PostgreSQL would only find when it runs is found there too.
    /// `text` is the statement's.
    pub fn block(&mut self, create: &sqlparser::ast::CreateFunction, text: &str) -> Result<()> {
        self.create_function(create, text)
    }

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
                "42601",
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
