//! The value of a row: its fields, and their description if the row has names or a type.
//!
//! A value of a composite type carries that description, also where it is stored. So output and the
//! conversion to JSON need no catalogue, and a change of the type rewrites the stored values.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;

use crate::{DataType, Value};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub name: String,
    /// PostgreSQL's `attnum`. It stays when other fields are added or dropped.
    pub number: u16,
    /// In a composite type it is the declared type, which may be a domain.
    pub data_type: DataType,
    /// Only the description of a `record` has it. That of a composite type is in the catalogue.
    pub modifier: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    /// The type is `record`, and the description is not encoded. The id is that of the table whose
    /// whole row it is.
    Record(Option<u32>),
    Composite(u32),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowType {
    pub kind: RowKind,
    pub fields: Vec<Field>,
}

/// Comparisons ignore the description.
#[derive(Clone, Debug)]
pub struct Record {
    fields: Arc<[Value]>,
    row_type: Option<Arc<RowType>>,
}

impl Record {
    pub fn new(fields: Vec<Value>, row_type: Arc<RowType>) -> Self {
        Self {
            fields: fields.into(),
            row_type: Some(row_type),
        }
    }

    /// A record without values that only carries a description, for [`Self::named_like`].
    pub fn describing(columns: Vec<(String, DataType)>, table: Option<u32>) -> Self {
        let fields = columns
            .into_iter()
            .map(|(name, data_type)| Field {
                name,
                number: 0,
                data_type,
                modifier: None,
            })
            .collect();
        Self::new(
            Vec::new(),
            Arc::new(RowType {
                kind: RowKind::Record(table),
                fields,
            }),
        )
    }

    /// Gives the described fields their type modifiers.
    pub fn with_modifiers(mut self, modifiers: impl IntoIterator<Item = Option<u32>>) -> Self {
        if let Some(row_type) = &mut self.row_type {
            for (field, modifier) in Arc::make_mut(row_type).fields.iter_mut().zip(modifiers) {
                field.modifier = modifier;
            }
        }
        self
    }

    pub fn named_like(&self, other: &Self) -> Self {
        Self {
            fields: self.fields.clone(),
            row_type: other.row_type.clone(),
        }
    }

    /// A copy with another value in one field.
    pub fn with_field(&self, index: usize, value: Value) -> Self {
        let mut fields = self.to_vec();
        if let Some(field) = fields.get_mut(index) {
            *field = value;
        }
        Self::from(fields).named_like(self)
    }

    pub fn row_type(&self) -> Option<&RowType> {
        self.row_type.as_deref()
    }

    /// The id and the fields of its composite type.
    pub fn composite(&self) -> Option<(u32, &[Field])> {
        match self.row_type()? {
            RowType {
                kind: RowKind::Composite(id),
                fields,
            } => Some((*id, fields)),
            _ => None,
        }
    }

    pub fn data_type(&self) -> DataType {
        self.composite()
            .map_or(DataType::Record, |(id, _)| DataType::Composite(id))
    }

    /// The type that the binary format names for a field.
    pub(crate) fn type_of(&self, index: usize) -> DataType {
        let declared = self.composite().and_then(|(_, fields)| fields.get(index));
        declared.map_or_else(|| self[index].data_type(), |field| field.data_type)
    }

    /// The fields of an anonymous record are called `f1`, `f2` and so on.
    pub fn name(&self, index: usize) -> Cow<'_, str> {
        match self.row_type().and_then(|own| own.fields.get(index)) {
            Some(field) => Cow::Borrowed(&field.name),
            None => Cow::Owned(format!("f{}", index + 1)),
        }
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        self.fields == other.fields
    }
}

impl Deref for Record {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.fields
    }
}

impl From<Vec<Value>> for Record {
    fn from(fields: Vec<Value>) -> Self {
        Self {
            fields: fields.into(),
            row_type: None,
        }
    }
}

impl FromIterator<Value> for Record {
    fn from_iter<I: IntoIterator<Item = Value>>(fields: I) -> Self {
        Self {
            fields: fields.into_iter().collect(),
            row_type: None,
        }
    }
}
