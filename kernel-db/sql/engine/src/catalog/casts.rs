//! Casts that look a name or a number up in the catalogue.

use super::Catalog;
use crate::cast::Composite;
use crate::cast::Names;
use crate::record::{Field, RowKind, RowType};
use crate::{DataType, Value};
use kernel_base::error::Result;
use std::sync::Arc;

impl Names for Catalog {
    fn composite(&self, id: u32) -> Result<Composite> {
        let columns = self.fields(DataType::Composite(id))?;
        let types = columns
            .iter()
            .map(|(_, own)| (own.data_type, own.max_len))
            .collect();
        let fields = columns.into_iter().map(|(number, own)| Field {
            name: own.name.clone(),
            number,
            data_type: own.declared_type(),
            modifier: None,
        });
        let row_type = Arc::new(RowType {
            kind: RowKind::Composite(id),
            fields: fields.collect(),
        });
        Ok(Composite { row_type, types })
    }

    fn resolve(&self, value: &Value, to: DataType) -> Result<Value> {
        if let (Value::Text(label), DataType::Enum(_)) = (value, to) {
            return self.enum_of(to)?.parse(label);
        }
        crate::extensions::system()?.cast_to_reg(self, value, to)
    }
}
