//! The history as release ee1f47e2 reads it: in order of time, in pages of many versions.
//!
//! A store writes it until protocol 14 is active, and reads it until it has expired. A read has to
//! walk all of it from its time on.
//!
//! A page is stored under the place (end and key) of its last version. What holds: pages are sorted and do
//! not overlap, so that a seek finds the first that counts. A version that would break this (a transaction that is settled late), a
//! large one, and those of `apply_rare` are single records. Readers walk both spaces.

use bytes::Bytes;
use rocksdb::{DB, ReadOptions, WriteBatch};

use super::keys::{HISTORY, PAGE, be_u64, corrupt, decode_row, history_key, rocks_error};
use super::shared::BLOB_BYTES_MIN;
use super::write::{Record, fill_row};
use crate::recent::Past;
use kernel_base::error::Result;

/// Less than a value that gets a file of its own.
const PAGE_BYTES_MAX: usize = BLOB_BYTES_MIN as usize - 1;
/// A version in a page beside its key and value: the lengths of its place and its row, its end and its start.
const VERSION_OVERHEAD: usize = 2 + 2 + 8 + 8;

/// A version's end and key.
type Place<'a> = (u64, &'a [u8]);

/// Gives `history`, which is in order of its ends, to `record` in order of RocksDB's keys.
pub(crate) fn history_records(db: &DB, history: &[Past], record: &mut Record<'_>) -> Result<()> {
    if history.is_empty() {
        return Ok(());
    }
    let mut versions: Vec<&Past> = history.iter().collect();
    for together in versions.chunk_by_mut(|a, b| a.end == b.end) {
        together.sort_unstable_by(|a, b| a.key.cmp(&b.key));
    }
    let paged_to = last_paged(db)?;
    let bytes = |past: &Past| VERSION_OVERHEAD + past.key.len() + past.row.value.len();
    let (paged, single): (Vec<&Past>, Vec<&Past>) = versions.into_iter().partition(|past| {
        bytes(past) <= PAGE_BYTES_MAX / 2 && (past.end, &past.key) > (paged_to.0, &paged_to.1)
    });
    let mut row = Vec::new();
    for past in single {
        let key = history_key(HISTORY, past.end, &past.key);
        record(
            &key,
            Some(fill_row(&mut row, (past.row.ts, &past.row.value))),
        )?;
    }
    let mut page = Vec::with_capacity(PAGE_BYTES_MAX);
    for (number, past) in paged.iter().enumerate() {
        // Lengths fit: they are less than a page's.
        page.extend_from_slice(&(8 + past.key.len() as u16).to_be_bytes());
        page.extend_from_slice(&past.end.to_be_bytes());
        page.extend_from_slice(&past.key);
        page.extend_from_slice(&(8 + past.row.value.len() as u16).to_be_bytes());
        page.extend_from_slice(fill_row(&mut row, (past.row.ts, &past.row.value)));
        let next = paged.get(number + 1);
        if next.is_none_or(|next| page.len() + bytes(next) > PAGE_BYTES_MAX) {
            record(&history_key(PAGE, past.end, &past.key), Some(&page))?;
            page.clear();
        }
    }
    Ok(())
}

/// The place of the last version that is in a page; without pages one before all.
fn last_paged(db: &DB) -> Result<(u64, Bytes)> {
    let mut pages = db.raw_iterator_opt(bounds(PAGE, (0, &[]), None));
    pages.seek_to_last();
    pages.status().map_err(rocks_error)?;
    match pages.key() {
        Some(key) => Ok((be_u64(key, 1)?, Bytes::copy_from_slice(&key[9..]))),
        None => Ok((0, Bytes::new())),
    }
}

pub(super) fn is_empty(db: &DB) -> Result<bool> {
    let mut records = super::runs::pages(db, vec![HISTORY], vec![PAGE + 1]);
    records.seek_to_first();
    records.status().map_err(rocks_error)?;
    Ok(!records.valid())
}

