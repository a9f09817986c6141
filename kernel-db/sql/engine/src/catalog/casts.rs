//! Casts that look a name or a number up in the catalogue.

use super::Catalog;
use crate::cast::Names;
use crate::{DataType, Value};
use kernel_base::error::Result;

impl Names for Catalog {
    fn resolve(&self, value: &Value, to: DataType) -> Result<Value> {
        if let (Value::Text(label), DataType::Enum(_)) = (value, to) {
            return self.enum_of(to)?.parse(label);
        }
        crate::extensions::system()?.cast_to_reg(self, value, to)
    }
}
