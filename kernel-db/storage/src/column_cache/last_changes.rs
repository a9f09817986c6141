//! When each table of a replica was last changed. A later read of the past needs no history.

use std::collections::BTreeMap;

use crate::pins::Amendment;
use crate::state::{AppliedEntry, Op, PURGE_KEY};
use kernel_base::branch::{is_branch_key, table_of};

/// Dropped tables stay listed, so the list starts again at this length.
const TABLES_MAX: usize = 16_384;

pub(super) struct LastChanges {
    /// No table without an entry has a later change.
    floor: u64,
    tables: BTreeMap<u32, u64>,
}

impl LastChanges {
    pub fn new(floor: u64) -> Self {
        let tables = BTreeMap::new();
        Self { floor, tables }
    }

    /// No row or index entry of the table has changed after this timestamp.
    pub fn of(&self, table: u32) -> u64 {
        if is_branch_key(&table.to_be_bytes()) {
            return u64::MAX;
        }
        self.tables.get(&table).copied().unwrap_or(self.floor)
    }

    /// `ts` is the latest timestamp of all entries up to this one.
    pub fn note(&mut self, entry: &AppliedEntry, ts: u64) {
        // A procedure's calls take turns among a few tables.
        let mut noted = [u32::MAX; 8];
        for (_, op) in entry.changes() {
            let (Op::Put { key, .. } | Op::Delete { key } | Op::DeleteRange { from: key, .. }) = op;
            let table = table_of(key);
            if table == table_of(PURGE_KEY) && (key == PURGE_KEY || Amendment::is_key(key)) {
                *self = Self::new(ts);
            } else if std::mem::replace(&mut noted[table as usize % 8], table) != table {
                self.note_key(key, ts);
            }
        }
        for row in entry.runs.iter().filter_map(|run| run.rows().next()) {
            self.note_key(row.key, ts);
        }
    }

    fn note_key(&mut self, key: &[u8], ts: u64) {
        if self.tables.len() >= TABLES_MAX {
            *self = Self::new(ts);
        } else if !is_branch_key(key) {
            self.tables.insert(table_of(key), ts);
        }
    }
}
