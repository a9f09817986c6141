//! A node's index of the journals, which finds the records that may have a term.
//!
//! The index is in memory. It divides a journal into **spans** of a few kilobytes, and lists the
//! spans in which each term's hash occurs. A reader decodes these spans, and so removes false matches.
//! Only the SQL layer knows what the terms of a record are. Pages change only by an erasure, which
//! discards the partition's index.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::{Mutex, PoisonError};

use super::Control;

/// A span ends with the record that exceeds this size.
const SPAN_BYTES: usize = if cfg!(test) { 20 } else { 8 << 10 };
/// A lookup makes one search in each segment, and the index forgets whole segments.
const SEGMENT_SPANS: usize = if cfg!(test) { 2 } else { 512 };

/// Consecutive records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// The position before the first event.
    pub after: u64,
    pub last: u64,
    /// The position that ends the last record's page.
    pub page_end: u64,
    first_at: i64,
    last_at: i64,
}

impl Span {
    fn overlaps(&self, period: &RangeInclusive<i64>) -> bool {
        self.first_at <= *period.end() && self.last_at >= *period.start()
    }
}

pub struct IndexedRecord {
    pub after: u64,
    pub last: u64,
    pub page_end: u64,
    pub at: i64,
    pub bytes: usize,
    pub terms: Vec<u32>,
}

struct Segment {
    spans: Vec<Span>,
    /// Sorted. Each has the number of its span at the same place of `numbers`.
    terms: Vec<u32>,
    numbers: Vec<u16>,
}

/// The index of one partition's journal.
#[derive(Default)]
pub struct TermIndex {
    rewrites: u64,
    /// The last position that is indexed or removed.
    end: u64,
    segments: VecDeque<Segment>,
    /// The spans and the terms of the segment that still grows.
    spans: Vec<Span>,
    terms: BTreeSet<(u32, u16)>,
    /// What the last span has room for.
    room: usize,
}

impl TermIndex {
    /// Forgets what the journal has removed or rewritten. Returns the position after which records
    /// are missing.
    pub fn follow(&mut self, control: &Control) -> u64 {
        if control.rewrites > self.rewrites || control.trimmed_position > self.end {
            *self = Self {
                rewrites: control.rewrites.max(self.rewrites),
                end: control.trimmed_position,
                ..Self::default()
            };
        }
        let is_removed = |span: &Span| span.last <= control.trimmed_position;
        while self
            .segments
            .front()
            .is_some_and(|own| own.spans.last().is_some_and(is_removed))
        {
            self.segments.pop_front();
        }
        self.end
    }

    /// Adds records that were read under `control`. It skips those that another reader has added.
    /// Returns false if an erasure has come between.
    pub fn add(&mut self, control: &Control, after: u64, records: Vec<IndexedRecord>) -> bool {
        if control.rewrites != self.rewrites || after > self.end {
            return false;
        }
        for record in records {
            if record.last > self.end {
                self.add_record(record);
            }
        }
        true
    }

    fn add_record(&mut self, record: IndexedRecord) {
        let IndexedRecord {
            after,
            last,
            page_end,
            at,
            ..
        } = record;
        if let Some(span) = self.spans.last_mut().filter(|_| self.room > 0) {
            (span.last, span.page_end) = (last, page_end);
            (span.first_at, span.last_at) = (span.first_at.min(at), span.last_at.max(at));
        } else {
            if self.spans.len() == SEGMENT_SPANS {
                let (terms, numbers) = std::mem::take(&mut self.terms).into_iter().unzip();
                let spans = std::mem::take(&mut self.spans);
                self.segments.push_back(Segment {
                    spans,
                    terms,
                    numbers,
                });
            }
            self.spans.push(Span {
                after,
                last,
                page_end,
                first_at: at,
                last_at: at,
            });
            self.room = SPAN_BYTES;
        }
        let number = (self.spans.len() - 1) as u16;
        self.terms
            .extend(record.terms.iter().map(|term| (*term, number)));
        (self.end, self.room) = (last, self.room.saturating_sub(record.bytes));
    }

    /// Adds the spans that may have a record of `period` with this term.
    pub fn find(&self, term: u32, period: &RangeInclusive<i64>, out: &mut BTreeSet<Span>) {
        let mut offer = |span: Span| _ = span.overlaps(period) && out.insert(span);
        for segment in &self.segments {
            let start = segment.terms.partition_point(|own| *own < term);
            let listed = segment.terms[start..].iter().zip(&segment.numbers[start..]);
            for (_, number) in listed.take_while(|(own, _)| **own == term) {
                offer(segment.spans[usize::from(*number)]);
            }
        }
        for (_, number) in self.terms.range((term, 0)..=(term, u16::MAX)) {
            offer(self.spans[usize::from(*number)]);
        }
    }

    /// The spans that may have a record of `period`.
    pub fn spans(&self, period: &RangeInclusive<i64>) -> Vec<Span> {
        let sealed = self.segments.iter().flat_map(|segment| &segment.spans);
        let all = sealed.chain(&self.spans);
        all.filter(|span| span.overlaps(period)).copied().collect()
    }
}

/// The indexes of the partitions that a node's queries have searched.
#[derive(Default)]
pub struct TermIndexes(Mutex<HashMap<u32, TermIndex>>);

impl TermIndexes {
    pub fn with<T>(&self, partition: u32, work: impl FnOnce(&mut TermIndex) -> T) -> T {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        work(all.entry(partition).or_default())
    }

    /// Never waits, so an event loop may call it. The list is empty while a reader has the lock.
    pub fn partitions(&self) -> Vec<u32> {
        let all = self.0.try_lock();
        all.map(|all| all.keys().copied().collect())
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two records make a span. Record n has the time n and the terms n and 100.
    fn records(positions: RangeInclusive<u64>) -> Vec<IndexedRecord> {
        let record = |last: u64| IndexedRecord {
            after: last - 1,
            last,
            page_end: last,
            at: last.cast_signed(),
            bytes: 10,
            terms: vec![last as u32, 100],
        };
        positions.map(record).collect()
    }

    fn found(index: &TermIndex, term: u32, period: RangeInclusive<i64>) -> Vec<(u64, u64)> {
        let mut spans = BTreeSet::new();
        index.find(term, &period, &mut spans);
        spans.iter().map(|span| (span.after, span.last)).collect()
    }

    #[test]
    fn terms_are_found_until_their_pages_are_removed_or_rewritten() {
        let (mut index, mut control) = (TermIndex::default(), Control::default());
        index.add(&control, 0, records(1..=5));
        index.add(&control, 2, records(3..=9));
        index.add(&control, 20, records(21..=22));
        assert_eq!(index.follow(&control), 9);
        assert_eq!(found(&index, 3, 0..=99), [(2, 4)]);
        assert_eq!(found(&index, 100, 6..=9), [(4, 6), (6, 8), (8, 9)]);
        assert_eq!(index.spans(&(1..=3)).len(), 2);

        control.trimmed_position = 5;
        assert_eq!(index.follow(&control), 9);
        assert_eq!(found(&index, 100, 0..=6), [(4, 6)]);

        let stale = control.clone();
        control.rewrites = 1;
        assert_eq!(index.follow(&control), 5);
        assert!(!index.add(&stale, 5, records(6..=9)));
        assert_eq!(found(&index, 100, 0..=99), []);
    }
}
