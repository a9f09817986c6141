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
    use serde::{Deserialize, Deserializer, Serializer};

    use crate::DataType;

    const NAMES: [(DataType, &str); 25] = [
        (DataType::Bool, "bool"),
        (DataType::Int2, "int2"),
        (DataType::Int4, "int4"),
        (DataType::Int8, "int8"),
        (DataType::Float8, "float8"),
        (DataType::Text, "text"),
        (DataType::Varchar, "varchar"),
        (DataType::Bytea, "bytea"),
        (DataType::Timestamptz, "timestamptz"),
        (DataType::Uuid, "uuid"),
        (DataType::Numeric, "numeric"),
        (DataType::Interval, "interval"),
        (DataType::Unknown, "unknown"),
        (DataType::Void, "void"),
        (DataType::Record, "record"),
        (DataType::BoolArray, "_bool"),
        (DataType::Int2Array, "_int2"),
        (DataType::Int4Array, "_int4"),
        (DataType::Int8Array, "_int8"),
        (DataType::Float8Array, "_float8"),
        (DataType::TextArray, "_text"),
        (DataType::VarcharArray, "_varchar"),
        (DataType::TimestamptzArray, "_timestamptz"),
        (DataType::UuidArray, "_uuid"),
        (DataType::ByteaArray, "_bytea"),
    ];

    pub fn serialize<S: Serializer>(value: &DataType, s: S) -> Result<S::Ok, S::Error> {
        let name = NAMES
            .iter()
            .find(|(t, _)| t == value)
            .map_or("unknown", |(_, n)| *n);
        s.serialize_str(name)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<DataType, D::Error> {
        let name = String::deserialize(d)?;
        let found = NAMES.iter().find(|(_, n)| *n == name);
        found
            .map(|(t, _)| *t)
            .ok_or_else(|| serde::de::Error::custom(format!("unknown type {name}")))
    }
}
