//! Records changes of access in the audit table, in the transaction that makes them.
//!
//! This compares the catalogues before and after each DDL statement, so no statement is missed.

use crate::audit::{self, AuditEvent, AuditRecord};
use crate::catalog::{Actor, Catalog, Object};
use crate::ddl::Change;
use kernel_base::error::Result;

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
            old.owner != new.owner || old.acl != new.acl
        }
        _ => false,
    }
}

impl Change<'_> {
    /// `text` is the statement's.
    pub(in crate::ddl) fn audit_access(&mut self, before: &Catalog, text: &str) -> Result<()> {
        let is_change = |oid| changes_access(before.object(oid), self.catalog.object(oid));
        // A read-only transaction refuses the change itself.
        if self.is_read_only() || !self.catalog.changed().any(is_change) {
            return Ok(());
        }
        let (id, role) = self.with_executor(|ctx| {
            let mut functions = ctx.functions();
            let role = functions.user().unwrap_or_default().to_string();
            Ok((functions.next_random(), role))
        })?;
        let context = self.env.context.as_deref();
        let record = AuditRecord {
            at_us: self.env.wall_us,
            id: id.cast_signed(),
            event: AuditEvent::AccessChanged,
            user: self.env.user(),
            role: &role,
            database: context.map_or("", |context| &context.database),
            pid: context.map_or(0, |context| context.pid),
            client: "",
            detail: &audit::without_password(text),
        };
        let insert = audit::insert(&[record.row()]);
        self.execute_as(Actor::auditor(), &insert).map(drop)
    }
}
