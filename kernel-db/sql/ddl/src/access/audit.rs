//! Records changes of access, the end of a table's capture, and the marks of dropped tables, in the audit table.
//!
//! The records commit with the change. This compares the catalogues before and after each DDL
//! statement, so no statement is missed.

use crate::Change;
use kernel_base::error::Result;
use kernel_sql_engine::audit::{self, AuditEvent, AuditRecord};
use kernel_sql_engine::catalog::{Catalog, Meta, Object, oid};
use kernel_sql_engine::functions::Caller;
use kernel_sql_types::quote::qualified;

fn changes_access(old: Option<&Object>, new: Option<&Object>) -> bool {
    match (old, new) {
        (Some(Object::Role(_)), _) | (_, Some(Object::Role(_))) => true,
        (Some(Object::Table(old)), Some(Object::Table(new)))
            if old.row_security != new.row_security
                || old.capture != new.capture
                || old.personal != new.personal =>
        {
            true
        }
        (Some(Object::Function(old)), Some(Object::Function(new)))
            if old.options.is_recorded != new.options.is_recorded =>
        {
            true
        }
        (Some(old), Some(new)) => {
            let (old, new) = (old.meta(), new.meta());
            old.owner != new.owner || old.acl != new.acl || old.column_acls != new.column_acls
        }
        _ => false,
    }
}

/// The captured tables that the statement has dropped or no longer captures. No provenance
/// event says so. The detail is a JSON object, because alerts and undo read it.
fn ended_captures(change: &Change<'_>, before: &Catalog) -> Vec<(AuditEvent, String)> {
    let context = change.env.context.as_deref();
    let job = context.and_then(|own| own.job());
    let workflow = context.and_then(|own| own.setting("dbos.workflow"));
    let ended = |id| {
        let old = before
            .table_by_oid(id)
            .filter(|old| old.capture.is_some())?;
        let event = match change.catalog.table_by_oid(id) {
            None => AuditEvent::TableDropped,
            Some(new) if new.capture.is_none() => AuditEvent::CaptureStopped,
            Some(_) => return None,
        };
        let detail = serde_json::json!({
            "table": qualified(&old.schema, &old.name),
            "oid": oid::table(old),
            // The audit table cuts a long detail, which would then not be JSON.
            "job": job.filter(|job| (1..=100).contains(&job.len())),
            "workflow": workflow.filter(|id| (1..=256).contains(&id.len())),
        });
        Some((event, detail.to_string()))
    };
    change.catalog.changed().filter_map(ended).collect()
}

/// The personal columns of the tables that the statement has dropped. Each has its own record,
/// because the audit table cuts a long detail.
fn dropped_marks(change: &Change<'_>, before: &Catalog) -> Vec<(AuditEvent, String)> {
    let mut events = Vec::new();
    for id in change.catalog.changed() {
        if change.catalog.object(id).is_none()
            && let Some(table) = before.table_by_oid(id)
            && let (Some(marks), Some(subject)) = (&table.personal, table.subject_column())
            && let Some(database) = before.database_of(&table.meta)
        {
            for number in &marks.columns {
                let name = table.position_of(*number).map(|at| &table.columns[at].name);
                let detail = serde_json::json!({
                    "database_oid": oid::object(&Meta::new(database, 0)),
                    "oid": oid::table(table),
                    "table": qualified(&table.schema, &table.name),
                    "subject": (marks.subject, &subject.name),
                    "subject_type": subject.data_type.oid(),
                    "column": (number, name.map_or("", String::as_str)),
                });
                events.push((AuditEvent::MarkDropped, detail.to_string()));
            }
        }
    }
    events
}

/// `text` is the statement's.
pub(crate) fn audit_access(change: &mut Change<'_>, before: &Catalog, text: &str) -> Result<()> {
    let is_change = |oid| changes_access(before.object(oid), change.catalog.object(oid));
    let mut events = ended_captures(change, before);
    events.extend(dropped_marks(change, before));
    if change.catalog.changed().any(is_change) {
        let statement = audit::without_password(text).into_owned();
        events.push((AuditEvent::AccessChanged, statement));
    }
    // A read-only transaction refuses the change itself. One in a branch is recorded at its merge.
    if change.is_read_only() || before.branch.is_some() || events.is_empty() {
        return Ok(());
    }
    let (id, role) = change.with_executor(|ctx| {
        let functions = ctx.functions();
        let role = Caller::of(&functions)
            .user()
            .unwrap_or_default()
            .to_string();
        Ok((functions.random.step(), role))
    })?;
    let context = change.env.context.as_deref();
    let row = |((event, detail), offset): (&(AuditEvent, String), u64)| {
        let record = AuditRecord {
            at_us: change.env.wall_us,
            id: id.wrapping_add(offset).cast_signed(),
            event: *event,
            user: change.env.user(),
            role: &role,
            database: context.map_or("", |context| &context.database),
            pid: context.map_or(0, |context| context.pid),
            client: "",
            detail,
        };
        record.row()
    };
    let insert = audit::insert(&events.iter().zip(0..).map(row).collect::<Vec<_>>());
    change
        .execute_as(kernel_sql_engine::catalog::auditor(), &insert)
        .map(drop)
}
