//! What a transaction's store asks for, as the kind of transaction reads it: under locks, or at a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::base::is_of_branch;
use super::sequences::{Replayed, Sequences};
use super::{Held, How, Known, Need, Snapshot, View, range};
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::{CounterOp, LockMode, Span, WaitPolicy};
use crate::txn_manager::Source;
use crate::txn_manager::counters::CounterRequest;
use crate::txn_manager::store::{Intent, Row, Rows};
use kernel_base::branch::Branch;
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::{Pushdown, Request, Slices};
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{RowLock, Scan};

/// The lock on a key that is about to be written. It leaves FOR KEY SHARE alone: a statement that
/// goes on to delete the row or change its key asks for more.
pub(super) const WRITE: LockMode = LockMode::NoKeyUpdate;

/// From so many keys on, a batch of locks belongs to a bulk change.
const BULK_KEYS_MIN: usize = 1024;
/// Each lookup in another node's snapshot is a request, so a batch of so many prefers followers.
const FOLLOWER_KEYS_MIN: usize = 64;

impl Known {
    fn yields(&self) -> bool {
        matches!(self.view, View::Newest { yields: true, .. })
    }

    /// A lock that is taken before the statement knows whether it wants the row.
    fn read_lock(&self, mode: LockMode) -> RowLock {
        let wait = match self.yields() {
            true => WaitPolicy::Yield,
            false => WaitPolicy::Wait,
        };
        self.reading(RowLock { mode, wait })
    }

    pub(super) fn range_lock(&self, mode: LockMode) -> How {
        How::Newest(Some((self.read_lock(mode).mode, self.yields())))
    }

    /// Runs one step on a sequence, or replays it.
    fn on_sequence<T>(&mut self, step: impl Fn(&mut Sequences) -> Replayed<T>) -> Result<T> {
        self.check()?;
        loop {
            match step(&mut self.sequences) {
                Ok(result) => return Ok(result),
                Err(request) => self.miss(vec![Need::Counter(request)])?,
            }
        }
    }

    /// Locks those of `keys` for which `lacks` holds.
    fn lock_missing(
        &mut self,
        keys: &[(u32, Bytes)],
        lock: RowLock,
        checked: bool,
        lacks: impl Fn(Option<&Held>) -> bool,
    ) -> Result<()> {
        loop {
            let mut missing: BTreeMap<u32, Vec<Bytes>> = BTreeMap::new();
            for place in keys {
                if lacks(self.held.get(place)) && !self.skips(place, lock) {
                    missing.entry(place.0).or_default().push(place.1.clone());
                }
            }
            if missing.is_empty() {
                return Ok(());
            }
            let need = |(group, keys)| Need::Lock {
                group,
                keys,
                lock,
                checked,
            };
            self.miss(missing.into_iter().map(need).collect())?;
        }
    }
}

fn skips_locked(intent: Intent) -> bool {
    matches!(intent, Intent::Lock(lock) if lock.wait == WaitPolicy::SkipLocked)
}

/// An implicit transaction does not validate the search of SKIP LOCKED, which is inconsistent on
/// purpose. Otherwise all workers of a queue would conflict.
fn snapshot_for(at: &Snapshot, intent: Intent) -> Snapshot {
    Snapshot {
        validated: at.validated && (at.first_updater_wins || !skips_locked(intent)),
        ..at.clone()
    }
}

impl Rows for Known {
    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>> {
        if let Some(at) = self.snapshot_for_guesses(intent) {
            return self.read_or_guess(|known| known.snapshot_row(group, key, &at));
        }
        self.check()?;
        let lock = match (&self.view, intent) {
            (_, Intent::Write) => self.read_lock(WRITE),
            (_, Intent::Reference) => self.read_lock(LockMode::KeyShare),
            (View::Newest { .. }, Intent::Lock(lock)) if skips_locked(intent) => self.reading(lock),
            (View::Newest { .. }, Intent::Lock(lock)) => self.read_lock(lock.mode),
            (View::Newest { mode, .. }, Intent::Look) => self.read_lock(*mode),
            (View::Latest, _) => return self.latest_row(group, key),
            (View::Snapshot(at), _) => {
                let at = snapshot_for(at, intent);
                return self.snapshot_row(group, key, &at);
            }
        };
        self.locked(group, key, lock)
    }

    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>> {
        if let Some(at) = self.snapshot_for_guesses(intent) {
            return self.read_or_guess(|known| known.snapshot_rows(groups, scan, &at));
        }
        self.check()?;
        let how = match (&self.view, intent) {
            (_, Intent::Write | Intent::Reference) => self.range_lock(LockMode::Update),
            (View::Newest { mode, .. }, Intent::Look) => self.range_lock(*mode),
            // Each row is locked when it is found.
            (View::Newest { .. }, _) if skips_locked(intent) => How::Newest(None),
            (View::Newest { .. }, Intent::Lock(lock)) => self.range_lock(lock.mode),
            (View::Latest, _) => return self.start_over(Need::Snapshot),
            (View::Snapshot(at), _) => {
                let at = snapshot_for(at, intent);
                return self.snapshot_rows(groups, scan, &at);
            }
        };
        if how == How::Newest(None) && self.outdated {
            self.forget_outdated();
        }
        let asked = groups.iter().map(|g| range(*g, scan, how));
        let parts = self.ranges(asked.collect(), scan.limit)?;
        if matches!(intent, Intent::Look | Intent::Lock(_)) && !self.avoids_waits {
            // The merge uses about as many rows as the longest part has.
            self.locked_scan_rows += parts.iter().map(Vec::len).max().unwrap_or(0);
            if self
                .locked_scan_rows_max
                .is_some_and(|max| self.locked_scan_rows > max)
            {
                return self.start_over(Need::Snapshot);
            }
        }
        Ok(parts)
    }

