//! Reads of the state store as of a time: current rows that were there already, and versions that stopped being current since.
//!
//! The lock of the recent changes is held for short pieces only: the thread that applies waits for it, and behind that one
//! whoever reads on the event loop. So changes come in between. What holds: current rows are read
//! first and the history last, so a version that ends meanwhile is found in one of them at least.

use std::collections::BTreeMap;

use bytes::Bytes;
use rocksdb::DB;

use super::RocksState;
use super::history::walk;
use super::keys::be_u64;
use super::rows::{Merged, page_bounds};
use crate::state::Versioned;
use kernel_base::error::Result;

/// Rows too new, or past versions, that are looked at under one lock of the recent changes.
const LOCK_ROWS: usize = 256;

/// Rows of a range as they were at `ts`, the first `limit` of them: more are not kept.
pub(crate) struct AsOf<'r> {
    from: &'r [u8],
    to: &'r [u8],
    ts: u64,
    reverse: bool,
    limit: usize,
    /// Those that are current still, in the direction of the read.
    current: Vec<(Bytes, Versioned)>,
    /// Others; some may be among `current` too.
    past: BTreeMap<Bytes, Versioned>,
    /// Only rows before this one can be among the first.
    edge: Option<Bytes>,
    /// When past versions of this size were added, `limit` shrinks to their number.
    bytes_left: usize,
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
            current: Vec::new(),
            past: BTreeMap::new(),
            edge: None,
            bytes_left: usize::MAX,
        }
    }

    /// Keeps fewer past versions than the limit if they exceed `bytes`.
    pub(super) fn within(self, bytes: usize) -> Self {
        Self {
            bytes_left: bytes,
            ..self
        }
    }

    /// True if a row of `key` would be among the first.
    fn takes(&self, key: &[u8]) -> bool {
        let is_before = |edge: &Bytes| match self.reverse {
            true => key > &edge[..],
            false => key < &edge[..],
        };
        key >= self.from && key < self.to && self.edge.as_ref().is_none_or(is_before)
    }

    /// Adds a past version that `takes` has let in.
    fn insert(&mut self, key: Bytes, row: Versioned) {
        self.bytes_left = self.bytes_left.saturating_sub(row.value.len());
        self.past.insert(key, row);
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

    /// Adds the versions in RocksDB that ended after `ts`.
    fn add_stored(&mut self, db: &DB) -> Result<()> {
        let since = (self.ts.saturating_add(1), &[][..]);
        walk(db, since, usize::MAX, |version| {
            if be_u64(version.row, 0)? <= self.ts && self.takes(version.key) {
                let past = version.decode()?;
                self.insert(past.key, past.row);
            }
            Ok(())
        })
    }

    /// Appends the first rows, in the direction of the read.
    fn finish(mut self, out: &mut Vec<(Bytes, Versioned)>) {
        if self.past.is_empty() {
            out.append(&mut self.current);
            return;
        }
        self.past.append(&mut self.current.into_iter().collect());
        let rows = self.past.into_iter();
        match self.reverse {
            true => out.extend(rows.rev().take(self.limit)),
            false => out.extend(rows.take(self.limit)),
        }
    }
}

impl RocksState {
    /// Appends the rows that `as_of` asks for.
    pub(crate) fn read_past(
        &self,
        mut as_of: AsOf<'_>,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        self.check_history(as_of.ts)?;
        self.add_current(&mut as_of)?;
        self.add_history(&mut as_of)?;
        as_of.finish(out);
        Ok(())
    }

    /// The first versions that `as_of` asks for and that have ended since. Also returns the last of
    /// their keys if more may follow.
    pub(super) fn replaced(
        &self,
        mut as_of: AsOf<'_>,
    ) -> Result<(BTreeMap<Bytes, Versioned>, Option<Bytes>)> {
        self.add_history(&mut as_of)?;
        Ok((as_of.past, as_of.edge))
    }

    fn add_history(&self, as_of: &mut AsOf<'_>) -> Result<()> {
        self.add_recent(as_of);
        // Behind the recent ones: what a spill took out of them meanwhile is in RocksDB.
        if self.may_have_stored_after(as_of.ts) {
            as_of.add_stored(&self.db)?;
        }
        // Once more: history may have been dropped meanwhile.
        self.check_history(as_of.ts)
    }

    /// Current rows that were there at the time. Where none is newer, as in a read of what is newest, they are of one moment.
    fn add_current(&self, as_of: &mut AsOf<'_>) -> Result<()> {
        let (mut from, mut to) = (as_of.from.to_vec(), as_of.to.to_vec());
        while from < to {
            // The lock comes first, as in `scan`.
            let recent = self.read_recent();
            let bounds = page_bounds(&recent, (&from, &to), as_of.reverse, as_of.limit, as_of.ts);
            let stored = self.db.raw_iterator_opt(bounds);
            let mut rows = Merged::start(stored, &recent, &from, &to, as_of.reverse);
            let mut newer = 0;
            let last = loop {
                match rows.next()? {
                    None => return Ok(()),
                    Some((key, row)) if row.ts <= as_of.ts => {
                        as_of.current.push((key, row));
                        if as_of.current.len() == as_of.limit {
                            as_of.edge = as_of.current.last().map(|(key, _)| key.clone());
                            return Ok(());
                        }
                    }
                    Some((key, _)) => {
                        newer += 1;
                        if newer == LOCK_ROWS {
                            break key;
                        }
                    }
                }
            };
            match as_of.reverse {
                true => to = last.to_vec(),
                false => from = [&last[..], &[0]].concat(),
            }
        }
        Ok(())
    }

    /// Versions that ended after the time and that RocksDB may not have yet.
    fn add_recent(&self, as_of: &mut AsOf<'_>) {
        let mut since = as_of.ts;
        loop {
            let recent = self.read_recent();
            let ended = recent.ended_after(since);
            let Some(last) = ended.get(LOCK_ROWS).or(ended.last()) else {
                return;
            };
            // All of one end: the next piece begins behind it.
            since = last.end;
            for past in ended.iter().take_while(|past| past.end <= since) {
                if past.row.ts <= as_of.ts && as_of.takes(&past.key) {
                    as_of.insert(past.key.clone(), past.row.clone());
                }
            }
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
                let key = [(number * 37 % 100) as u8];
                if as_of.takes(&key) {
                    let value = Bytes::new();
                    as_of.insert(Bytes::copy_from_slice(&key), Versioned { ts: 1, value });
                }
                assert!(as_of.past.len() <= 3);
            }
            let kept: Vec<u8> = as_of.past.keys().map(|key| key[0]).collect();
            assert_eq!(kept, expected);
        }
    }
}
