//! The storage parameters `dbos.provenance` and `dbos.provenance_omit`, and what provenance must
//! know of a schema change.
//!
//! The parameters are not among a table's `reloptions`, so that PostgreSQL can load a dump of the table.

use std::sync::Arc;

use super::storage::{column_positions, option_value};
use crate::Change;
use crate::erase::catalog_of_owner;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Capture, CaptureLevel, CapturedSince, Catalog, Object, PG_TEMP, Table,
};
use kernel_sql_engine::exec::capture;
use kernel_sql_engine::prepare::prepare;
use kernel_sql_engine::provenance::{Note, NoteKind};
use kernel_sql_types::quote::{qualified, quoted_identifier};

const LEVEL: &str = "dbos.provenance";
const OMIT: &str = "dbos.provenance_omit";

/// `option` is `name` or `name=value`.
pub(super) fn is_capture_option(option: &str) -> bool {
    [LEVEL, OMIT].contains(&super::storage::option_name(option))
}

pub(super) fn set_capture(table: &mut Table, options: &[String]) -> Result<()> {
    let old = table.capture.as_deref();
    let level = option_value(options, LEVEL).map(level).transpose()?;
    let omitted = option_value(options, OMIT).map(|list| columns(table, list));
    table.capture = match (level.or(old.map(|old| old.level)), omitted.transpose()?) {
        (None, None) => None,
        (None, Some(_)) => {
            return Err(Error::invalid_parameter(format!("{OMIT} needs {LEVEL}")));
        }
        (Some(level), omitted) => {
            let omitted = omitted.or(old.map(|old| old.omitted.clone()));
            Some(Box::new(Capture::new(level, omitted.unwrap_or_default())))
        }
    };
    Ok(())
}

pub(super) fn reset_capture(table: &mut Table, options: &[String]) {
    for option in options {
        match (super::storage::option_name(option), &mut table.capture) {
            (LEVEL, capture) => *capture = None,
            (OMIT, Some(capture)) => capture.omitted.clear(),
            _ => {}
        }
    }
}

fn level(name: &str) -> Result<CaptureLevel> {
    let mut all = CaptureLevel::ALL.into_iter();
    let found = all.find(|level| level.name().eq_ignore_ascii_case(name));
    found.ok_or_else(|| {
        let names = CaptureLevel::ALL.map(CaptureLevel::name).join(", ");
        let message = format!("invalid value for option \"{LEVEL}\": {name}");
        Error::invalid_parameter(message).hint(format!("the levels are {names}"))
    })
}

fn columns(table: &Table, list: &str) -> Result<Vec<u16>> {
    let positions = column_positions(table, OMIT, list)?;
    if let Some(key) = positions.iter().find(|at| table.primary_key.contains(at)) {
        let name = &table.columns[*key].name;
        let message = format!("events cannot omit \"{name}\", a column of the primary key");
        return Err(Error::invalid_parameter(message));
    }
    Ok(positions.iter().map(|at| table.number_of(*at)).collect())
}

/// Maintains [`Capture::since`]. `tag` is the statement's.
pub(crate) fn time_captures(change: &mut Change<'_>, before: &Catalog, tag: &str) -> Result<()> {
    if before.branch.is_some() {
        return Ok(());
    }
    for oid in change.catalog.changed().collect::<Vec<_>>() {
        let new = change.catalog.table_by_oid(oid);
        let Some(new) = new.filter(|new| new.capture.is_some()).cloned() else {
            continue;
        };
        let old = before.table_by_oid(oid);
        let old_capture = old.and_then(|old| old.capture.as_ref());
        let mut since = old_capture.map(|own| own.since).unwrap_or_default();
        // A backup has no events.
        if tag == crate::restore::TAG || old.is_some() && old_capture.is_none() {
            since.writes_us = CapturedSince::COMMIT;
        }
        if old.is_none_or(|old| has_new_layout(old, &new, tag)) {
            since.layout_us = CapturedSince::COMMIT;
        }
        let begins_reads = new.captures(CaptureLevel::Reads)
            && old.is_some_and(|old| !old.captures(CaptureLevel::Reads));
        // Nobody has missed the reads of a table that is still empty.
        if begins_reads && has_rows(change, &new)? {
            since.reads_us = CapturedSince::COMMIT;
        }
        change.revise(oid, |table| {
            if let Some(capture) = &mut table.capture {
                capture.since = since;
            }
        })?;
    }
    Ok(())
}

/// TRUNCATE and a merge also give a table new storage, but they leave an event.
fn has_new_layout(old: &Table, new: &Table, tag: &str) -> bool {
    let columns = |table: &Table| {
        let columns = table.columns.iter();
        Vec::from_iter(columns.map(|column| (column.name.clone(), column.data_type)))
    };
    let is_rewritten = old.id != new.id && !tag.starts_with("TRUNCATE") && tag != "MERGE";
    is_rewritten || old.primary_key != new.primary_key || columns(old) != columns(new)
}

fn has_rows(change: &mut Change<'_>, table: &Table) -> Result<bool> {
    change.lock_table(table)?;
    let mut catalog = catalog_of_owner(change, table)?;
    let mut quiet = table.clone();
    quiet.capture = None;
    catalog.install(quiet.into());
    let catalog = Arc::new(catalog);
    let name = qualified(&table.schema, &table.name);
    let query = prepare(&catalog, &format!("SELECT 1 FROM {name} LIMIT 1"), &[])?;
    let done = change.with_executor_in(&catalog, |ctx| query.run_quiet(ctx, &[]))?;
    Ok(done.count > 0)
}

/// Notes the objects that a job or a workflow has changed, because an undo cannot revert that.
pub(crate) fn note_schema_changes(change: &mut Change<'_>, before: &Catalog) -> Result<()> {
    let context = change.env.context.as_deref();
    if !context.is_some_and(|own| own.has_job_or_workflow)
        || before.branch.is_some()
        || change.is_read_only()
    {
        return Ok(());
    }
    let after = &change.catalog;
    let note = |oid: u32| {
        let (kind, name) = match (before.object(oid), after.object(oid)) {
            (None, Some(new)) => (NoteKind::Create, lasting_name(after, new)?),
            (Some(old), None) => (NoteKind::Drop, lasting_name(before, old)?),
            (Some(old), Some(new)) if differs(old, new) => {
                (NoteKind::Alter, lasting_name(after, new)?)
            }
            _ => return None,
        };
        Some(Note { kind, oid, name })
    };
    let notes: Vec<Note> = after.changed().filter_map(note).collect();
    if notes.is_empty() {
        return Ok(());
    }
    change.with_executor(|ctx| capture::note(notes, None, ctx))
}

/// False after a statement such as a repeated GRANT, which only gives the object a new version.
fn differs(old: &Object, new: &Object) -> bool {
    let mut new = new.clone();
    new.meta_mut().version = old.meta().version;
    old.to_bytes().ok() != new.to_bytes().ok()
}

/// None for a temporary object.
fn lasting_name(catalog: &Catalog, object: &Object) -> Option<String> {
    let name = match catalog.object(object.meta().parent) {
        Some(Object::Schema(schema)) => qualified(&schema.name, object.name()),
        _ => quoted_identifier(object.name()),
    };
    (!name.starts_with(PG_TEMP)).then_some(name)
}
