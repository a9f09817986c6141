//! Triggers: `pg_trigger`, `information_schema.triggers` and `pg_get_triggerdef`.

use std::sync::Arc;

use super::super::definitions::table_name;
use super::super::model::database_name;
use super::super::oid::{self, Part};
use super::super::rows::{Rows, row};
use super::super::search::Selection;
use super::information::name;
use kernel_sql_engine::catalog::{Catalog, Object, Table, Trigger, TriggerEvent};
use kernel_sql_engine::functions::text_search::UpdateTrigger;
use kernel_sql_types::Value;
use kernel_sql_types::quote::quoted_identifier;

/// Each selected trigger with its oid, and its table or the one that stands for its view.
pub(super) fn selected(selection: &Selection<'_>) -> Vec<(u32, Arc<Table>, Trigger)> {
    let catalog = selection.catalog();
    let views = selection.views().filter(|view| !view.triggers.is_empty());
    let views = views.map(|view| view.as_table(catalog));
    let mut found = Vec::new();
    for table in selection.tables().cloned().chain(views) {
        for trigger in &table.triggers {
            let own = oid::part(catalog, &table.meta, Part::trigger(&trigger.name));
            found.push((own, Arc::clone(&table), trigger.clone()));
        }
    }
    found
}

pub(super) fn triggers(rows: &mut Rows<'_>, catalog: &Catalog) {
    for (own, table, trigger) in &selected(rows.selection()) {
        let timing = if trigger.is_instead {
            64
        } else {
            i16::from(trigger.is_before) << 1
        };
        let events = trigger.events.iter().map(|event| 4 << *event as i16);
        let arguments = trigger
            .arguments
            .iter()
            .flat_map(|text| text.bytes().chain([0]));
        row!(rows;
            oid = *own,
            tgrelid = oid::table(table),
            tgname = &trigger.name,
            tgfoid = function_oid(catalog, trigger.function),
            tgtype = i16::from(trigger.is_per_row) | timing | events.sum::<i16>(),
            tgenabled = trigger.state.code(),
            tgoldtable = trigger.old_table.clone(),
            tgnewtable = trigger.new_table.clone(),
            tgnargs = trigger.arguments.len(),
            tgattr = trigger.columns.clone(),
            tgargs = Value::Bytea(arguments.collect()),
            tgqual = trigger.condition.clone(),
        );
    }
}

pub(super) fn information(rows: &mut Rows<'_>, catalog: &Catalog) {
    for (_, table, trigger) in &selected(rows.selection()) {
        let schema = catalog.schema_name(&table.meta);
        // The SQL standard has no triggers on TRUNCATE.
        for event in trigger
            .events
            .iter()
            .filter(|own| **own != TriggerEvent::Truncate)
        {
            let kind = |own: &Trigger| (own.is_before, own.is_per_row, own.events.contains(event));
            let peers = table
                .triggers
                .iter()
                .filter(|own| kind(own) == kind(trigger));
            row!(rows;
                event_manipulation = event.name(),
                event_object_catalog = database_name(catalog),
                event_object_schema = schema,
                event_object_table = &table.name,
                action_order = peers.filter(|own| own.name <= trigger.name).count(),
                action_condition = trigger.condition.as_ref().map(|text| format!("({text})")),
                action_statement = action(catalog, trigger),
                action_orientation = trigger.level(),
                action_timing = trigger.timing(),
                action_reference_old_table = trigger.old_table.clone(),
                action_reference_new_table = trigger.new_table.clone(),
            );
            name(rows, catalog, "trigger", schema, &trigger.name);
        }
    }
}

fn function_oid(catalog: &Catalog, id: u32) -> u32 {
    match UpdateTrigger::with_id(id) {
        Some(built_in) => built_in.oid,
        None => catalog.object(id).map_or(0, |f| oid::object(f.meta())),
    }
}

/// With its schema, unless the search path finds it.
fn function_name(catalog: &Catalog, id: u32) -> Option<String> {
    if let Some(built_in) = UpdateTrigger::with_id(id) {
        return Some(built_in.name.to_owned());
    }
    let function = catalog.object(id).and_then(Object::as_function)?;
    let name = quoted_identifier(&function.name);
    if catalog
        .functions_named(&function.name)
        .iter()
        .any(|f| f.id == id)
    {
        return Some(name);
    }
    let schema = quoted_identifier(catalog.schema_name(&function.meta));
    Some(format!("{schema}.{name}"))
}

fn action(catalog: &Catalog, trigger: &Trigger) -> Option<String> {
    let literal = |text: &String| format!("'{}'", text.replace('\'', "''"));
    let arguments: Vec<_> = trigger.arguments.iter().map(literal).collect();
    let name = function_name(catalog, trigger.function)?;
    Some(format!("EXECUTE FUNCTION {name}({})", arguments.join(", ")))
}

/// The CREATE TRIGGER statement of the trigger with this oid.
pub(in crate::introspect) fn definition(catalog: &Catalog, oid: u32) -> Option<String> {
    let (owner, trigger) = by_oid(catalog, oid)?;
    let table = &match owner {
        Object::View(view) => view.as_table(catalog),
        other => Arc::clone(other.as_table()?),
    };
    statement(catalog, table, trigger)
}

/// The CREATE TRIGGER statement of a trigger of `table`.
pub(in crate::introspect) fn statement(
    catalog: &Catalog,
    table: &Table,
    trigger: &Trigger,
) -> Option<String> {
    let positions = trigger.columns.iter().filter_map(|n| table.position_of(*n));
    let columns: Vec<String> = positions
        .map(|at| quoted_identifier(&table.columns[at].name))
        .collect();
    let event = |event: &TriggerEvent| match event {
        TriggerEvent::Update if !columns.is_empty() => format!("UPDATE OF {}", columns.join(", ")),
        other => other.name().to_string(),
    };
    Some(format!(
        "CREATE TRIGGER {} {} {} ON {} {}FOR EACH {} {}{}",
        quoted_identifier(&trigger.name),
        trigger.timing(),
        trigger
            .events
            .iter()
            .map(event)
            .collect::<Vec<_>>()
            .join(" OR "),
        table_name(catalog, table),
        referencing(trigger),
        trigger.level(),
        trigger
            .condition
            .as_ref()
            .map_or_else(String::new, |text| format!("WHEN ({text}) ")),
        action(catalog, trigger)?,
    ))
}

fn referencing(trigger: &Trigger) -> String {
    if !trigger.has_transition_table() {
        return String::new();
    }
    let mut clause = "REFERENCING ".to_string();
    for (kind, name) in [("OLD", &trigger.old_table), ("NEW", &trigger.new_table)] {
        clause.extend(
            name.as_ref()
                .map(|name| format!("{kind} TABLE AS {} ", quoted_identifier(name))),
        );
    }
    clause
}

pub(in crate::introspect) fn comment(catalog: &Catalog, oid: u32) -> Option<&str> {
    by_oid(catalog, oid)?.1.comment.as_deref()
}

/// The trigger with this oid, after its table or view.
fn by_oid(catalog: &Catalog, oid: u32) -> Option<(&Object, &Trigger)> {
    let (owner, part) = oid::part_of(catalog, oid)?;
    let owner = catalog.object(owner)?;
    let triggers = match owner {
        Object::View(view) => &view.triggers,
        other => &other.as_table()?.triggers,
    };
    let trigger = triggers
        .iter()
        .find(|own| Part::trigger(&own.name) == part)?;
    Some((owner, trigger))
}
