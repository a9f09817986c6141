//! The row groups of all replicas of a node, within one bound.
//!
//! A new row group evicts the one that was used least recently, but none that was used in the last second.
//! A scan of more than the cache holds therefore keeps a part of its rows, instead of evicting each row group
//! just before its next use. A table's own row groups are spared for a minute.
//!
//! A range is cached at its second scan, so a single `count(*)` takes no memory. A row group that no
//! scan has used for [`IDLE_MAX`] is dropped.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::lock;
use kernel_base::column_cache::{Opaque, RowGroup};

const SPARED: Duration = Duration::from_secs(1);
const SPARED_BY_OWN_TABLE: Duration = Duration::from_secs(60);
pub(super) const IDLE_MAX: Duration = Duration::from_secs(300);
/// A table that has more ranges in `Table::scanned` forgets them all.
const SCANNED_RANGES_MAX: usize = 1024;
/// The bytes of a key's storage id.
const TABLE_BYTES: usize = 4;

pub struct RowGroups {
    bytes_max: usize,
    is_memory_short: fn() -> bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By the epoch of their watch. An ended watch has no entry, and so keeps nothing.
    tables: BTreeMap<u64, Table>,
    last_epoch: u64,
    bytes: usize,
}

#[derive(Default)]
struct Table {
    /// By their first keys. They do not overlap.
    entries: BTreeMap<Bytes, Entry>,
    /// The ranges that one scan has read, by their first keys: their ends, and when it read them.
    scanned: BTreeMap<Bytes, (Bytes, Instant)>,
    statistics: Option<(Opaque, Instant)>,
}

struct Entry {
    group: Arc<RowGroup>,
    /// The group has the rows of this timestamp.
    ts: u64,
    used: Instant,
}

/// Where a key lies among the row groups of a table.
pub(super) enum Place {
    In(Arc<RowGroup>, u64),
    /// The start of the next row group, if there is one.
    Before(Option<Bytes>),
}

