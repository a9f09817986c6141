//! The keys of the overlay's trees.

use std::cmp::Ordering;

use bytes::{BufMut, Bytes};

use kernel_base::sort_key::words_of;

/// Bytes of a key that lie in the tree: table, index, and 40 behind them.
const INLINE: usize = 46;

/// A key as it lies in a tree: most have no memory of their own, which would be cold when it is freed, and most comparisons on the way
/// down follow no pointer. Keys of different maps must not be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RowKey {
    /// Behind table and index; short keys are padded with zeroes.
    head: [u64; 5],
    /// Table, index, and how many bytes are inline: of equal heads the shorter key is the first.
    origin: u64,
    /// What is not inline.
    tail: Option<Box<[u8]>>,
}

impl Ord for RowKey {
    /// The order of the fields. Most comparisons end at the first or the second word.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self.head, other.head) {
            ([own, ..], [theirs, ..]) if own != theirs => own.cmp(&theirs),
            ([_, own, ..], [_, theirs, ..]) if own != theirs => own.cmp(&theirs),
            ([_, _, own, ..], [_, _, theirs, ..]) if own != theirs => own.cmp(&theirs),
            ([.., own, _], [.., theirs, _]) if own != theirs => own.cmp(&theirs),
            ([.., own], [.., theirs]) if own != theirs => own.cmp(&theirs),
            _ => (self.origin, &self.tail).cmp(&(other.origin, &other.tail)),
        }
    }
}

impl PartialOrd for RowKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl RowKey {
    #[inline(always)]
    pub(crate) fn new(key: &[u8]) -> Self {
        let (inline, tail) = key.split_at(key.len().min(INLINE));
        // Table and index take six bytes.
        let [first] = words_of(key, 0);
        let map = first >> 16;
        Self {
            head: words_of(key, 6),
            origin: map << 16 | inline.len() as u64,
            tail: (!tail.is_empty()).then(|| tail.into()),
        }
    }

    /// See `index_of`.
    pub(super) fn index(&self) -> u16 {
        (self.origin >> 16) as u16
    }

    fn inline_len(&self) -> usize {
        usize::from(self.origin as u16)
    }

    pub(crate) fn len(&self) -> usize {
        self.inline_len() + self.tail.as_ref().map_or(0, |tail| tail.len())
    }

    /// Appends the key.
    pub(crate) fn write_to(&self, out: &mut impl BufMut) {
        let [a, b, c, d, e] = self.head;
        let words = [self.origin >> 16, a, b, c, d, e].map(u64::to_be_bytes);
        out.put_slice(&words.as_flattened()[2..2 + self.inline_len()]);
        if let Some(tail) = &self.tail {
            out.put_slice(tail);
        }
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        let mut key = Vec::with_capacity(self.len());
        self.write_to(&mut key);
        key.into()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keys_sort_by_their_bytes_and_come_back() {
        let zeroes = (0..INLINE + 3).map(|length| vec![0; length]);
        let one = |place: usize| {
            let mut key = vec![0; INLINE + 3];
            key[place] = 1;
            key
        };
        // Behind table and index, which are those of the map.
        let mut keys: Vec<Vec<u8>> = zeroes.chain((6..INLINE + 3).map(one)).collect();
        keys.sort();
        let rows: Vec<RowKey> = keys.iter().map(|key| RowKey::new(key)).collect();
        assert!(rows.windows(2).all(|pair| pair[0] < pair[1]));
        for (key, row) in keys.iter().zip(&rows) {
            assert_eq!((&row.to_bytes()[..], row.len()), (&key[..], key.len()));
        }
    }

    proptest! {
        #[test]
        fn keys_of_one_map_compare_as_their_bytes(
            common in 0..56_usize,
            ends in prop::array::uniform2(prop::collection::vec(0..3_u8, 0..12)),
        ) {
            let [a, b] = ends.map(|end| [vec![1; 6 + common], end].concat());
            prop_assert_eq!(RowKey::new(&a).cmp(&RowKey::new(&b)), a.cmp(&b));
        }
    }
}
