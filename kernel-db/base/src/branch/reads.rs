//! The keys and ranges of the base that a branch has read.
//!
//! A read must not cost a commit, so a node collects the reads in memory. Before an event loop serves
//! a branch, it registers as a **reader**. When it stops, one transaction stores the reads and removes
//! the reader. A reader that is registered but does not respond has therefore lost its reads.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};

use bytes::Bytes;
use prost::Message as _;

use super::registry::{HOME, Kind};
use super::{Branch, Pages, Space, damaged, successor, table_of};
use crate::error::Result;
use crate::transaction::Store;

/// A table counts as read whole once its spans have this size.
const TABLE_BYTES_MAX: usize = 2 << 20;
const SPAN_OVERHEAD: usize = 16;

/// The logs of this process, by the id of their branch.
static LOGS: RwLock<BTreeMap<u64, Weak<ReadLog>>> = RwLock::new(BTreeMap::new());

/// A key or a range of one table, without its storage id.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Message)]
pub struct Span {
    #[prost(bytes = "vec", tag = "1")]
    pub from: Vec<u8>,
    /// Exclusive. Empty for a single key.
    #[prost(bytes = "vec", tag = "2")]
    pub to: Vec<u8>,
}

/// What was read of one table.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TableReads {
    /// A storage id.
    #[prost(uint32, tag = "1")]
    pub table: u32,
    #[prost(message, repeated, tag = "2")]
    pub spans: Vec<Span>,
    /// The reads are of a service's table, by a client that reports its inputs itself.
    #[prost(bool, tag = "3")]
    pub is_reported: bool,
}

/// The spans of one table, and their size.
type Spans = (HashSet<Span>, usize);

#[derive(Default)]
pub struct ReadLog {
    /// By storage id and [`TableReads::is_reported`].
    tables: Mutex<BTreeMap<(u32, bool), Spans>>,
    /// This process knows that the branch has the mark [`super::registry::Mark::Locks`].
    pub is_marked: AtomicBool,
    pub(super) base_ends: super::store::BaseEnds,
}

impl Span {
    fn end(&self) -> Vec<u8> {
        if self.to.is_empty() {
            successor(&self.from)
        } else {
            self.to.clone()
        }
    }

    /// Its keys under a storage id.
    pub fn bounds(&self, table: u32) -> (Vec<u8>, Vec<u8>) {
        let key = |rest: &[u8]| [&table.to_be_bytes(), rest].concat();
        (key(&self.from), key(&self.end()))
    }

    /// False for a span of an index.
    pub fn is_of_rows(&self) -> bool {
        self.from.starts_with(&[0, 0])
    }
}

impl TableReads {
    /// All rows of a table. The span holds no value of a key.
    pub fn whole(table: u32) -> Self {
        let (from, to) = (vec![0, 0], vec![0, 1]);
        let spans = vec![Span { from, to }];
        Self {
            table,
            spans,
            is_reported: false,
        }
    }

    /// Replaces the spans by that of all rows.
    pub fn widen(&mut self) {
        self.spans = Self::whole(self.table).spans;
    }

    /// True if a span has `key`, which lacks the storage id. The spans must be sorted and disjoint.
    pub fn contains(&self, key: &[u8]) -> bool {
        let after = self.spans.partition_point(|span| &span.from[..] <= key);
        let span = self.spans[..after].last();
        span.is_some_and(|span| span.from == key || key < &span.to[..])
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Self::decode(bytes).map_err(|_| damaged())
    }

    /// Sorts the spans, and joins those that overlap.
    fn normalize(&mut self) {
        self.spans.sort_unstable();
        self.spans.dedup_by(|next, last| {
            let overlaps = next.from.get(..2) == last.from.get(..2) && next.from <= last.end();
            if overlaps && next.end() > last.end() {
                last.to = next.end();
            }
            overlaps
        });
        if self.encoded_len() > TABLE_BYTES_MAX {
            self.widen();
        }
    }

    /// Adds to the stored reads of a branch.
    pub fn store(mut self, branch: Branch, store: &mut dyn Store) -> Result<()> {
        let key = self.key(branch);
        if let Some(stored) = store.get_to_write(&key, HOME)? {
            self.spans.extend(Self::from_bytes(&stored)?.spans);
        }
        self.normalize();
        store.put(&key, self.to_bytes(), HOME)
    }

