//! TRUNCATE: a new table of the same shape takes the name. The old rows stay where they are, for AS OF SYSTEM TIME, until they
//! are out of the history window.

use std::sync::Arc;

use sqlparser::ast::ObjectName;

use super::Change;
use crate::catalog::{Emptied, IndexState, Table};
use kernel_base::error::{Error, Result};

/// How often a table can be emptied within the window before the oldest rows go: who empties tables all the time, as tests do,
/// must not make the catalogue large.
const EMPTIED_MAX: usize = 16;

/// A partition may take over the change later than the catalogue has it: it may wait for somebody's locks.
const LATE_US: i64 = 60_000_000;

impl Change {
    /// What TRUNCATE takes can be read for `history_s` from now on. What was taken earlier, and is out of that, goes with this change.
    pub fn keep_history(&mut self, wall_us: i64, history_s: u64) {
        let window_us = i64::try_from(history_s.saturating_mul(1_000_000)).unwrap_or(i64::MAX);
        let until_us = wall_us.saturating_add(window_us).saturating_add(LATE_US);
        self.kept_until_us = (history_s > 0).then_some(until_us);
        let over = |table: &Table| {
            let old = table.emptied.iter().take_while(|e| e.is_over(wall_us));
            old.count()
        };
        let tables: Vec<Arc<Table>> = self.catalog.all_tables().cloned().collect();
        for table in tables.iter().filter(|table| over(table) > 0) {
            let mut table = Table::clone(table);
            let count = over(&table);
            self.drop_emptied(&mut table, count);
            self.catalog.put(table);
        }
    }

    /// The `count` oldest.
    fn drop_emptied(&mut self, table: &mut Table, count: usize) {
        for emptied in table.emptied.drain(..count) {
            self.drop_rows(emptied.id);
        }
    }

    pub(super) fn truncate(&mut self, name: &ObjectName) -> Result<()> {
        let name = Self::own_name(name)?;
        let Some(old) = self.catalog.table(Some("public"), &name).cloned() else {
            return Err(Error::new(
                "42P01",
                format!("relation \"{name}\" does not exist"),
            ));
        };
        let mut table = Table::clone(&old);
        let version = self.next_version();
        table.id = self.catalog.take_id();
        table.since = Some(version);
        for index in &mut table.indexes {
            if index.state == IndexState::WriteOnly {
                index.state = IndexState::Ready;
                index.since = Some(version);
            }
        }
        table.emptied.push(Emptied {
            id: old.id,
            since: old.since,
            until: version,
            kept_until_us: self.kept_until_us.unwrap_or_default(),
        });
        let kept = self.kept_until_us.map_or(0, |_| EMPTIED_MAX);
        let gone = table.emptied.len().saturating_sub(kept);
        self.drop_emptied(&mut table, gone);
        self.fresh.push(table.id);
        self.catalog.put(table);
        self.changed = true;
        Ok(())
    }
}
