//! Input and casts of json and jsonb. [`crate::json`] has the parser and the order.

pub use crate::json::compare;

use crate::binary::as_text;
use crate::cast::CastContext;
use crate::json::scan::Kind;
use crate::{DataType, Value, json};
use kernel_base::error::{Error, Result};

/// The first byte of jsonb's binary format. The text follows it.
pub const JSONB_VERSION: u8 = 1;

pub(super) fn parse(text: &str, to: DataType) -> Result<Value> {
    match to {
        DataType::Json => json::validate(text).map(|()| Value::Json(text.into())),
        _ => Ok(Value::Jsonb(json::canonical(text)?.into())),
    }
}

pub(super) fn receive(bytes: &[u8], to: DataType) -> Result<Value> {
    match bytes {
        [JSONB_VERSION, text @ ..] => as_text(text, to),
        _ => Err(Error::new(
            sqlstate::INVALID_BINARY_REPRESENTATION,
            "unsupported jsonb version number",
        )),
    }
}

/// Bytes that sort as the jsonb value does.
pub fn sort_key(text: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(text.len());
    json::sort_key(text, &mut key);
    key
}

/// A cast between json and jsonb, or from jsonb to a boolean or a number.
pub fn cast(text: &str, to: DataType) -> Result<Value> {
    match (Kind::of(text), to) {
        (_, DataType::Json | DataType::Jsonb) | (Kind::Boolean, DataType::Bool) => to.parse(text),
        (Kind::Number, _) if to.is_number() => {
            crate::cast::cast(&DataType::Numeric.parse(text)?, to, CastContext::Explicit)
        }
        (kind, _) => {
            let message = format!("cannot cast jsonb {} to type {to}", kind.name());
            Err(Error::invalid_parameter(message))
        }
    }
}
