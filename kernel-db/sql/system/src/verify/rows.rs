//! Verifies rows: each is stored under its key, is unique, and has its index entries and parents.

use bytes::Bytes;

use super::entries::Target;
use super::report::hex;
use super::{Check, is_data_error, modifiers, report};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Purpose, Scan};
use kernel_sql_engine::catalog::Index;
use kernel_sql_engine::exec::entries::{Entry, unique_key};
use kernel_sql_engine::exec::keys;
use kernel_sql_engine::exec::orphans;
use kernel_sql_types::Value;
use kernel_sql_types::admin::{Problem, ProblemKind};

/// Entries with equal values that are read for one row. Two suffice, unless some are stray.
const RIVALS_MAX: usize = 4;
/// The rows whose entries in an inverted index are verified together.
const INVERTED_ROWS: usize = 16;

fn detail(error: &Error) -> &str {
    error.get_detail().unwrap_or(error.message())
}

/// The entries that have the same indexed values as `entry`. `end` is the end of their range.
fn rivals<'e>(entry: &'e Entry, end: &'e [u8]) -> Scan<'e> {
    Scan::forward(entry.prefix(), end, RIVALS_MAX, entry.slot)
}

impl Check<'_, '_> {
    pub(super) fn verify_rows(&mut self, partition: u32, batch: &[(Bytes, Bytes)]) -> Result<()> {
        self.report.rows += batch.len() as u64;
        let decoded = batch
            .iter()
            .filter_map(|(key, row)| self.decode(partition, key, row));
        let rows: Vec<Vec<Value>> = decoded.collect();
        for row in &rows {
            for problem in modifiers::problems(self.ctx.catalog(), &self.rules.table, row) {
                self.add(problem, row);
            }
            for problem in self.suspects.problems(row, self.ctx)? {
                self.add(problem, row);
            }
        }
        for index in self.indexes() {
            for some in rows.chunks(if index.is_inverted() {
                INVERTED_ROWS
            } else {
                usize::MAX
            }) {
                self.verify_indexed(index, some)?;
            }
        }
        for link in self.links {
            for (position, error) in orphans(link, &rows, self.ctx)? {
                let problem =
                    report::problem(ProblemKind::ForeignKey, &link.key.name, detail(&error));
                self.add(problem, &rows[position]);
            }
        }
        Ok(())
    }

    fn add(&mut self, problem: Problem, row: &[Value]) {
        let problem = report::with_row(problem, &self.rules.table, row);
        self.report.problems.push(problem);
    }

    /// Reports a damaged row, and returns None for it. A primary key is unique if every row is
    /// stored under its own key, in that key's partition.
    fn decode(&mut self, partition: u32, key: &[u8], stored: &Bytes) -> Option<Vec<Value>> {
        let rules = self.rules;
        let table = &*rules.table;
        let damaged = |detail: &str| {
            report::problem(ProblemKind::DamagedRow, &table.primary_key_name, detail)
        };
        let row = match rules.decode(stored) {
            Ok(row) => row,
            Err(error) => {
                let (key, cause) = (hex(key), error.message());
                let detail = format!("The row under the key {key} cannot be decoded: {cause}.");
                self.report.problems.push(damaged(&detail));
                return None;
            }
        };
        if keys::row_key(table, &row) != key || !self.is_in(partition, keys::slot_of(table, &row)) {
            self.add(
                damaged("The row is not stored under its primary key."),
                &row,
            );
            return None;
        }
        Some(row)
    }

    fn verify_indexed(&mut self, index: &Index, rows: &[Vec<Value>]) -> Result<()> {
        let mut expected = Vec::with_capacity(rows.len());
        for row in rows {
            match Entry::all(self.rules, index, row, self.ctx) {
                Ok(all) => expected.extend(
                    all.into_iter()
                        .map(|own| (row, keys::end_of(own.prefix()), own)),
                ),
                Err(error) if is_data_error(&error) => {
                    let detail = format!("The index expression fails: {}.", error.message());
                    self.add(
                        report::problem(ProblemKind::MissingEntry, &index.name, &detail),
                        row,
                    );
                }
                Err(error) => return Err(error),
            }
        }
        let (mut points, mut ranges) = (Vec::new(), Vec::new());
        for (_, end, entry) in &expected {
            if entry.exclusive {
                ranges.push(rivals(entry, end));
            } else {
                points.push((Bytes::copy_from_slice(&entry.key), entry.slot));
            }
        }
        self.ctx.store.announce(Purpose::Look, &points, &ranges)?;
        for (row, end, entry) in &expected {
            let mut equal = Vec::new();
            if entry.exclusive {
                self.ctx.store.scan(rivals(entry, end), &mut equal)?;
            }
            let own = equal.iter().position(|(key, _)| key[..] == entry.key[..]);
            if let Some(own) = own {
                equal.remove(own);
            } else if self.ctx.store.get(&entry.key, entry.slot)?.is_none() {
                let detail = "The index has no entry for the row.";
                self.add(
                    report::problem(ProblemKind::MissingEntry, &index.name, detail),
                    row,
                );
            }
            self.verify_unique(index, row, &equal)?;
        }
        Ok(())
    }

    /// `others` are the entries of other rows with the same values. A stray one is no duplicate.
    fn verify_unique(
        &mut self,
        index: &Index,
        row: &[Value],
        others: &[(Bytes, Bytes)],
    ) -> Result<()> {
        for (key, value) in others {
            if let Target::Row(_) = self.target(index, key, value)? {
                let error = unique_key(self.rules, index, row, self.ctx)?.is_duplicated();
                let problem =
                    report::problem(ProblemKind::DuplicateKey, &index.name, detail(&error));
                self.add(problem, row);
                break;
            }
        }
        Ok(())
    }
}
