//! Where the rows of a table end in the base.
//!
//! A load into an empty table, or one with growing keys, adds only keys beyond that end. The store
//! then need not look for each of them in the base. The base never changes its keys, so one scan
//! for each table and partition serves all runs in the process.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

use super::BranchStore;
use crate::branch::{Mode, successor, table_of};
use crate::error::Result;
use crate::transaction::{Scan, Slot, SlotKey, StoreKind};

/// A statement that writes fewer rows together does not ask for the ends.
const KEYS_MIN: usize = 64;

/// By storage id and partition: a key above all rows.
pub(super) type Ends = BTreeMap<(u32, Slot), Bytes>;

/// The ends that the process knows of one branch.
#[derive(Default)]
pub(in crate::branch) struct BaseEnds(Mutex<Ends>);

impl BaseEnds {
    fn with<T>(&self, visit: impl FnOnce(&mut Ends) -> T) -> T {
        visit(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl BranchStore<'_> {
    /// None for the key of an index entry.
    fn table_part(&self, key: &[u8], slot: Option<Slot>) -> Option<(u32, Slot)> {
        let partition = slot? % self.branch.slots().end;
        let is_row = key.get(size_of::<u32>()..)?.starts_with(&[0, 0]);
        is_row.then(|| (table_of(key), partition))
    }

    /// Finds the ends for keys that are about to be written.
    pub(super) fn find_base_ends(&mut self, keys: &[SlotKey]) -> Result<()> {
        // Other stores may see only one partition.
        let is_useful = keys.len() >= KEYS_MIN && self.trunk.kind() == StoreKind::Transaction;
        let Some(log) = self
            .log
            .clone()
            .filter(|_| is_useful && !self.reads_present)
        else {
            return Ok(());
        };
        for (key, slot) in keys {
            let Some(part) = self.table_part(key, *slot) else {
                continue;
            };
            if self.base_ends.contains_key(&part) || self.mode(key) != Mode::Plain {
                continue;
            }
            let end = match log.base_ends.with(|ends| ends.get(&part).cloned()) {
                Some(end) => end,
                None => self.scan_base_end(part.0, part.1)?,
            };
            log.base_ends.with(|ends| ends.insert(part, end.clone()));
            self.base_ends.insert(part, end);
        }
        Ok(())
    }

    fn scan_base_end(&mut self, table: u32, partition: Slot) -> Result<Bytes> {
        let [from, to] = [0, 1].map(|index| [&table.to_be_bytes()[..], &[0, index]].concat());
        let last = self.base_rows(Scan {
            reverse: true,
            ..Scan::forward(&from, &to, 1, Some(partition))
        })?;
        Ok(last.first().map_or(from, |(key, _)| successor(key)).into())
    }

    pub(super) fn is_beyond_base(&self, key: &[u8], slot: Option<Slot>) -> bool {
        !self.base_ends.is_empty()
            && (self.table_part(key, slot))
                .and_then(|part| self.base_ends.get(&part))
                .is_some_and(|end| key >= end)
    }
}
