//! Bounds the read cache of a large transaction.
//!
//! The cache may forget any row, because the leader keeps the lock and would return the same row
//! again. It retains the rows of the newest locks, which the running batch is about to use. Of a
//! large row it may retain only the head.

use std::mem::take;

use super::{How, Known, rows_bytes};
use crate::txn::messages::user_table_of;
use crate::txn_manager::dropping::{INLINE_ENTRIES_MAX, drop_on_thread};
use kernel_base::{head, meter};

/// Bytes fetched after which rows are evicted at once. The statement's share of memory chooses
/// between these bounds.
const FETCHED_BYTES_MIN: usize = 8 << 20;
const FETCHED_BYTES_MAX: usize = 64 << 20;
/// Between two batches of keys, rows are evicted after this part of those bytes.
const EARLY_DIVISOR: usize = 4;
/// A batch of writes announces its rows, keys and unique values in up to so many fetches.
const FETCHES_OF_BATCH: usize = 8;

/// What a cached lock may take of those bytes, with the free room of a growing hash table.
const BYTES_PER_LOCK: usize = 1024;

fn fetched_bytes_max() -> usize {
    let share = usize::try_from(meter::spill_bytes()).unwrap_or(usize::MAX);
    share.clamp(FETCHED_BYTES_MIN, FETCHED_BYTES_MAX)
}

/// How far the cache has grown.
#[derive(Default)]
pub struct Usage {
    /// The locks that were granted. A cached row has the number of its lock.
    pub locks: usize,
    /// `locks` when the running statement got its snapshot.
    pub locks_at_snapshot: usize,
    /// `locks` at the last eviction.
    locks_before: usize,
    /// `locks` before each of a thread's last fetches, oldest first.
    locks_before_fetches: [usize; FETCHES_OF_BATCH],
    /// Bytes that were added to the cache since the last eviction.
    pub fetched_bytes: usize,
    /// Spans that were added to the read set since it was last coarsened.
    pub new_spans: usize,
    /// The cache has lost rows that were read under a lock.
    pub has_evicted: bool,
}

impl Usage {
    /// Returns the number of a lock that a leader has granted.
    pub fn count_lock(&mut self) -> usize {
        self.locks += 1;
        self.locks
    }

    pub fn note_fetch(&mut self) {
        self.locks_before_fetches.rotate_left(1);
        self.locks_before_fetches[FETCHES_OF_BATCH - 1] = self.locks;
    }
}

impl Known {
    /// The locks that the transaction may add before the cache forgets any.
    pub fn room_for_locks(&self) -> usize {
        (self.limits.locks / 2).saturating_sub(self.usage.locks)
    }

    /// Bounds the cache of a thread. A run on the event loop starts over, and needs all its rows.
    pub(super) fn limit_cache(&mut self) {
        if self.ask.is_some() {
            self.evict(1);
        }
    }

    pub(super) fn limit_cache_before_batch(&mut self) {
        if self.ask.is_some() {
            self.evict(EARLY_DIVISOR);
        }
    }

    pub(super) fn limit_cache_between_statements(&mut self) {
        self.evict(EARLY_DIVISOR);
    }

    #[inline]
    fn evict(&mut self, divisor: usize) {
        if self.usage.fetched_bytes > FETCHED_BYTES_MIN / divisor {
            let bytes_max = fetched_bytes_max();
            if self.usage.fetched_bytes > bytes_max / divisor {
                self.drop_large_rows();
                if self.kept > bytes_max {
                    self.drop_old_rows();
                }
            }
        }
        let added = self.usage.locks - self.usage.locks_before;
        let outgrows = |bytes: usize| added > bytes / BYTES_PER_LOCK;
        if added > self.limits.locks / 2
            || (outgrows(FETCHED_BYTES_MIN) && outgrows(fetched_bytes_max()))
        {
            self.drop_old_rows();
        }
    }

    fn drop_large_rows(&mut self) {
        self.usage.fetched_bytes = 0;
        self.usage.has_evicted = true;
        let mut freed: usize = self
            .held
            .values_mut()
            .map(|held| held.keep_only_head())
            .sum();
        self.ranges.retain(|range, cached| match range.how {
            How::Snapshot => false,
            // SKIP LOCKED compares the rows that it locks with these.
            How::Newest(None) => true,
            How::Newest(Some(_)) => {
                let bytes = rows_bytes(&cached.rows);
                let is_large = bytes >= head::LARGE_BYTES_MIN;
                freed += if is_large { bytes } else { 0 };
                !is_large
            }
        });
        self.points.clear();
        self.kept = self.kept.saturating_sub(freed);
    }

    fn drop_old_rows(&mut self) {
        self.usage.locks_before = self.usage.locks;
        self.usage.has_evicted = true;
        // A rollback to a savepoint could not tell any more which rows it must validate.
        self.grants.pin();
        let mut last_old = self.usage.locks.saturating_sub(self.limits.locks / 8);
        if self.ask.is_some() {
            let most = 2 * fetched_bytes_max() / BYTES_PER_LOCK;
            last_old = last_old
                .min(self.usage.locks_before_fetches[0])
                .max(self.usage.locks.saturating_sub(most));
        }
        let mut freed = 0;
        self.held.retain(|(_, key), held| {
            let is_old = held.number <= last_old && user_table_of(key).is_some();
            freed += if is_old { held.bytes(key) } else { 0 };
            !is_old
        });
        self.ranges.retain(|range, cached| {
            let is_old = matches!(range.how, How::Newest(Some(_))) && cached.number <= last_old;
            freed += if is_old { rows_bytes(&cached.rows) } else { 0 };
            !is_old
        });
        self.kept = self.kept.saturating_sub(freed);
    }
}

impl Drop for Known {
    fn drop(&mut self) {
        let rows: usize = self.ranges.values().map(|range| 1 + range.rows.len()).sum();
        let spans: usize = self.spans.values().map(|spans| spans.len()).sum();
        if self.held.len() + self.points.len() + rows + spans > INLINE_ENTRIES_MAX {
            drop_on_thread((
                take(&mut self.held),
                take(&mut self.points),
                take(&mut self.ranges),
                take(&mut self.spans),
                take(&mut self.grants),
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::Held;
    use super::*;
    use crate::txn::messages::LockMode;
    use crate::txn_manager::Limits;
    use crate::txn_manager::dropping::frees_inline;

    #[test]
    fn another_thread_frees_many_cached_rows() {
        for (rows, is_inline) in [(100usize, true), (10_000, false)] {
            let cache_and_drop = |value: Bytes| {
                let mut known = Known::new(Limits {
                    rows: u64::MAX,
                    bytes: u64::MAX,
                    locks: 100_000,
                });
                for number in 0..rows {
                    let held = Held {
                        mode: LockMode::Update,
                        checked: true,
                        value: Some(value.clone()),
                        number,
                    };
                    known.held.insert((1, number.to_string().into()), held);
                }
                drop(value);
            };
            assert_eq!(frees_inline(cache_and_drop), is_inline, "{rows} rows");
        }
    }
}