/// Records of `space` from one place on, and before another one.
fn bounds<'p>(space: u8, from: Place<'p>, to: Option<Place<'p>>) -> ReadOptions {
    let key = |(end, key)| history_key(space, end, key);
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(key(from));
    options.set_iterate_upper_bound(to.map_or(vec![space + 1], key));
    options
}

/// Deletes what ended from `from` to `to`, both included, but for the versions in a page that has later ones too.
pub(crate) fn delete_history(batch: &mut WriteBatch, from: u64, to: u64) {
    for space in [HISTORY, PAGE] {
        let behind = history_key(space, to.saturating_add(1), &[]);
        batch.delete_range(history_key(space, from, &[]), behind);
    }
}

/// Removes the versions that ended up to `ts` from the one page that may also have later ones.
pub(super) fn trim_page(db: &DB, batch: &mut WriteBatch, ts: u64) -> Result<()> {
    let mut pages = db.raw_iterator_opt(bounds(PAGE, (ts.saturating_add(1), &[]), None));
    pages.seek_to_first();
    let Some((key, mut rest)) = pages.item() else {
        return pages.status().map_err(rocks_error);
    };
    loop {
        let kept = rest;
        if Stored::new(take_field(&mut rest)?, take_field(&mut rest)?)?.end > ts {
            batch.put(key, kept);
            return Ok(());
        }
    }
}

/// A version as it is stored.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a> {
    pub(crate) end: u64,
    pub(crate) key: &'a [u8],
    /// For `decode_row`.
    pub(crate) row: &'a [u8],
}

impl<'a> Stored<'a> {
    fn new(place: &'a [u8], row: &'a [u8]) -> Result<Self> {
        let end = be_u64(place, 0)?;
        let key = &place[8..];
        Ok(Self { end, key, row })
    }

    pub(crate) fn decode(self) -> Result<Past> {
        Ok(Past {
            end: self.end,
            key: Bytes::copy_from_slice(self.key),
            row: decode_row(self.row)?,
        })
    }
}

/// Visits versions from a place on, in no order: all, or at least the first `limit`.
pub(crate) fn walk(
    db: &DB,
    from: Place<'_>,
    limit: usize,
    mut visit: impl FnMut(Stored<'_>) -> Result<()>,
) -> Result<()> {
    // Single ones behind it are not among the first. They may be large, and would be read again for each `limit` before them.
    let mut edge = None;
    let mut visited = 0;
    let mut pages = db.raw_iterator_opt(bounds(PAGE, from, None));
    pages.seek_to_first();
    while edge.is_none()
        && let Some(mut page) = pages.value()
    {
        while edge.is_none() && !page.is_empty() {
            let version = Stored::new(take_field(&mut page)?, take_field(&mut page)?)?;
            if (version.end, version.key) >= from {
                visit(version)?;
                visited += 1;
                edge = (visited >= limit).then(|| (version.end, version.key.to_vec()));
            }
        }
        pages.next();
    }
    pages.status().map_err(rocks_error)?;
    let to = edge.as_ref().map(|(end, key)| (*end, &key[..]));
    let mut singles = db.raw_iterator_opt(bounds(HISTORY, from, to));
    singles.seek_to_first();
    for _ in 0..limit {
        let Some((record, row)) = singles.item() else {
            break;
        };
        visit(Stored::new(&record[1..], row)?)?;
        singles.next();
    }
    singles.status().map_err(rocks_error)
}

/// Takes a length, and as many bytes, off the front of `page`.
fn take_field<'a>(page: &mut &'a [u8]) -> Result<&'a [u8]> {
    let (length, rest) = page.split_first_chunk().ok_or_else(corrupt)?;
    *page = rest;
    let length = usize::from(u16::from_be_bytes(*length));
    page.split_off(..length).ok_or_else(corrupt)
}
