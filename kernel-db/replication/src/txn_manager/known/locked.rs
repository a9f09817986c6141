//! The cache as a record of a transaction's locks, for taking them again (`explicit/relock.rs`).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::lookups::is_same_row;
use super::{Got, How, Known, Need, View};
use crate::txn::messages::{LockMode, WaitPolicy};
use kernel_base::locks::ADVISORY;
use kernel_base::transaction::RowLock;

impl Known {
    /// True if the statement that is ending has read a row without a lock, or has got a row id at a
    /// leader.
    pub fn has_relied_on_more_than_locks(&self) -> bool {
        matches!(self.view, View::Snapshot(_))
            || !self.points.is_empty()
            || self
                .at_leader
                .is_some_and(|run| run.has_unlocked_reads || run.has_row_ids)
    }

    /// Requests for all row and range locks. None if the transaction has anything that they would not
    /// restore: an advisory lock, row ids, or rows that the cache has evicted.
    pub fn all_locks(&self) -> Option<Vec<Need>> {
        if !self.drawn.is_empty() || self.usage.has_evicted {
            return None;
        }
        let mut keys: BTreeMap<(u32, LockMode), Vec<Bytes>> = BTreeMap::new();
        for ((group, key), held) in &self.held {
            if key.starts_with(ADVISORY) {
                return None;
            }
            keys.entry((*group, held.mode))
                .or_default()
                .push(key.clone());
        }
        let mut needs = Vec::new();
        for ((group, mode), mut keys) in keys {
            keys.sort_unstable();
            let wait = WaitPolicy::Wait;
            needs.push(Need::Lock {
                group,
                keys,
                lock: RowLock { mode, wait },
                checked: false,
            });
        }
        let mut ranges: Vec<_> = self.ranges.iter().collect();
        ranges.retain(|(range, _)| matches!(range.how, How::Newest(Some(_))));
        ranges.sort_by_key(|&(range, _)| (range.group, &range.from, &range.to, range.reverse));
        needs.extend(ranges.into_iter().map(|(range, cached)| Need::Range {
            range: range.clone(),
            limit: cached.limit,
        }));
        Some(needs)
    }

    /// True if a request of `all_locks` has returned the cached rows.
    pub fn is_as_cached(&self, need: &Need, got: &Got) -> bool {
        match (need, got) {
            (Need::Lock { group, keys, .. }, Got::Locked(rows, _)) => {
                keys.iter().zip(rows).all(|(key, row)| {
                    let held = self.held.get(&(*group, key.clone()));
                    (held.zip(row.as_ref()))
                        .is_some_and(|(held, row)| is_same_row(held.value.as_ref(), row.as_ref()))
                })
            }
            (Need::Range { range, .. }, Got::Rows(rows)) => self
                .ranges
                .get(range)
                .is_some_and(|cached| cached.rows == *rows),
            _ => false,
        }
    }
}
