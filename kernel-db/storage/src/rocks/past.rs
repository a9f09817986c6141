//! Reads of the state store as of a time: current rows that were there already, and versions that stopped being current since.
//!
//! The lock of the recent changes is held for short pieces only: the thread that applies waits for it, and behind that one
//! whoever reads on the event loop. So changes come in between. What holds: current rows are read
//! first and the history last, so a version that ends meanwhile is found in one of them at least.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;

use super::RocksState;
use super::keys::be_u64;
use super::reference::value_len;
use super::rows::read_row;
use super::runs::{self, Stored};
use super::walk::{Page, Walk};
use crate::gaps::successor;
use crate::recent::Past;
use crate::state::{Ended, KEYS_END, Versioned, cursor_key};
use kernel_base::branch::table_of;
use kernel_base::error::{Error, Restart, Result};

/// Rows too new that are looked at under one lock of the recent changes.
const LOCK_ROWS: usize = 256;
/// The pieces of the recent history that a bounded search visits. It may have to sort each.
const NEAR_PIECES: usize = 2;
/// The versions and later rows that a brief scan may pass.
const BRIEF_VERSIONS: usize = 8192;

type Rows = Vec<(Bytes, Versioned)>;

/// Rows of a range as they were at `ts`, the first `limit` of them: more are not kept.
pub(crate) struct AsOf<'r> {
    pub(super) from: &'r [u8],
    pub(super) to: &'r [u8],
    pub(super) ts: u64,
    pub(super) reverse: bool,
    limit: usize,
    /// Also takes the first later version of a key that had no row at `ts`.
    takes_later: bool,
    /// Those that are current still, in the direction of the read.
    current: Rows,
    /// Others, with their ends; some may be among `current` too.
    past: BTreeMap<Bytes, (u64, Versioned)>,
    /// Only rows up to this one can be among the first.
    edge: Option<Bytes>,
    /// When past versions of this size were added, `limit` shrinks to their number.
    bytes_left: usize,
    /// The read gives up when this is 0.
    versions_left: usize,
}

impl<'r> AsOf<'r> {
    /// `limit` is not 0.
    pub(crate) fn new(from: &'r [u8], to: &'r [u8], ts: u64, reverse: bool, limit: usize) -> Self {
        Self {
            from,
            to,
            ts,
            reverse,
            limit,
            takes_later: false,
            current: Vec::new(),
            past: BTreeMap::new(),
            edge: None,
            bytes_left: usize::MAX,
            versions_left: usize::MAX,
        }
    }

    /// Keeps fewer past versions than the limit if they exceed `bytes`.
    pub(super) fn within(self, bytes: usize) -> Self {
        Self {
            bytes_left: bytes,
            ..self
        }
    }

    /// True if a version of `key` could change the result.
    pub(super) fn takes(&self, key: &[u8]) -> bool {
        // The edge has the version of the time. A later one may yet give way to that.
        let is_within = |edge: &Bytes| match key.cmp(edge) {
            std::cmp::Ordering::Equal => self.takes_later,
            order => order.is_gt() == self.reverse,
        };
        key >= self.from && key < self.to && self.edge.as_ref().is_none_or(is_within)
    }

    /// For a reverse read: true if it takes some key below `bound`.
    pub(super) fn wants_up_to(&self, bound: &[u8]) -> bool {
        bound > self.from && self.edge.as_ref().is_none_or(|edge| bound > &edge[..])
    }

    /// True if no further version can change the result, as after a point read has found its row.
    pub(super) fn is_complete(&self) -> bool {
        !self.reverse && !self.takes(self.from)
    }

    /// Counts a version that the read has visited.
    fn pass(&mut self) -> Result<()> {
        let too_long = || Error::restart(Restart::TooLong, "the read passes many later versions");
        self.versions_left = self.versions_left.checked_sub(1).ok_or_else(too_long)?;
        Ok(())
    }

    fn wants(&self, key: &[u8], start: u64, end: u64) -> bool {
        end > self.ts && (start <= self.ts || self.takes_later) && self.takes(key)
    }

    pub(super) fn offer_stored(&mut self, version: Stored<'_>) -> Result<()> {
        if self.wants(version.key, be_u64(version.row, 0)?, version.end) {
            self.insert(version.decode()?);
        }
        self.pass()
    }

    fn offer(&mut self, past: &Past) {
        if self.wants(&past.key, past.row.ts, past.end) {
            self.insert(past.clone());
        }
    }

