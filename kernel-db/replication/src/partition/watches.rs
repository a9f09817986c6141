//! Which of those who wait for a change a written key wakes.
//!
//! The key space is cut where watched spans begin and end; each segment between two cuts knows who watches it. So a write
//! asks for its own segment only, however many wait elsewhere. Segments nobody watches are dropped.
//! Short keys and the spans of a prefix have a [quicker structure](super::watched_prefixes).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;

use super::watched_prefixes::{WatchedPrefixes, is_prefix, is_short_key};
use crate::txn::messages::Span;
use kernel_base::sort_key::SortKey;

/// What a cut takes beside its key: its share of tree nodes.
const CUT_OVERHEAD: usize = 140;
const WATCHER_BYTES: usize = size_of::<u64>();

/// What a transaction has written.
#[derive(Clone, Copy)]
pub enum Change<'c> {
    Key(&'c Bytes),
    Range(&'c Span),
}

impl<'c> From<&'c Span> for Change<'c> {
    fn from(span: &'c Span) -> Self {
        match span.is_key() {
            true => Self::Key(&span.from),
            false => Self::Range(span),
        }
    }
}

#[derive(Default)]
pub struct Watches {
    /// Who watches from this key up to the next one; nobody before the first.
    segments: BTreeMap<SortKey, Vec<u64>>,
    prefixes: WatchedPrefixes<false>,
    keys: WatchedPrefixes<true>,
    bytes: usize,
}

impl Watches {
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.prefixes.is_empty() && self.keys.is_empty()
    }

    /// Memory, roughly, with that of the spans.
    pub fn bytes(&self) -> usize {
        self.bytes + self.prefixes.bytes() + self.keys.bytes()
    }

    pub fn watch(&mut self, watcher: u64, span: &Span) {
        let (from, to) = ends(span);
        if from >= to {
            return;
        }
        self.bytes += size_of_span(span);
        if is_prefix(span) {
            return self.prefixes.watch(watcher, span);
        } else if is_short_key(span) {
            return self.keys.watch(watcher, span);
        }
        self.cut(&from);
        self.cut(&to);
        for (_, watchers) in self.segments.range_mut(from..to) {
            watchers.push(watcher);
            self.bytes += WATCHER_BYTES;
        }
    }

    /// As if `watch` had not been called.
    pub fn forget(&mut self, watcher: u64, span: &Span) {
        let (from, to) = ends(span);
        if from >= to {
            return;
        }
        self.bytes -= size_of_span(span);
        if is_prefix(span) {
            return self.prefixes.forget(watcher, span);
        } else if is_short_key(span) {
            return self.keys.forget(watcher, span);
        }
        for (_, watchers) in self.segments.range_mut(from.clone()..to.clone()) {
            let before = watchers.len();
            watchers.retain(|other| *other != watcher);
            self.bytes -= (before - watchers.len()) * WATCHER_BYTES;
        }
        let cuts: Vec<SortKey> = self
            .segments
            .range(from..=to)
            .map(|(cut, _)| cut.clone())
            .collect();
        for cut in cuts {
            let before = self
                .segments
                .range::<SortKey, _>(..&cut)
                .next_back()
                .map(|(_, w)| w);
            let same = match (before, self.segments.get(&cut)) {
                (Some(before), Some(here)) => before == here,
                (None, Some(here)) => here.is_empty(),
                _ => false,
            };
            if same && let Some(watchers) = self.segments.remove(&cut) {
                self.bytes -= size_of_cut(&cut, &watchers);
            }
        }
    }

    /// Adds the watchers of a change.
    pub fn met(&self, change: Change<'_>, watchers: &mut BTreeSet<u64>) {
        self.for_each_watcher(change, |watcher| _ = watchers.insert(watcher));
    }

    /// As `met`. It visits a watcher once for each of its segments.
    #[inline]
    pub fn for_each_watcher(&self, change: Change<'_>, mut visit: impl FnMut(u64)) {
        match change {
            Change::Key(key) => {
                self.prefixes.for_each_watcher_of(key, &mut visit);
                self.keys.for_each_watcher_of(key, &mut visit);
                if !self.segments.is_empty() {
                    self.for_each_watcher_at(key, &mut visit);
                }
            }
            Change::Range(range) => self.for_each_watcher_in(range, &mut visit),
        }
    }

    fn for_each_watcher_at(&self, key: &Bytes, visit: &mut dyn FnMut(u64)) {
        let key = &SortKey::new(key.clone());
        if let Some((_, here)) = self.segments.range::<SortKey, _>(..=key).next_back() {
            here.iter().copied().for_each(visit);
        }
    }

    fn for_each_watcher_in(&self, range: &Span, mut visit: &mut dyn FnMut(u64)) {
        if range.from >= range.to {
            return;
        }
        self.prefixes.for_each_watcher_in(range, &mut visit);
        self.keys.for_each_watcher_in(range, &mut visit);
        self.for_each_watcher_at(&range.from, visit);
        let (from, to) = ends(range);
        let within = (Bound::Excluded(from), Bound::Excluded(to));
        for (_, here) in self.segments.range(within) {
            here.iter().copied().for_each(&mut visit);
        }
    }

    /// Makes a segment begin at `at`.
    fn cut(&mut self, at: &SortKey) {
        if !self.segments.contains_key(at) {
            let before = self.segments.range::<SortKey, _>(..at).next_back();
            let watchers = before.map_or(Vec::new(), |(_, watchers)| watchers.clone());
            self.bytes += size_of_cut(at, &watchers);
            self.segments.insert(at.clone(), watchers);
        }
    }
}

