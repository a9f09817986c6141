//! Bounds the locks and the read cache of a large transaction.
//!
//! A transaction with many locks replaces those of one table by a range lock on the whole table in
//! every partition: it owns the table. The leaders then record no further locks there, and the
//! gateway may drop cached rows of the table, because it would read the same rows again. Of another
//! table's large rows it may drop all but the heads.
//!
//! A key above the last one of an owned table is free. A load into an empty table, or at its end,
//! therefore asks the leaders nothing.

use std::collections::BTreeMap;

use bytes::Bytes;
use kernel_base::error::Result;

use super::{How, Known, Need, Range, View, rows_bytes};
use crate::txn::messages::{COUNT_PREFIX, LockMode, user_table_of};

/// A range lock counts as so many key locks, because a leader checks every access against it.
pub const RANGE_WEIGHT: usize = 10;
/// Bytes fetched after which the cache is emptied before the next batch of keys.
const FETCHED_BYTES_SOFT: usize = 16 << 20;
/// Bytes fetched after which the cache is emptied at once.
const FETCHED_BYTES_HARD: usize = 64 << 20;

#[derive(Clone, Copy)]
struct Owned {
    mode: LockMode,
    /// A snapshot that is older than the table's newest rows. Every later snapshot has them.
    stale_snapshot: Option<u64>,
}

#[derive(Default)]
pub struct Escalation {
    owned: BTreeMap<u32, Owned>,
    /// By table, the weight and the strongest mode of the locks that no table lock covers.
    held: BTreeMap<u32, (usize, LockMode)>,
    weight: usize,
    /// By group and index of an owned table, the last committed key.
    last_keys: BTreeMap<(u32, [u8; COUNT_PREFIX]), Option<Bytes>>,
    /// Bytes that were added to the cache since it was last emptied.
    pub fetched_bytes: usize,
    /// Spans that were added to the read set since it was last coarsened.
    pub new_spans: usize,
    /// The cache has lost rows that were read under a lock.
    pub has_evicted: bool,
}

impl Escalation {
    fn owner_of(&self, key: &[u8], mode: LockMode) -> Option<&Owned> {
        let owned = self.owned.get(&user_table_of(key)?);
        owned.filter(|owned| owned.mode >= mode)
    }

    pub fn covers(&self, key: &[u8], mode: LockMode) -> bool {
        self.owner_of(key, mode).is_some()
    }

    /// Reverses [`Self::count`] for a lock that was released.
    pub fn discount(&mut self, key: &[u8], weight: usize) {
        if let Some((held, _)) = user_table_of(key).and_then(|table| self.held.get_mut(&table)) {
            let weight = weight.min(*held);
            *held -= weight;
            self.weight -= weight;
        }
    }

    /// Records a lock that a leader has granted.
    pub fn count(&mut self, key: &[u8], mode: LockMode, weight: usize) {
        if let Some(table) = user_table_of(key)
            && self.owner_of(key, mode).is_none()
        {
            let held = self.held.entry(table).or_insert((0, mode));
            *held = (held.0 + weight, held.1.max(mode));
            self.weight += weight;
        }
    }
}

impl Known {
    /// True if the transaction has locked the whole table for writing.
    pub fn owns(&self, table: u32) -> bool {
        let owned = self.escalation.owned.get(&table);
        owned.is_some_and(|owned| owned.mode == LockMode::Update)
    }

    /// True if the transaction owns the table, and `key` is above all committed keys of its index.
    pub(super) fn is_above_owned(&mut self, group: u32, key: &[u8]) -> Result<bool> {
        let is_owned = user_table_of(key).is_some_and(|table| self.owns(table));
        let Some(index) = key.first_chunk().copied().filter(|_| is_owned) else {
            return Ok(false);
        };
        let is_above = |last: &Option<Bytes>| last.as_ref().is_none_or(|last| last[..] < *key);
        if let Some(last) = self.escalation.last_keys.get(&(group, index)) {
            return Ok(is_above(last));
        }
        let Some(end) = next_prefix(index) else {
            return Ok(false);
        };
        let range = Range {
            group,
            from: Bytes::copy_from_slice(&index),
            to: end,
            reverse: true,
            how: self.range_lock(LockMode::Update),
        };
        let last = self.ranges(vec![range], 1)?.concat().pop();
        let last = last.map(|(key, _)| Bytes::copy_from_slice(&key));
        let is_above = is_above(&last);
        self.escalation.last_keys.insert((group, index), last);
        Ok(is_above)
    }

