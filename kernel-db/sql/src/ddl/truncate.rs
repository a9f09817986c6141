//! TRUNCATE: a new table of the same shape takes the name. The old rows stay where they are, for AS OF SYSTEM TIME, until they
//! are out of the history window.

use sqlparser::ast::ObjectName;

use super::Change;
use crate::catalog::{Emptied, IndexState, Table};
use kernel_base::error::{Error, Result};

/// How often a table can be emptied within the window before the oldest rows go: who empties tables all the time, as tests do,
/// must not make the catalogue large.
const EMPTIED_MAX: usize = 16;

impl Change<'_> {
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
        self.catalog.put(table);
        Ok(())
    }
}
