//! What a transaction's store asks for, as the kind of transaction reads it: under locks, or at a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::super::store::{Intent, Row, Rows};
use super::{Held, How, Known, Need, TO_WRITE, View, WRITE, range};
use kernel_base::error::Result;
use kernel_replication::partition::{RowLock, Scan, too_many_locks};
use kernel_replication::txn::messages::{LockMode, WaitPolicy};

impl Rows for Known {
    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>> {
        self.check()?;
        let lock = match (&self.view, intent) {
            (_, Intent::Write) => WRITE,
            (View::Newest(_), Intent::Lock(lock)) => self.reading(lock),
            (View::Newest(mode), Intent::Look) => RowLock {
                mode: *mode,
                wait: WaitPolicy::Wait,
            },
            (View::Snapshot(at), _) => {
                let at = at.clone();
                return self.snapshot_row(group, key, &at);
            }
        };
        self.locked(group, key, lock)
    }

    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>> {
        self.check()?;
        let how = match (&self.view, intent) {
            (_, Intent::Write) => TO_WRITE,
            (View::Newest(mode), Intent::Look) => How::Newest(Some((*mode, false))),
            // Each row is locked when it is found.
            (View::Newest(_), Intent::Lock(lock)) if lock.wait == WaitPolicy::SkipLocked => {
                How::Newest(None)
            }
            (View::Newest(_), Intent::Lock(lock)) => {
                let mode = self.reading(lock).mode;
                How::Newest(Some((mode, lock.wait == WaitPolicy::NoWait)))
            }
            (View::Snapshot(at), _) => {
                let at = at.clone();
                return self.snapshot_rows(groups, scan, &at);
            }
        };
        if how == How::Newest(None) && self.outdated {
            self.forget_outdated();
        }
        let asked = groups.iter().map(|g| range(*g, scan, how));
        self.ranges(asked.collect(), scan.limit)
    }

    fn expect(&mut self, keys: &[(u32, Bytes)]) -> Result<()> {
        self.check()?;
        let enough = |h: &&Held| h.mode == LockMode::Update;
        let mut missing: BTreeMap<u32, BTreeSet<Bytes>> = BTreeMap::new();
        for place in keys {
            if self.held.get(place).filter(enough).is_none() {
                let keys = missing.entry(place.0).or_default();
                keys.insert(place.1.clone());
                if keys.len() > self.limits.locks {
                    return Err(too_many_locks(self.limits.locks));
                }
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let need = |(group, keys): (u32, BTreeSet<Bytes>)| Need::Lock {
            group,
            keys: keys.into_iter().collect(),
            lock: WRITE,
            checked: false,
        };
        self.miss(missing.into_iter().map(need).collect())
    }

    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()> {
        self.check()?;
        let limit = ranges.first().map_or(0, |(_, scan)| scan.limit);
        let asked = ranges.iter().map(|(g, scan)| range(*g, *scan, TO_WRITE));
        self.ranges(asked.collect(), limit).map(drop)
    }

    fn are_of_one_moment(&self) -> bool {
        matches!(&self.view, View::Snapshot(at) if at.first_updater_wins)
    }

    fn lock(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>> {
        self.check()?;
        let lock = self.reading(lock);
        let checked = matches!(self.view, View::Snapshot(_));
        let strict = self.are_of_one_moment();
        loop {
            let mut missing: BTreeMap<u32, Vec<Bytes>> = BTreeMap::new();
            for place in keys {
                let enough = |h: &&Held| h.mode >= lock.mode && (h.checked || !strict);
                let held = self.held.get(place).filter(enough).is_some();
                if !held && !self.skips(place, lock) {
                    missing.entry(place.0).or_default().push(place.1.clone());
                }
            }
            if missing.is_empty() {
                break;
            }
            let need = |(group, keys)| Need::Lock {
                group,
                keys,
                lock,
                checked,
            };
            self.miss(missing.into_iter().map(need).collect())?;
        }
        Ok(keys.iter().map(|key| !self.skips(key, lock)).collect())
    }

    fn draw(&mut self, group: u32, key: &[u8]) -> Result<u64> {
        self.check()?;
        let place = (group, Bytes::copy_from_slice(key));
        loop {
            let drawn = self.drawn.entry(place.clone()).or_default();
            if let Some(number) = drawn.take() {
                return Ok(number);
            }
            let (count, key) = (drawn.more(), place.1.clone());
            self.miss(vec![Need::Numbers { group, key, count }])?;
        }
    }
}
