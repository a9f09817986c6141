//! How catalogue parts are written: shared pointers as their contents, types by name.

/// A shared value.
pub mod arc {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<T: Serialize, S: Serializer>(value: &Arc<T>, s: S) -> Result<S::Ok, S::Error> {
        T::serialize(value, s)
    }

    pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        d: D,
    ) -> Result<Arc<T>, D::Error> {
        T::deserialize(d).map(Arc::new)
    }
}

/// A type, by its short name.
pub mod data_type {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::DataType;

    pub fn serialize<S: Serializer>(value: &DataType, s: S) -> Result<S::Ok, S::Error> {
        value.serialize(s)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<DataType, D::Error> {
        DataType::deserialize(d)
    }
}
