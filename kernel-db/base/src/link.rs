//! A write whose value is the beginning of another row of the same partition.
//!
//! The merge of a branch writes each large row under a second key. Its write buffer, its chunks and
//! the log then hold a **link**: a magic number, the length of the value, and the key of the source.
//! Apply replaces the link by the value, and a state store shares the source's segments.
//!
//! The source must not change until the transaction is resolved, so the writer must have locked it.
//! Only a staged commit carries links. No value of the kernel begins with the magic number.

use bytes::Bytes;

use crate::error::{Error, Result};

const MAGIC: &[u8] = b"\xff\xfe\x9c\xa5link";

/// A value, and the key of a row that begins with it.
#[derive(Debug)]
pub struct RowCopy {
    pub value: Bytes,
    pub source: Bytes,
    /// The key that gets the value has no row.
    pub is_new: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Link<'a> {
    pub source: &'a [u8],
    /// Of the value.
    pub length: usize,
}

impl RowCopy {
    pub fn to_link(&self) -> Bytes {
        let length = (self.value.len() as u32).to_be_bytes();
        [MAGIC, &length, &self.source].concat().into()
    }
}

impl<'a> Link<'a> {
    /// None if `value` is a value itself.
    #[inline]
    pub fn of(value: &'a [u8]) -> Option<Self> {
        let (length, source) = value.strip_prefix(MAGIC)?.split_first_chunk()?;
        let length = u32::from_be_bytes(*length) as usize;
        Some(Self { source, length })
    }

    /// The value, given the row under the source's key. The head of that row is the value's too.
    pub fn resolve(self, source: Option<Bytes>) -> Result<Bytes> {
        match source {
            Some(head) if crate::head::is_head(&head) => Ok(head),
            Some(row) if row.len() >= self.length => Ok(row.slice(..self.length)),
            _ => Err(Error::internal("the source of a linked value has changed")),
        }
    }
}
