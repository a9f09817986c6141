//! ALTER TABLE, ALTER INDEX and ALTER SEQUENCE: the choice and the order of their steps.

use std::sync::Arc;

use super::alter_column::alter_column;
use super::capture::{reset_capture, set_capture};
use super::columns::add_column;
use super::constraints::{add_constraint, drop_constraint, validate_constraint};
use super::drop::drop_named_column;
use super::duties::{reset_duties, set_duties};
use super::foreign_keys::alter_constraint;
use super::large_foreign_keys::awaits_key_index;
use super::layout::{change_layout, moves_online};
use super::personal::{reset_personal, set_personal};
use super::rename::{move_relation, rename_column, rename_constraint, rename_relation};
use super::retype::{is_conversion_input, retype_columns};
use super::sequence::alter_sequence;
use super::storage::{reset_options, set_options};
use super::{
    Target, check_no_pending, complete, find_relation, no_relation, system_table, wrong_kind,
};
use crate::Change;
use crate::namespace::rename_view_column;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{IndexMethod, Relation, Sequence, Table};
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
        ConstraintKind::Key(_) | ConstraintKind::Exclusion(_) => Pass::AddKey,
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

pub(super) fn alter_relation(change: &mut Change<'_>, alter: &Alter) -> Result<()> {
    let Some(subject) = subject(change, alter)? else {
        return Ok(());
    };
    // An index has the owner of its table.
    let is_index = matches!(subject, Subject::Index(..));
    let is_idle =
        |own: &Action| matches!(own, Action::Nothing) || is_index && matches!(own, Action::Owner);
    match (&alter.change, subject) {
        (Alteration::Rename(name), subject) => rename_relation(change, subject, name),
        (Alteration::SetSchema(schema), subject) => move_relation(change, subject, schema),
        (Alteration::RenameColumn(old, new), Subject::Table(table)) => {
            rename_column(change, &table, old, new)
        }
        (Alteration::RenameConstraint(old, new), Subject::Table(table)) => {
            rename_constraint(change, &table, old, new)
        }
        (Alteration::Sequence(options), Subject::Sequence(sequence)) => {
            alter_sequence(change, &sequence, options)
        }
        (Alteration::Actions(actions), _) if actions.iter().all(is_idle) => Ok(()),
        (Alteration::Actions(actions), Subject::Table(table))
            if alter.kind == RelationKind::Table =>
        {
            alter_table(change, &table, actions)
        }
        (Alteration::Actions(actions), Subject::Index(table, Some(i))) => {
            change.revise(table.meta.oid, |table| {
                let method = Some(table.indexes[i].method);
                let options = &mut table.indexes[i].options;
                actions
                    .iter()
                    .try_for_each(|action| change_options(options, action, method))
            })?
        }
        (Alteration::RenameColumn(old, new), Subject::View(oid)) => {
            rename_view_column(change, oid, old, new)
        }
        (_, Subject::Index(_, None)) => {
            Err(Error::unsupported("altering the index of a primary key"))
        }
        (Alteration::Actions(actions), Subject::View(_)) if actions.iter().all(suits_view) => Err(
            Error::unsupported("changing the defaults or options of a view"),
        ),
        (Alteration::Actions(actions), Subject::Sequence(_))
            if matches!(actions[..], [Action::SetUnlogged(_)]) =>
        {
            Err(Error::unsupported("SET LOGGED or UNLOGGED of a sequence"))
        }
        _ => Err(wrong_kind(&alter.name, alter.kind)),
    }
}

/// True if PostgreSQL allows the action on a view.
fn suits_view(action: &Action) -> bool {
    match action {
        Action::AlterColumn(_, action) => matches!(
            **action,
            ColumnAction::SetDefault(_) | ColumnAction::DropDefault
        ),
        other => matches!(other, Action::SetOptions(_) | Action::ResetOptions(_)),
    }
}

