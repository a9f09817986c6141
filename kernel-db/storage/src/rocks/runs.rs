//! The history in RocksDB, as runs that are sorted by key.
//!
//! Each spill writes its old versions as one **run**, in order of their keys and ends. A run is named
//! by its latest end, so a read at T needs only the runs after T and seeks to its key in each. A run
//! expires as one range.
//!
//! RocksDB's work goes by records, so a run is packed into pages. A page is stored under the
//! position of its last version, and a seek therefore finds the page that holds a position.
//!
//! Two runs never expire. [`KEPT`] holds the expired versions that a pin sees, and [`AMENDED`] the
//! amendments. Their pages have one version each.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use rocksdb::{DB, DBRawIterator, ReadOptions};

use super::keys::{RUN, be_u64, corrupt, decode_row, rocks_error};
use super::pacing::Pacer;
use super::past::AsOf;
use super::shared::BLOB_BYTES_MIN;
use super::write::Record;
use crate::recent::Past;
use kernel_base::error::Result;

/// A page ends with the version that exceeds this size. It mostly stays below that of a blob.
const PAGE_BYTES: usize = BLOB_BYTES_MIN as usize * 5 / 8;
/// The length of the prefix that all pages of a run have.
const PREFIX_BYTES: usize = 17;
/// The runs that a bounded search visits.
const NEAR_RUNS: usize = 4;

/// A run's latest end, and the applied index of its spill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunId(pub(super) u64, pub(super) u64);

pub(super) const KEPT: RunId = RunId(u64::MAX, 0);
pub(super) const AMENDED: RunId = RunId(u64::MAX, 1);

impl RunId {
    pub(super) fn prefix(self) -> Vec<u8> {
        [&[RUN][..], &self.0.to_be_bytes(), &self.1.to_be_bytes()].concat()
    }

    /// The first key after the run.
    pub(super) fn behind(self) -> Vec<u8> {
        Self(self.0, self.1 + 1).prefix()
    }

    pub(super) fn of_page(record: &[u8]) -> Result<Self> {
        Ok(Self(be_u64(record, 1)?, be_u64(record, 9)?))
    }

    /// The record key of a position. Zeros are escaped, so that positions sort by key and then end.
    pub(super) fn at(self, key: &[u8], end: u64) -> Vec<u8> {
        let mut record = self.prefix();
        for &byte in key {
            record.push(byte);
            record.extend((byte == 0).then_some(0xff));
        }
        record.extend([0, 1].into_iter().chain(end.to_be_bytes()));
        record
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

impl Stored<'_> {
    pub(crate) fn decode(self) -> Result<Past> {
        Ok(Past {
            end: self.end,
            key: Bytes::copy_from_slice(self.key),
            row: decode_row(self.row)?,
        })
    }
}

/// Adds a version to a page: the length of its key plus one or 0 for the previous key, that key, its
/// end, and the length and the bytes of its row.
pub(super) fn push_version(
    page: &mut Vec<u8>,
    previous: Option<&[u8]>,
    place: (&[u8], u64),
    row: [&[u8]; 2],
) {
    let (key, end) = place;
    if previous == Some(key) {
        page.push(0);
    } else {
        encode_varint(key.len() as u64 + 1, page);
        page.extend_from_slice(key);
    }
    page.extend_from_slice(&end.to_be_bytes());
    encode_varint((row[0].len() + row[1].len()) as u64, page);
    row.iter().for_each(|part| page.extend_from_slice(part));
}

/// Visits the versions of a page in order.
pub(super) fn each_version<'p>(
    mut page: &'p [u8],
    mut visit: impl FnMut(Stored<'p>) -> Result<()>,
) -> Result<()> {
    let length = |page: &mut &[u8]| decode_varint(page).map_err(|_| corrupt());
    let mut key = &[][..];
    while !page.is_empty() {
        if let Some(bytes) = length(&mut page)?.checked_sub(1) {
            key = page.split_off(..bytes as usize).ok_or_else(corrupt)?;
        }
        let end = be_u64(page.split_off(..8).ok_or_else(corrupt)?, 0)?;
        let bytes = length(&mut page)?;
        let row = page.split_off(..bytes as usize).ok_or_else(corrupt)?;
        visit(Stored { end, key, row })?;
    }
    Ok(())
}

/// Gives `versions` to `record` as a run of the spill at `index`, in order of RocksDB's keys.
pub(super) fn run_records(
    mut versions: Vec<&Past>,
    index: u64,
    pacer: &Pacer,
    record: &mut Record<'_>,
) -> Result<()> {
    let Some(latest) = versions.iter().map(|past| past.end).max() else {
        return Ok(());
    };
    // The stable sort only merges stretches that are in order, as those of a large commit are.
    versions.sort_by(|a, b| {
        pacer.step();
        (&a.key, a.end).cmp(&(&b.key, b.end))
    });
    versions.dedup_by(|a, b| {
        pacer.step();
        (a.end, &a.key) == (b.end, &b.key)
    });
    let (run, mut page, mut previous) = (RunId(latest, index), Vec::new(), None);
    for (number, past) in (1..).zip(&versions) {
        pacer.step();
        let row = [&past.row.ts.to_be_bytes()[..], &past.row.value];
        push_version(&mut page, previous, (&past.key, past.end), row);
        previous = Some(&past.key[..]);
        if page.len() >= PAGE_BYTES || number == versions.len() {
            record(&run.at(&past.key, past.end), Some(&page))?;
            page.clear();
            previous = None;
        }
    }
    Ok(())
}

/// An iterator over the pages from the record key `from` up to `to`.
pub(super) fn pages(db: &DB, from: Vec<u8>, to: Vec<u8>) -> DBRawIterator<'_> {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    db.raw_iterator_opt(options)
}

