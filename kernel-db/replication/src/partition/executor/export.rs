//! One step of reading a partition for a copy: first the keys that have changed, then further rows.
//!
//! It reads the state store, so a step evicts nothing from the row cache. The apply thread writes
//! an entry in pieces, so the store may show a log row before the change that it lists. A step
//! therefore reads the log only up to the applied index. Each value is then at least as new as its change.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Executor;
use super::work::Step;
use crate::partition::change_log::{ChangedKeys, decode, log_key, log_range};
use crate::partition::records::copy_cursor_key;
use crate::partition::replica::ReplicaConfig;
use crate::txn::messages::{Answer, CopyCursor, Export, Exported, Write};
use kernel_base::error::Result;
use kernel_storage::StateStore;

/// A step ends before the write that would exceed this size, unless that is its first change or
/// the first row of its scan. Steady changes would otherwise keep the scan from a large row.
const STEP_BYTES: usize = 1 << 20;
/// A key counts once however often it has changed, so the log is read further than that.
const VISITS_PER_KEY: usize = 16;
/// Rows that are read together at most.
const READ_ROWS: usize = 64;

struct Reader<'a, S> {
    store: &'a S,
    /// The store has all changes of the entries up to this one.
    applied: u64,
    cursor: CopyCursor,
    writes: Vec<Write>,
    bytes_left: usize,
}

impl<S: StateStore> Executor<S> {
    pub(super) fn export(&self, config: &ReplicaConfig, export: &Export) -> Result<Step> {
        let store = &*self.overlay.store;
        let applied = store.meta().applied_index;
        let mut reader = Reader {
            store,
            applied,
            cursor: export.cursor.clone(),
            writes: Vec::new(),
            bytes_left: STEP_BYTES.min(config.write_set_bytes_max / 4),
        };
        let keys_max = (export.keys_max as usize).min(config.locks_max / 8).max(2);
        // The changes before the start of the log must be in the store when the scan begins.
        let stored = store.get(&copy_cursor_key())?;
        let stored: Option<CopyCursor> = stored.map(|row| decode(row.value)).transpose()?;
        let has_started = stored.is_some_and(|c| c.started && c.ranges == export.cursor.ranges);
        let caught_up = has_started && reader.read_changes(keys_max)?;
        if caught_up {
            reader.scan(keys_max / 2)?;
        }
        let is_applied = applied >= self.change_log.last_index()
            && !self
                .overlay
                .records
                .iter()
                .any(|r| self.change_log.covers(&r.key));
        Ok(Step::Answer(Answer::Exported(Exported {
            complete: caught_up && is_applied && reader.cursor.scan_from.is_none(),
            writes: reader.writes,
            cursor: reader.cursor,
            caught_up,
        })))
    }
}

impl<S: StateStore> Reader<'_, S> {
    /// Returns false if the step has no room for this write.
    fn add(&mut self, key: Bytes, value: Option<Bytes>, is_first: bool) -> bool {
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
        if bytes > self.bytes_left && !is_first {
            return false;
        }
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.writes.push(Write { key, value });
        true
    }

    /// Returns true at the end of the log.
    fn read_changes(&mut self, keys_max: usize) -> Result<bool> {
        let (changes, is_all) = self.logged_keys(keys_max)?;
        let mut read = BTreeSet::new();
        for (row, keys) in changes {
            self.cursor.log_from = row;
            for key in keys {
                if self.is_scanned(&key) && read.insert(key.clone()) {
                    let value = self.store.get(&key)?.map(|row| row.value);
                    if !self.add(key, value, self.writes.is_empty()) {
                        return Ok(false);
                    }
                }
                self.cursor.log_offset += 1;
            }
            self.cursor.log_from = after(&self.cursor.log_from);
            self.cursor.log_offset = 0;
        }
        Ok(is_all)
    }

    /// The next rows of the log with their keys that are left, and whether the log ends with them.
    fn logged_keys(&self, keys_max: usize) -> Result<(Vec<LogRow>, bool)> {
        let mut from = log_range().from.max(self.cursor.log_from.clone());
        let to = log_key(self.applied + 1, 0);
        let mut skipped = usize::try_from(self.cursor.log_offset).unwrap_or(usize::MAX);
        let (mut found, mut distinct, mut visits) = (Vec::new(), BTreeSet::new(), 0);
        loop {
            let mut rows = Vec::new();
            self.store.scan(&from, &to, false, READ_ROWS, &mut rows)?;
            let is_last = rows.len() < READ_ROWS;
            for (key, row) in rows {
                if distinct.len() >= keys_max || visits >= keys_max * VISITS_PER_KEY {
                    return Ok((found, false));
                }
                let mut keys = decode::<ChangedKeys>(row.value)?.keys;
                keys.drain(..std::mem::take(&mut skipped).min(keys.len()));
                visits += keys.len();
                distinct.extend(keys.iter().filter(|key| self.is_scanned(key)).cloned());
                from = after(&key);
                found.push((key, keys));
            }
            if is_last {
                return Ok((found, true));
            }
        }
    }

    /// A change of any other key needs no copy, because the scan will read that key later.
    fn is_scanned(&self, key: &Bytes) -> bool {
        self.cursor.scan_from.as_ref().is_none_or(|from| key < from)
    }

    fn scan(&mut self, mut rows_left: usize) -> Result<()> {
        // The sizes of the next rows are unknown, so the limit grows gradually.
        let (mut limit, mut is_first) = (2, self.bytes_left > 0);
        while let Some(from) = self.cursor.scan_from.clone().filter(|_| rows_left > 0) {
            let Some(range) = self.cursor.ranges.iter().find(|r| from < r.to).cloned() else {
                self.cursor.scan_from = None;
                break;
            };
            let (from, mut rows) = (from.max(range.from), Vec::new());
            self.store.scan(&from, &range.to, false, limit, &mut rows)?;
            let (is_last, mut largest) = (rows.len() < limit, 1);
            for (key, row) in rows {
                let next = after(&key);
                largest = largest.max(row.value.len());
                if !self.add(key, Some(row.value), std::mem::take(&mut is_first)) {
                    return Ok(());
                }
                self.cursor.scan_from = Some(next);
                self.cursor.scanned += 1;
                rows_left = rows_left.saturating_sub(1);
            }
            if is_last {
                self.cursor.scan_from = Some(range.to);
            }
            limit = (self.bytes_left / largest).clamp(1, READ_ROWS.min(limit * 4));
        }
        Ok(())
    }
}

