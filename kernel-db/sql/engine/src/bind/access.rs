//! The privileges that a statement needs. See [`crate::catalog::Actor`] for why they are checked
//! while it is planned.

use std::sync::Arc;

use super::Binder;
use crate::catalog::{PolicyCommand, Privileges, Secured, Table, View, denied};
use crate::plan::{Query, QueryBody, Source};
use kernel_base::error::{Error, Result};

/// In whose name the binder reaches objects.
#[derive(Clone, Default)]
pub(super) struct Authority {
    /// Inside a view, its owner. Relations are read with that role's privileges and policies.
    pub reader: Option<u32>,
    /// The owner of the view through which the statement writes.
    pub writer: Option<u32>,
    /// The text comes from the catalogue. Its author's right to its schemas was checked then.
    pub is_stored: bool,
    /// Nothing is checked, because the result is only examined.
    pub is_unchecked: bool,
    /// The query that withholds a table's personal values is being bound.
    pub is_withholding: bool,
    /// The policies that are being bound, by table and name.
    pub policies: Vec<(u32, String)>,
}

/// A table, or the view that it stands for.
pub(super) fn secured_target(table: &Table) -> Secured<'_> {
    let mut secured = table.secured();
    if table.is_view {
        secured.noun = "view";
    }
    secured
}