/// The runs within the bounds of `pages`, oldest first.
pub(super) fn list(pages: &mut DBRawIterator<'_>) -> Result<Vec<RunId>> {
    let mut runs = Vec::new();
    pages.seek_to_first();
    while let Some(record) = pages.key() {
        let run = RunId::of_page(record)?;
        runs.push(run);
        pages.seek(run.behind());
    }
    pages.status().map(|()| runs).map_err(rocks_error)
}

/// A key and an end.
type Position = (Vec<u8>, u64);

/// Adds the versions that `as_of` asks for. It always continues the run that is furthest behind, so
/// it reads no run beyond the last key of the result.
pub(super) fn read(db: &DB, as_of: &mut AsOf<'_>, is_pinned: bool) -> Result<()> {
    let after = as_of.ts.saturating_add(1);
    let behind = if is_pinned { AMENDED } else { KEPT };
    // One iterator sees a version that moves between runs in exactly one of them.
    let mut pages = pages(db, RunId(after, 0).prefix(), behind.prefix());
    let runs = list(&mut pages)?.into_iter();
    if as_of.reverse {
        let mut bounds: BinaryHeap<_> = runs.map(|run| ((as_of.to.to_vec(), 0), run)).collect();
        while let Some((bound, run)) = bounds.pop().filter(|(b, _)| as_of.wants_up_to(&b.0)) {
            bounds.extend(step_back(&mut pages, run, &bound, as_of)?.map(|next| (next, run)));
        }
    } else {
        let start = |run| Reverse(((as_of.from.to_vec(), after), run));
        let mut starts: BinaryHeap<_> = runs.map(start).collect();
        while let Some(Reverse((start, run))) = starts.pop().filter(|s| as_of.takes(&s.0.0.0)) {
            let next = step(&mut pages, run, &start, as_of)?;
            starts.extend(next.map(|next| Reverse((next, run))));
        }
    }
    Ok(())
}

/// As [`read`], for one key and only in the first runs after the time. With `is_kept` it begins with
/// [`KEPT`].
pub(super) fn read_near(db: &DB, as_of: &mut AsOf<'_>, is_kept: bool) -> Result<()> {
    let start = (as_of.from.to_vec(), as_of.ts.saturating_add(1));
    let mut next = RunId(start.1, 0).prefix();
    let mut pages = pages(db, next.clone(), AMENDED.prefix());
    if is_kept {
        step(&mut pages, KEPT, &start, as_of)?;
    }
    for _ in 0..NEAR_RUNS {
        if as_of.is_complete() {
            break;
        }
        pages.seek(&next);
        let run = pages.key().map(RunId::of_page).transpose()?;
        let Some(run) = run.filter(|run| *run < KEPT) else {
            break;
        };
        step(&mut pages, run, &start, as_of)?;
        next = run.behind();
    }
    pages.status().map_err(rocks_error)
}

/// Offers the versions of the page under the iterator to `as_of`, and returns its first and last
/// position. None if that is no page of `run`.
fn visit_page(
    pages: &DBRawIterator<'_>,
    run: RunId,
    as_of: &mut AsOf<'_>,
) -> Result<Option<(Position, Position)>> {
    let Some((record, page)) = pages.item() else {
        return pages.status().map(|()| None).map_err(rocks_error);
    };
    if record.len() < PREFIX_BYTES || RunId::of_page(record)? != run {
        return Ok(None);
    }
    let (mut first, mut last) = (None, None);
    each_version(page, |version| {
        last = Some((version.key, version.end));
        first = first.or(last);
        as_of.offer_stored(version)
    })?;
    let owned = |(key, end): (&[u8], u64)| (key.to_vec(), end);
    Ok(first.map(owned).zip(last.map(owned)))
}

/// Reads the page of `run` that holds `start`, and returns where to go on.
fn step(
    pages: &mut DBRawIterator<'_>,
    run: RunId,
    start: &Position,
    as_of: &mut AsOf<'_>,
) -> Result<Option<Position>> {
    pages.seek(run.at(&start.0, start.1));
    let after = as_of.ts.saturating_add(1);
    // Only the first version of a key that has ended after the time counts.
    Ok(visit_page(pages, run, as_of)?.map(|(_, (mut key, end))| {
        key.extend((end >= after).then_some(0));
        (key, after)
    }))
}

/// Reads the last page of `run` that has a version before `bound`, and returns the next bound.
fn step_back(
    pages: &mut DBRawIterator<'_>,
    run: RunId,
    bound: &Position,
    as_of: &mut AsOf<'_>,
) -> Result<Option<Position>> {
    let record = run.at(&bound.0, bound.1);
    pages.seek(&record);
    let mut first = visit_page(pages, run, as_of)?.map(|(first, _)| first);
    if first.as_ref().is_none_or(|first| first >= bound) {
        pages.seek_for_prev(&record);
        if pages.key() == Some(&record) {
            pages.prev();
        }
        first = visit_page(pages, run, as_of)?.map(|(first, _)| first);
    }
    let Some((key, end)) = first else {
        return Ok(None);
    };
    // Earlier pages may have many more versions of that key, of which one counts.
    if end > as_of.ts {
        pages.seek(run.at(&key, as_of.ts + 1));
        visit_page(pages, run, as_of)?;
    }
    Ok(Some((key, 0)))
}
