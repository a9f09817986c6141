//! The size and term of every log entry, kept in memory so that neither costs a read of the entry.

use std::collections::VecDeque;

use raft::eraftpb::Entry;

/// Bytes that an entry counts for. Index, term and framing are included, so that a log of empty
/// entries is not free.
pub fn entry_bytes(entry: &Entry) -> usize {
    entry.data.len() + 32
}

/// Describes a contiguous run of entries. The caller knows where the run begins, and addresses
/// sizes by the number of entries from its front.
#[derive(Default)]
pub struct LogIndex {
    /// Running total of bytes before the first entry.
    start: u64,
    /// Running total of bytes at the end of each entry.
    ends: VecDeque<u64>,
    /// First index and term of each run of entries with the same term.
    terms: VecDeque<(u64, u64)>,
}

impl LogIndex {
    pub fn push(&mut self, entry: &Entry) {
        let end = self.start + self.bytes() + entry_bytes(entry) as u64;
        self.ends.push_back(end);
        if self.terms.back().is_none_or(|run| run.1 != entry.term) {
            self.terms.push_back((entry.index, entry.term));
        }
    }

    /// Removes the last entry, which has this index.
    pub fn pop(&mut self, index: u64) {
        self.ends.pop_back();
        if self.terms.back().is_some_and(|run| run.0 >= index) {
            self.terms.pop_back();
        }
    }

    /// Removes the first `count` entries. The last of them has the index `last`.
    pub fn drop_front(&mut self, count: u64, last: u64) {
        self.start += self.bytes_of_first(count);
        self.ends.drain(..self.ends.len().min(count as usize));
        while self.terms.get(1).is_some_and(|next| next.0 <= last) {
            self.terms.pop_front();
        }
    }

    /// Bytes of all entries.
    pub fn bytes(&self) -> u64 {
        self.ends.back().map_or(0, |end| end - self.start)
    }

    /// Bytes of the first `count` entries, or of all if there are fewer.
    pub fn bytes_of_first(&self, count: u64) -> u64 {
        match self.ends.len().min(count as usize) {
            0 => 0,
            count => self.ends[count - 1] - self.start,
        }
    }

    /// How many entries from the front add up to `bytes`: at least one, at most all.
    pub fn count_reaching(&self, bytes: u64) -> u64 {
        let below = self.ends.partition_point(|end| end - self.start < bytes);
        self.ends.len().min(below + 1) as u64
    }

    /// The term of the entry at `index`, which must not be past the last entry.
    pub fn term(&self, index: u64) -> Option<u64> {
        let runs = self.terms.partition_point(|run| run.0 <= index);
        Some(self.terms[runs.checked_sub(1)?].1)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_index_agrees_with_a_list_of_entries(
            steps in prop::collection::vec((0..4u8, 0..3u64, 0..50usize), 0..60),
        ) {
            let (mut index, mut list) = (LogIndex::default(), Vec::<Entry>::new());
            let (mut boundary, mut term) = (0, 1);
            for (kind, number, length) in steps {
                let last = boundary + list.len() as u64;
                match kind {
                    0 if list.pop().is_some() => index.pop(last),
                    1 => {
                        let count = number.min(list.len() as u64);
                        boundary += count;
                        list.drain(..count as usize);
                        index.drop_front(count, boundary);
                    }
                    _ => {
                        term += number / 2;
                        let mut entry = Entry::default();
                        (entry.index, entry.term) = (last + 1, term);
                        entry.data = vec![0; length].into();
                        index.push(&entry);
                        list.push(entry);
                    }
                }
                let mut bytes = 0;
                for (count, entry) in (1..).zip(&list) {
                    prop_assert_eq!(index.count_reaching(bytes + 1), count);
                    bytes += entry_bytes(entry) as u64;
                    prop_assert_eq!(index.count_reaching(bytes), count);
                    prop_assert_eq!(index.bytes_of_first(count), bytes);
                    prop_assert_eq!(index.term(entry.index), Some(entry.term));
                }
                prop_assert_eq!(index.bytes(), bytes);
                prop_assert_eq!(index.bytes_of_first(u64::MAX), bytes);
                prop_assert_eq!(index.count_reaching(u64::MAX), list.len() as u64);
            }
        }
    }
}
