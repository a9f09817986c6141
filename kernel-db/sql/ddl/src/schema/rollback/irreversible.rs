//! The tables with the option `dbos.irreversible`, which record what a rollback cannot undo.

use std::collections::BTreeSet;

use super::namesakes;
use kernel_sql_engine::catalog::{Catalog, Object, Table};

/// Takes those tables out of `oids`, the objects that go back. They keep their definitions and rows.
pub(super) fn keep(now: &Catalog, then: &Catalog, oids: &mut BTreeSet<u32>) {
    for table in now.all_tables() {
        if !table.is_irreversible() || !now.is_superuser_role(table.meta.owner) {
            continue;
        }
        let earlier_schema = then.object(table.meta.parent);
        let has_schema = !oids.contains(&table.meta.parent)
            || earlier_schema.is_some_and(|schema| schema.name() == table.schema);
        let has_name = namesakes(then, &Object::Table(table.clone())).is_empty();
        let earlier = then.table_by_oid(table.meta.oid);
        let was_unlinked = earlier.is_none_or(|earlier| is_unlinked(earlier));
        if has_schema && has_name && was_unlinked && is_unlinked(table) {
            oids.remove(&table.meta.oid);
        }
    }
}

/// True if no foreign key, type or function ties the table to objects that go back.
fn is_unlinked(table: &Table) -> bool {
    table.foreign_keys.is_empty() && table.referenced_by.is_empty() && table.meta.depends.is_empty()
}
