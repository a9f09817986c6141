//! DROP TABLE, DROP INDEX, DROP SEQUENCE and DROP COLUMN.

use std::collections::BTreeSet;

use super::super::Change;
use super::super::dependents::Dependent;
use super::texts::References;
use super::{Target, column_of, system_table, wrong_kind};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Relation, Sequence};
use kernel_sql_syntax::ddl::tables::{DropRelations, Name, RelationKind, Removal};

/// 2BP01 for an object that is a part of `whole`.
fn is_required(what: &str, whole: &str) -> Error {
    Error::new(
        sqlstate::DEPENDENT_OBJECTS_STILL_EXIST,
        format!("cannot drop {what} because {whole} requires it"),
    )
    .hint(format!("You can drop {whole} instead."))
}

impl Change<'_> {
    pub(super) fn drop_relations(&mut self, drop: &DropRelations) -> Result<()> {
        // A name that is listed twice is looked up before its first drop.
        let before = self.shared();
        let mut tables = Vec::new();
        for name in &drop.names {
            let found = before.relation(name.schema.as_deref(), &name.name);
            if let Some(secured) = found.and_then(Relation::secured) {
                before.require_droppable(secured)?;
            }
            match (drop.kind, found) {
                (_, None) => self.missing_relation(name, drop)?,
                (RelationKind::Table, Some(Relation::Table(table))) => {
                    if table.is_system {
                        return Err(system_table(table));
                    }
                    self.check_no_pending(table, "DROP TABLE")?;
                    tables.push(table.meta.oid);
                }
                (RelationKind::Index, Some(Relation::Index(table, index))) => {
                    let what = format!("index {}", name.name);
                    let Some(index) = index.filter(|index| !index.is_constraint) else {
                        let whole = format!("constraint {} on table {}", name.name, table.name);
                        return Err(is_required(&what, &whole));
                    };
                    let target = Target::existing(table.meta.oid);
                    self.drop_index_of(target, index.id, &what, drop.cascade)?;
                    self.complete(target)?;
                }
                (RelationKind::Sequence, Some(Relation::Sequence(sequence))) => {
                    if let Some(column) = self.identity_of(sequence) {
                        return Err(is_required(&format!("sequence {}", name.name), &column));
                    }
                    self.drop_sequence(sequence, drop.cascade)?;
                }
                _ => return Err(wrong_kind(name, drop.kind)),
            }
        }
        self.remove_tables(&tables, drop.cascade)
    }

    fn missing_relation(&mut self, name: &Name, drop: &DropRelations) -> Result<()> {
        let error = self.no_relation(name, drop.kind.name());
        if !drop.if_exists {
            return Err(error);
        }
        self.tell(
            sqlstate::SUCCESSFUL_COMPLETION,
            format!("{}, skipping", error.message()),
        );
        Ok(())
    }

    pub(crate) fn drop_sequence(&mut self, sequence: &Sequence, cascade: bool) -> Result<()> {
        self.release(
            sequence.meta.oid,
            &format!("sequence {}", sequence.name),
            cascade,
        )?;
        self.remove_sequence(sequence);
        Ok(())
    }

    /// Drops tables with their sequences. They may depend on each other without `cascade`.
    pub fn remove_tables(&mut self, oids: &[u32], cascade: bool) -> Result<()> {
        let doomed: BTreeSet<u32> = oids.iter().copied().collect();
        let mut sequences = Vec::new();
        for oid in &doomed {
            self.drop_views_on(*oid, None, cascade)?;
            let mut dependents = self.dependents_of(*oid);
            dependents.retain(|dependent| !doomed.contains(&dependent.oid()));
            let what = format!("table {}", self.definition(*oid)?.name);
            self.remove_dependents(dependents, &what, cascade)?;
            sequences.extend(self.owned_sequences(*oid));
        }
        for oid in &doomed {
            let table = self.definition(*oid)?;
            let parents = table.foreign_keys.iter().map(|key| key.parent);
            for parent in parents.filter(|parent| !doomed.contains(parent)) {
                self.revise(parent, |parent| {
                    parent.referenced_by.retain(|child| child != oid)
                })?;
            }
            self.catalog.remove(*oid);
            self.drop_rows(table.id);
            for emptied in &table.emptied {
                self.drop_rows(emptied.id);
            }
        }
        sequences
            .iter()
            .try_for_each(|sequence| self.drop_sequence(sequence, cascade))
    }

    pub(super) fn drop_named_column(&mut self, target: Target, removal: &Removal) -> Result<()> {
        let table = self.definition(target.oid)?;
        match column_of(&table, &removal.name) {
            Err(error) if removal.if_exists => {
                self.tell(
                    sqlstate::SUCCESSFUL_COMPLETION,
                    format!("{}, skipping", error.message()),
                );
                Ok(())
            }
            position => self.drop_column(target, table.number_of(position?), removal.cascade),
        }
    }

    /// Drops the column with this number, and the table's indexes and constraints that use it.
    pub(in super::super) fn drop_column(
        &mut self,
        target: Target,
        number: u16,
        cascade: bool,
    ) -> Result<()> {
        let table = self.definition(target.oid)?;
        let Some(position) = table.position_of(number) else {
            return Ok(());
        };
        let what = format!(
            "column {} of table {}",
            table.columns[position].name, table.name
        );
        self.drop_views_on(target.oid, Some(&table.columns[position].name), cascade)?;
        for key in table
            .foreign_keys
            .iter()
            .filter(|key| key.columns.contains(&number))
        {
            self.remove_foreign_key(target.oid, key.id)?;
        }
        let dependents = self.dependents_of_column(target, position)?;
        self.remove_dependents(dependents, &what, cascade)?;

        // Dropping a generated column may have moved this one.
        let (catalog, table) = (self.shared(), self.definition(target.oid)?);
        let position = table.position_of(number).unwrap_or(position);
        for index in &table.indexes {
            if References::of_index(&catalog, &table, index)
                .columns
                .contains(&position)
            {
                self.drop_index_of(target, index.id, &what, cascade)?;
            }
        }
        self.revise(target.oid, |own| {
            let uses = |text: &str| {
                References::of_text(&catalog, &table, text)
                    .columns
                    .contains(&position)
            };
            own.checks.retain(|check| !uses(&check.expr));
        })?;
        if table
            .primary_key
            .iter()
            .chain(&table.primary_key_include)
            .any(|c| *c == position)
        {
            self.drop_index_of(target, 0, &what, cascade)?;
        }
        self.maintain_key_indexes(target)?;
        self.revise(target.oid, |table| table.drop_column(position))?;
        let mut owned = self.owned_sequences(target.oid);
        owned.retain(|sequence| sequence.owner_column == Some(number));
        owned
            .iter()
            .try_for_each(|sequence| self.drop_sequence(sequence, cascade))
    }

    /// What needs CASCADE when a column is dropped.
    fn dependents_of_column(&self, target: Target, position: usize) -> Result<Vec<Dependent>> {
        let (catalog, table) = (self.shared(), self.definition(target.oid)?);
        let number = table.number_of(position);
        let keys = self.keys_referring_to(&table, |key| key.parent_columns.contains(&number))?;
        let mut found: Vec<_> = keys
            .into_iter()
            .map(|(child, id)| Dependent::ForeignKey(child, id))
            .collect();
        for (other, column) in table.columns.iter().enumerate() {
            if References::of_column(&catalog, &table, column)
                .columns
                .contains(&position)
            {
                found.push(Dependent::Column(target.oid, table.number_of(other)));
            }
        }
        let triggers = table.triggers.iter();
        let triggers = triggers.filter(|own| super::trigger::uses_column(&table, own, position));
        found.extend(triggers.map(|own| Dependent::Trigger(target.oid, own.name.clone())));
        Ok(found)
    }
}
