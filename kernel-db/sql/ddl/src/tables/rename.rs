//! RENAME and SET SCHEMA. The texts of other objects follow at the end of the statement.

use super::super::Change;
use super::alter::Subject;
use super::column_of;
use super::columns::check_column_name;
use super::naming::{Constraint, check_constraint_name};
use super::texts::put_with_renamed_identifier;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Sequence, Table};

impl Change<'_> {
    pub(super) fn rename_relation(&mut self, subject: Subject, name: &str) -> Result<()> {
        match subject {
            Subject::View(oid) => self.rename_object(oid, name),
            Subject::Sequence(sequence) => self.rename_object(sequence.meta.oid, name),
            Subject::Index(table, position) => self.rename_index(&table, position, name),
            Subject::Table(table) => {
                self.check_relation_name(table.meta.parent, name)?;
                for sequence in self.owned_sequences(table.meta.oid) {
                    let owner = Some(name.to_string());
                    self.catalog.put(Sequence {
                        owner,
                        ..Sequence::clone(&sequence)
                    });
                }
                let mut renamed = Table::clone(&table);
                renamed.name = name.to_string();
                if renamed.hidden_row_id {
                    renamed.primary_key_name = format!("{name}_rowid");
                }
                put_with_renamed_identifier(&mut self.catalog, renamed, None)
            }
        }
    }

    /// Renames an index, or the primary key, together with its constraint.
    fn rename_index(&mut self, table: &Table, position: Option<usize>, name: &str) -> Result<()> {
        self.check_relation_name(table.meta.parent, name)?;
        if position.is_none_or(|i| table.indexes[i].is_constraint) {
            check_constraint_name(table, name)?;
        }
        self.revise(table.meta.oid, |table| match position {
            Some(i) => table.indexes[i].name = name.to_string(),
            None => table.primary_key_name = name.to_string(),
        })
    }

    pub(super) fn rename_constraint(&mut self, table: &Table, old: &str, new: &str) -> Result<()> {
        let (oid, name) = (table.meta.oid, new.to_string());
        match Constraint::required(table, old)? {
            Constraint::PrimaryKey => self.rename_index(table, None, new),
            Constraint::Unique(i) => self.rename_index(table, Some(i), new),
            Constraint::Check(i) => {
                check_constraint_name(table, new)?;
                self.revise(oid, |table| table.checks[i].name = name)
            }
            Constraint::ForeignKey(i) => {
                check_constraint_name(table, new)?;
                self.revise(oid, |table| table.foreign_keys[i].name = name)
            }
        }
    }

    pub(super) fn rename_column(&mut self, table: &Table, old: &str, new: &str) -> Result<()> {
        let position = column_of(table, old)?;
        check_column_name(table, new)?;
        let mut table = table.clone();
        table.columns[position].name = new.to_string();
        put_with_renamed_identifier(&mut self.catalog, table, Some((old, new)))
    }

    pub(super) fn move_relation(&mut self, subject: Subject, schema: &str) -> Result<()> {
        match subject {
            Subject::View(oid) => self.move_object(oid, schema),
            Subject::Index(..) => Err(Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                "cannot change schema of an index",
            )),
            Subject::Sequence(sequence) if sequence.owner.is_some() => Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "cannot move an owned sequence into another schema",
            )),
            Subject::Sequence(sequence) => self.move_object(sequence.meta.oid, schema),
            Subject::Table(table) => self.move_table(&table, schema),
        }
    }

    /// A table takes its indexes and its sequences along.
    fn move_table(&mut self, table: &Table, schema: &str) -> Result<()> {
        let destination = self.catalog.creation_schema(Some(schema))?;
        if destination.meta.oid != table.meta.parent {
            let primary = (!table.hidden_row_id).then_some(&table.primary_key_name);
            for name in table.indexes.iter().map(|index| &index.name).chain(primary) {
                self.check_relation_name(destination.meta.oid, name)?;
            }
        }
        self.move_object(table.meta.oid, schema)?;
        for sequence in self.owned_sequences(table.meta.oid) {
            self.move_object(sequence.meta.oid, schema)?;
        }
        self.revise(table.meta.oid, |table| {
            table.schema.clone_from(&destination.name)
        })
    }
}
