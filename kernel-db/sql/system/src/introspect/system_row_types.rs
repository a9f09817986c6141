//! The row types of the system relations.
//!
//! Tools expect a row in `pg_type` for every relation. No value has one of these types: the whole
//! row of a system relation is a `record`.

use super::model::{Class, is_listed};
use super::oid;
use super::relations::types::Properties;
use super::rows::{Rows, row};
use kernel_sql_engine::catalog::{Catalog, Relation, system};
use kernel_sql_types::DataType;

/// The oid of a row type is this plus the oid of its relation.
const FIRST: u32 = (1 << 30) - oid::FIRST_OBJECT;

/// None for a user's relation.
pub(super) fn of(class: Class<'_>) -> Option<u32> {
    let is_system = matches!(class.relation, Relation::Table(table) if table.is_system);
    is_system.then(|| FIRST + class.oid)
}

/// The relation whose row type has this oid.
pub(super) fn relation(catalog: &Catalog, oid: u32) -> Option<Class<'_>> {
    let table = system::by_oid(oid.checked_sub(FIRST)?)?;
    Some(Class::of(catalog, Relation::Table(table)))
}

/// Adds their rows to `pg_type`.
pub(super) fn list(rows: &mut Rows<'_>, catalog: &Catalog) {
    let properties = Properties::of(DataType::Record);
    let [input, output, receive, send] = properties.functions.map(|(oid, _)| oid);
    let selection = rows.selection();
    for table in system::all() {
        let is_selected =
            selection.has(FIRST + table.id, &table.name) || selection.has_oid(table.id);
        if !is_selected || !is_listed(catalog, table) {
            continue;
        }
        let class = Class::of(catalog, Relation::Table(table));
        row!(rows;
            oid = FIRST + class.oid,
            typname = class.name,
            typnamespace = oid::schema(catalog, class.schema),
            typowner = oid::OWNER,
            typlen = -1,
            typtype = "c",
            typcategory = "C",
            typisdefined = true,
            typdelim = ",",
            typrelid = class.oid,
            typinput = input,
            typoutput = output,
            typreceive = receive,
            typsend = send,
            typalign = properties.alignment,
            typstorage = properties.storage,
            typtypmod = -1,
        );
    }
}
