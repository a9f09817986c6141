//! Temporary objects live in a schema that belongs to one connection.
//!
//! They are stored and replicated like other objects. The connection learns of its schema through
//! the hidden setting [`TEMPORARY`], and its node drops the schema when the connection has ended.

use std::sync::Arc;

use crate::Change;
use kernel_base::context::SettingChange;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Object, OnCommit, PG_TEMP};
use kernel_sql_types::quote::quoted_identifier;
use kernel_sql_types::settings::{TEMPORARY, WITH_COMMIT_ACTIONS};

impl Change<'_> {
    fn temporary_objects(&self) -> Vec<Object> {
        let schema = self.catalog.schema(PG_TEMP).into_iter();
        let children = schema.flat_map(|schema| self.catalog.children(schema.meta.oid));
        children.cloned().collect()
    }

    pub(super) fn discard_temporary(&mut self) -> Result<()> {
        let schema = self.catalog.schema(PG_TEMP).map(|schema| schema.meta.oid);
        self.remove_schemas(schema.as_slice())
    }

    pub(super) fn run_commit_actions(&mut self) -> Result<()> {
        let with = |objects: Vec<Object>, action| {
            let has_action = move |o: &Object| o.as_table().is_some_and(|t| t.on_commit == action);
            objects.into_iter().filter(has_action)
        };
        self.remove_objects(with(self.temporary_objects(), OnCommit::Drop).collect())?;
        // Newest first, because a table references only older ones unless it was altered.
        let mut emptied: Vec<_> = with(self.temporary_objects(), OnCommit::DeleteRows).collect();
        emptied.sort_by_key(|table| std::cmp::Reverse(table.oid()));
        for table in emptied.iter().filter_map(Object::as_table) {
            let name = quoted_identifier(&table.name);
            self.execute_on(table, &format!("DELETE FROM {PG_TEMP}.{name}"))?;
        }
        Ok(())
    }

    /// Tells the connection whether it has a temporary schema, if the statement has changed that.
    pub(crate) fn report_temporary_schema(&mut self) {
        let Some(context) = &self.env.context else {
            return;
        };
        if self.catalog.changed().next().is_none() {
            return;
        }
        let has_action = |o: &Object| {
            o.as_table()
                .is_some_and(|t| t.on_commit != OnCommit::PreserveRows)
        };
        let value = self.catalog.schema(PG_TEMP).map(|_| {
            match self.temporary_objects().iter().any(has_action) {
                true => WITH_COMMIT_ACTIONS,
                false => "on",
            }
        });
        if value != context.setting(TEMPORARY)
            && let Some(context) = &mut self.env.context
        {
            Arc::make_mut(context).change(SettingChange {
                name: TEMPORARY.to_string(),
                value: value.map(str::to_string),
                local: false,
            });
        }
    }
}
