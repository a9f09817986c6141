//! CREATE TRIGGER and DROP TRIGGER.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, Expr};

use super::texts::stored_text;
use super::{
    Target, column_of, complete, find_relation, owned_table, permitted_table, view_trigger,
};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::bind::stored;
use kernel_sql_engine::catalog::{
    Catalog, Object, PG_CATALOG, Privileges, Relation, Table, Trigger, TriggerEvent,
};
use kernel_sql_engine::functions::text_search::UpdateTrigger;
use kernel_sql_engine::functions::unknown_function;
use kernel_sql_syntax::ddl::tables::{CreateTrigger, DropTrigger, Name};
use kernel_sql_syntax::{ident, parser, walk};

pub(super) fn create_trigger(change: &mut Change<'_>, create: &CreateTrigger) -> Result<()> {
    let table = match find_relation(&change.catalog, &create.table) {
        Some(Relation::View(view)) => view_trigger::target(change, view, create)?,
        _ => permitted_table(&change.catalog, &create.table, Privileges::TRIGGER)?,
    };
    if create.is_instead && !table.is_view {
        let message = format!("\"{}\" is a table", table.name);
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message)
            .detail("Tables cannot have INSTEAD OF triggers."));
    }
    let number = |name: &String| Ok(table.number_of(column_of(&table, name)?));
    let mut trigger = Trigger {
        function: trigger_function(change, &create.function)?,
        columns: create.columns.iter().map(number).collect::<Result<_>>()?,
        name: create.name.clone(),
        is_before: create.is_before,
        is_instead: create.is_instead,
        is_per_row: create.is_per_row,
        events: create.events.clone(),
        condition: None,
        arguments: create.arguments.clone(),
        old_table: create.old_table.clone(),
        new_table: create.new_table.clone(),
        ..Trigger::default()
    };
    check_table_features(&table, &trigger)?;
    if let Some(condition) = &create.condition {
        let text = stored_text(change, &without_stars(condition), Place::Trigger(&table))?;
        let condition = kernel_sql_syntax::parser::parse_expression(&text)?;
        trigger.condition = Some(text);
        check_condition(change, &table, &trigger, &condition)?;
    }
    let place = table
        .triggers
        .binary_search_by(|own| own.name.cmp(&trigger.name));
    if place.is_ok() && !create.or_replace {
        return Err(duplicate_trigger(&table, &trigger.name));
    }
    revise_triggers(change, table.meta.oid, |triggers| match place {
        Ok(at) => {
            trigger.comment = triggers[at].comment.take();
            triggers[at] = trigger;
        }
        Err(at) => triggers.insert(at, trigger),
    })
}

/// Checks the use of TRUNCATE and of transition tables.
fn check_table_features(table: &Table, trigger: &Trigger) -> Result<()> {
    let is_on = |event| trigger.events.contains(&event);
    let (truncates, has_tables) = (
        is_on(TriggerEvent::Truncate),
        trigger.has_transition_table(),
    );
    if !truncates && !has_tables {
        return Ok(());
    }
    if table.is_view {
        let message = format!("\"{}\" is a view", table.name);
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message)
            .detail("Views cannot have TRUNCATE triggers or transition tables."));
    }
    let refused = |what| Err(Error::unsupported(what));
    let invalid = |message| Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
    if truncates && trigger.is_per_row {
        refused("a TRUNCATE trigger FOR EACH ROW")
    } else if !has_tables {
        Ok(())
    } else if trigger.is_before {
        invalid("transition table name can only be specified for an AFTER trigger")
    } else if truncates || trigger.events.len() > 1 || !trigger.columns.is_empty() {
        refused("a transition table with TRUNCATE, several events or a column list")
    } else if trigger.new_table.is_some() && is_on(TriggerEvent::Delete) {
        invalid("NEW TABLE can only be specified for an INSERT or UPDATE trigger")
    } else if trigger.old_table.is_some() && is_on(TriggerEvent::Insert) {
        invalid("OLD TABLE can only be specified for a DELETE or UPDATE trigger")
    } else if trigger.old_table == trigger.new_table {
        invalid("OLD TABLE name and NEW TABLE name cannot be the same")
    } else {
        Ok(())
    }
}

