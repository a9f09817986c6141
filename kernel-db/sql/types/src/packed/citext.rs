//! Text that ignores case. It is stored as UTF-8, and compared in lower case.

use std::borrow::Cow;

use bytes::BytesMut;
use kernel_base::error::Result;

use crate::packed::Format;
use crate::{DataType, binary, letters};

pub(crate) struct Citext;

impl Format for Citext {
    fn parse(&self, text: &str, _: DataType) -> Result<Vec<u8>> {
        Ok(text.into())
    }

    fn receive(&self, sent: &[u8], _: DataType) -> Result<Vec<u8>> {
        binary::as_text(sent, DataType::Text).map(|_| sent.into())
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        out.push_str(&String::from_utf8_lossy(stored));
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        out.extend_from_slice(stored);
    }

    fn sort_key<'a>(&self, stored: &'a [u8]) -> Cow<'a, [u8]> {
        if stored
            .iter()
            .all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase())
        {
            return stored.into();
        }
        letters::lower_text(&String::from_utf8_lossy(stored))
            .into_bytes()
            .into()
    }
}
