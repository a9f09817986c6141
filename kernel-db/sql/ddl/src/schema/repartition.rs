//! What a repartitioning, or the move of one table, does to keys and to the catalogue.
//!
//! Each table is copied to a new storage id, with its rows placed for the new number of partitions
//! or for its new layout. One schema change then gives the tables their new ids, like a rewrite.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;
use kernel_sql_engine::catalog::{Catalog, Index, Object, Sequence, Table};
use kernel_sql_engine::exec::keys::{PREFIX, with_storage_id};
use kernel_sql_engine::schema::{PENDING, Uncommitted};
use kernel_sql_types::codec::{self, key};

/// A table remembers so many earlier storage ids, for the merges of older branches.
const MOVES_KEPT: usize = 8;

/// The storage id of each copy, by that of its table or sequence.
pub type Copies = BTreeMap<u32, u32>;

/// The key of a stored key's copy, and its slot. A deleted key may not tell its slot. None if the
/// index no longer exists. `table` has the layout of the copy, and must have been fetched after the
/// key was read.
pub fn copy_of(
    table: &Table,
    copies: &Copies,
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<Option<(Bytes, Option<Slot>)>> {
    let damaged = || Error::new(sqlstate::DATA_CORRUPTED, "a stored key is damaged");
    let [.., e, f] = *key.first_chunk::<PREFIX>().ok_or_else(damaged)?;
    let key = with_storage_id(*copies.get(&table.id).ok_or_else(no_copy)?, key);
    let mut primary_key = &key[PREFIX..];
    if let id @ 1.. = u16::from_be_bytes([e, f]) {
        let Some(index) = table.all_indexes().find(|index| index.id == id) else {
            return Ok(None);
        };
        let offset = match value {
            Some(value) => u32::from_le_bytes(*value.first_chunk().ok_or_else(damaged)?) as usize,
            None => match primary_key_offset(table, index, &key) {
                Some(offset) => offset,
                None => return Ok(Some((key, table.home))),
            },
        };
        let (indexed, rest) = key.split_at_checked(offset).ok_or_else(damaged)?;
        if table.is_global(index) {
            // The hash includes the storage id, so this slot differs from that of the original.
            return Ok(Some((key.clone(), Some(codec::slot_of_entry(indexed)))));
        }
        primary_key = rest;
    }
    let Some(column) = table.partition_column() else {
        return Ok(Some((key, table.home)));
    };
    let slot = codec::slot_of_key(primary_key, table.columns[column].data_type)?;
    Ok(Some((key, Some(slot))))
}

fn no_copy() -> Error {
    Error::internal("a table has no copy")
}

/// Where the primary key begins in an entry's key. None if the index has an expression.
fn primary_key_offset(table: &Table, index: &Index, entry: &[u8]) -> Option<usize> {
    let skip = |offset: usize, column: usize, is_descending: bool| {
        let mask = if is_descending { 0xff } else { 0 };
        let ascending: Vec<u8> = entry[offset..].iter().map(|byte| byte ^ mask).collect();
        let mut rest = &ascending[..];
        key::skip_value(&mut rest, table.columns[column].data_type).ok()?;
        Some(entry.len() - rest.len())
    };
    let mut columns = index.columns.iter();
    let offset = if index.is_inverted() {
        // The position of the key, then a term that ends with its only zero byte.
        PREFIX
            + 2
            + entry
                .get(PREFIX + 1..)?
                .iter()
                .position(|byte| *byte == 0)?
    } else {
        columns.try_fold(PREFIX, |at, c| skip(at, c.position()?, c.desc))?
    };
    let mut columns = table.primary_key.iter();
    let end = columns.try_fold(offset, |at, column| skip(at, *column, false))?;
    (end == entry.len()).then_some(offset)
}

/// The sequences whose partition changes when the number of partitions does.
pub fn moving_sequences(catalog: &Catalog, from: u32, to: u32) -> Vec<Arc<Sequence>> {
    let moves = |sequence: &&Arc<Sequence>| {
        let slot = u32::from(sequence.slot());
        slot % from != slot % to
    };
    let sequences = catalog.objects().filter_map(Object::as_sequence);
    sequences.filter(moves).cloned().collect()
}

/// Replaces every table and each of `sequences` by its copy. `copies` must include them all.
pub fn switch_to_copies(
    change: &mut Uncommitted,
    sequences: &[Arc<Sequence>],
    copies: &Copies,
) -> Result<()> {
    let (before, mut unused) = (Arc::clone(&change.catalog), copies.clone());
    for old in before.all_tables() {
        let id = unused.remove(&old.id).ok_or_else(no_copy)?;
        // The copy may have entries of an index that was dropped meanwhile.
        let is_gone = |id: &u16| old.all_indexes().all(|index| index.id != *id);
        for index in (1..old.next_index_id).filter(is_gone) {
            change.drop_keys(id, Some(index));
        }
        switch_to_copy(change, old, id, old.home);
    }
    // A gateway with an old plan then draws from a row that no longer counts.
    for old in sequences {
        let id = unused.remove(&old.id).ok_or_else(no_copy)?;
        change.put(Object::from(Sequence {
            id,
            ..Sequence::clone(old)
        }));
    }
    discard_copies(change, &unused);
    Ok(())
}

/// Replaces a table by its copy under the storage id `id`.
pub fn switch_to_copy(change: &mut Uncommitted, old: &Table, id: u32, home: Option<Slot>) {
    change.drop_keys(old.id, None);
    let mut moved_from = Vec::new();
    if home != old.home {
        moved_from.push(old.id);
        moved_from.extend(old.moved_from.iter().take(MOVES_KEPT - 1));
    }
    // Truncated rows have the old places. Their garbage rows exist already.
    change.put(Object::from(Table {
        id,
        home,
        moved_from,
        since: Some(PENDING),
        emptied: Vec::new(),
        ..old.clone()
    }));
}

/// Makes garbage of these copies.
pub fn discard_copies(change: &mut Uncommitted, copies: &Copies) {
    copies.values().for_each(|id| change.drop_keys(*id, None));
}
