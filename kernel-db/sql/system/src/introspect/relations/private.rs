//! Hides the rows of the schema `dbos` that describe closed databases and other roles.

use kernel_sql_engine::catalog::{Catalog, Privileges, Table};
use kernel_sql_types::Value;

/// The rows of a relation that the nodes have sent, as `role` may see them.
pub(super) fn visible(
    catalog: &Catalog,
    role: u32,
    table: &Table,
    mut rows: Vec<Vec<Value>>,
) -> Vec<Vec<Value>> {
    if catalog.may_monitor(role) {
        return rows;
    }
    let position = |name: &str| table.columns.iter().position(|own| own.name == name);
    let mut retain = |column: &str, is_visible: &dyn Fn(&str) -> bool| {
        if let Some(at) = position(column) {
            rows.retain(|row| row[at].as_str().is_some_and(is_visible));
        }
    };
    let is_member = |name: &str| {
        let other = catalog.role(name);
        other.is_some_and(|other| catalog.is_member(role, other.meta.oid))
    };
    let holder = catalog.quota_holder(role).map(|own| own.name.as_str());
    // Each rule covers all relations that have its column.
    retain("database_name", &|name| {
        let database = catalog.database(name);
        database.is_some_and(|own| catalog.allows(role, own.secured(), Privileges::CONNECT))
    });
    retain("owner", &is_member);
    retain("role_name", &|name| is_member(name) || holder == Some(name));
    // A schema change names objects of any database.
    if let Some((kind, detail)) = position("kind").zip(position("detail")) {
        for row in &mut rows {
            if row[kind].as_str() == Some("schema_change") {
                row[detail] = Value::Null;
            }
        }
    }
    rows
}
