//! DDL statements.
//!
//! The executor runs DDL like any other statement. A [`Change`] edits the transaction's private
//! catalogue, and reads and writes rows through the transaction's store.

mod backfill_end;
mod change;
mod dependents;
mod function;
mod index;
mod lock_table;
mod options;
mod sequence;
mod syntax;
mod table;
mod truncate;

use sqlparser::ast::{ObjectName, ObjectType, Statement, TruncateIdentityOption};
use sqlparser::parser::Parser;

use super::bind::object_name;
use super::catalog::{IndexState, Table};
pub use backfill_end::end_backfill;
pub use change::{Change, DdlPlan};
use kernel_base::error::{Error, Result};
use sequence::largest_value;
pub use syntax::{DdlStatement, Parse, Syntax, parse_own};

/// Parsers that get each statement before `sqlparser` does, in this order.
#[rustfmt::skip]
const PARSERS: &[fn(&mut Parser<'_>) -> Parse] = &[
    lock_table::try_parse,
];

/// True for the statements of `sqlparser` that change the catalogue.
pub fn is_ddl(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::CreateTable(_)
            | Statement::CreateIndex(_)
            | Statement::CreateSequence { .. }
            | Statement::CreateFunction(_)
            | Statement::Drop { .. }
            | Statement::DropFunction(_)
            | Statement::Truncate(_)
            | Statement::AlterTable(_)
    )
}

impl Change<'_> {
    /// The body of a DO, as a function. What of it PostgreSQL would only find when it runs is found there too.
    /// `text` is the statement's.
    pub fn block(&mut self, create: &sqlparser::ast::CreateFunction, text: &str) -> Result<()> {
        self.create_function(create, text)
    }

    fn statement(&mut self, statement: &Statement, text: &str) -> Result<String> {
        let tag = match statement {
            Statement::CreateTable(create) => self.create_table(create).map(|()| "CREATE TABLE"),
            Statement::CreateIndex(create) => self.create_index(create).map(|()| "CREATE INDEX"),
            Statement::CreateSequence {
                temporary,
                if_not_exists,
                name,
                sequence_options,
                data_type,
                owned_by,
            } => {
                if *temporary {
                    return Err(Error::unsupported("a temporary sequence"));
                }
                let owner = self.sequence_owner(owned_by.as_ref())?;
                let largest = largest_value(data_type.as_ref())?;
                self.create_sequence(name, *if_not_exists, sequence_options, largest, owner)
                    .map(|()| "CREATE SEQUENCE")
            }
            Statement::CreateFunction(create) => self
                .create_function(create, text)
                .map(|()| "CREATE FUNCTION"),
            Statement::DropFunction(drop) => self.drop_function(drop).map(|()| "DROP FUNCTION"),
            Statement::Drop {
                object_type,
                if_exists,
                names,
                cascade,
                ..
            } => self.drop(*object_type, *if_exists, names, *cascade),
            Statement::Truncate(truncate) => {
                for target in &truncate.table_names {
                    self.truncate(&target.name)?;
                    if truncate.identity == Some(TruncateIdentityOption::Restart) {
                        self.restart_sequences_of(&Self::own_name(&target.name)?);
                    }
                }
                Ok("TRUNCATE TABLE")
            }
            Statement::AlterTable(_) => Err(Error::unsupported("ALTER TABLE")
                .hint("create a new table and INSERT INTO ... SELECT")),
            other => Err(Error::new(
                "42601",
                format!("{other} does not change the catalogue"),
            )),
        };
        tag.map(str::to_string)
    }

    /// IF NOT EXISTS, and it does.
    fn skip_existing(&mut self, name: &str) {
        self.tell(
            "42P07",
            format!("relation \"{name}\" already exists, skipping"),
        );
    }

    /// Schema `public` and the name; other schemas cannot be written to.
    fn own_name(name: &ObjectName) -> Result<String> {
        let (schema, name) = object_name(name)?;
        match schema.as_deref() {
            None | Some("public") => Ok(name),
            Some("dbos" | "information_schema" | "pg_catalog") => Err(Error::new(
                "42501",
                "permission denied: the system's schemas cannot be changed",
            )),
            Some(other) => Err(
                Error::new("3F000", format!("schema \"{other}\" does not exist"))
                    .hint("use schema public"),
            ),
        }
    }

    /// 42P07 if a table, index or sequence has the name.
    fn check_free(&self, name: &str) -> Result<()> {
        let taken = self.catalog.table(Some("public"), name).is_some()
            || self.catalog.sequence(name).is_some()
            || self.catalog.index(name).is_some();
        if taken {
            Err(Error::new(
                "42P07",
                format!("relation \"{name}\" already exists"),
            ))
        } else {
            Ok(())
        }
    }

    fn drop(
        &mut self,
        object_type: ObjectType,
        if_exists: bool,
        names: &[ObjectName],
        cascade: bool,
    ) -> Result<&'static str> {
        let mut tables = Vec::new();
        for name in names {
            let name = Self::own_name(name)?;
            let (what, dropped) = match object_type {
                ObjectType::Table => {
                    let dropped = self.drop_table(&name);
                    if dropped {
                        tables.push(name.clone());
                    }
                    ("table", dropped)
                }
                ObjectType::Index => ("index", self.drop_index(&name)?),
                ObjectType::Sequence => ("sequence", self.drop_sequence(&name, cascade)?),
                other => return Err(Error::unsupported(format!("DROP {other}"))),
            };
            match (dropped, if_exists) {
                (true, _) => {}
                (false, true) => self.tell(
                    "00000",
                    format!("{what} \"{name}\" does not exist, skipping"),
                ),
                (false, false) => {
                    let code = if object_type == ObjectType::Index {
                        "42704"
                    } else {
                        "42P01"
                    };
                    return Err(Error::new(
                        code,
                        format!("{what} \"{name}\" does not exist"),
                    ));
                }
            }
        }
        // Once all tables are gone: they may use each other's.
        for table in &tables {
            self.drop_sequences_of(table, cascade)?;
        }
        Ok(match object_type {
            ObjectType::Index => "DROP INDEX",
            ObjectType::Sequence => "DROP SEQUENCE",
            _ => "DROP TABLE",
        })
    }

    fn drop_table(&mut self, name: &str) -> bool {
        let Some(table) = self.catalog.table(Some("public"), name).cloned() else {
            return false;
        };
        self.catalog.remove(table.meta.oid);
        self.drop_rows(table.id);
        for emptied in &table.emptied {
            self.drop_rows(emptied.id);
        }
        true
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
