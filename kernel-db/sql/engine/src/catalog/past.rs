//! The catalogue for reads of an earlier time.

use std::collections::BTreeSet;

use super::{Catalog, Emptied, Table};

/// See [`Catalog::as_of`].
#[derive(Debug)]
pub struct Past {
    pub catalog: Catalog,
    /// Ids of tables whose rows of then are nowhere.
    pub without: BTreeSet<u32>,
    /// Until when the others can be read, in microseconds since the epoch.
    pub until_us: i64,
}

impl Table {
    /// True if a snapshot of schema version `version` lacks the table's rows or an index's entries,
    /// although the table may have existed.
    pub fn is_rebuilt_after(&self, version: u64) -> bool {
        let is_later = |since: Option<u64>| since.is_some_and(|since| since > version);
        match is_later(self.since) {
            true => self.id != self.meta.oid || self.rolled_back,
            false => self.indexes.iter().any(|index| is_later(index.since)),
        }
    }
}

impl Catalog {
    /// For plans of reads at a time when partitions had schema versions from `oldest` to `newest`: today's tables where their
    /// rows were then, without the indexes that could not be read yet.
    pub fn as_of(&self, oldest: u64, newest: u64) -> Past {
        let mut catalog = self.clone();
        let (mut without, mut until_us) = (BTreeSet::new(), i64::MAX);
        let was_there = |since: Option<u64>| since.is_some_and(|since| since <= oldest);
        for table in self.all_tables() {
            let mut table = Table::clone(table);
            table
                .indexes
                .retain(|index| index.since.is_none() || was_there(index.since));
            if was_there(table.since.or(Some(self.version))) {
                catalog.install(table.into());
                continue;
            }
            // If some partition had emptied the table already, new rows may have been there.
            let then = |emptied: &&Emptied| was_there(emptied.since) && emptied.until > newest;
            match table.emptied.iter().find(then).copied() {
                Some(emptied) => {
                    table.id = emptied.id;
                    until_us = until_us.min(emptied.kept_until_us);
                }
                None => {
                    without.insert(table.id);
                }
            }
            catalog.install(table.into());
        }
        Past {
            catalog,
            without,
            until_us,
        }
    }
}
