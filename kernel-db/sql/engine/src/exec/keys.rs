//! Keys of rows, index entries and counters.
//!
//! `[table u32][index u16: 0 = rows][columns, memcomparable]`. An index entry's key is the index's columns, then the
//! primary key's; its value is where in the key the primary key begins (4 bytes, little endian).

use bytes::Bytes;

use super::arena::Pooled;
use crate::Value;
use crate::catalog::{COUNTER_TABLE_ID, Index, Table};
use crate::codec::{self, key};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, Slot, Store};

pub const PREFIX: usize = 6;
/// Room for most keys.
const KEY_BYTES: usize = 64;

/// A key with its table and index, room for columns.
pub fn start(table: u32, index: u16) -> Vec<u8> {
    let mut key = Vec::with_capacity(KEY_BYTES);
    key.extend_from_slice(&table.to_be_bytes());
    key.extend_from_slice(&index.to_be_bytes());
    key
}

/// As [`start`], in the arena.
#[inline(always)]
pub fn pooled(table: u32, index: u16) -> Pooled<u8> {
    let ([a, b, c, d], [e, f]) = (table.to_be_bytes(), index.to_be_bytes());
    Pooled::copy_of(&[a, b, c, d, e, f])
}

#[inline(always)]
pub(super) fn pooled_row_key(table: &Table, row: &[Value]) -> Pooled<u8> {
    let mut key = pooled(table.id, 0);
    append_primary(&mut key, table, row);
    key
}

/// All keys of a table, or of one of its indexes.
pub fn range_of(table: u32, index: Option<u16>) -> (Vec<u8>, Vec<u8>) {
    match index {
        Some(index) => {
            let from = start(table, index);
            let to = key::prefix_end(&from).unwrap_or_else(|| vec![0xff; PREFIX + 1]);
            (from, to)
        }
        None => (
            table.to_be_bytes().to_vec(),
            table.saturating_add(1).to_be_bytes().to_vec(),
        ),
    }
}

pub fn row_key(table: &Table, row: &[Value]) -> Vec<u8> {
    let mut out = start(table.id, 0);
    append_primary(&mut out, table, row);
    out
}

#[inline]
pub fn append_primary(out: &mut Vec<u8>, table: &Table, row: &[Value]) {
    for column in &table.primary_key {
        key::encode_value(out, &row[*column], false);
    }
}

/// Slot of a row: the table's home, or that of the row's partition key.
pub fn slot_of(table: &Table, row: &[Value]) -> Option<Slot> {
    let of_key = || table.first_key_column().map(|c| codec::slot(&row[c]));
    table.home.or_else(of_key)
}

/// Slot of the row with this key, which `row_key` made.
pub fn slot_of_key(table: &Table, row_key: &[u8]) -> Option<Slot> {
    if table.home.is_some() {
        return table.home;
    }
    let column = table.partition_column()?;
    codec::slot_of_key(row_key.get(PREFIX..)?, table.columns[column].data_type).ok()
}

/// The same key under another storage id.
pub fn with_storage_id(id: u32, key: &[u8]) -> Bytes {
    [&id.to_be_bytes(), &key[size_of::<u32>()..]]
        .concat()
        .into()
}

/// The first key after all that begin with `prefix`.
pub fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    move_to_end(&mut end);
    end
}

/// Replaces a prefix by [`end_of`] it.
#[inline]
pub fn move_to_end(prefix: &mut Vec<u8>) {
    match prefix.iter().rposition(|byte| *byte != 0xff) {
        Some(last) => {
            prefix.truncate(last + 1);
            prefix[last] += 1;
        }
        None => prefix.push(0xff),
    }
}

/// The key of a row's entry in an index whose keys are all columns.
pub fn entry_key(table: &Table, index: &Index, row: &[Value]) -> Vec<u8> {
    let mut out = start(table.id, index.id);
    for column in &index.columns {
        key::encode_value(&mut out, &row[column.column], column.desc);
    }
    append_primary(&mut out, table, row);
    out
}

/// The value of an entry in whose key the primary key begins at offset `begins`.
pub fn entry_value(begins: usize) -> Result<Bytes> {
    let begins =
        u32::try_from(begins).map_err(|_| Error::limit_exceeded("index key is too long"))?;
    Ok(begins_at(begins))
}

/// The value of an entry with a stamp: the start of its transaction, and its number within that.
pub fn stamped_value(begins: usize, wall_us: i64, number: u32) -> Result<Bytes> {
    let plain = entry_value(begins)?;
    Ok([&plain[..], &wall_us.to_be_bytes(), &number.to_be_bytes()]
        .concat()
        .into())
}

/// Stamps compare in the order of writing. An entry without one comes first.
pub fn stamp_of(value: &[u8]) -> &[u8] {
    value.get(size_of::<u32>()..).unwrap_or_default()
}

/// Where nearly all primary keys begin, as the values of index entries: nothing to allocate, nothing to count.
static BEGINS: [[u8; 4]; 128] = {
    let mut table = [[0; 4]; 128];
    let mut at = 0;
    while at < table.len() {
        table[at] = (at as u32).to_le_bytes();
        at += 1;
    }
    table
};

fn begins_at(begins: u32) -> Bytes {
    match BEGINS.get(begins as usize) {
        Some(bytes) => Bytes::from_static(bytes),
        None => Bytes::copy_from_slice(&begins.to_le_bytes()),
    }
}

/// Where the primary key begins in the key of an index entry.
#[inline]
pub(super) fn primary_offset(key: &[u8], value: &[u8]) -> Result<usize> {
    kernel_base::index_entry::primary_offset(key, value)
        .ok_or_else(|| Error::new(sqlstate::DATA_CORRUPTED, "an index entry is damaged"))
}

/// Key of the row that an index entry stands for.
pub fn row_key_of_entry(table: u32, key: &[u8], value: &[u8]) -> Result<Pooled<u8>> {
    let mut out = pooled(table, 0);
    out.extend_from_slice(&key[primary_offset(key, value)?..]);
    Ok(out)
}

pub fn counter_key(id: u32) -> Bytes {
    let mut key = start(COUNTER_TABLE_ID, 0);
    key.extend_from_slice(&id.to_be_bytes());
    key.into()
}

/// For expressions that read nothing.
pub struct NoStore;

impl Store for NoStore {
    fn get(&mut self, _key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        Err(Error::internal("a partition key was computed from rows"))
    }

    fn scan(&mut self, _scan: Scan<'_>, _out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        Err(Error::internal("a partition key was computed from rows"))
    }
}
