//! Consecutive entries of one partition, which are locked and committed together.

use crate::exec::keys;

/// It has at least one entry when it leaves the sort.
#[derive(Default)]
pub struct Part {
    pub group: u32,
    data: Vec<u8>,
    entries: Vec<Offsets>,
}

/// Where an entry is in the data of its part.
struct Offsets {
    key: usize,
    primary_key: usize,
    value: usize,
    end: usize,
    is_exclusive: bool,
}

pub(super) struct SortedEntry<'p> {
    pub key: &'p [u8],
    pub value: &'p [u8],
    /// The offset in `key` at which the row's primary key begins.
    pub primary_offset: usize,
    /// No other entry may have the same indexed values.
    pub is_exclusive: bool,
}

impl<'p> SortedEntry<'p> {
    pub fn primary_key(&self) -> &'p [u8] {
        &self.key[self.primary_offset..]
    }

    pub fn row_key(&self, table: u32) -> Vec<u8> {
        let mut key = keys::start(table, 0);
        key.extend_from_slice(self.primary_key());
        key
    }

    /// The start of every key that must not be stored beside this entry.
    pub fn claim(&self) -> &'p [u8] {
        if self.is_exclusive {
            &self.key[..self.primary_offset]
        } else {
            self.key
        }
    }
}

impl Part {
    pub(super) fn push(&mut self, entry: &SortedEntry<'_>) {
        let key = self.data.len();
        self.data.extend_from_slice(entry.key);
        self.data.extend_from_slice(entry.value);
        self.entries.push(Offsets {
            key,
            primary_key: key + entry.primary_offset,
            value: key + entry.key.len(),
            end: self.data.len(),
            is_exclusive: entry.is_exclusive,
        });
    }

    pub(super) fn bytes(&self) -> usize {
        self.data.len()
    }

    pub fn entry_count(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn entry(&self, position: usize) -> SortedEntry<'_> {
        let offsets = &self.entries[position];
        SortedEntry {
            key: &self.data[offsets.key..offsets.value],
            value: &self.data[offsets.value..offsets.end],
            primary_offset: offsets.primary_key - offsets.key,
            is_exclusive: offsets.is_exclusive,
        }
    }

    pub(super) fn last(&self) -> Option<SortedEntry<'_>> {
        Some(self.entry(self.entries.len().checked_sub(1)?))
    }

    /// The keys to lock: its entries, and all others with the same unique values.
    pub fn range(&self) -> (Vec<u8>, Vec<u8>) {
        let last = self.entry(self.entries.len() - 1);
        (self.entry(0).claim().to_vec(), keys::end_of(last.claim()))
    }

    /// The same entries in two parts, or in one if there is only one entry.
    pub fn halves(&self) -> Vec<Self> {
        let positions = Vec::from_iter(0..self.entries.len());
        let half = |positions: &[usize]| {
            let mut half = Self {
                group: self.group,
                ..Self::default()
            };
            for position in positions {
                half.push(&self.entry(*position));
            }
            half
        };
        let halves = positions.chunks(positions.len().div_ceil(2));
        halves.map(half).collect()
    }
}
