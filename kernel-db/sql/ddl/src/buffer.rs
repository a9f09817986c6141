//! Runs statements over rows that cannot be written, and collects what they would change.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::schema::{Copies, copy_of};
use kernel_base::branch::table_of;
use kernel_base::error::Result;
use kernel_base::transaction::{RowWrite, Scan, Slot, Store};
use kernel_sql_engine::catalog::{Catalog, Table};

/// The key, the slot and the new value of a row or an index entry. A deleted entry may not tell its
/// slot.
pub type RowChange = (Bytes, Option<Slot>, Option<Bytes>);

/// A copy in which a write fires no trigger and leaves no event.
pub(crate) fn without_reactions(catalog: &Catalog) -> Catalog {
    let mut copy = catalog.clone();
    for table in catalog.all_tables() {
        let mut quiet = Table::clone(table);
        quiet.triggers.clear();
        quiet.capture = None;
        copy.install(quiet.into());
    }
    copy
}

/// Keeps writes in memory, and shows them over the rows of `store`.
pub(crate) struct Buffer<'s> {
    store: &'s mut dyn Store,
    writes: BTreeMap<Bytes, Option<Bytes>>,
}

impl<'s> Buffer<'s> {
    pub fn over(store: &'s mut dyn Store) -> Self {
        let writes = BTreeMap::new();
        Self { store, writes }
    }

    /// The writes that differ from the store's rows.
    pub fn into_changes(self, catalog: &Catalog) -> Result<Vec<RowChange>> {
        let in_place: Copies = catalog
            .all_tables()
            .map(|table| (table.id, table.id))
            .collect();
        let mut changes = Vec::new();
        for (key, value) in self.writes {
            let old = self.store.get(&key, None)?;
            if old != value
                && let Some(table) = catalog.table_by_id(table_of(&key))
            {
                let known = value.as_deref().or(old.as_deref());
                let placed = copy_of(table, &in_place, &key, known)?;
                changes.extend(placed.map(|(key, slot)| (key, slot, value)));
            }
        }
        Ok(changes)
    }
}

impl Store for Buffer<'_> {
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.store.get(key, slot),
        }
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        if scan.from >= scan.to {
            return Ok(());
        }
        let range = Bytes::copy_from_slice(scan.from)..Bytes::copy_from_slice(scan.to);
        let buffered = self.writes.range(range);
        // Each deletion may hide one of the rows that the store returns.
        let hidden = buffered
            .clone()
            .filter(|(_, value)| value.is_none())
            .count();
        let limit = scan.limit.saturating_add(hidden);
        let mut stored = Vec::new();
        self.store.scan(Scan { limit, ..scan }, &mut stored)?;
        let mut rows: BTreeMap<Bytes, Bytes> = stored.into_iter().collect();
        for (key, value) in buffered {
            match value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(key),
            };
        }
        match scan.reverse {
            true => out.extend(rows.into_iter().rev().take(scan.limit)),
            false => out.extend(rows.into_iter().take(scan.limit)),
        }
        Ok(())
    }

    fn write(&mut self, key: &[u8], _: Option<Slot>, write: RowWrite) -> Result<()> {
        self.writes
            .insert(Bytes::copy_from_slice(key), write.into_value());
        Ok(())
    }
}
