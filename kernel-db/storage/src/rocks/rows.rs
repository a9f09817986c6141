//! Reading rows of the state store: what RocksDB holds, and over it what it was not given yet.

use std::iter::Peekable;

use bytes::Bytes;
use rocksdb::{DB, DBRawIterator, ErrorKind, ReadOptions};

use super::keys::{be_u64, current_bounds, current_key, decode_row, rocks_error};
use crate::gaps::successor;
use crate::recent::Recent;
use crate::recent_rows::{RecentRow, RecentRows};
use crate::state::Versioned;
use kernel_base::error::Result;

/// A step to the next row that passes this many deleted rows is recorded as a gap.
const DELETED_ROWS_MIN: u64 = if cfg!(test) { 1 } else { 48 };
/// Gaps are used and recorded before this many rows of a scan. Later rows do not pay for them.
const WATCHED_ROWS: usize = 32;
/// A lookup costs about as much as this many steps of an iterator.
const STEPS_PER_LOOKUP: usize = 8;
/// A pass in key order may take this many more steps than its keys have paid for.
const SPARE_STEPS: usize = 256;

/// Walks current rows in one direction.
struct Rows<'a> {
    iterator: DBRawIterator<'a>,
    reverse: bool,
    started: bool,
}

impl<'a> Rows<'a> {
    fn start(iterator: DBRawIterator<'a>, reverse: bool) -> Self {
        Self {
            iterator,
            reverse,
            started: false,
        }
    }

    fn next(&mut self) -> Result<Option<(Bytes, Versioned)>> {
        match (std::mem::replace(&mut self.started, true), self.reverse) {
            (false, false) => self.iterator.seek_to_first(),
            (false, true) => self.iterator.seek_to_last(),
            (true, false) => self.iterator.next(),
            (true, true) => self.iterator.prev(),
        }
        match self.iterator.item() {
            Some((key, value)) => Ok(Some((
                Bytes::copy_from_slice(&key[1..]),
                decode_row(value)?,
            ))),
            None => self.iterator.status().map(|()| None).map_err(rocks_error),
        }
    }
}

/// Walks current rows in one direction: those of RocksDB, and over them the recent ones.
pub(crate) struct Merged<'a> {
    stored: Rows<'a>,
    /// The next row of `stored`, once it was asked for.
    ahead: Option<Option<(Bytes, Versioned)>>,
    recent: Peekable<RecentRows<'a>>,
    reverse: bool,
    /// Recent deletions that it has passed.
    deleted: u64,
}

impl<'a> Merged<'a> {
    /// `stored` walks `from..to`, which is not empty.
    pub(crate) fn start(
        stored: DBRawIterator<'a>,
        recent: &'a Recent,
        from: &[u8],
        to: &[u8],
        reverse: bool,
    ) -> Self {
        Self {
            stored: Rows::start(stored, reverse),
            ahead: None,
            recent: recent.range(from, to, reverse).peekable(),
            deleted: 0,
            reverse,
        }
    }

    pub(crate) fn next(&mut self) -> Result<Option<(Bytes, Versioned)>> {
        loop {
            let ahead = match self.ahead.take() {
                Some(ahead) => ahead,
                None => self.stored.next()?,
            };
            let (stored_is_next, same) = match (&ahead, self.recent.peek()) {
                (None, None) => {
                    self.ahead = Some(None);
                    return Ok(None);
                }
                (Some(_), None) => (true, false),
                (None, Some(_)) => (false, false),
                (Some((key, _)), Some(recent)) => (
                    (key < recent.key()) != self.reverse && key != recent.key(),
                    key == recent.key(),
                ),
            };
            if stored_is_next {
                return Ok(ahead);
            }
            // A recent row shadows the stored one of the same key.
            self.ahead = if same { None } else { Some(ahead) };
            if let Some(row) = self.recent.next().and_then(RecentRow::to_row) {
                return Ok(Some(row));
            }
            self.deleted += 1;
        }
    }

