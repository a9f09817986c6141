//! The oids under which clients see catalogue objects. `pg_catalog` also gives oids to their parts.

use super::{Meta, Table};
use crate::Value;

/// Lower oids belong to built-in objects.
pub const FIRST_OBJECT: u32 = 16_384;

pub fn object(meta: &Meta) -> u32 {
    FIRST_OBJECT.saturating_add(meta.oid)
}

/// The inverse of [`object`].
pub fn object_id(oid: u32) -> Option<u32> {
    oid.checked_sub(FIRST_OBJECT)
}

pub fn table(table: &Table) -> u32 {
    match table.is_system {
        true => table.id,
        false => object(&table.meta),
    }
}

/// The number in a value of the type `oid` or of a `reg` type.
pub fn oid_of(value: &Value) -> u32 {
    value.as_int().unwrap_or(0) as u32
}
