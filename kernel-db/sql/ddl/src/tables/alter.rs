//! ALTER TABLE, ALTER INDEX and ALTER SEQUENCE: the choice and the order of their steps.

use std::sync::Arc;

use super::super::Change;
use super::capture::{reset_capture, set_capture};
use super::duties::{reset_duties, set_duties};
use super::personal::{reset_personal, set_personal};
use super::retype::is_conversion_input;
use super::storage::{reset_options, set_options};
use super::{Target, system_table, wrong_kind};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Relation, Sequence, Table};
use kernel_sql_syntax::ddl::tables::{
    Action, Alter, Alteration, ColumnAction, ConstraintKind, ConstraintSpec, RelationKind,
};

/// The relation that a statement alters.
pub(super) enum Subject {
    Table(Arc<Table>),
    /// The position in `Table::indexes`; none for the primary key.
    Index(Arc<Table>, Option<usize>),
    Sequence(Arc<Sequence>),
    View(u32),
}

/// The actions of one statement run in this order, as in PostgreSQL.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Drop,
    /// Drops the columns that a change of type has read.
    DropConverted,
    AddColumn,
    NotNull,
    AddKey,
    AddOther,
    Last,
}

fn pass_of_constraint(constraint: &ConstraintSpec) -> Pass {
    match constraint.kind {
        ConstraintKind::Key(_) => Pass::AddKey,
        ConstraintKind::Check(_) | ConstraintKind::ForeignKey(_) => Pass::AddOther,
    }
}

/// `actions` are all actions of the statement.
fn pass_of(action: &Action, actions: &[Action]) -> Pass {
    use ColumnAction::{
        AddIdentity, DropDefault, DropExpression, DropIdentity, DropNotNull, SetDefault, SetNotNull,
    };
    match action {
        Action::DropColumn(column) if is_conversion_input(&column.name, actions) => {
            Pass::DropConverted
        }
        Action::DropColumn(_) | Action::DropConstraint(_) => Pass::Drop,
        Action::AddColumn { .. } => Pass::AddColumn,
        Action::AddConstraint(constraint) => pass_of_constraint(constraint),
        Action::AlterColumn(_, action) => match **action {
            DropDefault | DropNotNull | DropIdentity { .. } | DropExpression { .. } => Pass::Drop,
            SetNotNull => Pass::NotNull,
            SetDefault(_) | AddIdentity(..) => Pass::AddOther,
            _ => Pass::Last,
        },
        _ => Pass::Last,
    }
}

