//! Whether keys and ranges have changed since a transaction's snapshot.
//!
//! The recent changes usually decide that. Of a sorted run they have only the range, so the leader
//! then compares the stored rows with those of the snapshot. It does the same for a snapshot that is
//! older than the recent changes, if the request only needs to know whether its rows are current.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Executor;
use crate::partition::changes::{Change, Changed, Open};
use crate::partition::{Scan, Store};
use crate::txn::messages::{ChangedRow, Lock, Span};
use kernel_base::error::{Error, Result};
use kernel_storage::{Reading, StateStore, Versioned};

/// A range with so many stored rows is not compared, and counts as changed.
const COMPARED_ROWS_MAX: usize = 64;
/// Bounds of a list of changed rows, which the leader reads on its event loop.
const LISTED_ROWS_MAX: usize = 2048;
const LISTED_BYTES_MAX: usize = 1 << 20;

/// Those of the ascending and disjoint spans `sorted` that overlap `span`.
fn overlapping<'s>(sorted: &'s [Span], span: &Span) -> &'s [Span] {
    let is_before = |other: &Span| other.from < span.from && !other.overlaps(span);
    let rest = &sorted[sorted.partition_point(is_before)..];
    &rest[..rest.partition_point(|other| other.overlaps(span))]
}

fn refuse(changed: Changed) -> Result<()> {
    match changed {
        Changed::No => Ok(()),
        Changed::Yes => Err(Error::retry(
            sqlstate::SERIALIZATION_FAILURE,
            "could not serialize access due to concurrent update",
        )
        .hint("run the transaction again")),
        Changed::TooOld => Err(Error::retry(
            sqlstate::SERIALIZATION_FAILURE,
            "could not serialize access: the transaction began too long ago, or under another leader",
        )
        .hint("run the transaction again; changes_bytes_max limits how long changes are retained")),
    }
}

impl<S: StateStore> Executor<S> {
    /// 40001 if `span` changed after `since`, by what is not committed yet too.
    pub(super) fn check_unchanged(&mut self, span: &Span, since: u64) -> Result<()> {
        refuse(self.changed(span, since))
    }

    pub(super) fn changed(&mut self, span: &Span, since: u64) -> Changed {
        if !self.changes.reaches(since) {
            return Changed::TooOld;
        }
        self.changed_among(std::slice::from_ref(span), since)
    }

    /// Applies `Lock::since` to the request's `spans`, which are its keys and then its ranges.
    /// Returns `Locked::changed`.
    pub(super) fn check_since(&mut self, lock: &Lock, spans: &[Span]) -> Result<bool> {
        let Some(since) = lock.since.filter(|_| !spans.is_empty()) else {
            return Ok(false);
        };
        // The store does not show an update that left its row as it was, but the first updater wins.
        if !lock.changed_too && !self.changes.reaches(since) {
            refuse(Changed::TooOld)?;
        }
        let (keys, ranges) = spans.split_at(spans.len() - lock.ranges.len());
        let mut keys = keys.to_vec();
        keys.sort_unstable();
        for sorted in ranges.chunks(1).chain([&keys[..]]) {
            match self.changed_among(sorted, since) {
                Changed::Yes | Changed::TooOld if lock.changed_too => return Ok(true),
                changed => refuse(changed)?,
            }
        }
        Ok(false)
    }

    /// Checks one range, or any number of ascending keys, in one pass over the recent changes.
    fn changed_among(&mut self, sorted: &[Span], since: u64) -> Changed {
        let hull = match sorted {
            [] => return Changed::No,
            [only] => only.clone(),
            [first, .., last] => {
                Span::range(first.from.clone(), [&last.from[..], &[0]].concat().into())
            }
        };
        let mut doubtful = BTreeSet::new();
        if !self.changes.reaches(since) {
            if !self.changes.reaches(self.overlay.store.meta().last_ts) {
                // Some changes are neither kept nor applied.
                return Changed::TooOld;
            }
            doubtful.extend(sorted);
        }
        let is_changed = self.any_change(&hull, since, &mut |change| match change {
            Change::Key(key) => !overlapping(sorted, &Span::key(key.clone())).is_empty(),
            Change::Range(range) => !overlapping(sorted, range).is_empty(),
            Change::Run(range) => {
                doubtful.extend(overlapping(sorted, range));
                false
            }
        });
        if is_changed
            || !doubtful
                .iter()
                .all(|span| self.is_stored_as_at(span, since))
        {
            Changed::Yes
        } else {
            Changed::No
        }
    }

