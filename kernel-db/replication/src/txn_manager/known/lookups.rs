//! Reads through the cache: under a lock, of the latest row, and at a snapshot.
//!
//! The cache may hold the [head] of a large row. A read that accepts no head
//! counts that as a miss, and the whole row then takes its place.

use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::read_set::covered;
use super::{How, Known, Need, Range, Snapshot, View, range};
use crate::txn::messages::{LockMode, Span, WaitPolicy};
use crate::txn_manager::Source;
use crate::txn_manager::store::Row;
use kernel_base::error::{Error, Result};
use kernel_base::head;
use kernel_base::transaction::{RowLock, Scan};
use kernel_storage::Reading;

/// True if both are the same row, whole or as its head, or if both are absent.
pub(super) fn is_same_row(left: Option<&Bytes>, right: Option<&Bytes>) -> bool {
    let checksum = |row: &Bytes| head::decode(row).map_or_else(|| xxh3_64(row), |(sum, _)| sum);
    match left.zip(right) {
        Some((left, right)) if head::is_head(left) || head::is_head(right) => {
            checksum(left) == checksum(right)
        }
        _ => left == right,
    }
}

impl Known {
    /// False for a head that the running read does not accept.
    pub(super) fn serves(&self, cached: Option<&Bytes>) -> bool {
        cached.is_none_or(|row| head::serves(row, self.accepts_heads))
    }

    fn point(&self, place: &(u32, Bytes)) -> Option<&Option<Bytes>> {
        let cached = self.points.get(place);
        cached.filter(|row| self.serves(row.as_ref()))
    }

    /// The row of a key that must be locked first.
    pub(super) fn locked(
        &mut self,
        group: u32,
        key: &[u8],
        lock: RowLock,
    ) -> Result<Option<Bytes>> {
        let place = (group, Bytes::copy_from_slice(key));
        loop {
            if self.skips(&place, lock) {
                return Ok(None);
            }
            if let Some(held) = self.held.get(&place).filter(|h| h.mode >= lock.mode)
                && self.serves(held.value.as_ref())
            {
                return Ok(held.value.clone());
            }
            self.miss(vec![Need::Lock {
                group,
                keys: vec![place.1.clone()],
                lock,
                checked: false,
            }])?;
        }
    }

    pub(super) fn latest_row(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>> {
        let place = (group, Bytes::copy_from_slice(key));
        // FOR KEY SHARE does not keep the row from changing.
        if let Some(held) = self.held.get(&place).filter(|h| h.mode >= LockMode::Share) {
            if self.serves(held.value.as_ref()) {
                return Ok(held.value.clone());
            }
            let (mode, wait) = (held.mode, WaitPolicy::Wait);
            return self.locked(group, key, RowLock { mode, wait });
        }
        if let Some(found) = self.point(&place) {
            return Ok(found.clone());
        }
        let key = place.1;
        self.start_over(match self.points.is_empty() {
            true => Need::Point { group, key },
            false => Need::Snapshot,
        })
    }

    /// Ends a run of `View::Latest`, which never happens on a thread.
    pub(super) fn start_over<T>(&mut self, need: Need) -> Result<T> {
        self.miss(vec![need])?;
        Err(Error::internal("a thread reads without a snapshot"))
    }

    /// Lets a thread read its snapshot from the followers on this node that have it.
    pub(super) fn turn_to_followers(&mut self) {
        let (View::Snapshot(at), Some(scans)) = (&mut self.view, &self.scans) else {
            return;
        };
        for (group, source) in Arc::make_mut(&mut at.sources) {
            if matches!(source, Source::Node(_))
                && let Some(state) = scans.local_state(*group)
            {
                *source = Source::Here(state);
            }
        }
    }

    pub(super) fn snapshot_row(
        &mut self,
        group: u32,
        key: &[u8],
        at: &Snapshot,
    ) -> Result<Option<Bytes>> {
        let key = Bytes::copy_from_slice(key);
        if at.validated {
            self.look_at(group, Span::key(key.clone()));
        }
        match at.sources.get(&group) {
            Some(Source::Here(state)) => {
                let found = state.get_as(&key, Reading::at(at.ts, self.accepts_heads))?;
                self.quota.read(1)?;
                Ok(found.map(|row| row.value))
            }
            Some(Source::Node(_)) => {
                let place = (group, key);
                loop {
                    if let Some(found) = self.point(&place) {
                        return Ok(found.clone());
                    }
                    let key = place.1.clone();
                    self.miss(vec![Need::Point { group, key }])?;
                }
            }
            None => Err(not_part(group)),
        }
    }

    /// The known rows of ranges, after asking for those that are not known.
    pub(super) fn ranges(&mut self, ranges: Vec<Range>, limit: usize) -> Result<Vec<Vec<Row>>> {
        loop {
            let known = |r: &&Range| {
                let found = self.ranges.get(*r);
                found.is_none_or(|cached| {
                    cached.limit < limit && cached.rows.len() == cached.limit
                        || !cached.rows.iter().all(|(_, row)| self.serves(Some(row)))
                })
            };
            let mut missing: Vec<Range> = ranges.iter().filter(known).cloned().collect();
            if missing.is_empty() {
                break;
            }
            // Neighbours travel in one request.
            missing.sort_by(|a, b| (a.group, &a.from).cmp(&(b.group, &b.from)));
            let need = |range| Need::Range { range, limit };
            self.miss(missing.into_iter().map(need).collect())?;
        }
        let rows = |r| {
            let found = self.ranges.get(r).map(|cached| cached.rows.as_slice());
            let found = found.unwrap_or_default();
            found[..found.len().min(limit)].to_vec()
        };
        Ok(ranges.iter().map(rows).collect())
    }

    pub(super) fn snapshot_rows(
        &mut self,
        groups: &[u32],
        scan: Scan<'_>,
        at: &Snapshot,
    ) -> Result<Vec<Vec<Row>>> {
        let mut parts = Vec::with_capacity(groups.len());
        let far = |g: &&u32| matches!(at.sources.get(*g), Some(Source::Node(_)));
        let remote: Vec<u32> = groups.iter().filter(far).copied().collect();
        let asked = remote.iter().map(|g| range(*g, scan, How::Snapshot));
        let mut fetched = self.ranges(asked.collect(), scan.limit)?.into_iter();
        for group in groups {
            let rows: Vec<Row> = match at.sources.get(group) {
                None => return Err(not_part(*group)),
                Some(Source::Node(_)) => fetched.next().unwrap_or_default(),
                Some(Source::Here(state)) => {
                    let mut rows = Vec::new();
                    state.scan_as(scan, Reading::at(at.ts, self.accepts_heads), &mut rows)?;
                    self.quota.read(rows.len())?;
                    let rows = rows.into_iter().map(|(key, row)| (key, row.value));
                    rows.collect()
                }
            };
            if at.validated {
                self.look_at(*group, covered(scan, &rows));
            }
            parts.push(rows);
        }
        Ok(parts)
    }
}

fn not_part(group: u32) -> Error {
    Error::internal(format!("group {group} is not part of this read"))
}
