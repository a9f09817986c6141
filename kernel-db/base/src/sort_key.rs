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

/// The bytes of `key` from `start` on as big-endian words, padded with zeroes.
#[inline(always)]
pub fn words_of<const N: usize>(key: &[u8], start: usize) -> [u64; N] {
    let mut words = [0; N];
    let mut rest = key.get(start..).unwrap_or_default();
    for word in &mut words {
        let Some((whole, after)) = rest.split_first_chunk() else {
            *word = last_word(key, rest.len());
            break;
        };
        *word = u64::from_be_bytes(*whole);
        rest = after;
    }
    words
}

/// The last `count` bytes of `key`, fewer than eight, at the start of a word.
#[inline]
fn last_word(key: &[u8], count: usize) -> u64 {
    let last = match key.last_chunk() {
        Some(last) => u64::from_be_bytes(*last),
        None => key
            .iter()
            .fold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    last.unbounded_shl(64 - 8 * count as u32)
}

impl SortKey {
    #[inline]
    pub fn new(key: Bytes) -> Self {
        let head = words_of(&key, 0);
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
