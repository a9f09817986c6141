//! The changed keys of one table in one replica.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::groups::{Place, RowGroups};
use super::lock;
use kernel_base::column_cache::{Found, Opaque, RowGroup, TableCache, TableVersion};

/// The bound of the keys that await a reader, and of those that readers have sorted.
const KEY_BYTES_MAX: usize = if cfg!(test) { 4 << 10 } else { 2 << 20 };
/// The memory of a noted key beside its bytes.
const KEY_OVERHEAD: usize = 64;
/// A row group is read again as a whole if more than one of so many rows has changed.
const CHANGED_SHARE: usize = 8;
/// Partitions on other nodes may change unnoticed, so statistics also expire.
const STATISTICS_LIFE: Duration = Duration::from_secs(600);

pub(super) struct Watch {
    groups: Arc<RowGroups>,
    /// Names the watch in `groups`.
    epoch: u64,
    changes: AtomicU64,
    /// Apply only appends here, so that it never waits for a reader's work.
    unsorted: Mutex<Unsorted>,
    sorted: Mutex<Sorted>,
}

#[derive(Default)]
struct Unsorted {
    keys: Vec<(Bytes, u64)>,
    bytes: usize,
}

struct Sorted {
    /// The timestamp of each key's last change.
    keys: BTreeMap<Bytes, u64>,
    bytes: usize,
    /// Every change after this timestamp is in `keys` or still unsorted.
    complete_after: u64,
}

impl Watch {
    pub fn new(groups: Arc<RowGroups>, since: u64) -> Self {
        Self {
            epoch: groups.begin(),
            groups,
            changes: AtomicU64::new(0),
            unsorted: Mutex::default(),
            sorted: Mutex::new(Sorted {
                keys: BTreeMap::new(),
                bytes: 0,
                complete_after: since,
            }),
        }
    }

    /// Returns false if the watch must end, because too many keys await a reader.
    pub fn note(&self, key: &[u8], ts: u64) -> bool {
        self.changes.fetch_add(1, Ordering::Relaxed);
        let mut unsorted = lock(&self.unsorted);
        // A copy, because the key may be a slice of a whole log entry.
        unsorted.keys.push((Bytes::copy_from_slice(key), ts));
        unsorted.bytes += key.len() + KEY_OVERHEAD;
        unsorted.bytes <= KEY_BYTES_MAX
    }

    pub fn end(&self) {
        self.groups.end(self.epoch);
    }

    pub fn cached_rows(&self) -> u64 {
        self.groups.rows(self.epoch)
    }

    /// The keys of the group that have changed after `ts`. None if they are unknown or too many.
    fn changed(&self, group: &RowGroup, ts: u64) -> Option<Vec<Bytes>> {
        let mut sorted = lock(&self.sorted);
        let unsorted = std::mem::take(&mut *lock(&self.unsorted));
        sorted.add(unsorted.keys);
        let bounds = (Included(&group.from[..]), Excluded(&group.to[..]));
        let keys = sorted.keys.range::<[u8], _>(bounds);
        let most = group.rows.div_ceil(CHANGED_SHARE);
        let keys = keys.filter(|(_, changed)| **changed > ts).take(most + 1);
        let keys: Vec<Bytes> = keys.map(|(key, _)| key.clone()).collect();
        (ts >= sorted.complete_after && keys.len() <= most).then_some(keys)
    }
}

impl Sorted {
    /// Forgets the older half of the keys when they are too many.
    fn add(&mut self, keys: Vec<(Bytes, u64)>) {
        for (key, ts) in keys {
            let last = self.keys.entry(key).or_insert_with_key(|key| {
                self.bytes += key.len() + KEY_OVERHEAD;
                ts
            });
            *last = ts.max(*last);
        }
        while self.bytes > KEY_BYTES_MAX {
            let mut stamps: Vec<u64> = self.keys.values().copied().collect();
            let middle = stamps.len() / 2;
            let median = *stamps.select_nth_unstable(middle).1;
            self.keys.retain(|_, ts| *ts > median);
            self.bytes = self.keys.keys().map(|key| key.len() + KEY_OVERHEAD).sum();
            self.complete_after = self.complete_after.max(median);
        }
    }
}

/// A watch and a snapshot.
pub(super) struct Reader {
    pub watch: Arc<Watch>,
    pub ts: u64,
}

impl TableCache for Reader {
    fn find(&self, key: &[u8]) -> Found {
        let (groups, epoch) = (&self.watch.groups, self.watch.epoch);
        let (group, ts) = match groups.find(epoch, key) {
            Place::In(group, ts) => (group, ts),
            Place::Before(to) => return Found::Gap { to },
        };
        let Some(changed) = self.watch.changed(&group, ts.min(self.ts)) else {
            groups.remove_older(epoch, &group, self.ts);
            let to = Some(group.to.clone());
            return Found::Gap { to };
        };
        if changed.is_empty() {
            // The group then outlives the keys that the watch forgets.
            groups.confirm(epoch, &group, self.ts);
        }
        Found::Group { group, changed }
    }

    fn admits(&self, from: &[u8], to: &[u8]) -> bool {
        self.watch.groups.admits(self.watch.epoch, from, to)
    }

    fn keep(&self, group: RowGroup) {
        if self.ts >= lock(&self.watch.sorted).complete_after {
            self.watch.groups.insert(self.watch.epoch, group, self.ts);
        }
    }

    fn version(&self) -> TableVersion {
        TableVersion {
            epoch: self.watch.epoch,
            changes: self.watch.changes.load(Ordering::Relaxed),
        }
    }

    fn statistics(&self) -> Option<Opaque> {
        let (statistics, made) = self.watch.groups.statistics(self.watch.epoch)?;
        (made.elapsed() < STATISTICS_LIFE).then_some(statistics)
    }

    /// A snapshot from before the watch may show rows that a purge has erased since.
    fn keep_statistics(&self, statistics: Opaque) {
        if self.ts >= lock(&self.watch.sorted).complete_after {
            let dated = (statistics, Instant::now());
            self.watch.groups.keep_statistics(self.watch.epoch, dated);
        }
    }
}
