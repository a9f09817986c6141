//! The value of a row: its fields, and their names where the row comes from a table or a variable.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;

use crate::Value;

/// Only the conversion to JSON reads the names. They are neither compared nor encoded.
#[derive(Clone, Debug)]
pub struct Record {
    fields: Arc<[Value]>,
    /// A thin pointer, which keeps `Value` small.
    names: Option<Arc<Vec<String>>>,
}

impl Record {
    /// A record without fields that only carries names, for [`Self::named_like`].
    pub fn of_names(names: Vec<String>) -> Self {
        Self {
            fields: Arc::default(),
            names: Some(Arc::new(names)),
        }
    }

    pub fn named_like(&self, other: &Self) -> Self {
        Self {
            fields: self.fields.clone(),
            names: other.names.clone(),
        }
    }

    /// The fields of an anonymous record are called `f1`, `f2` and so on.
    pub fn name(&self, index: usize) -> Cow<'_, str> {
        match self.names.as_ref().and_then(|names| names.get(index)) {
            Some(name) => Cow::Borrowed(name),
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
            names: None,
        }
    }
}

impl FromIterator<Value> for Record {
    fn from_iter<I: IntoIterator<Item = Value>>(fields: I) -> Self {
        Self {
            fields: fields.into_iter().collect(),
            names: None,
        }
    }
}
