//! What a state store has applied and not given to RocksDB yet: the net effect of the entries since the last spill.
//!
//! The Raft log is the write-ahead log of the state, so nothing here need survive a crash. A row that changes many times
//! between two spills reaches RocksDB once, one that comes and goes (a message, a finished task) never; a ring of replies
//! reaches it as it is in the end. What is here shadows what RocksDB holds.
//!
//! What holds: `absent` rows are not in RocksDB; the history is in order of its ends: nearly as it comes, since entries
//! are, and only changes of settled transactions are older than the entries that carry them.

mod runs;

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use foldhash::HashMap;
use kernel_base::sort_key::SortKey;

use super::gaps::Gaps;
use super::pins::Pins;
use super::recent_index::Chunks;
use super::recent_rows::RecentRows;
use super::rocks::Pacer;
use super::rocks::reference::{is_reference, value_len};
use super::rocks::sizes::Growth;
use super::sorted_run::{RunRow, SortedRuns};
use super::state::{Ended, SESSION_RING, SessionRecord, Versioned, has_history};

/// What a current row costs beside its bytes: key, value, timestamps, its share of tree nodes.
const ROW_OVERHEAD: usize = 160;
/// The same for a past version and for a reply.
const PAST_OVERHEAD: usize = 96;
/// RocksDB stores a timestamp with each row.
const TIMESTAMP_BYTES: usize = 8;
/// Prepared records from this length on are mostly the values of rows.
const LARGE_BYTES_MIN: usize = 16 << 10;

/// A current row, or that there is none.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) row: Option<Versioned>,
    /// Neither RocksDB nor a sorted run holds the key: nothing need be deleted there.
    pub(super) absent: bool,
}

/// A version that stopped being current at `end`.
#[derive(Clone, Debug)]
pub(super) struct Past {
    pub(super) end: u64,
    pub(super) key: Bytes,
    pub(super) row: Versioned,
}

impl Past {
    /// True if a read from `watermark` on, or at a pin, may see it.
    pub(super) fn is_needed(&self, watermark: u64, pins: &Pins) -> bool {
        self.end > watermark || !pins.seeing(&self.key, self.row.ts, self.end).is_empty()
    }
}

impl From<Past> for Ended {
    fn from(Past { end, key, row }: Past) -> Self {
        Self {
            end,
            key,
            row,
            is_hidden: false,
        }
    }
}

/// The rows in RocksDB that changes have overwritten or deleted.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Superseded {
    /// The size of the rows that were read for the history.
    pub(super) bytes: u64,
    /// The number of the other rows, whose size is unknown.
    pub(super) unread_rows: u64,
    /// The size of the largest row written, which bounds that of an unread row.
    pub(super) largest_row_bytes: u64,
}

