//! A hash table that numbers byte strings in the order of their insertion.

use std::hash::{BuildHasher, RandomState};

use xxhash_rust::xxh3::xxh3_64_with_seed;

const SLOTS_MIN: usize = 16;

/// Open addressing over keys that share one buffer.
pub struct KeyIndex {
    seed: u64,
    /// The upper half of a key's hash and its number plus one. Zero is an empty slot.
    slots: Vec<(u32, u32)>,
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

    #[inline]
    pub fn key(&self, number: usize) -> &[u8] {
        &self.keys[self.bounds[number]..self.bounds[number + 1]]
    }

    #[inline]
    fn hash(&self, key: &[u8]) -> u32 {
        (xxh3_64_with_seed(key, self.seed) >> 32) as u32
    }

    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<usize> {
        let (hash, mask) = (self.hash(key), self.slots.len() - 1);
        let mut at = hash as usize & mask;
        loop {
            let (own, number) = self.slots[at];
            let number = (number as usize).checked_sub(1)?;
            if own == hash && self.key(number) == key {
                return Some(number);
            }
            at = (at + 1) & mask;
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
        self.place((self.hash(key), self.count() as u32));
        self.count() - 1
    }

    fn place(&mut self, slot: (u32, u32)) {
        let mask = self.slots.len() - 1;
        let mut at = slot.0 as usize & mask;
        while self.slots[at].1 != 0 {
            at = (at + 1) & mask;
        }
        self.slots[at] = slot;
    }
}
