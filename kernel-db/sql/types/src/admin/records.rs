//! The encoding of records, in backup files and in messages.
//!
//! A record is its slot (u16), the lengths of its key and its value (u32 each), the key and the
//! value. The numbers are big-endian.

use bytes::{Buf, BufMut};

use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;

/// The slot of a record that every partition stores.
pub const EVERY_PARTITION: Slot = Slot::MAX;

const HEADER_BYTES: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    pub slot: Slot,
    pub key: &'a [u8],
    pub value: &'a [u8],
}

impl Record<'_> {
    /// The size of its encoding.
    pub fn bytes(&self) -> usize {
        HEADER_BYTES + self.key.len() + self.value.len()
    }

    pub fn append_to(&self, out: &mut Vec<u8>) {
        out.put_u16(self.slot);
        // Keys and rows have a few megabytes at most.
        out.put_u32(self.key.len() as u32);
        out.put_u32(self.value.len() as u32);
        out.put_slice(self.key);
        out.put_slice(self.value);
    }
}

/// Decodes consecutive records. It ends after its first error.
pub struct Records<'a>(pub &'a [u8]);

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let Some((record, rest)) = split_first(std::mem::take(&mut self.0)) else {
            return Some(Err(Error::new(
                sqlstate::INVALID_BINARY_REPRESENTATION,
                "a backup record is truncated",
            )));
        };
        self.0 = rest;
        Some(Ok(record))
    }
}

fn split_first(mut bytes: &[u8]) -> Option<(Record<'_>, &[u8])> {
    let slot = bytes.try_get_u16().ok()?;
    let (key_bytes, value_bytes) = (bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()?);
    let (key, bytes) = bytes.split_at_checked(key_bytes as usize)?;
    let (value, rest) = bytes.split_at_checked(value_bytes as usize)?;
    Some((Record { slot, key, value }, rest))
}