impl RowGroups {
    pub(crate) fn new(bytes_max: usize, is_memory_short: fn() -> bool) -> Self {
        Self {
            bytes_max,
            is_memory_short,
            state: Mutex::default(),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        lock(&self.state).bytes
    }

    /// Drops all row groups.
    pub fn clear(&self) {
        self.drop_groups(|_| true);
    }

    /// Forgets what no scan has used for [`IDLE_MAX`].
    pub fn drop_idle(&self, now: Instant) {
        let is_idle = |used: Instant| now.saturating_duration_since(used) > IDLE_MAX;
        for table in lock(&self.state).tables.values_mut() {
            table.scanned.retain(|_, (_, used)| !is_idle(*used));
        }
        self.drop_groups(|entry| is_idle(entry.used));
    }

    fn drop_groups(&self, is_dropped: impl Fn(&Entry) -> bool) {
        let mut state = lock(&self.state);
        let mut dropped = Vec::new();
        for table in state.tables.values_mut() {
            dropped.extend(table.entries.extract_if(.., |_, entry| is_dropped(entry)));
        }
        let sizes = dropped.iter().map(|(_, entry)| entry.group.bytes);
        state.bytes -= sizes.sum::<usize>();
        // The row groups are freed without the lock.
        drop(state);
    }

    /// Notes a scan of a range. True if a part of it is cached, or was scanned before.
    pub(super) fn admits(&self, epoch: u64, from: &[u8], to: &[u8]) -> bool {
        let mut state = lock(&self.state);
        let Some(table) = state.tables.get_mut(&epoch) else {
            return false;
        };
        let before_end = (Unbounded, Excluded(to));
        let cached = table.entries.range::<[u8], _>(before_end).next_back();
        if cached.is_some_and(|(_, entry)| entry.group.to[..] > *from) {
            return true;
        }
        table.note_scan(from, to)
    }

    /// Returns the epoch of a new watch.
    pub(super) fn begin(&self) -> u64 {
        let mut state = lock(&self.state);
        let epoch = state.last_epoch + 1;
        state.last_epoch = epoch;
        state.tables.insert(epoch, Table::default());
        epoch
    }

    pub(super) fn end(&self, epoch: u64) {
        let mut state = lock(&self.state);
        let table = state.tables.remove(&epoch).unwrap_or_default();
        let sizes = table.entries.values().map(|entry| entry.group.bytes);
        state.bytes -= sizes.sum::<usize>();
        // The table is freed without the lock.
        drop(state);
    }

    pub(super) fn rows(&self, epoch: u64) -> u64 {
        let state = lock(&self.state);
        let entries = state.tables.get(&epoch).map(|table| table.entries.values());
        let rows = entries.into_iter().flatten().map(|entry| entry.group.rows);
        rows.sum::<usize>() as u64
    }

    pub(super) fn find(&self, epoch: u64, key: &[u8]) -> Place {
        let mut state = lock(&self.state);
        let Some(Table { entries, .. }) = state.tables.get_mut(&epoch) else {
            return Place::Before(None);
        };
        let mut earlier = entries.range_mut::<[u8], _>((Unbounded, Included(key)));
        if let Some((_, entry)) = earlier.next_back().filter(|(_, e)| *key < e.group.to[..]) {
            entry.used = Instant::now();
            return Place::In(Arc::clone(&entry.group), entry.ts);
        }
        let mut later = entries.range::<[u8], _>((Excluded(key), Unbounded));
        Place::Before(later.next().map(|(from, _)| from.clone()))
    }

    /// The group also has the rows of `ts`.
    pub(super) fn confirm(&self, epoch: u64, group: &Arc<RowGroup>, ts: u64) {
        if let Some(entry) = lock(&self.state).entry(epoch, group) {
            entry.ts = entry.ts.max(ts);
        }
    }

    pub(super) fn remove_older(&self, epoch: u64, group: &Arc<RowGroup>, ts: u64) {
        let mut state = lock(&self.state);
        if state.entry(epoch, group).is_some_and(|entry| entry.ts < ts) {
            state.remove(epoch, &group.from);
        }
    }

    pub(super) fn insert(&self, epoch: u64, group: RowGroup, ts: u64) {
        if (self.is_memory_short)() {
            return self.clear();
        }
        let mut state = lock(&self.state);
        let Some(table) = state.tables.get(&epoch) else {
            return;
        };
        let before_end = (Unbounded, Excluded(&group.to[..]));
        let earlier = table.entries.range::<[u8], _>(before_end).rev();
        let overlapped = earlier.take_while(|(_, entry)| entry.group.to > group.from);
        let overlapped = Vec::from_iter(overlapped.map(|(from, entry)| (from.clone(), entry.ts)));
        if group.bytes > self.bytes_max || overlapped.iter().any(|(_, own)| *own > ts) {
            return;
        }
        for (from, _) in overlapped {
            state.remove(epoch, &from);
        }
        while state.bytes + group.bytes > self.bytes_max {
            let Some((epoch, from)) = state.victim(&group) else {
                return;
            };
            state.remove(epoch, &from);
        }
        state.bytes += group.bytes;
        let (group, used) = (Arc::new(group), Instant::now());
        let entries = &mut state.tables.entry(epoch).or_default().entries;
        entries.insert(group.from.clone(), Entry { group, ts, used });
    }

    pub(super) fn statistics(&self, epoch: u64) -> Option<(Opaque, Instant)> {
        lock(&self.state).tables.get(&epoch)?.statistics.clone()
    }

    pub(super) fn keep_statistics(&self, epoch: u64, statistics: (Opaque, Instant)) {
        if let Some(table) = lock(&self.state).tables.get_mut(&epoch) {
            table.statistics = Some(statistics);
        }
    }
}

impl Table {
    /// True if an earlier scan has read a part of the range.
    fn note_scan(&mut self, from: &[u8], to: &[u8]) -> bool {
        let now = Instant::now();
        let mut earlier = self.scanned.range_mut::<[u8], _>((Unbounded, Excluded(to)));
        if let Some((_, (end, used))) = earlier.next_back()
            && end[..] >= *from
        {
            let overlaps = end[..] > *from;
            if !overlaps {
                *end = Bytes::copy_from_slice(to);
            }
            *used = now;
            return overlaps;
        }
        if self.scanned.len() >= SCANNED_RANGES_MAX {
            self.scanned.clear();
        }
        let end = Bytes::copy_from_slice(to);
        self.scanned
            .insert(Bytes::copy_from_slice(from), (end, now));
        false
    }
}

impl State {
    /// None if another row group has replaced this one.
    fn entry(&mut self, epoch: u64, group: &Arc<RowGroup>) -> Option<&mut Entry> {
        let entry = self.tables.get_mut(&epoch)?.entries.get_mut(&group.from)?;
        Arc::ptr_eq(&entry.group, group).then_some(entry)
    }

    fn remove(&mut self, epoch: u64, from: &Bytes) {
        let table = self.tables.get_mut(&epoch);
        if let Some(entry) = table.and_then(|table| table.entries.remove(from)) {
            self.bytes -= entry.group.bytes;
        }
    }

    /// The row group that must make room for `new`.
    fn victim(&self, new: &RowGroup) -> Option<(u64, Bytes)> {
        let now = Instant::now();
        let is_idle = |entry: &&Entry| {
            let is_own = entry.group.from.get(..TABLE_BYTES) == new.from.get(..TABLE_BYTES);
            now - entry.used > if is_own { SPARED_BY_OWN_TABLE } else { SPARED }
        };
        let idle = self.tables.iter().flat_map(|(epoch, table)| {
            let entries = table.entries.values().filter(is_idle);
            entries.map(|entry| (entry.used, *epoch, &entry.group.from))
        });
        idle.min().map(|(_, epoch, from)| (epoch, from.clone()))
    }
}
