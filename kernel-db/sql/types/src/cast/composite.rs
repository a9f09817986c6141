//! Makes a value of a composite type from its text, its binary form or another record.

use std::sync::Arc;

use bytes::Buf;
use kernel_base::error::{Error, Result};

use super::{CastContext, Session, cast_in, fit, read_with_fields};
use crate::binary::{from_binary, malformed};
use crate::record::{Record, RowType};
use crate::{Category, DataType, Value};

/// A composite type, as a cast needs it.
#[derive(Debug)]
pub struct Composite {
    pub row_type: Arc<RowType>,
    /// The base type and the modifier of each field.
    pub types: Vec<(DataType, Option<u32>)>,
}

impl Composite {
    /// The record whose fields are all NULL.
    pub fn empty(&self) -> Record {
        Record::new(
            vec![Value::Null; self.types.len()],
            Arc::clone(&self.row_type),
        )
    }

    /// Converts one value for each field. It checks no domain.
    pub fn of(&self, values: &[Value], session: Session<'_>) -> Result<Value> {
        if values.len() != self.types.len() {
            let detail = format!(
                "The input has {} columns, and the type has {}.",
                values.len(),
                self.types.len()
            );
            return Err(Error::new(
                sqlstate::CANNOT_COERCE,
                "cannot cast the record to this composite type",
            )
            .detail(detail));
        }
        let mut fields = Vec::with_capacity(values.len());
        for (value, &(to, modifier)) in values.iter().zip(&self.types) {
            let interval = value
                .as_str()
                .and_then(|text| read_with_fields(text, to, modifier));
            let value = interval
                .unwrap_or_else(|| cast_in(value, to, CastContext::Assignment, Some(session)))?;
            fields.push(match modifier {
                Some(modifier) => fit(value, modifier, CastContext::Assignment)?,
                None => value,
            });
        }
        Ok(Value::Record(Record::new(
            fields,
            Arc::clone(&self.row_type),
        )))
    }

    pub(super) fn read(&self, value: &Value, session: Session<'_>) -> Result<Value> {
        match value {
            Value::Record(fields) => self.of(fields, session),
            Value::Bytea(bytes) => self.of(&self.receive(bytes)?, session),
            _ => {
                let text = value.as_str().unwrap_or_default();
                let fields = split(text, self.types.len()).map_err(|detail| {
                    let message = format!("malformed record literal: \"{text}\"");
                    Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).detail(detail)
                })?;
                self.of(&fields, session)
            }
        }
    }

    fn receive(&self, mut rest: &[u8]) -> Result<Vec<Value>> {
        let word = |rest: &mut &[u8]| rest.try_get_u32().map_err(|_| malformed());
        let mismatch = |message| Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        let (count, expected) = (word(&mut rest)?, self.types.len());
        if count as usize != expected {
            return mismatch(format!(
                "wrong number of columns: {count}, expected {expected}"
            ));
        }
        let mut fields = Vec::with_capacity(expected);
        for (field, &(base, _)) in self.row_type.fields.iter().zip(&self.types) {
            let oid = word(&mut rest)?;
            let is_string = |own: DataType| own.category() == Category::String;
            let fits = |sent| {
                sent == base || sent == field.data_type || is_string(sent) && is_string(base)
            };
            fields.push(match word(&mut rest)? {
                u32::MAX => Value::Null,
                _ if !DataType::from_oid(oid).is_some_and(fits) => {
                    return mismatch(format!(
                        "binary data has type {oid} in field \"{}\"",
                        field.name
                    ));
                }
                length => from_binary(
                    rest.split_off(..length as usize).ok_or_else(malformed)?,
                    base,
                )?,
            });
        }
        if rest.is_empty() {
            Ok(fields)
        } else {
            Err(malformed())
        }
    }
}

/// The fields of `(1,"a b",)` as texts and NULLs.
fn split(text: &str, count: usize) -> std::result::Result<Vec<Value>, &'static str> {
    const END: &str = "Unexpected end of input.";
    let inside = text
        .trim_ascii_start()
        .strip_prefix('(')
        .ok_or("Missing left parenthesis.")?;
    let (mut chars, mut fields) = (inside.chars().peekable(), Vec::with_capacity(count));
    while fields.len() < count {
        if !fields.is_empty() {
            chars.next_if_eq(&',').ok_or("Too few columns.")?;
        }
        let (mut field, mut is_quoted) = (None::<String>, false);
        while let Some(next) = chars.next_if(|next| is_quoted || !matches!(next, ',' | ')')) {
            let field = field.get_or_insert_default();
            match next {
                '\\' => field.push(chars.next().ok_or(END)?),
                '"' if is_quoted && chars.next_if_eq(&'"').is_some() => field.push('"'),
                '"' => is_quoted = !is_quoted,
                _ => field.push(next),
            }
        }
        chars.peek().ok_or(END)?;
        fields.push(field.into());
    }
    chars.next_if_eq(&')').ok_or("Too many columns.")?;
    chars
        .all(|next| next.is_ascii_whitespace())
        .then_some(fields)
        .ok_or("Junk after right parenthesis.")
}
