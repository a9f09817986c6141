//! Keys for ordered maps that are searched on a hot path.

use std::cmp::Ordering;

use bytes::Bytes;

const HEAD_BYTES: usize = 32;

/// A key with its first bytes inline: most comparisons on the way down a tree end there, without
/// following a pointer. It sorts as its bytes do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SortKey {
    /// A shorter key is padded with zeroes, which other keys may have.
    head: [u64; HEAD_BYTES / 8],
    key: Bytes,
}

impl SortKey {
    #[inline]
    pub fn new(key: Bytes) -> Self {
        let mut bytes = [0; HEAD_BYTES];
        let length = key.len().min(HEAD_BYTES);
        bytes[..length].copy_from_slice(&key[..length]);
        let words = bytes.as_chunks().0;
        let head = std::array::from_fn(|n| u64::from_be_bytes(words[n]));
        Self { head, key }
    }

    pub fn copy(key: &[u8]) -> Self {
        Self::new(Bytes::copy_from_slice(key))
    }

    #[inline]
    pub fn bytes(&self) -> &Bytes {
        &self.key
    }
}

impl Ord for SortKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.head, &other.head) {
            ([left, ..], [right, ..]) if left != right => left.cmp(right),
            ([_, left, ..], [_, right, ..]) if left != right => left.cmp(right),
            ([.., left, _], [.., right, _]) if left != right => left.cmp(right),
            ([.., left], [.., right]) if left != right => left.cmp(right),
            _ if self.key.len() <= HEAD_BYTES => self.key.len().cmp(&other.key.len()),
            _ => self.key.cmp(&other.key),
        }
    }
}

impl PartialOrd for SortKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_compare_as_their_bytes() {
        let mut keys = Vec::new();
        for zeroes in 0..HEAD_BYTES + 3 {
            let ends: [&[u8]; 3] = [&[], &[1], &[1, 0]];
            keys.extend(ends.map(|end| [&vec![0; zeroes][..], end].concat()));
        }
        for left in &keys {
            for right in &keys {
                let order = SortKey::copy(left).cmp(&SortKey::copy(right));
                assert_eq!(order, left.cmp(right), "{left:?} {right:?}");
            }
        }
    }
}