    /// The weight of the locks that the transaction may add before it escalates. Zero if it has.
    pub fn room_for_locks(&self) -> usize {
        if !self.escalation.owned.is_empty() {
            return 0;
        }
        (self.limits.locks / 2).saturating_sub(self.escalation.weight)
    }

    pub(super) fn learn_owned(&mut self, table: u32, mode: LockMode, changed: bool) {
        let stale_snapshot = match &self.view {
            View::Snapshot(at) if changed => Some(at.ts),
            _ => None,
        };
        let owned = Owned {
            mode,
            stale_snapshot,
        };
        self.escalation.owned.insert(table, owned);
        let (weight, _) = self.escalation.held.remove(&table).unwrap_or((0, mode));
        self.escalation.weight -= weight;
    }

    /// True if a lock on the key would neither add anything nor find a change since the snapshot.
    pub(super) fn needs_no_lock(&self, key: &[u8], mode: LockMode) -> bool {
        match (self.escalation.owner_of(key, mode), &self.view) {
            (None, _) | (_, View::Latest) => false,
            (Some(owned), View::Snapshot(at)) => owned.stale_snapshot != Some(at.ts),
            (Some(_), View::Newest { .. }) => true,
        }
    }

    /// Escalates until the locks are few enough. A statement that must not wait cannot do that.
    pub(super) fn limit_locks(&mut self) -> Result<()> {
        while self.escalation.weight > self.limits.locks / 2 && !self.avoids_waits {
            let held = self.escalation.held.iter();
            let Some((&table, &(_, mode))) = held.max_by_key(|(_, (weight, _))| *weight) else {
                break;
            };
            self.escalate(table, mode)?;
        }
        Ok(())
    }

    /// Prepares for locks on a batch of keys: escalates at once if they are too many.
    pub(super) fn before_batch(&mut self, keys: &[(u32, Bytes)], mode: LockMode) -> Result<()> {
        if self.ask.is_some() {
            self.evict_above(FETCHED_BYTES_SOFT);
        }
        if keys.len() <= self.limits.locks / 2 || self.avoids_waits {
            return Ok(());
        }
        for (_, key) in keys {
            if let (Some(table), None) = (user_table_of(key), self.escalation.owner_of(key, mode)) {
                self.escalate(table, mode)?;
            }
        }
        Ok(())
    }

    fn escalate(&mut self, table: u32, mode: LockMode) -> Result<()> {
        let held = self.escalation.held.get(&table);
        let mode = match held.map_or(mode, |(_, held)| mode.max(*held)) {
            mode if mode.is_exclusive() => LockMode::Update,
            mode => mode,
        };
        self.miss(vec![Need::Table { table, mode }])
    }

    /// Bounds the cache of a thread. A run on the event loop starts over, and needs all its rows.
    pub(super) fn limit_cache(&mut self) {
        if self.ask.is_some() {
            self.evict_above(FETCHED_BYTES_HARD);
        }
    }

    pub(super) fn limit_cache_between_statements(&mut self) {
        self.evict_above(FETCHED_BYTES_SOFT);
    }

    fn evict_above(&mut self, bytes: usize) {
        if self.escalation.fetched_bytes <= bytes {
            return;
        }
        let escalation = &mut self.escalation;
        (escalation.fetched_bytes, escalation.has_evicted) = (0, true);
        let mut freed = 0;
        self.held.retain(|(_, key), held| {
            let is_covered = escalation.owner_of(key, held.mode).is_some();
            freed += if is_covered {
                held.bytes(key)
            } else {
                held.keep_only_head()
            };
            !is_covered
        });
        self.ranges.retain(|range, (rows, _)| {
            let is_locked = matches!(range.how, How::Newest(Some(_)));
            freed += if is_locked { rows_bytes(rows) } else { 0 };
            // SKIP LOCKED compares the rows that it locks with these.
            range.how == How::Newest(None)
        });
        self.points.clear();
        self.kept = self.kept.saturating_sub(freed);
    }
}

/// The first key of the table's next index, if there can be one.
fn next_prefix([table @ .., high, low]: [u8; COUNT_PREFIX]) -> Option<Bytes> {
    let next = u16::from_be_bytes([high, low]).checked_add(1)?;
    Some([&table[..], &next.to_be_bytes()].concat().into())
}
