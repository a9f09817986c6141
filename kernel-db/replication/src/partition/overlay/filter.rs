//! Which keys the state store may hold beside those in the overlay: a Bloom filter over the keys
//! evicted from one table.
//!
//! A table that was whole knew all its keys. What the state store holds without a slot in the
//! overlay was evicted since, so a key that has no slot and is not in the filter is absent:
//! inserting into a table that outgrew its memory need not ask the state store whether the key is
//! new. A false positive costs that read.
//!
//! Most tables that grow without end count their rows up: tasks, messages, blocks of a file. So high-water marks stand before the Bloom
//! filter: of all keys that differ in their last bytes only, the highest. They are never full, and those in use stay in the processor's cache.
//!
//! What holds: a key that was added is found. The filter takes at most 5.6 million keys in
//! 11 MiB, and fewer under a lower bound. Past that it says maybe to all keys below the marks.

use xxhash_rust::xxh3::xxh3_64;

/// Keys of the first layer; each further one has eighteen times as many. Few layers: a look at each is a cache miss.
const FIRST_KEYS: usize = 1 << 14;
const GROWTH: usize = 18;
const LAYERS_MAX: usize = 3;
const BITS_PER_KEY: usize = 16;
/// Bits set per key, all in one block: one cache line is looked at per layer.
const PROBES: u32 = 6;
const BLOCK_BITS: usize = 512;
/// High-water marks. Keys whose beginnings have the same hash share one, which can only make it too high.
const MARKS_MAX: usize = 1 << 14;
const MARKS_MIN: usize = 1 << 10;

type Block = [u64; BLOCK_BITS / 64];

#[derive(Debug)]
struct Layer {
    blocks: Vec<Block>,
    room: usize,
}

#[derive(Debug)]
pub(crate) struct Filter {
    marks: Vec<u32>,
    layers: Vec<Layer>,
    full: bool,
    bytes_max: usize,
}

impl Layer {
    fn new(keys: usize) -> Self {
        Self {
            blocks: vec![Block::default(); keys * BITS_PER_KEY / BLOCK_BITS],
            room: keys,
        }
    }

    fn place(&self, hash: u64) -> usize {
        // Mixed once more: the probes take 54 of the hash's bits as they are.
        let mixed = (hash ^ hash >> 29).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((mixed >> 32) as usize * self.blocks.len()) >> 32
    }
}

/// Word and bit of each probe.
fn probes(hash: u64) -> impl Iterator<Item = (usize, u64)> {
    (0..PROBES).map(move |n| {
        let bit = (hash >> (9 * n)) as usize % BLOCK_BITS;
        (bit / 64, 1 << (bit % 64))
    })
}

impl Filter {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let marks = (bytes_max / 16).clamp(MARKS_MIN, MARKS_MAX);
        Self {
            marks: vec![0; marks.next_power_of_two()],
            layers: Vec::new(),
            full: false,
            bytes_max,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        let layers = self.layers.iter().map(|layer| size_of_val(&*layer.blocks));
        size_of_val(&*self.marks) + layers.sum::<usize>()
    }

    /// Which mark is the key's, and its last four bytes: they count up in an int4 and in an int8.
    fn mark_of(&self, key: &[u8]) -> (usize, u32) {
        let (beginning, end) = key.split_last_chunk().unwrap_or((key, &[0; 4]));
        (
            xxh3_64(beginning) as usize & (self.marks.len() - 1),
            u32::from_be_bytes(*end),
        )
    }

    /// First all hashes, then their bits: the blocks are in no cache, and a short loop fetches several of them side by side.
    pub(crate) fn add_all(&mut self, keys: impl Iterator<Item = impl AsRef<[u8]>>) {
        let mut hashes = Vec::with_capacity(keys.size_hint().0);
        for key in keys {
            let (mark, end) = self.mark_of(key.as_ref());
            self.marks[mark] = self.marks[mark].max(end);
            hashes.push(xxh3_64(key.as_ref()));
        }
        hashes.into_iter().for_each(|hash| self.set_bits(hash));
    }

    fn set_bits(&mut self, hash: u64) {
        if self.full {
            return;
        }
        if self.layers.last().is_none_or(|layer| layer.room == 0) {
            let keys = FIRST_KEYS * GROWTH.pow(self.layers.len() as u32);
            let bytes = self.bytes() + keys * BITS_PER_KEY / 8;
            if self.layers.len() == LAYERS_MAX || bytes > self.bytes_max {
                (self.layers, self.full) = (Vec::new(), true);
                return;
            }
            self.layers.push(Layer::new(keys));
        }
        if let Some(layer) = self.layers.last_mut() {
            layer.room -= 1;
            let place = layer.place(hash);
            for (word, bit) in probes(hash) {
                layer.blocks[place][word] |= bit;
            }
        }
    }

    /// False: the key was never added.
    pub(crate) fn may_have(&self, key: &[u8]) -> bool {
        let (mark, end) = self.mark_of(key);
        if end > self.marks[mark] {
            return false;
        }
        if self.full || self.layers.is_empty() {
            return self.full;
        }
        let hash = xxh3_64(key);
        self.layers.iter().any(|layer| {
            let block = &layer.blocks[layer.place(hash)];
            probes(hash).all(|(word, bit)| block[word] & bit != 0)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;

    use super::*;

    #[test]
    fn what_was_added_is_found_and_little_else() {
        let mut filter = Filter::new(16 << 20);
        assert!(!filter.may_have(b"key"));
        // Every other one, so that the marks tell nothing.
        let keys = || (0..400_000_u64).step_by(2);
        filter.add_all(keys().map(u64::to_be_bytes));
        assert!(keys().all(|number| filter.may_have(&number.to_be_bytes())));
        let wrong = keys().filter(|number| filter.may_have(&(number + 1).to_be_bytes()));
        let wrong = wrong.count();
        assert!(wrong < keys().count() / 50, "{wrong} false positives");
    }

    #[test]
    fn a_filter_stays_within_its_bound() {
        let mut filter = Filter::new(100 << 10);
        filter.add_all((0..100_000_u64).map(u64::to_be_bytes));
        assert!(filter.bytes() <= 100 << 10);
        assert!((0..100_000_u64).all(|number| filter.may_have(&number.to_be_bytes())));
    }

    /// The next key is one too many.
    fn without_room() -> Filter {
        Filter {
            layers: (0..LAYERS_MAX).map(|_| Layer::new(0)).collect(),
            ..Filter::new(16 << 20)
        }
    }

    #[test]
    fn a_full_filter_knows_that_keys_which_count_on_are_new() {
        let key = |queue: u32, id: u64| [&queue.to_be_bytes()[..], &id.to_be_bytes()].concat();
        let mut filter = without_room();
        filter.add_all([key(1, 900), key(2, 50), key(1, 7)].iter());
        assert!(filter.full);
        assert!((0..=900).all(|id| filter.may_have(&key(1, id))));
        assert!(!filter.may_have(&key(1, 901)) && !filter.may_have(&key(2, 51)));
    }

    proptest::proptest! {
        #[test]
        fn keys_of_any_length_and_order_are_found(keys in vec(vec(0..3_u8, 0..8), 1..200)) {
            for mut filter in [Filter::new(16 << 20), without_room()] {
                filter.add_all(keys.iter());
                assert!(keys.iter().all(|key| filter.may_have(key)));
            }
        }
    }
}
