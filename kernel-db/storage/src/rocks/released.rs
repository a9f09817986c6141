//! The history as protocol 13 and earlier have stored it: in order of time, in pages of many
//! versions.
//!
//! A store reads it until it has expired. A read has to walk all of it from its time on.
//!
//! A page is stored under the place (end and key) of its last version. Pages are sorted and do not
//! overlap, so a seek finds the first that counts. A version that would break this order, or a
//! large one, is a single record. Readers walk both spaces.

use rocksdb::{DB, DBRawIterator, WriteBatch};

use super::keys::{HISTORY, PAGE, be_u64, corrupt, history_key, rocks_error};
use super::runs::{self, Stored};
use kernel_base::error::Result;

pub(super) fn is_empty(db: &DB) -> Result<bool> {
    let mut records = runs::pages(db, vec![HISTORY], vec![PAGE + 1]);
    records.seek_to_first();
    records.status().map_err(rocks_error)?;
    Ok(!records.valid())
}

/// An iterator at the first record of `space` that ends after `ts`.
fn records_after(db: &DB, space: u8, ts: u64) -> DBRawIterator<'_> {
    let from = history_key(space, ts.saturating_add(1), &[]);
    let mut records = runs::pages(db, from, vec![space + 1]);
    records.seek_to_first();
    records
}

/// Deletes what ended from `from` to `to`, both included, but for the versions in a page that has
/// later ones too.
pub(crate) fn delete_history(batch: &mut WriteBatch, from: u64, to: u64) {
    for space in [HISTORY, PAGE] {
        let behind = history_key(space, to.saturating_add(1), &[]);
        batch.delete_range(history_key(space, from, &[]), behind);
    }
}

/// Removes the versions that ended up to `ts` from the one page that may also have later ones.
pub(super) fn trim_page(db: &DB, batch: &mut WriteBatch, ts: u64) -> Result<()> {
    let pages = records_after(db, PAGE, ts);
    let Some((key, mut rest)) = pages.item() else {
        return pages.status().map_err(rocks_error);
    };
    loop {
        let kept = rest;
        if take_version(&mut rest)?.end > ts {
            batch.put(key, kept);
            return Ok(());
        }
    }
}

/// Visits the versions that ended after `ts`, in no order.
pub(super) fn walk(
    db: &DB,
    ts: u64,
    mut visit: impl FnMut(Stored<'_>) -> Result<()>,
) -> Result<()> {
    let mut pages = records_after(db, PAGE, ts);
    while let Some(mut page) = pages.value() {
        while !page.is_empty() {
            let version = take_version(&mut page)?;
            if version.end > ts {
                visit(version)?;
            }
        }
        pages.next();
    }
    pages.status().map_err(rocks_error)?;
    let mut singles = records_after(db, HISTORY, ts);
    while let Some((record, row)) = singles.item() {
        visit(version_at(&record[1..], row)?)?;
        singles.next();
    }
    singles.status().map_err(rocks_error)
}

fn version_at<'a>(place: &'a [u8], row: &'a [u8]) -> Result<Stored<'a>> {
    let end = be_u64(place, 0)?;
    let key = &place[8..];
    Ok(Stored { end, key, row })
}

fn take_version<'a>(page: &mut &'a [u8]) -> Result<Stored<'a>> {
    let place = take_field(page)?;
    version_at(place, take_field(page)?)
}

/// Takes a length, and as many bytes, off the front of `page`.
fn take_field<'a>(page: &mut &'a [u8]) -> Result<&'a [u8]> {
    let (length, rest) = page.split_first_chunk().ok_or_else(corrupt)?;
    *page = rest;
    let length = usize::from(u16::from_be_bytes(*length));
    page.split_off(..length).ok_or_else(corrupt)
}
