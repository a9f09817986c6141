//! A hash table that numbers byte strings in the order of their insertion.

use std::hash::{BuildHasher, RandomState};

use xxhash_rust::xxh3::xxh3_64_with_seed;

const SLOTS_MIN: usize = 16;
/// A slot holds a key of this length itself, so that a lookup reads no other memory.
const INLINE_BYTES_MAX: usize = 7;
const HASHED: u64 = 1 << 63;

/// Open addressing over keys that share one buffer.
pub struct KeyIndex {
    seed: u64,
    /// A key's tag and its number plus one. Zero is an empty slot.
    slots: Vec<(u64, usize)>,
    keys: Vec<u8>,
    /// Key n is `keys[bounds[n]..bounds[n + 1]]`.
    bounds: Vec<usize>,
}

impl Default for KeyIndex {
    fn default() -> Self {
        Self {
            seed: RandomState::new().hash_one(0),
            slots: vec![(0, 0); SLOTS_MIN],
            keys: Vec::new(),
            bounds: vec![0],
        }
    }
}

impl KeyIndex {
    pub fn count(&self) -> usize {
        self.bounds.len() - 1
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.slots[..]) + self.keys.len() + size_of_val(&self.bounds[..])
    }

    #[inline]
    pub fn key(&self, number: usize) -> &[u8] {
        &self.keys[self.bounds[number]..self.bounds[number + 1]]
    }

    /// A short key and its length, or the hash of a longer key with the bit `HASHED`.
    #[inline]
    fn tag(&self, key: &[u8]) -> u64 {
        match key.len() {
            length @ ..=INLINE_BYTES_MAX => {
                let bytes = key.iter().fold(0, |all, byte| all << 8 | u64::from(*byte));
                bytes | (length as u64) << 56
            }
            _ => xxh3_64_with_seed(key, self.seed) | HASHED,
        }
    }

    /// The first slot to try.
    #[inline]
    fn home(&self, tag: u64) -> usize {
        xxh3_64_with_seed(&tag.to_le_bytes(), self.seed) as usize & (self.slots.len() - 1)
    }

    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<usize> {
        let tag = self.tag(key);
        let mut at = self.home(tag);
        loop {
            let (own, number) = self.slots[at];
            let number = number.checked_sub(1)?;
            if own == tag && (tag & HASHED == 0 || self.key(number) == key) {
                return Some(number);
            }
            at = (at + 1) & (self.slots.len() - 1);
        }
    }

    /// Adds a key that is not there yet, and returns its number.
    pub fn insert(&mut self, key: &[u8]) -> usize {
        if 2 * self.bounds.len() > self.slots.len() {
            let larger = vec![(0, 0); 2 * self.slots.len()];
            let old = std::mem::replace(&mut self.slots, larger);
            old.into_iter()
                .filter(|slot| slot.1 != 0)
                .for_each(|slot| self.place(slot));
        }
        self.keys.extend_from_slice(key);
        self.bounds.push(self.keys.len());
        self.place((self.tag(key), self.count()));
        self.count() - 1
    }

    fn place(&mut self, slot: (u64, usize)) {
        let mut at = self.home(slot.0);
        while self.slots[at].1 != 0 {
            at = (at + 1) & (self.slots.len() - 1);
        }
        self.slots[at] = slot;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::KeyIndex;

    proptest! {
        #[test]
        fn keys_are_numbered_in_the_order_of_their_insertion(
            keys in prop::collection::vec(prop::collection::vec(0..2_u8, 0..11), 0..200),
        ) {
            let (mut index, mut known) = (KeyIndex::default(), Vec::new());
            for key in keys {
                let number = known.iter().position(|own| *own == key);
                prop_assert_eq!(index.get(&key), number);
                if number.is_none() {
                    prop_assert_eq!(index.insert(&key), known.len());
                    prop_assert_eq!(index.key(known.len()), &key[..]);
                    known.push(key);
                }
            }
        }
    }
}