impl Change<'_> {
    pub(super) fn alter_relation(&mut self, alter: &Alter) -> Result<()> {
        let Some(subject) = self.subject(alter)? else {
            return Ok(());
        };
        // An index has the owner of its table.
        let is_index = matches!(subject, Subject::Index(..));
        let is_idle = |own: &Action| {
            matches!(own, Action::Nothing) || is_index && matches!(own, Action::Owner)
        };
        match (&alter.change, subject) {
            (Alteration::Rename(name), subject) => self.rename_relation(subject, name),
            (Alteration::SetSchema(schema), subject) => self.move_relation(subject, schema),
            (Alteration::RenameColumn(old, new), Subject::Table(table)) => {
                self.rename_column(&table, old, new)
            }
            (Alteration::RenameConstraint(old, new), Subject::Table(table)) => {
                self.rename_constraint(&table, old, new)
            }
            (Alteration::Sequence(options), Subject::Sequence(sequence)) => {
                self.alter_sequence(&sequence, options)
            }
            (Alteration::Actions(actions), _) if actions.iter().all(is_idle) => Ok(()),
            (Alteration::Actions(actions), Subject::Table(table))
                if alter.kind == RelationKind::Table =>
            {
                self.alter_table(&table, actions)
            }
            (Alteration::Actions(actions), Subject::Index(table, Some(i))) => {
                self.revise(table.meta.oid, |table| {
                    let options = &mut table.indexes[i].options;
                    actions
                        .iter()
                        .try_for_each(|action| change_options(options, action, true))
                })?
            }
            (Alteration::RenameColumn(old, new), Subject::View(oid)) => {
                self.rename_view_column(oid, old, new)
            }
            (_, Subject::Index(_, None)) => {
                Err(Error::unsupported("altering the index of a primary key"))
            }
            _ => Err(wrong_kind(&alter.name, alter.kind)),
        }
    }

    /// None, after a notice, if IF EXISTS finds no relation.
    fn subject(&mut self, alter: &Alter) -> Result<Option<Subject>> {
        let found = self.find_relation(&alter.name);
        if let Some(secured) = found.and_then(Relation::secured) {
            self.catalog.require_owner(secured)?;
        }
        let subject = match found {
            Some(Relation::Table(table)) if table.is_system => return Err(system_table(table)),
            Some(Relation::Table(table)) => Subject::Table(Arc::clone(table)),
            Some(Relation::View(view)) => Subject::View(view.meta.oid),
            Some(Relation::Sequence(sequence)) => Subject::Sequence(Arc::clone(sequence)),
            Some(Relation::Index(table, index)) => {
                let position =
                    index.and_then(|own| table.indexes.iter().position(|i| i.id == own.id));
                Subject::Index(Arc::clone(table), position)
            }
            None if alter.if_exists => {
                let name = &alter.name.name;
                self.tell(
                    sqlstate::SUCCESSFUL_COMPLETION,
                    format!("relation \"{name}\" does not exist, skipping"),
                );
                return Ok(None);
            }
            None => return Err(self.no_relation(&alter.name, "relation")),
        };
        if alter.kind == RelationKind::Sequence && !matches!(subject, Subject::Sequence(_)) {
            return Err(wrong_kind(&alter.name, alter.kind));
        }
        Ok(Some(subject))
    }

    fn alter_table(&mut self, table: &Table, actions: &[Action]) -> Result<()> {
        self.check_no_pending(table, "ALTER TABLE")?;
        let target = Target::existing(table.meta.oid);
        // The constraints of the added columns.
        let mut implied: Vec<&ConstraintSpec> = Vec::new();
        for pass in [
            Pass::Drop,
            Pass::DropConverted,
            Pass::AddColumn,
            Pass::NotNull,
            Pass::AddKey,
            Pass::AddOther,
            Pass::Last,
        ] {
            for constraint in implied.iter().filter(|c| pass_of_constraint(c) == pass) {
                self.add_constraint(target, constraint)?;
            }
            for action in actions
                .iter()
                .filter(|action| pass_of(action, actions) == pass)
            {
                implied.extend(self.run_action(target, action)?);
            }
            if pass == Pass::Drop {
                self.retype_columns(target, actions)?;
            }
        }
        self.complete(target)
    }

    /// Returns the constraints that the action implies.
    fn run_action<'s>(
        &mut self,
        target: Target,
        action: &'s Action,
    ) -> Result<&'s [ConstraintSpec]> {
        match action {
            Action::AddColumn {
                column,
                if_not_exists,
            } => {
                if self.add_column(target, column, *if_not_exists)? {
                    return Ok(&column.constraints);
                }
            }
            Action::DropColumn(removal) => self.drop_named_column(target, removal)?,
            Action::AlterColumn(name, action) => self.alter_column(target, name, action)?,
            Action::AddConstraint(constraint) => self.add_constraint(target, constraint)?,
            Action::DropConstraint(removal) => self.drop_constraint(target, removal)?,
            Action::ValidateConstraint(name) => self.validate_constraint(target, name)?,
            Action::AlterConstraint(name, deferral) => {
                self.alter_constraint(target, name, *deferral)?
            }
            Action::SetUnlogged(unlogged) => self.revise(target.oid, |t| t.unlogged = *unlogged)?,
            Action::EnableRowSecurity(on) => {
                self.revise(target.oid, |t| t.row_security.is_enabled = *on)?
            }
            Action::ForceRowSecurity(on) => {
                self.revise(target.oid, |t| t.row_security.is_forced = *on)?
            }
            Action::Owner => {
                let error = Error::unsupported("OWNER TO beside other actions");
                return Err(error.hint("use an ALTER TABLE of its own"));
            }
            Action::SetOptions(_) | Action::ResetOptions(_) | Action::Nothing => {
                self.change_table_options(target, action)?;
            }
        }
        Ok(&[])
    }

    fn change_table_options(&mut self, target: Target, action: &Action) -> Result<()> {
        let old = self.definition(target.oid)?;
        let mut new = Table::clone(&old);
        change_options(&mut new.options, action, false)?;
        match action {
            Action::SetOptions(added) => {
                set_capture(&mut new, added)?;
                set_personal(&mut new, added)?;
                set_duties(self, &mut new, added)?;
            }
            Action::ResetOptions(removed) => {
                reset_capture(&mut new, removed);
                reset_personal(&mut new, removed);
                reset_duties(self, &mut new, removed)?;
            }
            _ => {}
        }
        if new.capture != old.capture {
            // A transaction that has written under the old setting must end first.
            self.lock_table(&old)?;
        }
        self.catalog.put(new);
        Ok(())
    }
}

fn change_options(options: &mut Vec<String>, action: &Action, of_index: bool) -> Result<()> {
    match action {
        Action::SetOptions(added) => set_options(options, added, of_index)?,
        Action::ResetOptions(removed) => reset_options(options, removed),
        Action::Nothing => {}
        _ => {
            return Err(Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                "this ALTER action cannot be performed on an index",
            ));
        }
    }
    Ok(())
}