/// None, after a notice, if IF EXISTS finds no relation.
fn subject(change: &mut Change<'_>, alter: &Alter) -> Result<Option<Subject>> {
    let found = find_relation(&change.catalog, &alter.name);
    if let Some(secured) = found.and_then(Relation::secured) {
        change.catalog.require_owner(secured)?;
    }
    let subject = match found {
        Some(Relation::Table(table)) if table.is_system => return Err(system_table(table)),
        Some(Relation::Table(table)) => Subject::Table(Arc::clone(table)),
        Some(Relation::View(view)) => Subject::View(view.meta.oid),
        Some(Relation::Composite(_)) => return Err(wrong_kind(&alter.name, alter.kind)),
        Some(Relation::Sequence(sequence)) => Subject::Sequence(Arc::clone(sequence)),
        Some(Relation::Index(table, index)) => {
            let position = index.and_then(|own| table.indexes.iter().position(|i| i.id == own.id));
            Subject::Index(Arc::clone(table), position)
        }
        None if alter.if_exists => {
            let name = &alter.name.name;
            change.tell(format!("relation \"{name}\" does not exist, skipping"));
            return Ok(None);
        }
        None => return Err(no_relation(&change.catalog, &alter.name, "relation")),
    };
    if alter.kind == RelationKind::Sequence && !matches!(subject, Subject::Sequence(_)) {
        return Err(wrong_kind(&alter.name, alter.kind));
    }
    Ok(Some(subject))
}

fn alter_table(change: &mut Change<'_>, table: &Table, actions: &[Action]) -> Result<()> {
    check_no_pending(change, table, "ALTER TABLE")?;
    table.require_changeable()?;
    if let [Action::AddConstraint(constraint)] = actions
        && awaits_key_index(change, table, constraint)?
    {
        return Ok(());
    }
    if moves_online(change, table, actions)? {
        return Ok(());
    }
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
            add_constraint(change, target, constraint)?;
        }
        for action in actions
            .iter()
            .filter(|action| pass_of(action, actions) == pass)
        {
            implied.extend(run_action(change, target, action)?);
        }
        if pass == Pass::Drop {
            retype_columns(change, target, actions)?;
        }
    }
    complete(change, target)
}

/// Returns the constraints that the action implies.
fn run_action<'s>(
    change: &mut Change<'_>,
    target: Target,
    action: &'s Action,
) -> Result<&'s [ConstraintSpec]> {
    match action {
        Action::AddColumn {
            column,
            if_not_exists,
        } => {
            if add_column(change, target, column, *if_not_exists)? {
                return Ok(&column.constraints);
            }
        }
        Action::DropColumn(removal) => drop_named_column(change, target, removal)?,
        Action::AlterColumn(name, action) => alter_column(change, target, name, action)?,
        Action::AddConstraint(constraint) => add_constraint(change, target, constraint)?,
        Action::DropConstraint(removal) => drop_constraint(change, target, removal)?,
        Action::ValidateConstraint(name) => validate_constraint(change, target, name)?,
        Action::AlterConstraint(name, deferral) => {
            alter_constraint(change, target, name, *deferral)?
        }
        Action::SetUnlogged(unlogged) => change.revise(target.oid, |t| t.unlogged = *unlogged)?,
        Action::EnableRowSecurity(on) => {
            change.revise(target.oid, |t| t.row_security.is_enabled = *on)?
        }
        Action::ForceRowSecurity(on) => {
            change.revise(target.oid, |t| t.row_security.is_forced = *on)?
        }
        Action::SwitchTriggers(triggers, state) => {
            super::alter_trigger::switch(change, target.oid, triggers, *state)?
        }
        Action::Owner => {
            let error = Error::unsupported("OWNER TO beside other actions");
            return Err(error.hint("use an ALTER TABLE of its own"));
        }
        Action::SetOptions(_) | Action::ResetOptions(_) | Action::Nothing => {
            change_table_options(change, target, action)?;
            change_layout(change, target, action)?;
        }
    }
    Ok(&[])
}

fn change_table_options(change: &mut Change<'_>, target: Target, action: &Action) -> Result<()> {
    let old = change.definition(target.oid)?;
    let mut new = Table::clone(&old);
    change_options(&mut new.options, action, None)?;
    match action {
        Action::SetOptions(added) => {
            set_capture(&mut new, added)?;
            set_personal(&mut new, added)?;
            set_duties(change, &mut new, added)?;
        }
        Action::ResetOptions(removed) => {
            reset_capture(&mut new, removed);
            reset_personal(&mut new, removed);
            reset_duties(change, &mut new, removed)?;
        }
        _ => {}
    }
    if new.capture != old.capture {
        // A transaction that has written under the old setting must end first.
        change.lock_table(&old)?;
    }
    change.catalog.put(new);
    Ok(())
}

fn change_options(
    options: &mut Vec<String>,
    action: &Action,
    method: Option<IndexMethod>,
) -> Result<()> {
    match action {
        Action::SetOptions(added) => set_options(options, added, method)?,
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
