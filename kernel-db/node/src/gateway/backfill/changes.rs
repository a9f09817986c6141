//! Follows the changes of a table since the snapshot of a pass.
//!
//! The threads of a pass share it, so that each change is read from the history about once.

use std::collections::BTreeMap;

use crate::cluster::ClusterStore;
use kernel_base::error::Result;
use kernel_sql::exec::backfill::ChangedRows;
use kernel_sql::exec::keys;

pub(super) struct Changes {
    table: u32,
    /// The timestamp of the pass.
    start: u64,
    /// By group, the timestamp up to which `rows` has its changes.
    followed_to: BTreeMap<u32, u64>,
    pub rows: ChangedRows,
}

impl Changes {
    pub fn since(table: u32, start: u64) -> Self {
        Self {
            table,
            start,
            followed_to: BTreeMap::new(),
            rows: ChangedRows::default(),
        }
    }

    /// Adds the changes of `group` up to `ts`, which is the timestamp of `store`.
    pub fn follow(&mut self, group: u32, ts: u64, store: &mut ClusterStore) -> Result<()> {
        let since = self.followed_to.get(&group).copied().unwrap_or(self.start);
        if ts <= since {
            return Ok(());
        }
        let (from, to) = keys::range_of(self.table, Some(0));
        let mut add = |key: &[u8]| self.rows.add(key);
        match store.each_replaced_key(group, (&from, &to), since, &mut add) {
            Err(error) if error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD => self.rows.add_all(),
            visited => visited?,
        }
        self.followed_to.insert(group, ts);
        Ok(())
    }
}
