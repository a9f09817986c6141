//! The rows that were updated or deleted since a build's snapshot.
//!
//! This is a filter of a fixed size. A false hit only costs a lookup of the row.

use xxhash_rust::xxh3::xxh3_64;

use super::Part;
use crate::exec::keys;

/// One MiB. After 100,000 changes, about one in a hundred unchanged rows is a false hit.
const WORDS: usize = 1 << 17;

/// It is empty until the first change.
#[derive(Default)]
pub struct ChangedRows(Vec<u64>);

fn word_and_bit(primary_key: &[u8]) -> (usize, u64) {
    let hash = xxh3_64(primary_key);
    ((hash >> 6) as usize % WORDS, 1 << (hash % 64))
}

impl ChangedRows {
    pub fn add(&mut self, row_key: &[u8]) {
        let (word, bit) = word_and_bit(row_key.get(keys::PREFIX..).unwrap_or_default());
        self.0.resize(WORDS, 0);
        self.0[word] |= bit;
    }

    /// For a time whose changes are unknown.
    pub fn add_all(&mut self) {
        self.0 = vec![u64::MAX; WORDS];
    }

    /// The positions of the entries whose rows may have changed, in ascending order.
    pub fn doubtful(&self, part: &Part) -> Vec<usize> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let is_hit = |position: &usize| {
            let (word, bit) = word_and_bit(part.entry(*position).primary_key());
            self.0[word] & bit != 0
        };
        (0..part.entry_count()).filter(is_hit).collect()
    }
}
