//! The operator classes of GIN, as `pg_opclass` and the definitions of indexes show them.

use super::oid;
use super::rows::{Rows, row};
use kernel_sql_engine::catalog::{Catalog, IndexColumn};
use kernel_sql_engine::functions::inverted::Class;
use kernel_sql_types::DataType;
use kernel_sql_types::quote::quoted_identifier;

const EXTENSION: &str = "pg_trgm";
const ANY_ARRAY: u32 = 2277;

/// The oids of a class and of its input type.
fn oids(class: Class) -> (u32, u32) {
    match class {
        Class::Array => (10_064, ANY_ARRAY),
        Class::TextSearch => (10_073, DataType::Tsvector.oid()),
        Class::Jsonb => (10_090, DataType::Jsonb.oid()),
        Class::JsonbPath => (10_091, DataType::Jsonb.oid()),
        Class::Trigram => (10_990, DataType::Text.oid()),
    }
}

/// None if the class does not exist in this database.
fn schema(catalog: &Catalog, class: Class) -> Option<&str> {
    match class {
        Class::Trigram => Some(catalog.extension_schema(catalog.extension(EXTENSION)?)),
        _ => Some("pg_catalog"),
    }
}

/// The oids of `gin_trgm_ops` and of its extension. pg_dump leaves out the members of an extension.
pub(super) fn extension_member(catalog: &Catalog) -> Option<(u32, u32)> {
    let extension = catalog.extension(EXTENSION)?;
    Some((oids(Class::Trigram).0, oid::object(&extension.meta)))
}

pub(super) fn oid_of_key(key: &IndexColumn, data_type: DataType) -> u32 {
    Class::of(key.operator_class.as_deref(), data_type).map_or(0, |class| oids(class).0)
}

/// The name of any operator class, with its schema if the search path does not reach that.
pub(super) fn shown(catalog: &Catalog, name: &str) -> String {
    let is_hidden =
        name == Class::Trigram.name() && catalog.extension_in(None, EXTENSION).is_none();
    match schema(catalog, Class::Trigram).filter(|_| is_hidden) {
        Some(schema) => format!("{}.{name}", quoted_identifier(schema)),
        None => name.into(),
    }
}

pub(super) fn add_rows(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in Class::ALL {
        let Some(schema) = schema(catalog, class) else {
            continue;
        };
        row!(rows;
            oid = oids(class).0,
            opcmethod = oid::GIN,
            opcname = class.name(),
            opcnamespace = oid::schema(catalog, schema),
            opcowner = oid::OWNER,
            opcintype = oids(class).1,
            opcdefault = class.is_default(),
        );
    }
}

pub(super) fn is_visible(catalog: &Catalog, oid: u32) -> Option<bool> {
    let class = Class::ALL.into_iter().find(|class| oids(*class).0 == oid)?;
    schema(catalog, class)
        .map(|_| class != Class::Trigram || catalog.extension_in(None, EXTENSION).is_some())
}