    pub fn key(&self, branch: Branch) -> Bytes {
        let mut key = self.table.to_be_bytes().to_vec();
        key.extend(self.is_reported.then_some(1));
        branch.services_lane().key_in(Space::Reads, &key).into()
    }
}

impl ReadLog {
    /// The branch's log in this process. It lasts while some reader holds it.
    pub fn open(branch: Branch) -> Arc<Self> {
        let mut logs = LOGS.write().unwrap_or_else(PoisonError::into_inner);
        logs.retain(|_, log| log.strong_count() > 0);
        let log = logs
            .get(&branch.id)
            .and_then(Weak::upgrade)
            .unwrap_or_default();
        logs.insert(branch.id, Arc::downgrade(&log));
        log
    }

    pub fn find(branch: Branch) -> Option<Arc<Self>> {
        let logs = LOGS.read().unwrap_or_else(PoisonError::into_inner);
        logs.get(&branch.id)?.upgrade()
    }

    /// `to` is empty for a single key.
    pub(super) fn add(&self, from: &[u8], to: &[u8], is_reported: bool) {
        let mut tables = self.tables.lock().unwrap_or_else(PoisonError::into_inner);
        let table = table_of(from);
        let (spans, bytes) = tables.entry((table, is_reported)).or_default();
        if *bytes > TABLE_BYTES_MAX {
            return;
        }
        let rest = |key: &[u8]| match key.strip_prefix(&table.to_be_bytes()) {
            Some(rest) => rest.to_vec(),
            None if key.is_empty() => Vec::new(),
            None => vec![0xff; 2],
        };
        let size = SPAN_OVERHEAD + from.len() + to.len();
        let (from, to) = (rest(from), rest(to));
        *bytes += size * usize::from(spans.insert(Span { from, to }));
        if *bytes > TABLE_BYTES_MAX {
            *spans = HashSet::from_iter(TableReads::whole(table).spans);
        }
    }

    pub fn add_all(&self, reads: &TableReads) {
        for (from, to) in reads.spans.iter().map(|span| span.bounds(reads.table)) {
            self.add(&from, &to, reads.is_reported);
        }
    }

    pub fn tables(&self) -> Vec<TableReads> {
        let tables = self.tables.lock().unwrap_or_else(PoisonError::into_inner);
        let one = |(&(table, is_reported), (spans, _)): (&(u32, bool), &Spans)| TableReads {
            table,
            is_reported,
            spans: spans.iter().cloned().collect(),
        };
        tables.iter().map(one).collect()
    }
}

/// The reads that are still in the memory of the nodes.
#[derive(Default)]
pub struct Unstored {
    pub readers: Vec<u64>,
    pub tables: Vec<TableReads>,
}

impl Unstored {
    /// Adds the stored reads. None if a reader has lost its reads. `store` must not be older than
    /// the nodes' responses.
    pub fn complete(
        mut self,
        branch: Branch,
        store: &mut dyn Store,
    ) -> Result<Option<Vec<TableReads>>> {
        let has_responded = |(key, _): &(Bytes, Bytes)| {
            self.readers
                .iter()
                .any(|reader| key.ends_with(&reader.to_be_bytes()))
        };
        if !Kind::Reader
            .rows_of(branch, store)?
            .iter()
            .all(has_responded)
        {
            return Ok(None);
        }
        let stored = Pages::new(branch.services_lane().bounds(Space::Reads, None), HOME);
        for (_, row) in stored.collect(store)? {
            self.tables.push(TableReads::from_bytes(&row)?);
        }
        let kind = |reads: &TableReads| (reads.table, reads.is_reported);
        self.tables.sort_by_key(kind);
        self.tables.dedup_by(|next, last| {
            let is_same = kind(next) == kind(last);
            if is_same {
                last.spans.append(&mut next.spans);
            }
            is_same
        });
        self.tables.iter_mut().for_each(TableReads::normalize);
        Ok(Some(self.tables))
    }
}
