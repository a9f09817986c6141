//! Keys and ranges of keys.

use bytes::Bytes;

use super::Span;

impl Span {
    pub fn key(key: Bytes) -> Self {
        Self {
            from: key,
            to: Bytes::new(),
        }
    }

    pub fn range(from: Bytes, to: Bytes) -> Self {
        Self { from, to }
    }

    pub fn is_key(&self) -> bool {
        self.to.is_empty()
    }

    /// The first key after it.
    pub fn end(&self) -> Bytes {
        if self.is_key() {
            [&self.from[..], &[0]].concat().into()
        } else {
            self.to.clone()
        }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_key() {
            self.from == key
        } else {
            self.from[..] <= *key && *key < self.to[..]
        }
    }

    pub fn overlaps(&self, other: &Span) -> bool {
        match (self.is_key(), other.is_key()) {
            (true, _) => other.contains(&self.from),
            (_, true) => self.contains(&other.from),
            _ => self.from < other.to && other.from < self.to,
        }
    }
}