    fn insert(&mut self, Past { end, key, row }: Past) {
        match self.past.entry(key) {
            Entry::Occupied(mut known) if end < known.get().0 => drop(known.insert((end, row))),
            Entry::Occupied(_) => {}
            Entry::Vacant(place) => {
                self.bytes_left = self.bytes_left.saturating_sub(value_len(&row.value));
                place.insert((end, row));
            }
        }
        if self.bytes_left == 0 {
            self.limit = self.limit.min(self.past.len());
        }
        if self.past.len() > self.limit {
            match self.reverse {
                true => self.past.pop_first(),
                false => self.past.pop_last(),
            };
        }
        if self.past.len() == self.limit {
            let last = match self.reverse {
                true => self.past.first_key_value(),
                false => self.past.last_key_value(),
            };
            self.edge = last.map(|(key, _)| key.clone());
        }
    }

    /// The first rows, in the direction of the read.
    fn finish(self) -> Rows {
        if self.past.is_empty() {
            return self.current;
        }
        let past = self.past.into_iter().map(|(key, (_, row))| (key, row));
        let rows = BTreeMap::from_iter(past.chain(self.current)).into_iter();
        match self.reverse {
            true => rows.rev().take(self.limit).collect(),
            false => rows.take(self.limit).collect(),
        }
    }
}

impl RocksState {
    /// See `StateSnapshot::scan_at`. The rows still have references.
    pub(super) fn read_past(
        &self,
        (from, to): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
        (ts, is_brief): (u64, bool),
    ) -> Result<Rows> {
        self.check_history(ts)?;
        let (mut from, mut to, mut found) = (from.to_vec(), to.to_vec(), Rows::new());
        while from < to && found.len() < limit {
            let wanted = limit - found.len();
            let mut as_of = AsOf::new(&from, &to, ts, reverse, wanted);
            if is_brief {
                as_of.versions_left = BRIEF_VERSIONS;
            }
            self.add_current(&mut as_of)?;
            self.add_history(&mut as_of)?;
            let mut rows = as_of.finish();
            // The part of the range that these rows are all of, and then the rest.
            let last = rows.last().filter(|_| rows.len() == wanted);
            let (start, end) = match last.map(|(key, _)| key) {
                Some(key) if reverse => (key.to_vec(), std::mem::replace(&mut to, key.to_vec())),
                Some(key) => (std::mem::replace(&mut from, successor(key)), successor(key)),
                None => (std::mem::replace(&mut from, to.clone()), to.clone()),
            };
            let amendments = self.amendments(ts, &start, &end)?;
            if !amendments.is_empty() {
                rows.retain(|(key, _)| !amendments.contains_key(key));
                let row =
                    |(key, value): (_, Option<_>)| Some((key, Versioned { ts, value: value? }));
                rows.extend(amendments.into_iter().filter_map(row));
                rows.sort_by(|a, b| {
                    if reverse {
                        b.0.cmp(&a.0)
                    } else {
                        a.0.cmp(&b.0)
                    }
                });
            }
            found.append(&mut rows);
        }
        found.truncate(limit);
        Ok(found)
    }

    /// See `StateSnapshot::get_near`. The row still has its reference.
    pub(super) fn near_row(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        if self.may_be_amended(ts) {
            return Ok(None);
        }
        let recent = self.read_recent().get(key);
        let current = recent.map_or_else(|| read_row(&self.db, key), Ok)?;
        let row = match current.filter(|row| row.ts <= ts) {
            None if !self.has_no_history(key, ts) => self.near_version(key, ts)?,
            unchanged => unchanged,
        };
        self.check_history(ts)?;
        Ok(row)
    }

    /// At most one version of a key was current at `ts`, so the order of the search is free.
    fn near_version(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        let to = successor(key);
        let mut as_of = AsOf::new(key, &to, ts, false, 1);
        if self.may_have_stored_after(ts) {
            let is_kept = ts < self.history_start() && self.retention.pins().contains(ts);
            runs::read_near(&self.db, &mut as_of, is_kept)?;
        }
        self.add_recent(&mut as_of, NEAR_PIECES);
        Ok(as_of.finish().pop().map(|(_, row)| row))
    }

    /// As `read_past`, for one key.
    pub(super) fn stored_row_at(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        if let Some(row) = self.near_row(key, ts)? {
            return Ok(Some(row));
        } else if !self.may_be_amended(ts) && self.has_no_history(key, ts) {
            return Ok(None);
        }
        let mut rows = self.read_past((key, &successor(key)), false, 1, (ts, false))?;
        Ok(rows.pop().map(|(_, row)| row))
    }

    /// True if the store has a version of `key` that was current at `ts`, whatever amends it.
    pub(super) fn had_row(&self, key: &[u8], ts: u64) -> Result<bool> {
        let to = successor(key);
        let mut as_of = AsOf::new(key, &to, ts, false, 1);
        self.add_current(&mut as_of)?;
        self.add_history(&mut as_of)?;
        Ok(!as_of.finish().is_empty())
    }

