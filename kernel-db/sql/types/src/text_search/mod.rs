//! The types of text search.

use bytes::BytesMut;
use kernel_base::error::{Error, Result};

use crate::DataType;
use crate::packed::Format;

pub(crate) struct VectorFormat;

impl Format for VectorFormat {
    fn parse(&self, _: &str, to: DataType) -> Result<Vec<u8>> {
        Err(Error::unsupported(format!("type {to}")))
    }
    fn receive(&self, _: &[u8], to: DataType) -> Result<Vec<u8>> {
        self.parse("", to)
    }
    fn write_text(&self, _: &[u8], _: DataType, _: &mut String) {}
    fn send(&self, _: &[u8], _: DataType, _: &mut BytesMut) {}
}

pub(crate) struct QueryFormat;

impl Format for QueryFormat {
    fn parse(&self, _: &str, to: DataType) -> Result<Vec<u8>> {
        Err(Error::unsupported(format!("type {to}")))
    }
    fn receive(&self, _: &[u8], to: DataType) -> Result<Vec<u8>> {
        self.parse("", to)
    }
    fn write_text(&self, _: &[u8], _: DataType, _: &mut String) {}
    fn send(&self, _: &[u8], _: DataType, _: &mut BytesMut) {}
}

pub(crate) struct ConfigFormat;

impl Format for ConfigFormat {
    fn parse(&self, _: &str, to: DataType) -> Result<Vec<u8>> {
        Err(Error::unsupported(format!("type {to}")))
    }
    fn receive(&self, _: &[u8], to: DataType) -> Result<Vec<u8>> {
        self.parse("", to)
    }
    fn write_text(&self, _: &[u8], _: DataType, _: &mut String) {}
    fn send(&self, _: &[u8], _: DataType, _: &mut BytesMut) {}
}
