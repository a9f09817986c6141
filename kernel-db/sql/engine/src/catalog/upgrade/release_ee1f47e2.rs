//! The compatibility rule for release 0.1.0, whose kernel knew the objects of two services by name.
//!
//! Its clusters and backups have these objects without their options. The names therefore imply the
//! options. Nothing else in the kernel knows them.

use super::{DEFAULT_DATABASE, Schema, Table};

/// The value of `dbos.opt_outs` that the table's name implies.
pub(super) fn opt_outs(table: &Table) -> Option<&'static str> {
    (table.schema == "governance" && table.name == "opt_out").then_some("require_purpose")
}

pub(super) fn is_cluster_local_schema(schema: &Schema) -> bool {
    schema.name == "dbos_cluster" && schema.meta.parent == DEFAULT_DATABASE
}

pub(super) fn is_cluster_local(schema: &Schema, table: &Table) -> bool {
    is_cluster_local_schema(schema) && matches!(&*table.name, "invitation" | "machine")
}
