//! Triggers: `pg_trigger`, `information_schema.triggers` and `pg_get_triggerdef`.

use std::sync::Arc;

use super::super::definitions::table_name;
use super::super::model::database_name;
use super::super::oid::{self, Part};
use super::super::rows::{Rows, row};
use super::information::name;
use kernel_sql_engine::catalog::{Catalog, Object, Table, Trigger, TriggerEvent};
use kernel_sql_types::Value;
use kernel_sql_types::quote::quoted_identifier;

/// Each trigger with its oid, and its table or the one that stands for its view.
pub(in crate::introspect) fn all(catalog: &Catalog) -> Vec<(u32, Arc<Table>, Trigger)> {
    let views = catalog.views().filter(|view| !view.triggers.is_empty());
    let views = views.map(|view| view.as_table(catalog));
    let mut found = Vec::new();
    for table in catalog.tables().cloned().chain(views) {
        for trigger in &table.triggers {
            let own = oid::part(catalog, &table.meta, Part::trigger(&trigger.name));
            found.push((own, Arc::clone(&table), trigger.clone()));
        }
    }
    found
}

pub(super) fn triggers(rows: &mut Rows<'_>, catalog: &Catalog) {
    for (own, table, trigger) in &all(catalog) {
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
            tgfoid = catalog.object(trigger.function).map_or(0, |f| oid::object(f.meta())),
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
    for (_, table, trigger) in &all(catalog) {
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

fn action(catalog: &Catalog, trigger: &Trigger) -> Option<String> {
    let function = catalog
        .object(trigger.function)
        .and_then(Object::as_function)?;
    let literal = |text: &String| format!("'{}'", text.replace('\'', "''"));
    let schema = catalog.schema_name(&function.meta);
    let is_visible = catalog
        .functions_named(&function.name)
        .iter()
        .any(|f| f.id == function.id);
    Some(format!(
        "EXECUTE FUNCTION {}{}({})",
        if is_visible {
            String::new()
        } else {
            quoted_identifier(schema) + "."
        },
        quoted_identifier(&function.name),
        trigger
            .arguments
            .iter()
            .map(literal)
            .collect::<Vec<_>>()
            .join(", "),
    ))
}

/// The CREATE TRIGGER statement of the trigger with this oid.
pub(in crate::introspect) fn definition(catalog: &Catalog, oid: u32) -> Option<String> {
    let all = all(catalog);
    let (_, table, trigger) = all.iter().find(|(own, ..)| *own == oid)?;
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
    let tables = catalog.tables().map(|own| (&own.meta, &own.triggers));
    let views = catalog.views().map(|own| (&own.meta, &own.triggers));
    tables.chain(views).find_map(|(meta, triggers)| {
        let is_meant = |own: &&Trigger| oid::part(catalog, meta, Part::trigger(&own.name)) == oid;
        triggers.iter().find(is_meant)?.comment.as_deref()
    })
}
