//! The triggers of a view.
//!
//! A write to a view with an INSTEAD OF trigger is planned as a write to a table that stands for
//! the view. UPDATE and DELETE find their rows with the view's query. The executor passes each row
//! to the triggers as it does for BEFORE triggers, and then stores nothing.

use std::sync::Arc;

use super::{Catalog, Table, TriggerEvent, View};

impl View {
    /// The table that stands for the view in its triggers and in the writes that fire them.
    pub fn as_table(&self, catalog: &Catalog) -> Arc<Table> {
        Arc::new(Table {
            meta: self.meta.clone(),
            id: self.meta.oid,
            schema: catalog.schema_name(&self.meta).to_string(),
            name: self.name.clone(),
            columns: self.columns.clone(),
            triggers: self.triggers.clone(),
            is_view: true,
            ..Table::default()
        })
    }

    /// True if `table` is a result of [`View::as_table`] for this definition.
    pub(super) fn is_described_by(&self, table: &Table) -> bool {
        (&self.meta, &self.name) == (&table.meta, &table.name)
            && (&self.columns, &self.triggers) == (&table.columns, &table.triggers)
    }

    pub fn has_instead_trigger(&self, event: TriggerEvent) -> bool {
        let mut triggers = self.triggers.iter();
        triggers.any(|own| own.is_instead && own.events.contains(&event))
    }

    /// True if a trigger calls the function with this oid. The view's query cannot call it too.
    pub fn has_trigger_function(&self, oid: u32) -> bool {
        self.triggers.iter().any(|own| own.function == oid)
    }
}