impl Superseded {
    fn add(&mut self, key: &[u8], old: &Versioned, was_read: bool) {
        match was_read {
            true => self.bytes += (key.len() + old.value.len()) as u64,
            false => self.unread_rows += 1,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Recent {
    current: BTreeMap<SortKey, Slot>,
    /// A key that is in `current` too has changed after its run.
    runs: SortedRuns,
    history: Vec<Past>,
    chunks: Chunks,
    /// The size of the values in segments that were overwritten or deleted.
    released_bytes: u64,
    /// About how many deletions a flush would give to RocksDB.
    deletions: u64,
    /// By session and place in its ring.
    sessions: HashMap<(u128, u64), (u64, Bytes)>,
    /// By session, the lowest id in `sessions` that may still have its response.
    unreleased: HashMap<u128, u64>,
    bytes: usize,
    superseded: Superseded,
    growth: Growth,
    /// Of these rows over RocksDB's. Readers add to them, which is why they have a lock.
    gaps: Mutex<Gaps>,
}

impl Recent {
    pub(super) fn gaps(&self) -> MutexGuard<'_, Gaps> {
        self.gaps.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Memory held, roughly and rather too much: bytes that were replaced count too, as they may share their memory with
    /// bytes that were not.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Frees the memory, which for many single rows takes milliseconds.
    pub(super) fn free(self, pacer: &Pacer) {
        self.current.into_iter().for_each(|_| pacer.step());
        self.history.into_iter().for_each(|_| pacer.step());
        self.sessions.into_iter().for_each(|_| pacer.step());
    }

    pub(super) fn superseded(&self) -> Superseded {
        self.superseded
    }

    pub(super) fn released_bytes(&self) -> u64 {
        self.released_bytes
    }

    pub(super) fn deletions(&self) -> u64 {
        self.deletions
    }

    pub(super) fn growth(&self) -> &Growth {
        &self.growth
    }

    fn note_growth(&mut self, key: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let bytes = |value: Option<&Bytes>| {
            value.map_or(0, |v| (key.len() + TIMESTAMP_BYTES + value_len(v)) as i64)
        };
        if let Some(old) = old.filter(|old| is_reference(old)) {
            self.released_bytes += value_len(old) as u64;
        }
        self.grow(key, bytes(new) - bytes(old));
    }

    fn grow(&mut self, key: &[u8], change: i64) {
        if let Some(table) = key.first_chunk().filter(|_| change != 0) {
            *self.growth.entry(u32::from_be_bytes(*table)).or_default() += change;
        }
    }

    /// Records have more than so many bytes in the mean.
    pub(super) fn is_of_large(&self, bytes: u64) -> bool {
        let rows = self.current.len() + self.runs.row_count();
        let records = rows + self.history.len() + self.sessions.len();
        self.bytes as u64 > bytes * records as u64
    }

    /// The row of `key`: none if RocksDB knows, some none if there is no such row.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<Versioned>> {
        if !self.current.is_empty()
            && let Some(slot) = self.current.get(&SortKey::copy(key))
        {
            return Some(slot.row.clone());
        }
        self.runs.get(key).map(RunRow::to_versioned)
    }

    /// True if a write of `key` needs no row from RocksDB.
    pub(super) fn knows(&self, key: &Bytes) -> bool {
        self.current.contains_key(&SortKey::new(key.clone())) || self.runs.get(key).is_some()
    }

    /// Writes a row (`None` deletes) as of `ts`; what it replaces goes to the history, if there is one. `stored` is the row that RocksDB
    /// has. False if that must be known and is not: then nothing is done.
    pub(super) fn write(
        &mut self,
        key: &Bytes,
        value: Option<&Bytes>,
        (ts, history): (u64, bool),
        stored: Option<Option<Versioned>>,
    ) -> bool {
        let row = value.map(|value| Versioned {
            ts,
            value: value.clone(),
        });
        let old = match self.current.entry(SortKey::new(key.clone())) {
            Entry::Occupied(slot) if row.is_none() && slot.get().absent => {
                let gone = slot.remove().row;
                let bytes = gone.as_ref().map_or(0, |row| row.value.len());
                if bytes >= LARGE_BYTES_MIN && !has_history(key) {
                    // The rows that it has become share its memory, and are counted themselves.
                    self.bytes -= bytes;
                }
                gone
            }
            Entry::Occupied(mut slot) => {
                self.deletions += u64::from(row.is_none());
                std::mem::replace(&mut slot.get_mut().row, row)
            }
            Entry::Vacant(slot) => {
                let in_run = self.runs.get(key);
                let old = match (in_run, stored) {
                    (Some(in_run), _) => in_run.to_versioned(),
                    (None, Some(old)) => old.inspect(|old| {
                        self.superseded.add(key, old, history && has_history(key));
                    }),
                    (None, None) => return false,
                };
                let absent = old.is_none() && in_run.is_none();
                if row.is_some() || !absent {
                    self.deletions += u64::from(row.is_none());
                    slot.insert(Slot { row, absent });
                    self.bytes += ROW_OVERHEAD;
                }
                old
            }
        };
        self.note_growth(key, old.as_ref().map(|old| &old.value), value);
        let row_bytes = key.len() + value.map_or(0, Bytes::len);
        self.bytes += row_bytes;
        self.superseded.largest_row_bytes = self.superseded.largest_row_bytes.max(row_bytes as u64);
        let gaps = self.gaps.get_mut().unwrap_or_else(PoisonError::into_inner);
        match value {
            Some(_) => gaps.note_put(key),
            None => gaps.note_delete(key),
        }
        if let Some(old) = old
            && history
            && old.ts < ts
            && has_history(key)
        {
            self.bytes += PAST_OVERHEAD;
            self.chunks.invalidate(ts, ts);
            let past = Past {
                end: ts,
                key: key.clone(),
                row: old,
            };
            match self.history.last() {
                Some(last) if last.end > ts => {
                    let place = self.history.partition_point(|past| past.end <= ts);
                    self.history.insert(place, past);
                }
                _ => self.history.push(past),
            }
        }
        true
    }

    /// Takes RocksDB's version of a row that is about to be written, unless a newer one is here.
    pub(super) fn learn(&mut self, key: &Bytes, row: &Versioned) {
        if let Entry::Vacant(slot) = self.current.entry(SortKey::new(key.clone()))
            && self.runs.get(key).is_none()
        {
            slot.insert(Slot {
                row: Some(row.clone()),
                absent: false,
            });
            self.superseded.add(key, row, true);
            self.bytes += ROW_OVERHEAD + row.value.len();
        }
    }

    /// Erases the responses of ids below `below`, so that only their ids reach RocksDB. They still
    /// count in `bytes`, because rows may share the memory of their log entry.
    pub(super) fn release(&mut self, session: u128, below: u64) {
        let Some(lowest) = self.unreleased.get_mut(&session) else {
            return;
        };
        for number in below.saturating_sub(SESSION_RING).max(*lowest)..below {
            if let Some((held, reply)) = self.sessions.get_mut(&(session, number % SESSION_RING))
                && *held < below
            {
                *reply = Bytes::new();
            }
        }
        *lowest = below.max(*lowest);
    }

    pub(super) fn keep_reply(&mut self, record: &SessionRecord) {
        let lowest = self.unreleased.entry(record.session).or_insert(u64::MAX);
        *lowest = record.number.min(*lowest);
        self.bytes += record.reply.len();
        let place = (record.session, record.number % SESSION_RING);
        let kept = (record.number, record.reply.clone());
        if self.sessions.insert(place, kept).is_none() {
            self.bytes += PAST_OVERHEAD;
        }
    }

    /// Rows of `from..to`, also those that are gone.
    pub(super) fn range(&self, from: &[u8], to: &[u8], reverse: bool) -> RecentRows<'_> {
        let singles = self.current.range(SortKey::copy(from)..SortKey::copy(to));
        RecentRows::new(singles, self.runs.range(from, to, reverse), reverse)
    }

    /// All current rows in order of keys.
    pub(super) fn rows(&self) -> RecentRows<'_> {
        RecentRows::new(self.current.range(..), Some(self.runs.rows()), false)
    }

