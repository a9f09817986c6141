//! TRUNCATE gives a table a new storage id. The old rows stay readable for AS OF SYSTEM TIME until
//! they leave the history window.

use std::collections::BTreeSet;

use super::super::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Emptied, Privileges, Sequence, Table};
use kernel_sql_syntax::ddl::tables::Truncate;

/// Earlier contents of one table that stay readable. The bound keeps the definition small when a
/// test suite truncates a table all the time.
const EMPTIED_MAX: usize = 16;

impl Change<'_> {
    pub(super) fn truncate_tables(&mut self, truncate: &Truncate) -> Result<()> {
        let mut seen = BTreeSet::new();
        let mut tables = Vec::new();
        for name in &truncate.names {
            let table = self.permitted_table(name, Privileges::TRUNCATE)?;
            tables.extend(seen.insert(table.meta.oid).then_some(table));
        }
        let mut next = 0;
        while let Some(parent) = tables.get(next).cloned() {
            next += 1;
            for oid in parent.referenced_by.iter().filter(|oid| seen.insert(**oid)) {
                let child = self.definition(*oid)?;
                if !truncate.cascade {
                    return Err(is_referenced(&parent, &child));
                }
                let role = self.catalog.current_role();
                self.catalog
                    .require_of(role, child.secured(), Privileges::TRUNCATE)?;
                self.tell(
                    sqlstate::SUCCESSFUL_COMPLETION,
                    format!("truncate cascades to table \"{}\"", child.name),
                );
                tables.push(child);
            }
        }
        for table in &tables {
            self.check_no_pending(table, "TRUNCATE")?;
            if table.capture.is_some() {
                self.with_executor(|ctx| kernel_sql_engine::exec::capture::truncate(table, ctx))?;
            }
            self.empty_table(table);
            if truncate.restart_identity {
                for sequence in self.owned_sequences(table.meta.oid) {
                    self.catalog.require_owner(sequence.secured())?;
                    let mut sequence = Sequence {
                        restart: None,
                        ..Sequence::clone(&sequence)
                    };
                    self.restart_counter(&mut sequence);
                    self.catalog.put(sequence);
                }
            }
        }
        Ok(())
    }

    /// Removes all rows of a table, without regard to foreign keys.
    fn empty_table(&mut self, old: &Table) {
        let mut table = old.clone();
        self.assign_storage(&mut table);
        table.emptied.push(Emptied {
            id: old.id,
            since: old.since,
            until: self.next_version(),
            kept_until_us: self.kept_until_us.unwrap_or_default(),
        });
        let kept = self.kept_until_us.map_or(0, |_| EMPTIED_MAX);
        let gone = table.emptied.len().saturating_sub(kept);
        for emptied in table.emptied.drain(..gone) {
            self.drop_rows(emptied.id);
        }
        self.catalog.put(table);
    }
}

fn is_referenced(parent: &Table, child: &Table) -> Error {
    let (parent, child) = (&parent.name, &child.name);
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        "cannot truncate a table referenced in a foreign key constraint",
    )
    .detail(format!("Table \"{child}\" references \"{parent}\"."))
    .hint(format!(
        "Truncate table \"{child}\" at the same time, or use TRUNCATE ... CASCADE."
    ))
}
