//! A stored row in two parts, so that its large last value is not copied into it.

use bytes::Bytes;

/// The row is `front` followed by `value`.
#[derive(Debug)]
pub struct SplitRow {
    /// The other fields, and the tag and length of the last one.
    pub front: Bytes,
    /// It may share the buffer of a whole request, so no cache may retain it.
    pub value: Bytes,
}

impl SplitRow {
    pub fn length(&self) -> usize {
        self.front.len() + self.value.len()
    }

    /// Copies both parts.
    #[cold]
    pub fn joined(&self) -> Bytes {
        [&self.front[..], &self.value].concat().into()
    }
}
