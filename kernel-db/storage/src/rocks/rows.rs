//! Reading rows of the state store: what RocksDB holds, and over it what it was not given yet.

use std::iter::Peekable;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rocksdb::{DB, DBRawIterator, ReadOptions};

use super::history::walk;
use super::keys::{current_bounds, current_key, decode_row, rocks_error};
use crate::gaps::successor;
use crate::recent::{Recent, Slot};
use crate::state::{Ended, Versioned};
use kernel_base::error::Result;

/// A step to the next row that takes this long has probably passed many deleted rows. Tests record
/// every gap.
const SLOW_STEP: Duration = Duration::from_micros(if cfg!(test) { 0 } else { 30 });
/// Gaps are used and recorded before this many rows of a scan. Later rows do not pay for them.
const WATCHED_ROWS: usize = 32;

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

/// Slots of a range in the direction of the walk.
type Slots<'a> = Peekable<Box<dyn Iterator<Item = (&'a Bytes, &'a Slot)> + 'a>>;

/// Walks current rows in one direction: those of RocksDB, and over them the recent ones.
pub(crate) struct Merged<'a> {
    stored: Rows<'a>,
    /// The next row of `stored`, once it was asked for.
    ahead: Option<Option<(Bytes, Versioned)>>,
    recent: Slots<'a>,
    reverse: bool,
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
        let slots = recent.range(from, to);
        let slots: Box<dyn Iterator<Item = (&'a Bytes, &'a Slot)> + 'a> = if reverse {
            Box::new(slots.rev())
        } else {
            Box::new(slots)
        };
        Self {
            stored: Rows::start(stored, reverse),
            ahead: None,
            recent: slots.peekable(),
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
                (Some((key, _)), Some((recent, _))) => (
                    (key < *recent) != self.reverse && key != *recent,
                    key == *recent,
                ),
            };
            if stored_is_next {
                return Ok(ahead);
            }
            // A recent row shadows the stored one of the same key.
            self.ahead = if same { None } else { Some(ahead) };
            if let Some((key, slot)) = self.recent.next()
                && let Some(row) = &slot.row
            {
                return Ok(Some((key.clone(), row.clone())));
            }
        }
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
    // What is left of the range.
    let (mut from, mut to) = (from.to_vec(), to.to_vec());
    let mut rows: Option<Merged<'_>> = None;
    for found in 0..limit {
        let is_watched = found < WATCHED_ROWS;
        if is_watched && recent.gaps().skip(&mut from, &mut to, reverse) {
            rows = None;
        }
        if from >= to {
            break;
        }
        let rows = rows.get_or_insert_with(|| {
            let bounds = page_bounds(recent, (&from, &to), reverse, limit - found, u64::MAX);
            Merged::start(db.raw_iterator_opt(bounds), recent, &from, &to, reverse)
        });
        let began = is_watched.then(Instant::now);
        let row = rows.next()?;
        if let Some(began) = began {
            let key = row.as_ref().map(|(key, _)| key);
            if began.elapsed() >= SLOW_STEP {
                match key {
                    Some(key) if reverse => recent.gaps().add(successor(key), to.clone()),
                    Some(key) => recent.gaps().add(from.clone(), key.to_vec()),
                    None => recent.gaps().add(from.clone(), to.clone()),
                }
            }
            match key {
                Some(key) if reverse => to = key.to_vec(),
                Some(key) => from = successor(key),
                None => {}
            }
        }
        let Some(row) = row else { break };
        out.push(row);
    }
    Ok(())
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
    let counts = |(_, slot): &(&Bytes, &Slot)| slot.row.as_ref().is_some_and(|row| row.ts <= ts);
    // More than so many that are gone are not worth a walk of their own.
    let (slots, most) = (recent.range(from, to), limit.saturating_mul(2));
    let edge = if reverse {
        slots.rev().take(most).filter(counts).nth(limit - 1)
    } else {
        slots.take(most).filter(counts).nth(limit - 1)
    };
    match edge {
        Some((key, _)) if reverse => current_bounds(key, to),
        Some((key, _)) => current_bounds(from, key),
        None => current_bounds(from, to),
    }
}

/// The first `limit` versions that ended after `ts` and are behind `after`, of RocksDB and of the recent changes.
pub(crate) fn ended(
    db: &DB,
    recent: &Recent,
    ts: u64,
    after: Option<(u64, &[u8])>,
    limit: usize,
) -> Result<Vec<Ended>> {
    let (end, key) = match after {
        Some((end, key)) => (end, [key, &[0]].concat()),
        None => (ts.saturating_add(1), Vec::new()),
    };
    let mut found = Vec::new();
    walk(db, (end, &key), limit, |version| {
        found.push(version.decode()?);
        Ok(())
    })?;
    let newer = recent.ended_behind(ts, after, limit).into_iter();
    found.extend(newer.map(|past| Ended {
        end: past.end,
        key: past.key.clone(),
        row: past.row.clone(),
    }));
    found.sort_by(|a, b| (a.end, &a.key).cmp(&(b.end, &b.key)));
    // During a spill both have them.
    found.dedup_by(|a, b| (a.end, &a.key) == (b.end, &b.key));
    found.truncate(limit);
    Ok(found)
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
