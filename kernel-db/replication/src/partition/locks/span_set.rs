//! A compact set of keys and ranges, for the millions of locks of a large transaction.
//!
//! Keys are in sorted pages, without the bytes that all keys of a page share. A row with an integer
//! key then takes about ten bytes. The lock on a unique value is a range of all keys that begin with
//! that value, so it is stored as one key too: a **prefix**. No member of a page begins with a
//! prefix, so only the last member at or before a key can contain that key.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

use crate::txn::messages::Span;

const PAGE_MEMBERS_MAX: usize = 256;
/// The memory of a page or a range, apart from its keys.
const ENTRY_OVERHEAD: usize = 128;
/// What one step of escalation looks at. It is more than one request can add.
const STEP_PAGES: usize = 64;
const STEP_RANGES: usize = 4096;

/// A key or a prefix.
struct Member {
    key: Vec<u8>,
    is_prefix: bool,
}

/// Where the rest of a member is in its page.
#[derive(Clone, Copy, Debug)]
struct Entry {
    start: u32,
    length: u16,
    is_prefix: bool,
}

#[derive(Debug)]
struct Page {
    /// All members begin with these bytes.
    shared: Vec<u8>,
    rests: Vec<u8>,
    /// Sorted, and never empty.
    entries: Vec<Entry>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct SpanSet {
    /// By their first member.
    pages: BTreeMap<Bytes, Page>,
    /// The end of each range by its start. They neither overlap nor touch.
    ranges: BTreeMap<Bytes, Bytes>,
    bytes: usize,
    /// Where the next step of escalation begins.
    next_page: Bytes,
    next_range: Bytes,
}

impl Page {
    /// `members` are sorted, and there is at least one.
    fn new(members: &[Member]) -> Self {
        let first = &members[0].key;
        let last = &members[members.len() - 1].key;
        let shared = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        let mut page = Self {
            shared: first[..shared].to_vec(),
            rests: Vec::new(),
            entries: Vec::with_capacity(members.len()),
        };
        for (index, member) in members.iter().enumerate() {
            page.insert(index, &member.key[shared..], member.is_prefix);
        }
        page
    }

    fn insert(&mut self, index: usize, rest: &[u8], is_prefix: bool) {
        let entry = Entry {
            start: self.rests.len() as u32,
            length: rest.len() as u16,
            is_prefix,
        };
        self.entries.insert(index, entry);
        self.rests.extend_from_slice(rest);
        if self.entries.len() == PAGE_MEMBERS_MAX {
            self.entries.shrink_to_fit();
            self.rests.shrink_to_fit();
        }
    }

    fn rest(&self, entry: &Entry) -> &[u8] {
        &self.rests[entry.start as usize..][..usize::from(entry.length)]
    }

    fn member(&self, entry: &Entry) -> Member {
        Member {
            key: [&self.shared[..], self.rest(entry)].concat(),
            is_prefix: entry.is_prefix,
        }
    }

    /// The number of members at or before `key`, which is not before the page.
    fn count_up_to(&self, key: &[u8]) -> usize {
        match key.strip_prefix(&self.shared[..]) {
            Some(rest) => self
                .entries
                .partition_point(|entry| self.rest(entry) <= rest),
            None => self.entries.len(),
        }
    }

    /// The member that contains `key`, which is not before the page.
    fn around(&self, key: &[u8]) -> Option<&Entry> {
        let entry = self.entries[..self.count_up_to(key)].last()?;
        let rest = key.strip_prefix(&self.shared[..])?;
        let beyond = rest.strip_prefix(self.rest(entry))?;
        (entry.is_prefix || beyond.is_empty()).then_some(entry)
    }

    /// The first key after all its members.
    fn end(&self) -> Bytes {
        let last = self.member(&self.entries[self.entries.len() - 1]);
        if last.is_prefix {
            end_of_prefix(&last.key).into()
        } else {
            Span::key(last.key.into()).end()
        }
    }

    fn bytes(&self) -> usize {
        let entries = self.entries.capacity() * size_of::<Entry>();
        ENTRY_OVERHEAD + 2 * self.shared.len() + self.rests.capacity() + entries
    }
}

impl SpanSet {
    /// Its memory, roughly.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn page_of(&self, key: &[u8]) -> Option<&Page> {
        let mut before = self.pages.range::<[u8], _>((Unbounded, Included(key)));
        before.next_back().map(|(_, page)| page)
    }

