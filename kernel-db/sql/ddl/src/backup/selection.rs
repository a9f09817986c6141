//! Which stored keys belong to a backup, and the slot of each.
//!
//! A partition also holds the rows of temporary, truncated and dropped tables. Only the catalogue
//! of the snapshot tells them apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_base::transaction::{SLOTS, Slot};
use kernel_sql_engine::catalog::{AUDIT, COUNTER_TABLE_ID, Catalog, FIRST_TABLE_ID, Object, Table};
use kernel_sql_engine::exec::keys::{self, PREFIX};
use kernel_sql_engine::exec::sequences::sequence_key;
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
    /// The keys of the selected sequences, with their slots.
    sequences: BTreeMap<Vec<u8>, Slot>,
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
            sequences: BTreeMap::new(),
        }
    }

    /// As [`Self::of`], but it selects the stored rows of sequences too.
    pub fn with_sequences(catalog: &Catalog) -> Self {
        let sequences = catalog.objects().filter_map(Object::as_sequence);
        Self {
            sequences: sequences
                .map(|sequence| (sequence_key(sequence.id).into(), sequence.slot()))
                .collect(),
            ..Self::of(catalog)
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
            let slot = self.sequences.get(record.key);
            return Ok(slot.map(|&slot| Record { slot, ..record }));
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

/// True if a restore may need this key under some catalogue: as a row, an index entry, a sequence or
/// an object.
#[inline]
pub fn may_be_restored(key: &[u8]) -> bool {
    match key.first_chunk().copied().map(u32::from_be_bytes) {
        Some(id @ FIRST_TABLE_ID..) => id <= AUDIT.id,
        Some(COUNTER_TABLE_ID) => matches!(key.get(PREFIX..), Some([_, _, _, _, b's'])),
        Some(0) => crate::schema::is_catalog_key(key),
        _ => false,
    }
}

fn slot_of(table: &Table, stored: Stored, record: Record<'_>) -> Option<Slot> {
    if table.home.is_some() {
        return table.home;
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