    fn guesses(&self) -> usize {
        self.guesses
    }

    fn prefetch(
        &mut self,
        keys: &[(u32, Bytes)],
        ranges: &[(u32, Scan<'_>)],
        intent: Intent,
    ) -> Result<()> {
        if self.guesses > 0 {
            // The run goes on, and the reads themselves list what they need.
            return Ok(());
        }
        self.check()?;
        if keys.len() >= FOLLOWER_KEYS_MIN {
            self.turn_to_followers();
        }
        let limit = ranges.first().map_or(0, |(_, scan)| scan.limit);
        let mode = match (&self.view, intent) {
            (_, Intent::Reference) => LockMode::KeyShare,
            (View::Newest { .. }, Intent::Lock(lock)) => lock.mode,
            (View::Newest { mode, .. }, _) => *mode,
            // The second row that is read brings a snapshot, and the statement starts over.
            (View::Latest, _) => return Ok(()),
            (View::Snapshot(at), _) => {
                let is_far = |group: &u32| matches!(at.sources.get(group), Some(Source::Node(_)));
                let far = ranges.iter().filter(|(group, _)| is_far(group));
                let far = far
                    .map(|(group, scan)| range(*group, *scan, How::Snapshot))
                    .collect();
                let missing = keys
                    .iter()
                    .filter(|key| is_far(&key.0) && !self.points.contains_key(key));
                let needs: Vec<_> = missing
                    .cloned()
                    .map(|(group, key)| Need::Point { group, key })
                    .collect();
                if !needs.is_empty() {
                    self.miss(needs)?;
                }
                return self.ranges(far, limit).map(drop);
            }
        };
        self.limit_cache_before_batch();
        let (lock, how) = (self.read_lock(mode), self.range_lock(mode));
        self.lock_missing(keys, lock, false, |held| {
            !held.is_some_and(|held| held.is_fetched_under(lock.mode))
        })?;
        let asked = ranges.iter().map(|(group, scan)| range(*group, *scan, how));
        self.ranges(asked.collect(), limit).map(drop)
    }

    fn expect(&mut self, keys: &[(u32, Bytes)]) -> Result<()> {
        self.check()?;
        self.limit_cache_before_batch();
        let enough = |h: &&Held| h.is_fetched_under(WRITE);
        let mut missing: BTreeMap<u32, BTreeSet<Bytes>> = BTreeMap::new();
        for place in keys {
            if self.held.get(place).filter(enough).is_none() {
                let keys = missing.entry(place.0).or_default();
                keys.insert(place.1.clone());
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let lock = self.read_lock(WRITE);
        let need = |(group, keys): (u32, BTreeSet<Bytes>)| Need::Lock {
            group,
            keys: keys.into_iter().collect(),
            lock,
            checked: false,
        };
        self.miss(missing.into_iter().map(need).collect())
    }

    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()> {
        self.check()?;
        let limit = ranges.first().map_or(0, |(_, scan)| scan.limit);
        let how = self.range_lock(LockMode::Update);
        let asked = ranges.iter().map(|(group, scan)| range(*group, *scan, how));
        self.ranges(asked.collect(), limit).map(drop)
    }

    fn send_chunks(&mut self, chunks: Vec<EncodedChunk>) -> Result<()> {
        // The event loop frees them.
        kernel_base::meter::hand_over(chunks.iter().map(|chunk| chunk.bytes.len()).sum());
        self.miss(vec![Need::SendChunks(chunks)])
    }

    fn base(&mut self, branch: Branch, group: u32, scan: Scan<'_>) -> Result<Vec<Row>> {
        self.check()?;
        self.base_rows(branch, group, scan)
    }

    fn accept_heads(&mut self, accepts: bool) {
        self.accepts_heads = accepts;
    }

    fn may_block(&self) -> bool {
        self.ask.is_some()
    }

    fn reads_snapshot_of(&self, _table: u32) -> bool {
        self.pushes_down && !matches!(self.view, View::Newest { .. })
    }

    fn scans(&mut self) -> Option<&mut dyn Pushdown> {
        Some(self.scans.as_deref_mut()?)
    }

    fn push_down(
        &mut self,
        groups: &[u32],
        request: Request,
        read: Span,
    ) -> Result<Vec<Box<dyn Slices>>> {
        self.check()?;
        if matches!(&self.view, View::Snapshot(at) if at.validated) {
            // The partitions do not report how far they have read, so the whole range counts.
            for group in groups {
                // In a branch, `read` is the range of the delta, whose rows the fragment cannot read.
                if read.from == request.from {
                    self.look_through(*group, read.clone(), &request.fragment);
                } else {
                    self.look_at(*group, read.clone());
                }
            }
        }
        let missing = || Error::internal("a scan was pushed down without a snapshot");
        self.scans.as_mut().ok_or_else(missing)?.start(request)
    }

    fn locks_all_reads(&self) -> bool {
        matches!(self.view, View::Newest { .. })
    }

    fn are_of_one_moment(&self) -> bool {
        matches!(&self.view, View::Snapshot(at) if at.first_updater_wins)
    }

    fn has_read(&self, group: u32, key: &[u8]) -> bool {
        let mut spans = self.spans.get(&group).into_iter().flatten();
        spans.any(|span| span.contains(key))
    }

    fn lock(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>> {
        self.check()?;
        self.avoids_waits |= lock.wait != WaitPolicy::Wait;
        let lock = match lock.wait {
            WaitPolicy::Wait if self.yields() => self.read_lock(lock.mode),
            _ => self.reading(lock),
        };
        self.limit_cache_before_batch();
        let checked = matches!(self.view, View::Snapshot(_));
        let is_bulk = keys.len() >= BULK_KEYS_MIN
            && self.is_validated()
            && lock.wait == WaitPolicy::Wait
            && lock.mode >= LockMode::Share;
        let strict = is_bulk || self.are_of_one_moment();
        // Another transaction may have changed a row between the snapshot and a later lock.
        let locks_at_snapshot = self.usage.locks_at_snapshot;
        let is_current = |held: &Held| !checked || (!strict && held.number <= locks_at_snapshot);
        let enough = |held: &Held| held.mode >= lock.mode && (held.checked || is_current(held));
        self.lock_missing(keys, lock, checked, |held| !held.is_some_and(enough))?;
        if is_bulk {
            // Otherwise the read set would grow until it is replaced by a range over other rows.
            for (group, key) in keys {
                self.forget_read(*group, &Span::key(key.clone()));
            }
        }
        Ok(keys.iter().map(|key| !self.skips(key, lock)).collect())
    }

    fn strengthen(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>> {
        self.check()?;
        // Nobody else can have locked a row that this transaction has inserted.
        let has_base = is_of_branch(keys);
        let weak = |held: &Held| held.mode < lock.mode && (has_base || held.value.is_some());
        let may_be_evicted = self.usage.has_evicted;
        self.lock_missing(keys, lock, false, |held| held.map_or(may_be_evicted, weak))?;
        Ok(keys.iter().map(|key| !self.skips(key, lock)).collect())
    }

    fn next_value(&mut self, group: u32, key: &[u8], series: Series) -> Result<Option<i64>> {
        let place = (group, Bytes::copy_from_slice(key));
        self.on_sequence(|log| log.next(&place, series))
    }

    fn set_position(&mut self, group: u32, key: &[u8], position: Position) -> Result<()> {
        let place = (group, Bytes::copy_from_slice(key));
        self.on_sequence(|log| log.set(&place, position))
    }

    fn counter_row(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>> {
        let place = (group, Bytes::copy_from_slice(key));
        self.on_sequence(|log| log.read(&place))
    }

    fn draw(&mut self, group: u32, key: &[u8]) -> Result<u64> {
        self.check()?;
        let place = (group, Bytes::copy_from_slice(key));
        loop {
            let drawn = self.drawn.entry(place.clone()).or_default();
            if let Some(number) = drawn.take() {
                return Ok(number);
            }
            let request = CounterRequest {
                group,
                key: place.1.clone(),
                unused: None,
                op: Some(CounterOp::RowIds(drawn.more())),
            };
            self.miss(vec![Need::Counter(request)])?;
        }
    }
}