pub(super) fn duplicate_trigger(table: &Table, name: &str) -> Error {
    let table = &table.name;
    let message = format!("trigger \"{name}\" for relation \"{table}\" already exists");
    Error::new(sqlstate::DUPLICATE_OBJECT, message)
}

pub(super) fn position_of(table: &Table, name: &str) -> Result<usize> {
    let found = table.triggers.iter().position(|own| own.name == name);
    found.ok_or_else(|| {
        let table = &table.name;
        let message = format!("trigger \"{name}\" for table \"{table}\" does not exist");
        Error::new(sqlstate::UNDEFINED_OBJECT, message)
    })
}

/// The table, or the one that stands for the view; 42501 unless the current role owns it.
pub(super) fn owned_relation(catalog: &Catalog, name: &Name) -> Result<Arc<Table>> {
    let Some(Relation::View(view)) = find_relation(catalog, name) else {
        return owned_table(catalog, name);
    };
    catalog.require_owner(view.secured())?;
    Ok(view.as_table(catalog))
}

/// Edits the triggers of a table or a view, and records what it then depends on.
pub(crate) fn revise_triggers(
    change: &mut Change<'_>,
    oid: u32,
    edit: impl FnOnce(&mut Vec<Trigger>),
) -> Result<()> {
    if let Some(Object::View(view)) = change.catalog.object(oid) {
        let revised = view_trigger::revised(view, edit);
        change.catalog.put(revised);
        return Ok(());
    }
    change.revise(oid, |table| edit(&mut table.triggers))?;
    complete(change, Target::existing(oid))
}

fn trigger_function(change: &Change<'_>, name: &Name) -> Result<u32> {
    let catalog = &change.catalog;
    let overloads = catalog.functions_in(name.schema.as_deref(), &name.name);
    match overloads.iter().find(|def| def.inputs().next().is_none()) {
        Some(def) if def.options.is_trigger => {
            catalog.require(def.secured(), Privileges::EXECUTE)?;
            Ok(def.id)
        }
        Some(_) => Err(Error::new(
            sqlstate::INVALID_OBJECT_DEFINITION,
            format!("function {name} must return type trigger"),
        )),
        None => {
            let is_system = name.schema.as_deref().is_none_or(|own| own == PG_CATALOG);
            let built_in = UpdateTrigger::named(&name.name).filter(|_| is_system);
            let built_in = built_in.ok_or_else(|| unknown_function(&name.to_string(), &[]))?;
            Ok(built_in.id)
        }
    }
}

/// Binds WHEN over a table that has a column for each field of NEW and OLD.
fn check_condition(
    change: &Change<'_>,
    table: &Arc<Table>,
    trigger: &Trigger,
    condition: &Expr,
) -> Result<()> {
    let mut flat = condition.clone();
    let mut both = Table::default();
    for row in ["new", "old"] {
        for column in table.visible_columns() {
            let name = format!("{row}.{}", column.name);
            both.columns
                .push(kernel_sql_engine::catalog::ColumnDef::new(
                    name,
                    column.data_type,
                ));
        }
    }
    let mut rows = Vec::new();
    let _ = walk::expressions_mut(&mut flat, |node| {
        let (row, replacement) = match &*node {
            Expr::CompoundIdentifier(parts) if parts.len() == 2 => {
                let name = format!("{}.{}", ident(&parts[0]), ident(&parts[1]));
                (
                    ident(&parts[0]),
                    Expr::Identifier(stored::identifier(&name)),
                )
            }
            Expr::Identifier(name) if ["new", "old"].contains(&&*ident(name)) => {
                (ident(name), Expr::value(ast::Value::Null))
            }
            _ => return ControlFlow::<()>::Continue(()),
        };
        rows.push(row);
        *node = replacement;
        ControlFlow::Continue(())
    });
    check_rows(trigger, &rows)?;
    let place = "trigger WHEN condition";
    let bound = kernel_sql_engine::bind::bind_definition(
        &change.shared(),
        &both,
        &flat.to_string(),
        None,
        place,
    )?;
    super::texts::require_boolean(&bound, "WHEN")
}

