//! The options with which a service gives a table a duty towards the kernel.
//!
//! * `dbos.opt_outs`: the table lists the opt-outs, in the text columns `subject` and `purpose`.
//! * `dbos.cluster_local`: its rows are valid only in their own cluster.
//! * `dbos.irreversible`: its rows record what a rollback cannot undo.

use std::sync::Arc;

use super::Table;
use crate::catalog::names::Space;
use crate::catalog::{Catalog, DEFAULT_DATABASE, Object, Schema, upgrade};

impl Table {
    /// Some if the table lists opt-outs: the name of a function in its schema that fails for an
    /// unknown purpose.
    pub fn purpose_check(&self) -> Option<&str> {
        self.opt_outs.as_deref().or_else(|| upgrade::opt_outs(self))
    }

    /// True if a rollback of the whole cluster should leave the table as it is.
    pub fn is_irreversible(&self) -> bool {
        self.irreversible || upgrade::is_irreversible(self)
    }
}

impl Catalog {
    fn schema_of(&self, table: &Table) -> Option<&Arc<Schema>> {
        self.object(table.meta.parent)?.as_schema()
    }

    /// The tables that list this database's opt-outs. Their check runs with the privileges of any
    /// session, so a table counts only if a superuser owns its schema.
    pub(crate) fn opt_out_tables(&self) -> Vec<&Arc<Table>> {
        let is_trusted = |schema: &Arc<Schema>| {
            schema.meta.parent == self.scope.database && self.is_superuser_role(schema.meta.owner)
        };
        let tables = self.within(Space::OptOuts, 0).filter_map(Object::as_table);
        tables
            .filter(|table| self.schema_of(table).is_some_and(is_trusted))
            .collect()
    }

    /// True if a backup leaves out the table's rows, and a restore may drop the table.
    pub fn is_cluster_local(&self, table: &Table) -> bool {
        self.schema_of(table).is_some_and(|schema| {
            let is_marked = table.cluster_local && schema.meta.parent == DEFAULT_DATABASE;
            is_marked || upgrade::is_cluster_local(schema, table)
        })
    }

    /// True if a restore may drop the schema once it is empty.
    pub fn is_cluster_local_schema(&self, schema: &Schema) -> bool {
        let mut tables = self.children(schema.meta.oid).filter_map(Object::as_table);
        upgrade::is_cluster_local_schema(schema) || tables.any(|table| self.is_cluster_local(table))
    }
}