fn size_of_span(span: &Span) -> usize {
    size_of::<Span>() + span.from.len() + span.to.len()
}

fn size_of_cut(at: &SortKey, watchers: &[u64]) -> usize {
    at.bytes().len() + CUT_OVERHEAD + watchers.len() * WATCHER_BYTES
}

/// Inclusive and exclusive.
fn ends(span: &Span) -> (SortKey, SortKey) {
    let to = match span.is_key() {
        true => [&span.from[..], &[0]].concat().into(),
        false => span.to.clone(),
    };
    (SortKey::new(span.from.clone()), SortKey::new(to))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> Bytes {
        Bytes::copy_from_slice(&[n])
    }

    fn met(watches: &Watches, span: &Span) -> Vec<u64> {
        let mut watchers = BTreeSet::new();
        watches.met(span.into(), &mut watchers);
        watchers.into_iter().collect()
    }

    #[test]
    fn a_write_meets_exactly_those_whose_spans_hold_its_key() {
        // All spans of keys and ranges over five keys, each watched by one.
        let mut spans: Vec<Span> = (0..5).map(|n| Span::key(key(n))).collect();
        for from in 0..5 {
            spans.extend((from..=5).map(|to| Span::range(key(from), key(to))));
        }
        let longer: [&'static [u8]; 5] = [&[1, 0], &[1, 255], &[1, 255, 7], &[255], &[1; 70]];
        for from in longer.map(Bytes::from_static) {
            spans.push(Span::key(from.clone()));
            let ends = [key(2), Bytes::from_static(&[1, 1])];
            spans.extend(ends.map(|to| Span::range(from.clone(), to)));
        }
        let mut watches = Watches::default();
        for (watcher, span) in spans.iter().enumerate() {
            watches.watch(watcher as u64, span);
        }
        for forgotten in 0..=spans.len() {
            for written in &spans {
                let expected: Vec<u64> = (forgotten..spans.len())
                    .filter(|at| {
                        let empty = |span: &Span| !span.is_key() && span.from >= span.to;
                        !empty(&spans[*at]) && !empty(written) && spans[*at].overlaps(written)
                    })
                    .map(|at| at as u64)
                    .collect();
                if written.is_key() || written.from < written.to {
                    assert_eq!(met(&watches, written), expected, "{written:?}");
                }
            }
            if let Some(span) = spans.get(forgotten) {
                watches.forget(forgotten as u64, span);
            }
        }
        assert!(watches.is_empty(), "nothing is left of forgotten spans");
        assert_eq!(watches.bytes(), 0);
    }
}
