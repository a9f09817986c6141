//! The watchers of single keys, or of spans that hold all keys with one prefix, such as the rows of
//! one mailbox.
//!
//! Most watched spans are of these kinds, and they have few different lengths. A written key
//! therefore finds them with one hash lookup for each length.

use std::collections::HashMap;

use bytes::Bytes;
use foldhash::fast::FixedState;

use crate::txn::messages::Span;

/// It bounds the lookups for one key.
const PREFIX_BYTES_MAX: usize = 64;
/// What a prefix takes beside its bytes.
const PREFIX_OVERHEAD: usize = 100;

/// With `IS_WHOLE`, each prefix is a whole key, and no longer key meets it.
#[derive(Default)]
pub(super) struct WatchedPrefixes<const IS_WHOLE: bool> {
    /// The fixed seed makes the simulator's runs repeatable.
    watchers: HashMap<Bytes, Watched, FixedState>,
    /// Each length that prefixes have, and their number.
    lengths: Vec<(usize, usize)>,
    bytes: usize,
}

struct Watched {
    span: Span,
    /// A watcher is here once for each call of `watch`.
    by: Vec<u64>,
}

/// True if `span` holds exactly the keys that begin with `span.from`, and that is short.
pub(super) fn is_prefix(span: &Span) -> bool {
    let Some(last) = span.from.iter().rposition(|byte| *byte != u8::MAX) else {
        return false;
    };
    let end = Some((&(span.from[last] + 1), &span.from[..last]));
    !span.is_key() && span.from.len() <= PREFIX_BYTES_MAX && span.to.split_last() == end
}

/// True for a single key that is short.
pub(super) fn is_short_key(span: &Span) -> bool {
    span.is_key() && span.from.len() <= PREFIX_BYTES_MAX
}

impl<const IS_WHOLE: bool> WatchedPrefixes<IS_WHOLE> {
    pub fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn watch(&mut self, watcher: u64, span: &Span) {
        let length = span.from.len();
        let watched = self.watchers.entry(span.from.clone()).or_insert_with(|| {
            match self.lengths.iter_mut().find(|(other, _)| *other == length) {
                Some((_, count)) => *count += 1,
                None => self.lengths.push((length, 1)),
            }
            self.bytes += length + PREFIX_OVERHEAD;
            let span = span.clone();
            Watched {
                span,
                by: Vec::new(),
            }
        });
        watched.by.push(watcher);
        self.bytes += size_of::<u64>();
    }

    pub fn forget(&mut self, watcher: u64, span: &Span) {
        let Some(watched) = self.watchers.get_mut(&span.from) else {
            return;
        };
        let before = watched.by.len();
        watched.by.retain(|other| *other != watcher);
        self.bytes -= (before - watched.by.len()) * size_of::<u64>();
        if watched.by.is_empty() {
            self.watchers.remove(&span.from);
            self.bytes -= span.from.len() + PREFIX_OVERHEAD;
            self.lengths.retain_mut(|(length, count)| {
                *count -= usize::from(*length == span.from.len());
                *count > 0
            });
        }
    }

    /// Visits the watchers of anything in a range, which only a drop writes. It looks at all.
    pub fn for_each_watcher_in(&self, range: &Span, visit: impl FnMut(u64)) {
        let met = self.watchers.values().filter(|w| w.span.overlaps(range));
        met.flat_map(|watched| &watched.by).copied().for_each(visit);
    }

    #[inline]
    pub fn for_each_watcher_of(&self, key: &[u8], mut visit: impl FnMut(u64)) {
        for (length, _) in &self.lengths {
            let prefix = key
                .get(..*length)
                .filter(|_| !IS_WHOLE || key.len() == *length);
            if let Some(watched) = prefix.and_then(|prefix| self.watchers.get(prefix)) {
                watched.by.iter().copied().for_each(&mut visit);
            }
        }
    }
}
