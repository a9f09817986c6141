//! A cursor over the primary keys of the rows that have one term, or a term with some prefix.

use std::collections::VecDeque;

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_sql_types::codec::key::prefix_end;

/// The entries of a cursor's first read.
pub const FIRST_READ: usize = 24;
const GROWTH: usize = 4;
/// Checking so many rows is cheaper than another read of the index in every partition.
pub(super) const FEW_ROWS: usize = 16;
/// Checking one row costs about as much as reading this many entries.
const ENTRIES_PER_ROW: usize = 16;
/// Above every primary key, whose first byte only tells whether a value is NULL.
pub(super) const END: &[u8] = &[0xff];

/// The stored entries of a table's inverted indexes.
pub trait Entries {
    /// The first `limit` keys of a range, each with the offset of its primary key.
    fn read(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, usize)>>;

    /// Announces a read of [`FIRST_READ`] entries from each range.
    fn prefetch(&mut self, ranges: &[(&[u8], &[u8])]) -> Result<()>;
}

pub(super) struct Postings {
    /// Buffered primary keys. Those of a prefix are in order only once it is complete.
    keys: VecDeque<Bytes>,
    /// The range of the entries that are not read yet.
    from: Vec<u8>,
    to: Vec<u8>,
    /// The length of an entry's key before the primary key. None for a prefix.
    term_length: Option<usize>,
    limit: usize,
    limit_max: usize,
}

impl Postings {
    /// Only the primary keys in the range are read.
    pub fn of_term(term: &[u8], (from, to): (&[u8], &[u8]), limit_max: usize) -> Self {
        Self {
            keys: VecDeque::new(),
            from: [term, from].concat(),
            to: [term, to].concat(),
            term_length: Some(term.len()),
            limit: FIRST_READ,
            limit_max,
        }
    }

    pub fn of_prefix(prefix: &[u8], limit_max: usize) -> Self {
        Self {
            to: prefix_end(prefix).unwrap_or_default(),
            term_length: None,
            ..Self::of_term(prefix, (&[], &[]), limit_max)
        }
    }

    pub fn unread(&self) -> (&[u8], &[u8]) {
        (&self.from, &self.to)
    }

    pub fn buffered(&self) -> usize {
        self.keys.len()
    }

    pub fn is_complete(&self) -> bool {
        self.from >= self.to
    }

    pub fn is_ordered(&self) -> bool {
        self.term_length.is_some() || self.is_complete()
    }

    /// The buffer has every primary key below this one.
    fn horizon(&self) -> &[u8] {
        let length = self.term_length.filter(|_| !self.is_complete());
        length.map_or(END, |length| &self.from[length..])
    }

    /// Makes the next read larger.
    pub fn grow(&mut self) {
        self.limit = (self.limit * GROWTH).min(self.limit_max);
    }

    /// Adds the next entries to the buffer.
    pub fn read(&mut self, entries: &mut dyn Entries) -> Result<()> {
        if self.is_complete() {
            return Ok(());
        }
        let found = entries.read(&self.from, &self.to, self.limit)?;
        self.from = match found.last().filter(|_| found.len() >= self.limit) {
            Some((last, _)) => [&last[..], &[0]].concat(),
            None => self.to.clone(),
        };
        self.keys.extend(
            found
                .into_iter()
                .map(|(mut key, offset)| key.split_off(offset)),
        );
        if self.term_length.is_none() && self.is_complete() {
            let mut keys = Vec::from(std::mem::take(&mut self.keys));
            keys.sort();
            keys.dedup();
            self.keys = keys.into();
        }
        Ok(())
    }

    /// Skips the primary keys below `key`, and returns a horizon above it.
    pub fn seek(&mut self, key: &[u8], entries: &mut dyn Entries) -> Result<&[u8]> {
        while self.keys.front().is_some_and(|first| first[..] < *key) {
            self.keys.pop_front();
        }
        if let Some(length) = self.term_length.filter(|_| self.horizon() <= key) {
            self.from.truncate(length);
            self.from.extend_from_slice(key);
            self.read(entries)?;
        }
        Ok(self.horizon())
    }

    /// Removes the primary keys below `end`, which must not be above the horizon.
    pub fn take(&mut self, end: &[u8]) -> Vec<Bytes> {
        let count = self.keys.partition_point(|key| key[..] < *end);
        if count == self.keys.len() {
            self.grow();
        }
        self.keys.drain(..count).collect()
    }

    /// The ascending `candidates` without some that lack the term. The cursor seeks to the next
    /// candidate only while that is cheaper than checking the rows.
    pub fn narrow(
        &mut self,
        candidates: &[Bytes],
        entries: &mut dyn Entries,
    ) -> Result<Vec<Bytes>> {
        let (mut passed, mut last_read) = (Vec::new(), None);
        for (at, key) in candidates.iter().enumerate() {
            if *self.horizon() <= key[..] {
                let is_too_frequent =
                    last_read.is_some_and(|last| (at - last) * ENTRIES_PER_ROW < self.limit);
                if is_too_frequent || candidates.len() - at <= FEW_ROWS {
                    passed.extend_from_slice(&candidates[at..]);
                    break;
                }
                if last_read.replace(at).is_some() {
                    self.grow();
                }
            }
            self.seek(key, entries)?;
            if self.keys.front() == Some(key) {
                passed.push(key.clone());
            }
        }
        Ok(passed)
    }
}
