//! A map with a bounded size, which forgets the entries that were used least recently.

use std::collections::HashMap;
use std::hash::Hash;

/// What an entry costs besides its own bytes.
const ENTRY_BYTES: usize = 128;

/// Two generations. When the young one has half of the bytes, it replaces the old one.
pub(crate) struct Cache<K, V> {
    young: HashMap<K, V>,
    old: HashMap<K, V>,
    young_bytes: usize,
    bytes_max: usize,
}

impl<K: Hash + Eq, V: AsRef<[u8]> + Clone> Cache<K, V> {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            young: HashMap::new(),
            old: HashMap::new(),
            young_bytes: 0,
            bytes_max,
        }
    }

    pub fn insert(&mut self, key: K, value: V) {
        if self.young_bytes >= self.bytes_max / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        let bytes = value.as_ref().len() + ENTRY_BYTES;
        if self.young.insert(key, value).is_none() {
            self.young_bytes += bytes;
        }
    }

    pub fn get(&mut self, key: K) -> Option<V> {
        if let Some(value) = self.young.get(&key) {
            return Some(value.clone());
        }
        let value = self.old.remove(&key)?;
        self.insert(key, value.clone());
        Some(value)
    }
}