    /// The first versions that `as_of` asks for and that have ended since. Also returns the last of
    /// their keys if more may follow.
    pub(super) fn replaced(&self, mut as_of: AsOf<'_>) -> Result<(Vec<Past>, Option<Bytes>)> {
        self.add_history(&mut as_of)?;
        let past = |(key, (end, row))| Past { end, key, row };
        Ok((as_of.past.into_iter().map(past).collect(), as_of.edge))
    }

    /// See `StateSnapshot::ended_after`. The rows still have references.
    pub(super) fn read_ended(&self, ts: u64, cursor: &[u8], limit: usize) -> Result<Vec<Ended>> {
        let from = cursor_key(ts, cursor).map_or(Vec::new(), successor);
        let as_of = AsOf {
            takes_later: true,
            ..AsOf::new(&from, KEYS_END, ts, false, limit)
        };
        let (found, last) = self.replaced(as_of)?;
        let to = last.map_or(KEYS_END.to_vec(), |key| successor(&key));
        let keyed = found
            .into_iter()
            .map(|past| (past.key.clone(), past.into()));
        let mut found: BTreeMap<Bytes, Ended> = keyed.collect();
        for (key, value) in self.amendments(ts, &from, &to)? {
            let ended = Ended {
                end: ts + 1,
                key: key.clone(),
                is_hidden: value.is_none(),
                row: Versioned {
                    ts,
                    value: value.unwrap_or_default(),
                },
            };
            found.insert(key, ended);
        }
        Ok(found.into_values().take(limit).collect())
    }

    /// True if the current rows of the key's table, as far as they were read, are those of `ts`.
    fn has_no_history(&self, key: &[u8], ts: u64) -> bool {
        key.len() >= 4 && self.watches.is_unchanged_since(table_of(key), ts)
    }

    fn add_history(&self, as_of: &mut AsOf<'_>) -> Result<()> {
        if as_of.from.get(..4) == as_of.to.get(..4) && self.has_no_history(as_of.from, as_of.ts) {
            return self.check_history(as_of.ts);
        }
        self.add_recent(as_of, usize::MAX);
        as_of.pass()?;
        // Behind the recent ones: what a spill took out of them meanwhile is in RocksDB.
        if self.may_have_stored_after(as_of.ts) && !as_of.is_complete() {
            runs::read(&self.db, as_of, self.retention.pins().contains(as_of.ts))?;
        }
        // Once more: history may have been dropped meanwhile.
        self.check_history(as_of.ts)
    }

    /// Current rows that were there at the time. Where none is newer, as in a read of what is newest, they are of one moment.
    fn add_current(&self, as_of: &mut AsOf<'_>) -> Result<()> {
        let (mut from, mut to) = (as_of.from.to_vec(), as_of.to.to_vec());
        let page = Page {
            rows: as_of.limit,
            ts: as_of.ts,
        };
        loop {
            let mut newer = 0;
            let mut paused_at = None;
            let recent = self.read_recent();
            Walk::new(self, &recent, (&from, &to), as_of.reverse, Some(page)).run(|row| {
                match row.version() {
                    None => {}
                    Some((written, _)) if written <= page.ts => as_of.current.extend(row.to_row()),
                    Some(_) => {
                        newer += 1;
                        as_of.pass()?;
                        paused_at = (newer == LOCK_ROWS).then(|| row.key().to_vec());
                    }
                }
                Ok(paused_at.is_none() && as_of.current.len() < page.rows)
            })?;
            match paused_at {
                Some(key) if as_of.reverse => to = key,
                Some(key) => from = successor(&key),
                None => break,
            }
        }
        if as_of.current.len() == as_of.limit {
            as_of.edge = as_of.current.last().map(|(key, _)| key.clone());
        }
        Ok(())
    }

    /// Versions that ended after the time and that RocksDB may not have yet, from the first `pieces`.
    fn add_recent(&self, as_of: &mut AsOf<'_>, pieces: usize) {
        let mut since = Some(as_of.ts);
        for _ in 0..pieces {
            let Some(ts) = since.filter(|_| !as_of.is_complete()) else {
                return;
            };
            let (range, reverse) = ((as_of.from, as_of.to), as_of.reverse);
            since = self.read_recent().visit_ended(ts, range, reverse, |past| {
                as_of.offer(past);
                as_of.pass().is_ok() && as_of.takes(&past.key)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_rows_are_kept_than_are_asked_for() {
        for (reverse, expected) in [(false, [10, 11, 12]), (true, [87, 88, 89])] {
            let mut as_of = AsOf::new(&[10], &[90], 1, reverse, 3);
            for number in 0..100 {
                let (key, value) = (vec![(number * 37 % 100) as u8].into(), Bytes::new());
                let row = Versioned { ts: 1, value };
                as_of.offer(&Past { end: 2, key, row });
                assert!(as_of.past.len() <= 3);
            }
            let kept: Vec<u8> = as_of.past.keys().map(|key| key[0]).collect();
            assert_eq!(kept, expected);
        }
    }
}