pub(super) fn drop_trigger(change: &mut Change<'_>, drop: &DropTrigger) -> Result<()> {
    let DropTrigger { name, table, .. } = drop;
    if drop.if_exists && find_relation(&change.catalog, table).is_none() {
        change.tell(format!("relation \"{table}\" does not exist, skipping"));
        return Ok(());
    }
    let found = owned_relation(&change.catalog, table)?;
    match position_of(&found, name) {
        Ok(at) => {
            return revise_triggers(change, found.meta.oid, |triggers| {
                triggers.remove(at);
            });
        }
        Err(error) if !drop.if_exists => return Err(error),
        Err(_) => {}
    }
    let message = format!("trigger \"{name}\" for relation \"{table}\" does not exist, skipping");
    change.tell(message);
    Ok(())
}

/// Writes `OLD.*` as `OLD`, which is the same row.
fn without_stars(condition: &Expr) -> Expr {
    let mut condition = condition.clone();
    let _ = walk::expressions_mut(&mut condition, |node| {
        if let Expr::QualifiedWildcard(name, _) = node
            && let [ast::ObjectNamePart::Identifier(row)] = &name.0[..]
        {
            *node = Expr::Identifier(row.clone());
        }
        ControlFlow::<()>::Continue(())
    });
    condition
}

/// Fails if the condition of one of the table's triggers is no longer valid.
pub(crate) fn check_conditions(change: &Change<'_>, table: &Arc<Table>) -> Result<()> {
    for trigger in &table.triggers {
        if let Some(text) = &trigger.condition {
            check_condition(change, table, trigger, &parser::parse_expression(text)?)?;
        }
    }
    Ok(())
}

fn check_rows(trigger: &Trigger, rows: &[String]) -> Result<()> {
    let uses = |name: &str| rows.iter().any(|row| row == name);
    let problem = if !trigger.is_per_row && !rows.is_empty() {
        "statement trigger's WHEN condition cannot reference column values"
    } else if uses("old") && trigger.events.contains(&TriggerEvent::Insert) {
        "INSERT trigger's WHEN condition cannot reference OLD values"
    } else if uses("new") && trigger.events.contains(&TriggerEvent::Delete) {
        "DELETE trigger's WHEN condition cannot reference NEW values"
    } else {
        return Ok(());
    };
    Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, problem))
}

/// Calls `visit` with the name of each column that WHEN reads, and returns the text that results.
fn visit_columns(condition: &str, mut visit: impl FnMut(&mut ast::Ident)) -> Result<String> {
    let mut expr = parser::parse_expression(condition)?;
    let _ = walk::expressions_mut(&mut expr, |node| {
        if let Expr::CompoundIdentifier(parts) = node
            && let [_, column] = &mut parts[..]
        {
            visit(column);
        }
        ControlFlow::<()>::Continue(())
    });
    Ok(expr.to_string())
}

pub(super) fn rename_column(triggers: &mut [Trigger], old: &str, new: &str) -> Result<()> {
    for text in triggers.iter_mut().filter_map(|own| own.condition.as_mut()) {
        *text = visit_columns(text, |name| {
            if ident(name) == old {
                *name = stored::identifier(new);
            }
        })?;
    }
    Ok(())
}

/// True if UPDATE OF or WHEN names the column at this position.
pub(super) fn uses_column(table: &Table, trigger: &Trigger, position: usize) -> bool {
    let mut found = trigger.columns.contains(&table.number_of(position));
    if let Some(text) = &trigger.condition {
        let _ = visit_columns(text, |name| {
            found |= ident(name) == table.columns[position].name
        });
    }
    found
}
