//! Release ee1f47e2 knew the objects of two services by name, and stored one name incompletely.
//!
//! Its clusters, backups and dumps have these objects without their options. The names therefore imply
//! the options.

use crate::catalog::{DEFAULT_DATABASE, Schema, Table};

/// The value of `dbos.opt_outs` that the table's name implies.
pub(in crate::catalog) fn opt_outs(table: &Table) -> Option<&'static str> {
    (table.schema == "governance" && table.name == "opt_out").then_some("require_purpose")
}

pub(in crate::catalog) fn is_cluster_local_schema(schema: &Schema) -> bool {
    schema.name == "dbos_cluster" && schema.meta.parent == DEFAULT_DATABASE
}

pub(in crate::catalog) fn is_cluster_local(schema: &Schema, table: &Table) -> bool {
    is_cluster_local_schema(schema) && matches!(&*table.name, "invitation" | "machine")
}

/// The column that a view means by the empty name: the unnamed OUT argument of the function `alias`.
pub(crate) fn unnamed_output<'a>(
    columns: impl Iterator<Item = &'a String>,
    alias: &str,
) -> Option<usize> {
    let mut numbered = (1..).zip(columns);
    numbered.position(|(number, name)| *name == format!("column{number}") || name == alias)
}