impl Binder<'_> {
    pub(super) fn with_authority<T>(
        &mut self,
        edit: impl FnOnce(&mut Authority),
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outer = self.authority.clone();
        edit(&mut self.authority);
        let bound = bind(self);
        self.authority = outer;
        bound
    }

    /// Binds text of the catalogue.
    pub(super) fn as_stored<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.with_authority(|own| own.is_stored = true, bind)
    }

    pub(super) fn unchecked<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.with_authority(|own| own.is_unchecked = true, bind)
    }

    /// The role whose privileges on relations count.
    pub(super) fn reader(&self) -> u32 {
        self.authority
            .reader
            .unwrap_or_else(|| self.catalog.current_role())
    }

    /// 42501 unless `role` holds one of the privileges on an object that the text names, or on
    /// one of its columns.
    pub(super) fn require_named(
        &self,
        role: u32,
        object: Secured<'_>,
        any: Privileges,
    ) -> Result<()> {
        if self.authority.is_unchecked {
            return Ok(());
        }
        if !self.authority.is_stored {
            self.require_schema(object)?;
            if self.catalog.had_other_meaning(object) {
                return Err(object.denied().hint(
                    "a policy, a view or a SECURITY DEFINER function uses it, and it got its name \
                     or its text after the time that is read: read a later time, or rebase the branch",
                ));
            }
        }
        self.catalog.require_on_any_column(role, object, any)
    }

    fn require_schema(&self, object: Secured<'_>) -> Result<()> {
        let is_exempt = self.catalog.scope().actor.exempt == Some(object.meta.oid);
        match is_exempt || self.authority.is_unchecked {
            true => Ok(()),
            false => self.catalog.require_visible(object.meta),
        }
    }

    pub(super) fn require_select(&self, relation: Secured<'_>) -> Result<()> {
        self.require_named(self.reader(), relation, Privileges::SELECT)
    }

    /// True inside a view or a policy.
    pub(super) fn may_filter(&self) -> bool {
        self.authority.reader.is_some() || !self.authority.policies.is_empty()
    }

    /// Functions and sequences are used with the current role's privileges, inside a view too.
    pub(super) fn require_use(&self, object: Secured<'_>, any: Privileges) -> Result<()> {
        // The earlier text of a view's or a policy's function may have admitted fewer rows.
        if self.may_filter() && self.catalog.is_defined_later(object) {
            return Err(object.denied_then());
        }
        self.require_named(self.catalog.current_role(), object, any)
    }

    /// The role whose privileges count for the relation that the statement writes.
    pub(super) fn writer(&mut self, relation: Secured<'_>) -> Result<u32> {
        match self.authority.writer.take() {
            Some(view_owner) => Ok(view_owner),
            None => (self.require_schema(relation)).map(|()| self.catalog.current_role()),
        }
    }

    /// 42501 unless `writer` holds all of the privileges, each on the table or on any column.
    pub(super) fn require_write(
        &mut self,
        writer: u32,
        table: &Arc<Table>,
        all: Privileges,
    ) -> Result<()> {
        if self.authority.is_unchecked {
            return Ok(());
        }
        if table.is_audit() && self.catalog.scope().actor.exempt != Some(table.meta.oid) {
            let error = denied("permission denied: only the nodes write the audit table");
            return Err(error.hint("audit_retention_days in a node's configuration bounds its age"));
        }
        for (one, ..) in all.each() {
            self.catalog
                .require_on_any_column(writer, secured_target(table), one)?;
        }
        self.hides_rows |= !self.may_read_affected(table);
        Ok(())
    }

    /// 42501 unless `writer` holds the privilege on the columns at these positions. The statement
    /// must also pass [`Binder::require_write`].
    pub(super) fn require_written(
        &self,
        writer: u32,
        table: &Table,
        privilege: Privileges,
        positions: impl IntoIterator<Item = usize>,
    ) -> Result<()> {
        if self.authority.is_unchecked || table.meta.column_acls.is_empty() {
            return Ok(());
        }
        let numbers = positions.into_iter().map(|at| table.number_of(at));
        self.catalog
            .require_on_columns(writer, secured_target(table), privilege, numbers)
    }

    /// True if the current role may read every row that a write to `table` can reach through
    /// foreign keys. The detail of a constraint's error shows such a row.
    fn may_read_affected(&self, table: &Arc<Table>) -> bool {
        let role = self.catalog.current_role();
        if self.catalog.is_superuser_role(role) && self.catalog.scope().purpose.is_none() {
            return true;
        }
        let (mut tables, mut next) = (vec![table], 0);
        while let Some(&own) = tables.get(next) {
            next += 1;
            let may_select = self.catalog.allows(role, own.secured(), Privileges::SELECT);
            if !may_select || self.catalog.is_restricted(role, own) || self.withholds(own) {
                return false;
            }
            for oid in &own.referenced_by {
                if tables.iter().all(|seen| seen.meta.oid != *oid) {
                    tables.extend(self.catalog.table_by_oid(*oid));
                }
            }
        }
        true
    }

    /// Checks a write to a view, and makes the view's owner the writer of its relation. `written`
    /// and `read` are the numbers of the view's columns that the statement uses.
    pub(super) fn enter_written_view(
        &mut self,
        view: &View,
        privilege: Privileges,
        written: Vec<u16>,
        read: Vec<u16>,
    ) -> Result<()> {
        let writer = self.writer(view.secured())?;
        if !self.authority.is_unchecked {
            let catalog = self.catalog;
            catalog.require_on_columns(writer, view.secured(), privilege, written)?;
            if !read.is_empty() {
                catalog.require_on_columns(writer, view.secured(), Privileges::SELECT, read)?;
            }
        }
        self.authority.writer = Some(view.meta.owner);
        Ok(())
    }

    /// A locking clause needs UPDATE on its relations, and reaches only rows that UPDATE would.
    /// This walks the plan as `row_locks::step_locks` does.
    pub(super) fn authorize_locks(&mut self, query: &mut Query, of: Option<&str>) -> Result<()> {
        let QueryBody::Select { steps, .. } = &mut query.body else {
            return Ok(());
        };
        if self.authority.is_unchecked {
            return Ok(());
        }
        for step in steps {
            match &mut step.source {
                Source::Table {
                    table,
                    alias,
                    reader,
                    guard,
                    ..
                } if of.is_none_or(|of| of == alias) => {
                    if table.materialized.is_some() {
                        let message =
                            format!("cannot lock rows in materialized view \"{}\"", table.name);
                        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
                    }
                    self.require_write(*reader, table, Privileges::UPDATE)?;
                    let commands = [PolicyCommand::Select, PolicyCommand::Update];
                    *guard = self.guard(*reader, table, &commands)?;
                }
                Source::Query(inner) => {
                    let of = match inner.locked_as.as_deref() {
                        Some("") => of,
                        Some(name) if of.is_none_or(|of| of == name) => {
                            super::purpose::locked_part(inner)
                        }
                        _ => continue,
                    };
                    let view = inner.view.and_then(|(oid, reader)| {
                        Some((self.catalog.object(oid)?.secured()?, reader))
                    });
                    if let Some((view, reader)) = view {
                        self.catalog
                            .require_on_any_column(reader, view, Privileges::UPDATE)?;
                    }
                    self.authorize_locks(inner, of)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}
