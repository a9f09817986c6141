//! Reads the rows and records that RocksDB holds. `walk.rs` lays the recent changes over them.

use rocksdb::{DB, DBRawIterator, ErrorKind, ReadOptions};

use super::keys::{be_u64, current_bounds, current_key, decode_row, rocks_error};
use crate::gaps::successor;
use crate::state::Versioned;
use kernel_base::error::Result;

/// A lookup costs about as much as this many steps of an iterator.
const STEPS_PER_LOOKUP: usize = 8;
/// A pass in key order may take this many more steps than its keys have paid for.
const SPARE_STEPS: usize = 256;

/// All records of a key space.
pub(crate) fn each(
    db: &DB,
    space: u8,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound([space]);
    options.set_iterate_upper_bound([space + 1]);
    let mut iterator = db.raw_iterator_opt(options);
    iterator.seek_to_first();
    while let Some((key, value)) = iterator.item() {
        visit(key, value)?;
        iterator.next();
    }
    iterator.status().map_err(rocks_error)
}

pub(crate) fn read_row(db: &DB, key: &[u8]) -> Result<Option<Versioned>> {
    match db.get_pinned(current_key(key)).map_err(rocks_error)? {
        Some(bytes) => decode_row(&bytes).map(Some),
        None => Ok(None),
    }
}

/// The rows of `keys`, in their order. Keys that are read together share the search of each file.
pub(super) fn read_rows<'k>(
    db: &DB,
    keys: impl Iterator<Item = &'k [u8]>,
) -> Result<Vec<Option<Versioned>>> {
    let found = db.multi_get(keys.map(current_key)).into_iter();
    found
        .map(|row| {
            row.map_err(rocks_error)?
                .as_deref()
                .map(decode_row)
                .transpose()
        })
        .collect()
}

/// Visits the rows of ascending `keys`, with their timestamps. One pass reads them for as long as
/// they are close together, and the rest are looked up. Returns the number of lookups and passes.
pub(super) fn read_ascending(
    db: &DB,
    keys: &[&[u8]],
    mut visit: impl FnMut(&[u8], (u64, &[u8])),
) -> Result<usize> {
    let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
        return Ok(0);
    };
    let mut options = current_bounds(first, &successor(last));
    options.set_max_skippable_internal_keys(SPARE_STEPS as u64);
    options.fill_cache(false);
    let mut stored = db.raw_iterator_opt(options);
    stored.seek_to_first();
    let mut done = 0;
    let mut steps = 0;
    while done < keys.len() && steps < SPARE_STEPS + done * STEPS_PER_LOOKUP {
        let Some((key, row)) = stored.item() else {
            if !has_given_up(&stored)? {
                done = keys.len();
            }
            break;
        };
        let order = key[1..].cmp(keys[done]);
        if order.is_eq() {
            visit(keys[done], (be_u64(row, 0)?, &row[8..]));
        }
        if order.is_ge() {
            done += 1;
        }
        if order.is_le() {
            stored.next();
            steps += 1;
        }
    }
    let rest = &keys[done..];
    for (key, row) in rest.iter().zip(read_rows(db, rest.iter().copied())?) {
        if let Some(row) = row {
            visit(key, (row.ts, &row.value[..]));
        }
    }
    Ok(1 + rest.len())
}

/// For an iterator without a row: true if RocksDB has refused to pass more deleted rows.
pub(super) fn has_given_up(stored: &DBRawIterator<'_>) -> Result<bool> {
    match stored.status() {
        Ok(()) => Ok(false),
        Err(error) if error.kind() == ErrorKind::Incomplete => Ok(true),
        Err(error) => Err(rocks_error(error)),
    }
}
