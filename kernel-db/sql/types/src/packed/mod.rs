//! Types whose values are opaque bytes to the rest of the kernel, such as `inet` and `tsvector`.
//!
//! Each type has a [`Format`]. Rows store the bytes as they are, so their layout never changes.

pub mod bits;
pub mod citext;
pub mod lsn;
pub mod network;
pub mod tid;

use std::borrow::Cow;
use std::sync::Arc;

use bytes::BytesMut;
use kernel_base::error::{Error, Result};

use crate::{DataType, Value, text_search};

/// The methods that take stored bytes must not panic on damaged ones.
pub(crate) trait Format {
    /// From PostgreSQL's text format to the stored bytes.
    fn parse(&self, text: &str, to: DataType) -> Result<Vec<u8>>;
    /// From PostgreSQL's binary format to the stored bytes.
    fn receive(&self, sent: &[u8], to: DataType) -> Result<Vec<u8>>;
    fn write_text(&self, stored: &[u8], of: DataType, out: &mut String);
    fn send(&self, stored: &[u8], of: DataType, out: &mut BytesMut);
    /// Bytes that sort as the values do, and that are equal exactly for equal values.
    fn sort_key<'a>(&self, stored: &'a [u8]) -> Cow<'a, [u8]> {
        stored.into()
    }
}

fn format(data_type: DataType) -> Option<&'static dyn Format> {
    Some(match data_type {
        DataType::Inet | DataType::Cidr => &network::Network,
        DataType::Bit | DataType::Varbit => &bits::Bits,
        DataType::Citext => &citext::Citext,
        DataType::Tid => &tid::Tid,
        DataType::PgLsn => &lsn::Lsn,
        DataType::Tsvector => &text_search::VectorFormat,
        DataType::Tsquery => &text_search::QueryFormat,
        DataType::Regconfig => &text_search::ConfigFormat,
        _ => return None,
    })
}

impl DataType {
    /// Whether the values are [`Packed`].
    pub fn is_packed(self) -> bool {
        format(self).is_some()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packed {
    pub data_type: DataType,
    pub bytes: Arc<[u8]>,
}

impl Value {
    pub fn packed(data_type: DataType, bytes: impl Into<Arc<[u8]>>) -> Self {
        Self::Packed(Packed {
            data_type,
            bytes: bytes.into(),
        })
    }

    pub fn as_packed(&self) -> Option<&[u8]> {
        match self {
            Self::Packed(packed) => Some(&packed.bytes),
            _ => None,
        }
    }
}

impl Packed {
    pub(crate) fn write_text(&self, out: &mut String) {
        if let Some(format) = format(self.data_type) {
            format.write_text(&self.bytes, self.data_type, out);
        }
    }

    pub(crate) fn send(&self, out: &mut BytesMut) {
        if let Some(format) = format(self.data_type) {
            format.send(&self.bytes, self.data_type, out);
        }
    }

    pub(crate) fn sort_key(&self) -> Cow<'_, [u8]> {
        format(self.data_type).map_or(Cow::Borrowed(&self.bytes), |own| own.sort_key(&self.bytes))
    }
}

fn required(data_type: DataType) -> Result<&'static dyn Format> {
    format(data_type).ok_or_else(|| Error::internal(format!("type {data_type} is not packed")))
}

pub(crate) fn parse(text: &str, to: DataType) -> Result<Value> {
    Ok(Value::packed(to, required(to)?.parse(text, to)?))
}

pub(crate) fn receive(sent: &[u8], to: DataType) -> Result<Value> {
    Ok(Value::packed(to, required(to)?.receive(sent, to)?))
}

/// The casts of bit strings and addresses that do not go through their text format.
pub(crate) fn cast(value: &Value, to: DataType) -> Option<Result<Value>> {
    use DataType::{Bit, Cidr, Inet, Int4, Int8, Varbit};
    let address = || network::Address::read(value.as_packed()?);
    Some(match (value.data_type(), to) {
        (Bit | Varbit, Bit | Varbit) => Ok(Value::packed(to, value.as_packed()?)),
        (Bit, Int4 | Int8) => bits::to_int(value.as_packed()?, to),
        // The result depends on the length, so the binder plans this cast as a call.
        (Int4 | Int8, Bit) => Err(
            Error::unsupported("a cast of integers to bit in this place")
                .hint("cast each integer on its own"),
        ),
        (Inet | Cidr, Inet | Cidr) => Ok(address()?.value(to)),
        (Inet, _) if to != DataType::Name => to.parse(&address()?.with_prefix_text()),
        _ => return None,
    })
}
