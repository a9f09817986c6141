//! Which stored keys belong to a backup, and the slot of each.
//!
//! A partition also holds the rows of temporary, truncated and dropped tables. Only the catalogue
//! of the snapshot tells them apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_base::transaction::{SLOTS, Slot};
use kernel_sql_engine::catalog::{AUDIT, Catalog, Table};
use kernel_sql_engine::exec::keys::{self, PREFIX};
use kernel_sql_types::admin::{EVERY_PARTITION, Record};
use kernel_sql_types::codec::{self, key};
use kernel_sql_types::{DataType, Value};

#[derive(Clone, Copy)]
enum Stored {
    Rows,
    LocalEntries,
    GlobalEntries,
}

pub struct Selection {
    /// By the prefix of the keys.
    ranges: BTreeMap<Vec<u8>, (Arc<Table>, Stored)>,
    /// For each storage id, the highest count within the hidden row ids that were selected.
    row_counts: BTreeMap<u32, u64>,
}

impl Selection {
    /// `catalog` is a result of [`super::exported`].
    pub fn of(catalog: &Catalog) -> Self {
        let mut ranges = BTreeMap::new();
        let tables = catalog.all_tables();
        let tables = tables.filter(|table| !catalog.is_cluster_local(table));
        for table in tables.chain([&*AUDIT]) {
            let entries = table
                .all_indexes()
                .map(|index| match table.is_global(index) {
                    true => (index.id, Stored::GlobalEntries),
                    false => (index.id, Stored::LocalEntries),
                });
            for (index, stored) in entries.chain([(0, Stored::Rows)]) {
                ranges.insert(keys::start(table.id, index), (Arc::clone(table), stored));
            }
        }
        Self {
            ranges,
            row_counts: BTreeMap::new(),
        }
    }

    /// The first key from `key` on that may belong to the backup.
    pub fn seek(&self, key: &[u8]) -> Option<Vec<u8>> {
        let prefix = key[..key.len().min(PREFIX)].to_vec();
        let (next, _) = self.ranges.range(prefix..).next()?;
        Some(key.max(next).to_vec())
    }

    /// The record with its slot, or none if it does not belong to the backup.
    pub fn select<'a>(&mut self, record: Record<'a>) -> Result<Option<Record<'a>>> {
        let range = record.key.get(..PREFIX).and_then(|p| self.ranges.get(p));
        let Some((table, stored)) = range else {
            return Ok(None);
        };
        if matches!(stored, Stored::Rows) && table.hidden_row_id {
            let id = key::decode_value(&mut &record.key[PREFIX..], DataType::Int8, false)?;
            if let Value::Int8(id @ 0..) = id {
                let highest = self.row_counts.entry(table.id).or_default();
                *highest = (id.unsigned_abs() / u64::from(SLOTS)).max(*highest);
            }
        }
        let slot = slot_of(table, *stored, record).ok_or_else(|| {
            let message = format!("a stored key of table \"{}\" is damaged", table.name);
            Error::new(sqlstate::DATA_CORRUPTED, message)
        })?;
        Ok(Some(Record { slot, ..record }))
    }

    /// The counters of hidden row ids, as encoded records. Every restored partition starts above
    /// all selected rows, because it may get the rows of any partition.
    pub fn counter_records(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (table, count) in &self.row_counts {
            let record = Record {
                slot: EVERY_PARTITION,
                key: &keys::counter_key(*table),
                value: &count.to_be_bytes(),
            };
            record.append_to(&mut out);
        }
        out
    }
}

fn slot_of(table: &Table, stored: Stored, record: Record<'_>) -> Option<Slot> {
    if table.is_audit() {
        return Some(0);
    }
    let primary_key_offset = match stored {
        Stored::Rows => PREFIX,
        _ => u32::from_le_bytes(*record.value.first_chunk()?) as usize,
    };
    let (indexed, primary_key) = record.key.split_at_checked(primary_key_offset)?;
    if matches!(stored, Stored::GlobalEntries) {
        return Some(codec::slot_of_entry(indexed));
    }
    let data_type = table.columns.get(table.partition_column()?)?.data_type;
    codec::slot_of_key(primary_key, data_type).ok()
}