/// The key of a row of the change log, and the keys that it lists.
type LogRow = (Bytes, Vec<Bytes>);

/// The first key above `key`.
fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

#[cfg(test)]
mod tests {
    use kernel_storage::memory::MemState;
    use kernel_storage::{AppliedEntry, Op};
    use prost::Message;

    use super::*;
    use crate::txn::messages::Span;

    fn apply(store: &MemState, index: u64, rows: &[(Bytes, Bytes)]) {
        let put = |(key, value): &(Bytes, Bytes)| Op::Put {
            key: key.clone(),
            value: value.clone(),
            fresh: true,
        };
        let entry = AppliedEntry {
            index,
            ts: index,
            ops: rows.iter().map(put).collect(),
            ..AppliedEntry::default()
        };
        store.apply(&[entry]).unwrap();
    }

    fn row(key: &'static str, bytes: usize) -> (Bytes, Bytes) {
        (key.into(), vec![7; bytes].into())
    }

    fn logged(index: u64, key: &'static str) -> (Bytes, Bytes) {
        let keys = vec![key.into()];
        (
            log_key(index, 0),
            ChangedKeys { keys }.encode_to_vec().into(),
        )
    }

    /// One step of 100 bytes. Returns its keys with the sizes of their values.
    fn step(
        store: &MemState,
        applied: u64,
        cursor: &mut CopyCursor,
    ) -> Vec<(Bytes, Option<usize>)> {
        let mut reader = Reader {
            store,
            applied,
            cursor: cursor.clone(),
            writes: Vec::new(),
            bytes_left: 100,
        };
        assert!(reader.read_changes(16).unwrap());
        reader.scan(8).unwrap();
        *cursor = reader.cursor;
        let sized = |write: Write| (write.key, write.value.map(|value| value.len()));
        reader.writes.into_iter().map(sized).collect()
    }

    #[test]
    fn a_log_row_of_a_half_applied_entry_waits_for_its_change() {
        let (store, mut cursor) = (MemState::new(), CopyCursor::default());
        apply(&store, 1, &[logged(1, "row a"), row("row a", 1)]);
        // The two pieces of entry 2. The applied index is 1 between them.
        apply(&store, 2, &[logged(2, "row b")]);
        assert_eq!(step(&store, 1, &mut cursor), [("row a".into(), Some(1))]);
        assert_eq!(step(&store, 1, &mut cursor), []);
        apply(&store, 3, &[row("row b", 2)]);
        assert_eq!(step(&store, 2, &mut cursor), [("row b".into(), Some(2))]);
    }

    #[test]
    fn the_scan_passes_large_rows_while_other_rows_change() {
        let store = MemState::new();
        let mut cursor = CopyCursor {
            ranges: vec![Span::range("row a".into(), "row z".into())],
            scan_from: Some("row b".into()),
            ..CopyCursor::default()
        };
        apply(&store, 1, &[row("row b", 100), row("row c", 100)]);
        for (index, large) in [(2, "row b"), (3, "row c")] {
            apply(&store, index, &[logged(index, "row a"), row("row a", 1)]);
            let expected = [("row a".into(), Some(1)), (large.into(), Some(100))];
            assert_eq!(step(&store, index, &mut cursor), expected);
        }
        assert_eq!(cursor.scan_from, None);
    }
}