    /// The start and the end of the last range that begins at or before `key`.
    fn range_before(&self, key: &[u8]) -> Option<(&Bytes, &Bytes)> {
        let mut before = self.ranges.range::<[u8], _>((Unbounded, Included(key)));
        before.next_back()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.page_of(key)
            .is_some_and(|page| page.around(key).is_some())
            || self.range_before(key).is_some_and(|(_, end)| *key < **end)
    }

    pub fn overlaps(&self, span: &Span) -> bool {
        if span.is_key() {
            return self.contains(&span.from);
        }
        let within = (Excluded(&span.from[..]), Excluded(&span.to[..]));
        span.from < span.to
            && (self.contains(&span.from)
                || self.has_member_within(span)
                || self.ranges.range::<[u8], _>(within).next().is_some())
    }

    /// True if a member lies after the start of a range that is not empty, and before its end.
    fn has_member_within(&self, range: &Span) -> bool {
        let within = (Excluded(&range.from[..]), Excluded(&range.to[..]));
        let is_in_page = |page: &Page| {
            let next = page.entries.get(page.count_up_to(&range.from));
            next.is_some_and(|next| page.shared.iter().chain(page.rest(next)).lt(&range.to[..]))
        };
        self.page_of(&range.from).is_some_and(is_in_page)
            || self.pages.range::<[u8], _>(within).next().is_some()
    }

    /// True if one member or one range contains all of `span`.
    pub fn covers(&self, span: &Span) -> bool {
        if span.is_key() {
            return self.contains(&span.from);
        }
        let is_under_prefix = |page: &Page| {
            let prefix = page.around(&span.from).filter(|entry| entry.is_prefix);
            prefix.is_some_and(|entry| span.to <= end_of_prefix(&page.member(entry).key))
        };
        self.page_of(&span.from).is_some_and(is_under_prefix)
            || self
                .range_before(&span.from)
                .is_some_and(|(_, end)| span.to <= *end)
    }

    /// One range around the whole set. None if the set is empty.
    pub fn bounds(&self) -> Option<Span> {
        let starts = self.pages.keys().take(1).chain(self.ranges.keys().take(1));
        let of_pages = self.pages.values().next_back().map(Page::end);
        let of_ranges = self.ranges.values().next_back().cloned();
        Some(Span::range(starts.min()?.clone(), of_pages.max(of_ranges)?))
    }

    /// Adds a span that the set does not cover.
    pub fn insert(&mut self, span: Span) {
        let is_new_prefix = || {
            span.to == end_of_prefix(&span.from)
                && !self.contains(&span.from)
                && !self.has_member_within(&span)
        };
        if span.from.len() <= usize::from(u16::MAX) && (span.is_key() || is_new_prefix()) {
            self.insert_member(&span.from, !span.is_key());
        } else {
            let end = span.end();
            self.insert_range(span.from, end);
        }
    }

    fn insert_member(&mut self, key: &[u8], is_prefix: bool) {
        let mut before = self.pages.range_mut::<[u8], _>((Unbounded, Included(key)));
        let first = match before.next_back() {
            Some((_, page))
                if page.entries.len() < PAGE_MEMBERS_MAX && key.starts_with(&page.shared) =>
            {
                self.bytes -= page.bytes();
                page.insert(page.count_up_to(key), &key[page.shared.len()..], is_prefix);
                self.bytes += page.bytes();
                return;
            }
            Some((first, _)) => Some(first.clone()),
            None => self.pages.keys().next().cloned(),
        };
        // Ascending keys leave full pages behind them.
        let is_appended = self
            .pages
            .last_key_value()
            .is_some_and(|(_, last)| last.entries.len() == PAGE_MEMBERS_MAX && *last.end() <= *key);
        let page = first
            .filter(|_| !is_appended)
            .and_then(|first| self.remove_page(&first));
        let mut members: Vec<Member> = page
            .iter()
            .flat_map(|page| page.entries.iter().map(|entry| page.member(entry)))
            .collect();
        let index = members.partition_point(|member| *member.key < *key);
        let key = key.to_vec();
        members.insert(index, Member { key, is_prefix });
        let pages = members.len().div_ceil(PAGE_MEMBERS_MAX);
        for members in members.chunks(members.len().div_ceil(pages)) {
            let page = Page::new(members);
            self.bytes += page.bytes();
            self.pages
                .insert(Bytes::copy_from_slice(&members[0].key), page);
        }
    }

    fn remove_page(&mut self, first: &[u8]) -> Option<Page> {
        let page = self.pages.remove(first)?;
        self.bytes -= page.bytes();
        Some(page)
    }