    /// True if RocksDB has refused to pass more than the allowed number of deleted rows.
    fn gave_up(&self) -> bool {
        let status = self.stored.iterator.status();
        status.is_err_and(|error| error.kind() == ErrorKind::Incomplete)
    }
}

/// Appends the first `limit` current rows of `from..to`.
pub(crate) fn scan(
    db: &DB,
    recent: &Recent,
    (from, to): (&[u8], &[u8]),
    reverse: bool,
    limit: usize,
    out: &mut Vec<(Bytes, Versioned)>,
) -> Result<()> {
    let mut rest = Rest {
        from: from.to_vec(),
        to: to.to_vec(),
        reverse,
    };
    let mut rows: Option<Merged<'_>> = None;
    // RocksDB does not count the deleted rows that it passes, but it can give up after some. The
    // step is then repeated without that limit, and the range up to its next row is recorded.
    let (mut is_limited, mut is_in_gap) = (true, false);
    let mut found = 0;
    while found < limit {
        let is_watched = found < WATCHED_ROWS;
        if is_watched && recent.gaps().skip(&mut rest.from, &mut rest.to, reverse) {
            rows = None;
        }
        if rest.from >= rest.to {
            break;
        }
        let merged = rows.get_or_insert_with(|| {
            let Rest { from, to, .. } = &rest;
            let mut options = page_bounds(recent, (from, to), reverse, limit - found, u64::MAX);
            options.set_max_skippable_internal_keys(if is_limited { DELETED_ROWS_MIN } else { 0 });
            Merged::start(db.raw_iterator_opt(options), recent, from, to, reverse)
        });
        let row = match merged.next() {
            Err(_) if is_limited && merged.gave_up() => {
                if let Some((key, _)) = out.last().filter(|_| found > 0) {
                    rest.pass(key);
                }
                (rows, is_limited, is_in_gap) = (None, false, true);
                continue;
            }
            row => row?,
        };
        if is_watched {
            if std::mem::take(&mut merged.deleted) >= DELETED_ROWS_MIN || is_in_gap {
                let (from, to) = rest.before(row.as_ref().map(|(key, _)| &key[..]));
                recent.gaps().add(from, to);
            }
            // Recent rows may lie between RocksDB's deleted ones.
            is_in_gap &= merged.ahead.is_some();
            row.iter().for_each(|(key, _)| rest.pass(key));
        }
        let Some(row) = row else { break };
        out.push(row);
        found += 1;
    }
    Ok(())
}

/// The part of a range that a scan has not passed yet.
struct Rest {
    from: Vec<u8>,
    to: Vec<u8>,
    reverse: bool,
}

impl Rest {
    fn pass(&mut self, key: &[u8]) {
        let end = if self.reverse {
            &mut self.to
        } else {
            &mut self.from
        };
        end.clear();
        end.extend_from_slice(key);
        end.extend((!self.reverse).then_some(0));
    }

    /// The part that comes before the next row, or all of it if there is no such row.
    fn before(&self, key: Option<&[u8]>) -> (Vec<u8>, Vec<u8>) {
        match key {
            Some(key) if self.reverse => (successor(key), self.to.clone()),
            Some(key) => (self.from.clone(), key.to_vec()),
            None => (self.from.clone(), self.to.clone()),
        }
    }
}

/// Bounds of the stored rows that can be among the first `limit` of `from..to` at `ts`: none behind as many recent ones. RocksDB would look
/// for its next row over all that is deleted, and for each page again.
pub(crate) fn page_bounds(
    recent: &Recent,
    (from, to): (&[u8], &[u8]),
    reverse: bool,
    limit: usize,
    ts: u64,
) -> ReadOptions {
    let counts = |row: &RecentRow<'_>| row.version().is_some_and(|(written, _)| written <= ts);
    // More than so many that are gone are not worth a walk of their own.
    let rows = recent
        .range(from, to, reverse)
        .take(limit.saturating_mul(2));
    match rows.filter(counts).nth(limit - 1) {
        Some(edge) if reverse => current_bounds(edge.key(), to),
        Some(edge) => current_bounds(from, edge.key()),
        None => current_bounds(from, to),
    }
}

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
