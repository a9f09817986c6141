//! The target of a write that INSTEAD OF triggers carry out.

use std::sync::Arc;

use sqlparser::ast;

use crate::bind::Binder;
use crate::catalog::{Object, Table, TriggerEvent};
use crate::plan::Source;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::object_name;

impl Binder<'_> {
    /// The table that a statement writes, or the one that stands for a view with a trigger.
    pub(in crate::bind) fn target_for(
        &self,
        name: &ast::ObjectName,
        event: TriggerEvent,
    ) -> Result<Arc<Table>> {
        let (schema, plain) = object_name(name)?;
        match self.catalog.view(schema.as_deref(), &plain) {
            Some(view) if view.has_instead_trigger(event) => Ok(view.as_table(self.catalog)),
            _ => self.target(name),
        }
    }

    /// The rows that UPDATE and DELETE search in the view that `table` stands for.
    pub(in crate::bind) fn view_rows(&mut self, table: &Table, writer: u32) -> Result<Source> {
        let catalog = self.catalog;
        let view = catalog.object(table.meta.oid).and_then(Object::as_view);
        let view = view.ok_or_else(|| Error::internal("a written view does not exist"))?;
        let mut query = self.view_query(view)?;
        query.view = Some((view.meta.oid, writer));
        Ok(Source::Query(Box::new(query)))
    }
}