    fn any_change(
        &mut self,
        span: &Span,
        since: u64,
        matters: &mut dyn FnMut(Change<'_>) -> bool,
    ) -> bool {
        let open = Open {
            records: &self.overlay.records,
            ranges: &self.overlay.ranges,
            stamped: &self.overlay.stamped,
        };
        self.changes.any(span, since, &open, matters)
    }

    /// True if the store has the same versions in `span` as at `since`. False if that is unknown.
    fn is_stored_as_at(&self, span: &Span, since: u64) -> bool {
        // A transaction is undecided here until its runs are applied.
        if !self.locks.undecided(None, span).is_empty() {
            return false;
        }
        let Some(current) = self.stored_versions(span, Reading::current(true)) else {
            return false;
        };
        if let ([(_, ts)], true) = (&current[..], span.is_key()) {
            return *ts <= since;
        }
        self.stored_versions(span, Reading::at(since, true).brief(true)) == Some(current)
    }

    /// The keys and timestamps of the rows. None if they are many, or cannot be read.
    fn stored_versions(&self, span: &Span, reading: Reading) -> Option<Vec<(Bytes, u64)>> {
        let store = &self.overlay.store;
        let mut rows: Vec<(Bytes, Versioned)> = Vec::new();
        if span.is_key() {
            let row = store.get_as(&span.from, reading).ok()?;
            rows.extend(row.map(|row| (span.from.clone(), row)));
        } else {
            let scan = Scan::forward(&span.from, &span.to, COMPARED_ROWS_MAX, None);
            store.scan_as(scan, reading, &mut rows).ok()?;
        }
        let versions = rows.iter().map(|(key, row)| (key.clone(), row.ts));
        (rows.len() < COMPARED_ROWS_MAX).then(|| versions.collect())
    }

    /// The rows that `Lock::lists_changes` asks for. None if they are many, or not all known.
    pub(super) fn changed_rows(&mut self, lock: &Lock) -> Option<Vec<ChangedRow>> {
        let since = lock.since.filter(|since| self.changes.reaches(*since))?;
        let mut keys = BTreeSet::new();
        let mut gives_up = |change: Change<'_>| match change {
            Change::Key(key) => keys.insert(key.clone()) && keys.len() > LISTED_ROWS_MAX,
            Change::Range(_) | Change::Run(_) => true,
        };
        if lock
            .ranges
            .iter()
            .any(|range| self.any_change(range, since, &mut gives_up))
        {
            return None;
        }
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for key in keys {
            let before = self
                .overlay
                .store
                .get_at(&key, since)
                .ok()?
                .map(|row| row.value);
            let after = self.overlay.begin().get(&key, None).ok()?;
            bytes += key.len() + before.iter().chain(&after).map(Bytes::len).sum::<usize>();
            if bytes > LISTED_BYTES_MAX {
                return None;
            }
            rows.push(ChangedRow { key, before, after });
        }
        Some(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_meets_only_the_keys_and_ranges_that_it_overlaps() {
        let key = |key: &'static str| Span::key(key.into());
        let range = |from: &'static str, to: &'static str| Span::range(from.into(), to.into());
        let keys = [key("b"), key("d"), key("f")];
        assert_eq!(overlapping(&keys, &key("d")), &keys[1..2]);
        assert_eq!(overlapping(&keys, &range("b", "f")), &keys[..2]);
        assert_eq!(overlapping(&keys, &range("c", "z")), &keys[1..]);
        for apart in [key("a"), key("c"), key("g"), range("c", "d")] {
            assert!(overlapping(&keys, &apart).is_empty(), "{apart:?}");
        }
        let one = [range("c", "e")];
        assert_eq!(overlapping(&one, &key("d")), &one);
        assert_eq!(overlapping(&one, &range("a", "d")), &one);
        assert!(overlapping(&one, &key("e")).is_empty());
    }
}
