//! Casts that look a name or a number up in the catalogue.

use crate::catalog::Catalog;
use crate::{DataType, Value};
use kernel_base::error::Result;

/// Makes a value of an enum from a text, or a value of a `reg` type from a text or an oid.
pub(super) fn resolve(value: &Value, to: DataType, catalog: &Catalog) -> Result<Value> {
    if let (Value::Text(label), DataType::Enum(_)) = (value, to) {
        return catalog.enum_of(to)?.parse(label);
    }
    crate::introspect::reg::cast(catalog, value, to)
}
