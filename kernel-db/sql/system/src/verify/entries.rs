//! Verifies index entries: each is the entry that its row has today.

use std::collections::HashSet;

use bytes::Bytes;

use super::report::hex;
use super::{Check, is_data_error, report};
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, Slot};
use kernel_sql_engine::catalog::Index;
use kernel_sql_engine::exec::entries::Entry;
use kernel_sql_engine::exec::keys;
use kernel_sql_types::Value;
use kernel_sql_types::admin::ProblemKind;

/// The bound of [`Terms`].
const TERMS_MAX: usize = 1 << 18;

/// Later entries of the rows whose terms the step has computed, so that it need not do so again.
pub(super) type Terms = HashSet<Vec<u8>>;

/// What a stored entry leads to.
pub(super) enum Target {
    /// A row that has this entry. The entry belongs in this slot.
    Row(Option<Slot>),
    /// A row that has another entry, or none.
    OtherValues(Vec<Value>),
    /// A damaged row, which the pass over the rows reports.
    Undecodable,
    Nothing,
}

impl Check<'_, '_> {
    pub(super) fn verify_entries(
        &mut self,
        index: &Index,
        partition: u32,
        batch: &[(Bytes, Bytes)],
    ) -> Result<()> {
        self.report.entries += batch.len() as u64;
        let rows = batch
            .iter()
            .filter_map(|(key, value)| self.row_key(key, value));
        let rows: Vec<_> = rows.collect();
        self.ctx.store.announce(Purpose::Look, &rows, &[])?;
        let stray = |key: &[u8], what: &str| {
            let detail = format!("The entry {} {what}.", hex(key));
            report::problem(ProblemKind::StrayEntry, &index.name, &detail)
        };
        for (key, value) in batch {
            let problem = match self.target(index, key, value)? {
                Target::Row(slot) if self.is_in(partition, slot) => continue,
                Target::Undecodable => continue,
                Target::Row(_) => stray(key, "is in the wrong partition"),
                Target::OtherValues(row) => report::with_row(
                    stray(key, "does not match its row"),
                    &self.rules.table,
                    &row,
                ),
                Target::Nothing => stray(key, "has no row"),
            };
            self.report.problems.push(problem);
        }
        Ok(())
    }

    /// The key and the slot of an entry's row. None if the entry is malformed.
    fn row_key(&self, key: &[u8], value: &[u8]) -> Option<(Bytes, Option<Slot>)> {
        let table = &self.rules.table;
        let row_key = keys::row_key_of_entry(table.id, key, value).ok()?;
        let slot = keys::slot_of_key(table, &row_key);
        Some((Bytes::copy_from_slice(&row_key), slot))
    }

    pub(super) fn target(&mut self, index: &Index, key: &[u8], value: &[u8]) -> Result<Target> {
        let Some((row_key, slot)) = self.row_key(key, value) else {
            return Ok(Target::Nothing);
        };
        if self.terms.remove(key) {
            return Ok(Target::Row(slot));
        }
        let Some(stored) = self.ctx.store.get(&row_key, slot)? else {
            return Ok(Target::Nothing);
        };
        let Ok(row) = self.rules.decode(&stored) else {
            return Ok(Target::Undecodable);
        };
        match Entry::all(self.rules, index, &row, self.ctx) {
            Ok(all) if all.iter().any(|entry| entry.key[..] == *key) => {
                let later = all.iter().filter(|entry| entry.key[..] > *key);
                let room = TERMS_MAX - self.terms.len();
                self.terms
                    .extend(later.take(room).map(|entry| entry.key.to_vec()));
                Ok(Target::Row(all[0].slot))
            }
            Err(error) if !is_data_error(&error) => Err(error),
            _ => Ok(Target::OtherValues(row)),
        }
    }
}