    /// Versions that ended after `ts`, in order of their ends.
    pub(super) fn ended_after(&self, ts: u64) -> &[Past] {
        let first = self.history.partition_point(|past| past.end <= ts);
        &self.history[first..]
    }

    /// See [`Chunks::visit`].
    pub(super) fn visit_ended(
        &self,
        since: u64,
        range: (&[u8], &[u8]),
        reverse: bool,
        visit: impl FnMut(&Past) -> bool,
    ) -> Option<u64> {
        self.chunks
            .visit(&self.history, since, (range, reverse), visit)
    }

    /// Forgets versions that ended at `ts` or before, unless a pin sees them.
    pub(super) fn drop_history(&mut self, ts: u64, pins: &Pins) {
        if self.history.first().is_some_and(|past| past.end <= ts) {
            self.history.retain(|past| past.is_needed(ts, pins));
            self.chunks.invalidate(0, ts);
        }
    }

    /// What is kept in the place of a session's request: its number, or that of another in the same place, and the reply.
    pub(super) fn reply(&self, session: u128, number: u64) -> Option<&(u64, Bytes)> {
        self.sessions.get(&(session, number % SESSION_RING))
    }

    /// (session, place), (number, reply), in no particular order.
    pub(super) fn replies(&self) -> impl Iterator<Item = (&(u128, u64), &(u64, Bytes))> {
        self.sessions.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(recent: &mut Recent, key: &'static [u8], value: Option<&'static [u8]>, ts: u64) {
        let value = value.map(Bytes::from_static);
        let key = Bytes::from_static(key);
        assert!(recent.write(&key, value.as_ref(), (ts, true), Some(None)));
    }

    #[test]
    fn a_row_that_comes_and_goes_leaves_its_history_only() {
        let mut recent = Recent::default();
        write(&mut recent, b"k", Some(b"1"), 1);
        write(&mut recent, b"k", Some(b"2"), 2);
        write(&mut recent, b"k", None, 3);
        assert!(recent.get(b"k").is_none());
        assert_eq!(recent.rows().count(), 0);
        let ends: Vec<u64> = recent.ended_after(0).iter().map(|past| past.end).collect();
        assert_eq!(ends, [2, 3]);
        assert_eq!(recent.ended_after(2)[0].row.value, Bytes::from_static(b"2"));
        recent.drop_history(2, &Pins::default());
        assert_eq!(recent.ended_after(0).len(), 1);
    }

    #[test]
    fn rows_of_the_unversioned_table_leave_no_history() {
        let mut recent = Recent::default();
        write(&mut recent, b"\0\0\0\x02k", Some(b"1"), 1);
        write(&mut recent, b"\0\0\0\x02k", None, 2);
        assert!(recent.ended_after(0).is_empty());
        write(&mut recent, b"\0\0\0\x03k", Some(b"1"), 5);
        write(&mut recent, b"\0\0\0\x03k", Some(b"2"), 9);
        // A settled row is older than the entry that carries it.
        write(&mut recent, b"\0\0\0\x03k", Some(b"3"), 12);
        write(&mut recent, b"\0\0\0\x03m", Some(b"1"), 3);
        write(&mut recent, b"\0\0\0\x03m", Some(b"2"), 7);
        let ends: Vec<u64> = recent.ended_after(7).iter().map(|past| past.end).collect();
        assert_eq!(ends, [9, 12]);
    }

    #[test]
    fn a_large_row_that_was_prepared_is_counted_once() {
        static LARGE: [u8; LARGE_BYTES_MIN] = [7; LARGE_BYTES_MIN];
        let mut recent = Recent::default();
        write(&mut recent, b"\0\0\0\x02k", Some(&LARGE), 1);
        write(&mut recent, b"\0\0\0\x02k", None, 2);
        write(&mut recent, b"\0\0\0\x03k", Some(&LARGE), 2);
        assert!((LARGE.len()..2 * LARGE.len()).contains(&recent.bytes()));
    }

    #[test]
    fn what_rocksdb_may_have_is_asked_for_before_anything_is_written() {
        let mut recent = Recent::default();
        let key = Bytes::from_static(b"k");
        assert!(!recent.write(&key, None, (5, true), None));
        assert!(recent.get(b"k").is_none() && recent.bytes() == 0);
        write(&mut recent, b"k", Some(b"new"), 6);
        assert!(recent.write(&key, None, (7, true), None));
    }

    #[test]
    fn the_deletion_of_a_row_that_rocksdb_holds_is_kept() {
        let mut recent = Recent::default();
        let value = Bytes::from_static(b"old");
        let stored = Some(Versioned { ts: 1, value });
        let key = Bytes::from_static(b"k");
        assert!(recent.write(&key, None, (5, true), Some(stored)));
        assert_eq!(recent.get(b"k"), Some(None));
        write(&mut recent, b"k", Some(b"new"), 6);
        write(&mut recent, b"k", None, 7);
        assert_eq!(recent.get(b"k"), Some(None));
    }

    #[test]
    fn i11_a_released_response_leaves_only_its_id() {
        let mut recent = Recent::default();
        for (session, number) in [(7, 1), (7, 2), (7, 900), (8, 1), (7, 1500)] {
            let reply = Bytes::from_static(b"rows");
            recent.keep_reply(&SessionRecord {
                session,
                number,
                reply,
            });
        }
        recent.release(7, 2);
        let held = |recent: &Recent, session, number| {
            let (held, reply) = recent.reply(session, number).unwrap();
            (*held, reply.len())
        };
        assert_eq!((held(&recent, 7, 1), held(&recent, 7, 2)), ((1, 0), (2, 4)));
        recent.release(7, 1500);
        assert_eq!(held(&recent, 7, 2), (2, 0));
        assert_eq!(held(&recent, 7, 900), (900, 0));
        assert_eq!(held(&recent, 7, 1500), (1500, 4));
        assert_eq!(held(&recent, 8, 1), (1, 4));
    }

    #[test]
    fn an_old_version_from_the_entry_needs_no_lookup_and_hides_no_newer_one() {
        let mut recent = Recent::default();
        let (key, value) = (Bytes::from_static(b"k"), Bytes::from_static(b"old"));
        let old = Versioned { ts: 1, value };
        recent.learn(&key, &old);
        assert!(recent.write(&key, None, (5, true), None));
        recent.learn(&key, &old);
        assert_eq!(recent.get(b"k"), Some(None));
        assert_eq!(recent.ended_after(0)[0].row, old);
    }

    #[test]
    fn keys_sort_by_their_bytes() {
        let mut recent = Recent::default();
        let long: &[u8] = b"a long key that goes on behind its head";
        let keys: [&'static [u8]; 5] = [b"", b"a", b"a\0", b"a\0\0b", long];
        for (ts, key) in (1..).zip(keys.iter().rev()) {
            write(&mut recent, key, Some(b"v"), ts);
        }
        let found: Vec<&[u8]> = recent.rows().map(|row| row.key()).collect();
        assert_eq!(found, keys);
        assert_eq!(recent.range(b"a\0", b"b", false).count(), 3);
    }
}
