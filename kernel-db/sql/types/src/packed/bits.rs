//! Bit strings.

use bytes::BytesMut;
use kernel_base::error::{Error, Result};

use crate::DataType;
use crate::packed::Format;

pub(crate) struct Bits;

impl Format for Bits {
    fn parse(&self, _: &str, to: DataType) -> Result<Vec<u8>> {
        Err(Error::unsupported(format!("type {to}")))
    }
    fn receive(&self, _: &[u8], to: DataType) -> Result<Vec<u8>> {
        self.parse("", to)
    }
    fn write_text(&self, _: &[u8], _: DataType, _: &mut String) {}
    fn send(&self, _: &[u8], _: DataType, _: &mut BytesMut) {}
}