    fn insert_range(&mut self, mut from: Bytes, mut to: Bytes) {
        while let Some((start, end)) = self.range_before(&to).filter(|(_, end)| **end >= from) {
            let start = start.clone();
            let end = end.clone();
            self.ranges.remove(&start);
            self.bytes -= ENTRY_OVERHEAD + start.len() + end.len();
            from = from.min(start);
            to = to.max(end);
        }
        self.bytes += ENTRY_OVERHEAD + from.len() + to.len();
        self.ranges.insert(from, to);
    }

    /// One step towards a single range: replaces some pages by their bounds, and closes some gaps
    /// between ranges. `admit` gets each such span, and returns it if the set may grow by it.
    pub fn escalate(&mut self, admit: impl Fn(Span) -> Option<Span>) {
        let pages = self
            .pages
            .range(self.next_page.clone()..)
            .take(STEP_PAGES + 1);
        let bounds = pages.map(|(first, page)| Span::range(first.clone(), page.end()));
        let mut bounds: Vec<Span> = bounds.collect();
        self.next_page = next_start(&mut bounds, STEP_PAGES);
        for span in bounds.into_iter().filter_map(&admit) {
            self.remove_page(&span.from);
            self.insert_range(span.from, span.to);
        }
        let ranges = self.ranges.range(self.next_range.clone()..);
        let pairs = ranges.clone().zip(ranges.skip(1)).take(STEP_RANGES + 1);
        let gaps = pairs.map(|((_, end), (next, _))| Span::range(end.clone(), next.clone()));
        let mut gaps: Vec<Span> = gaps.collect();
        self.next_range = next_start(&mut gaps, STEP_RANGES);
        for gap in gaps.into_iter().filter_map(&admit) {
            self.insert_range(gap.from, gap.to);
        }
    }
}

/// Removes the span beyond a step's `count`, and returns its start. Empty if there is none.
fn next_start(spans: &mut Vec<Span>, count: usize) -> Bytes {
    let beyond = spans.drain(count.min(spans.len())..).next();
    beyond.map_or_else(Bytes::new, |span| span.from)
}

/// The first key after all that begin with `prefix`. Empty if there is none.
fn end_of_prefix(prefix: &[u8]) -> Vec<u8> {
    let Some(last) = prefix.iter().rposition(|byte| *byte != 0xff) else {
        return Vec::new();
    };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn span() -> impl Strategy<Value = Span> {
        let key = || vec(0..6_u8, 4..7).prop_map(Bytes::from);
        let prefix = |key: Bytes| Span::range(key.clone(), end_of_prefix(&key).into());
        let short = |(key, more): (Bytes, u8)| {
            Span::range(key.clone(), [&key[..], &[more]].concat().into())
        };
        prop_oneof![
            4 => key().prop_map(Span::key),
            2 => key().prop_map(prefix),
            1 => (key(), 0..6_u8).prop_map(short),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn the_set_has_what_was_inserted_and_escalation_spares_what_is_refused(
            inserted in vec(span(), 1..900),
            asked in vec(span(), 100),
        ) {
            let mut set = SpanSet::default();
            for span in &inserted {
                if !set.covers(span) {
                    set.insert(span.clone());
                }
            }
            let (taken, free): (Vec<Span>, Vec<Span>) =
                asked.into_iter().partition(|span| inserted.iter().any(|other| other.overlaps(span)));
            for _ in 0..2 {
                let bounds = set.bounds().unwrap();
                for span in &inserted {
                    prop_assert!(set.covers(span) && bounds.from <= span.from && span.end() <= bounds.to);
                }
                prop_assert!(taken.iter().all(|span| set.overlaps(span)));
                prop_assert!(!free.iter().any(|span| set.overlaps(span)));
                set.escalate(|span| (!free.iter().any(|other| other.overlaps(&span))).then_some(span));
            }
        }
    }

    #[test]
    fn an_integer_key_takes_a_few_bytes_and_escalation_frees_them() {
        let key = |number: u64| Bytes::from([&[7; 7][..], &number.to_be_bytes()].concat());
        let mut set = SpanSet::default();
        for number in 0..50_000 {
            set.insert(Span::key(key(2 * number)));
        }
        assert!(set.bytes() < 50_000 * 12, "{}", set.bytes());
        assert!(set.contains(&key(500)) && !set.contains(&key(501)));
        for _ in 0..4 {
            set.escalate(Some);
        }
        assert!(set.bytes() < 200 && set.contains(&key(501)));
        assert!(!set.contains(&key(100_000)));
    }
}
