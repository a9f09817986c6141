//! The kernel's types that Arrow lacks, which a query holds as text.
//!
//! A `uuid` and a `char(n)` sort as their text does, so they are ordinary text. Enums, JSON, arrays
//! and all others have the type [`OPAQUE`], which follows a value through expressions. A column's
//! field names the kernel's type as an extension type, which a cast removes.

use std::collections::HashMap;

use anyhow::{Result, ensure};
use datafusion::arrow::datatypes::{DataType, Field};
use tokio_postgres::types::Type;

use crate::error::{SqlError, SqlState};

/// The corrections keep other values from having this type.
pub const OPAQUE: DataType = DataType::LargeUtf8;

const NAME_KEY: &str = "ARROW:extension:name";
const LABELS_KEY: &str = "ARROW:extension:metadata";
const UUID: &str = "dbos.uuid";
const PADDED: &str = "dbos.char";
const BITS: &str = "dbos.bit";
const ENUM: &str = "dbos.enum";

/// `labels` is the JSON array of an enum's labels.
pub fn field(name: &str, ty: &Type, labels: Option<String>) -> Field {
    let (data_type, extension) = match *ty {
        Type::TEXT | Type::VARCHAR | Type::NAME | Type::CHAR => (DataType::Utf8, None),
        Type::UUID => (DataType::Utf8, Some(UUID)),
        Type::BPCHAR => (DataType::Utf8, Some(PADDED)),
        Type::BIT | Type::VARBIT => (OPAQUE, Some(BITS)),
        _ => (OPAQUE, labels.is_some().then_some(ENUM)),
    };
    let mut metadata = HashMap::new();
    metadata.extend(extension.map(|own| (NAME_KEY.to_owned(), own.to_owned())));
    metadata.extend(labels.map(|own| (LABELS_KEY.to_owned(), own)));
    Field::new(name, data_type, true).with_metadata(metadata)
}

pub fn is_enum(field: &Field) -> bool {
    field.extension_type_name() == Some(ENUM)
}

pub fn is_bits(field: &Field) -> bool {
    field.extension_type_name() == Some(BITS)
}

/// The text that a constant has as a value of the column. 22P02 if it is not one of its type.
pub fn spell(column: &Field, constant: &str) -> Result<String> {
    let invalid = || {
        let message = format!("\"{constant}\" is not a valid value for {}", column.name());
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
    };
    match column.extension_type_name() {
        Some(UUID) => {
            let digits = constant.trim_matches(['{', '}']).replace('-', "");
            let id = uuid::Uuid::try_parse(&digits).map_err(|_| invalid())?;
            Ok(id.to_string())
        }
        Some(PADDED) => Ok(constant.trim_end_matches(' ').to_owned()),
        Some(ENUM) => {
            let labels: Vec<String> =
                serde_json::from_str(column.extension_type_metadata().unwrap_or_default())?;
            ensure!(labels.iter().any(|label| label == constant), invalid());
            Ok(constant.to_owned())
        }
        _ => Ok(constant.to_owned()),
    }
}
