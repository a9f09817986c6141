//! Converts the history of protocol 13 and earlier to one [run](super::runs) when a store opens.
//!
//! That history is in order of time. A page of many versions is stored under the end and the key of
//! its last version. A large version is a single record.
//!
//! Each version becomes a page of its own, so RocksDB sorts them, and the conversion needs no memory
//! beyond one batch. A batch also deletes the records that it has converted. After a crash each
//! version is therefore in exactly one place, and the next start converts the rest.

use rocksdb::{DB, WriteBatch};

use super::expiry::{each_page, single};
use super::keys::{be_u64, corrupt, rocks_error};
use super::runs::{self, RunId, Stored};
use super::write::write;
use kernel_base::error::Result;

/// The key space of single versions: `h end key -> row`.
pub(super) const SINGLE: u8 = b'h';
/// The key space of pages: `i end key -> versions`.
pub(super) const PAGE: u8 = b'i';
const BATCH_BYTES: usize = 1 << 20;

/// Does nothing in a store without such history.
pub(super) fn convert_history(db: &DB) -> Result<()> {
    let Some(latest) = latest_end(db, SINGLE)?.max(latest_end(db, PAGE)?) else {
        return Ok(());
    };
    tracing::info!("converting the history in {}", db.path().display());
    // No flush has the applied index 0, so no other run has this name.
    let run = RunId(latest, 0);
    let mut batch = WriteBatch::default();
    each_page(db, (vec![SINGLE], vec![PAGE + 1]), |record, value| {
        for version in versions_of(record, value)? {
            let (key, page) = single(run, (version.key, version.end), [version.row, &[]]);
            batch.put(key, page);
        }
        batch.delete(record);
        if batch.size_in_bytes() >= BATCH_BYTES {
            write(db, std::mem::take(&mut batch))?;
        }
        Ok(())
    })?;
    write(db, batch)?;
    db.flush().map_err(rocks_error)
}

fn latest_end(db: &DB, space: u8) -> Result<Option<u64>> {
    let mut records = runs::pages(db, vec![space], vec![space + 1]);
    records.seek_to_last();
    records.status().map_err(rocks_error)?;
    records.key().map(|record| be_u64(record, 1)).transpose()
}

fn versions_of<'a>(record: &'a [u8], mut value: &'a [u8]) -> Result<Vec<Stored<'a>>> {
    if let [SINGLE, position @ ..] = record {
        return Ok(vec![version_at(position, value)?]);
    }
    let mut versions = Vec::new();
    while !value.is_empty() {
        let position = take_field(&mut value)?;
        versions.push(version_at(position, take_field(&mut value)?)?);
    }
    Ok(versions)
}

/// `position` is an end and a key.
fn version_at<'a>(position: &'a [u8], row: &'a [u8]) -> Result<Stored<'a>> {
    let end = be_u64(position, 0)?;
    let key = &position[8..];
    Ok(Stored { end, key, row })
}

/// Takes a length, and as many bytes, off the front of `page`.
fn take_field<'a>(page: &mut &'a [u8]) -> Result<&'a [u8]> {
    let (length, rest) = page.split_first_chunk().ok_or_else(corrupt)?;
    *page = rest;
    let length = usize::from(u16::from_be_bytes(*length));
    page.split_off(..length).ok_or_else(corrupt)
}
