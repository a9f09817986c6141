//! One table's rows as the overlay holds them: a slot per key, and whether the map is the whole
//! table.
//!
//! What holds: in a `Whole` table a key without a slot is absent, so deleting removes the slot at once and a queue that is
//! emptied leaves nothing to skip. In a `Partial` table a key without a slot is whatever the state store says, so a delete
//! leaves a tombstone until its entry is applied there.
//!
//! Rows, and the entries of each index, are in maps of their own: dropping a table or an index moves whole maps, however
//! many rows they have.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use super::complete::Complete;
use super::filter::Filter;
pub(crate) use super::row_key::RowKey;
use super::split::Row;
use kernel_base::head::LARGE_BYTES_MIN;
use kernel_base::shared;
use kernel_storage::Versioned;

/// `Slot::batch` of a row that came from the state store.
pub(crate) const STORED: u64 = 0;
/// `Table::evicted_upto` of a table that nobody uses any more: all of it goes, before rows of other tables do.
pub(crate) const LEFT: u64 = u64::MAX;
/// What a slot costs beside its key and value: marks, its share of tree nodes and allocator slack.
pub(crate) const SLOT_OVERHEAD: usize = 160;

/// The rows of a table, or the entries of one of its indexes.
pub(crate) type Rows = BTreeMap<RowKey, Slot>;

/// One map of a table.
#[derive(Debug, Default)]
pub(crate) struct Map {
    pub(crate) rows: Rows,
    /// Memory held by `rows`, roughly.
    bytes: usize,
}

/// Maps, or parts of maps, that were cut out of a table, by index.
pub(crate) type Cut = Vec<(u16, Map)>;

/// The index a key belongs to: the two bytes behind the table number; 0 for rows.
#[inline]
pub(crate) fn index_of(key: &[u8]) -> u16 {
    let byte = |at| u16::from(key.get(at).copied().unwrap_or(0));
    byte(4) << 8 | byte(5)
}

/// The value of a key at the overlay, and which batch wrote it.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    /// `None` is a tombstone; only in `Partial` tables.
    pub(crate) value: Option<Row>,
    /// Number of the batch that wrote it, or `STORED`. The row is clean once that batch is applied.
    pub(crate) batch: u64,
    /// The overlay's mark at which an undo record of this key was last written.
    pub(crate) stamp: u64,
    /// While its batch is open: the key's record there.
    pub(crate) record: usize,
    pub(crate) version: Version,
}

/// The commit timestamp that the state store has, or will have, for a slot's row. 0 if it is unknown.
#[derive(Clone, Debug)]
pub(crate) enum Version {
    At(u64),
    /// That of the batch which wrote the row. It is set when the batch is closed.
    OfBatch(Arc<AtomicU64>),
}

impl Version {
    pub(crate) fn ts(&self) -> u64 {
        match self {
            Self::At(ts) => *ts,
            Self::OfBatch(ts) => ts.load(Ordering::Relaxed),
        }
    }
}

impl Slot {
    #[inline]
    pub(crate) fn row(&self) -> Option<Bytes> {
        self.value.as_ref().map(Row::to_bytes)
    }

    /// A copy: what the state store gives may be a small piece of a large log entry, which would stay in memory as a whole.
    /// A large value that was just loaded from its segment has a buffer of its own.
    pub(crate) fn stored(row: &Versioned) -> Self {
        let value = if row.value.len() >= LARGE_BYTES_MIN && row.value.is_unique() {
            row.value.clone()
        } else {
            shared::copy(&row.value)
        };
        Self {
            value: Some(Row::Whole(value)),
            version: Version::At(row.ts),
            batch: STORED,
            stamp: 0,
            record: 0,
        }
    }
}

/// The open batch as a write to a table needs it.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) version: Version,
    pub(crate) mark: u64,
    pub(crate) batch: u64,
    /// Where a new record would go.
    pub(crate) record: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Residency {
    /// Not used yet; the next use tries to load it whole.
    Untried,
    /// The map is the table.
    Whole,
    /// The map lies above the state store.
    Partial,
}

/// What a key held before the open batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Base {
    Known(Option<Bytes>),
    /// Blind write to a `Partial` table, or a write over a split row.
    Unknown,
}

impl Base {
    #[inline]
    fn of(slot: &Slot) -> Self {
        match &slot.value {
            None => Self::Known(None),
            Some(Row::Whole(row)) => Self::Known(Some(row.clone())),
            Some(Row::Split(_)) => Self::Unknown,
        }
    }

    /// Of a key without a slot.
    fn of_vacant(is_absent: bool) -> Self {
        if is_absent {
            Self::Known(None)
        } else {
            Self::Unknown
        }
    }
}

/// A dropped range that the state store may still hold.
#[derive(Clone, Debug)]
pub(crate) struct Dropped {
    pub(crate) from: Bytes,
    pub(crate) to: Bytes,
    /// Number of the batch that dropped it.
    pub(crate) batch: u64,
}

/// What the writer of a key knows about its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Unknown,
    Absent,
    /// The state store has no row that counts. A row in memory cancels the write.
    AbsentUnlessResident,
}

/// What a write did, for the undo log and the batch.
#[derive(Debug)]
pub(crate) enum Written {
    /// Nothing changed: a delete of an absent key.
    Nothing,
    /// Nothing changed: an insert of a key that has a row.
    Taken,
    /// An undo record since the current mark covers it: the length of the value replaced, and the key's record.
    InPlace(usize, usize),
    /// The slot before; its key's record is `record`, a new one if there is a `base` for it.
    Logged {
        before: Option<Slot>,
        record: usize,
        base: Option<Base>,
    },
}

#[derive(Debug)]
pub(crate) struct Table {
    /// By index, rows first: the order of keys.
    maps: BTreeMap<u16, Map>,
    pub(crate) residency: Residency,
    pub(crate) dropped: Vec<Dropped>,
    /// In a `Partial` table that was `Whole`: the keys that the state store may hold without a slot here.
    evicted: Option<Filter>,
    /// In a `Partial` table: the ranges in which a key without a slot is absent.
    pub(crate) complete: Complete,
    /// Eviction counts ages from this batch on: all rows that are older go at the next pass.
    pub(crate) evicted_upto: u64,
    /// Rows read from the state store since the last attempt to load the table.
    pub(crate) store_reads: usize,
    /// The last lookup of a key in the state store found a row.
    pub(crate) has_found_row: bool,
    /// The last batch that has written to it.
    pub(crate) written_batch: u64,
    /// It was `Whole` until a large commit wrote rows that the overlay has not learnt.
    pub(crate) has_lost_runs: bool,
}

impl Table {
    pub(crate) fn new() -> Self {
        Self {
            maps: BTreeMap::new(),
            residency: Residency::Untried,
            dropped: Vec::new(),
            evicted: None,
            complete: Complete::default(),
            evicted_upto: STORED,
            store_reads: 0,
            has_found_row: false,
            written_batch: STORED,
            has_lost_runs: false,
        }
    }

    /// From now on rows may be in the state store alone.
    pub(crate) fn make_partial(&mut self, id: u32, filter_bytes_max: usize) {
        let (from, to) = (id.to_be_bytes().to_vec(), super::table_end(id));
        self.complete.add(from, to, 0);
        self.residency = Residency::Partial;
        self.evicted = Some(Filter::new(filter_bytes_max));
    }

    /// Lookups of absent keys then ask the state store.
    pub(crate) fn drop_filter(&mut self) {
        self.evicted = None;
    }

    pub(crate) fn filter_bytes(&self) -> usize {
        self.evicted.as_ref().map_or(0, Filter::bytes)
    }

    /// True if a key without a slot is certainly absent from the state store too.
    #[inline]
    pub(crate) fn is_absent(&self, key: &[u8]) -> bool {
        self.residency == Residency::Whole
            || self
                .evicted
                .as_ref()
                .is_some_and(|keys| !keys.may_have(key))
            || self.is_dropped(key)
            || self.complete.contains(key)
    }

    /// Memory held by the slots, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.maps.values().map(|map| map.bytes).sum()
    }

    pub(crate) fn len(&self) -> usize {
        self.maps.values().map(|map| map.rows.len()).sum()
    }

    #[cfg(any(test, feature = "paranoid"))]
    pub(crate) fn check_bytes(&self) {
        for map in self.maps.values() {
            assert_eq!(map.bytes, rows_bytes(&map.rows));
        }
    }

    /// All rows, in order of their keys.
    #[cfg(any(test, feature = "paranoid"))]
    pub(crate) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        let rows = self.maps.values().flat_map(|map| &map.rows);
        rows.filter_map(|(row, slot)| Some((row.to_bytes(), slot.row()?)))
    }

    #[inline]
    pub(crate) fn slot(&self, key: &[u8]) -> Option<&Slot> {
        self.maps.get(&index_of(key))?.rows.get(&RowKey::new(key))
    }

    /// True if the key is under a dropped range that the state store may not have applied yet.
    pub(crate) fn is_dropped(&self, key: &[u8]) -> bool {
        self.dropped
            .iter()
            .any(|range| range.from <= key && range.to > key)
    }

    /// Writes `value` (`None` deletes) for the open batch.
    #[inline]
    pub(crate) fn write(
        &mut self,
        key: &[u8],
        value: Option<Row>,
        writer: Writer,
        presence: Presence,
    ) -> Written {
        self.written_batch = writer.batch;
        let whole = self.residency == Residency::Whole;
        let mut new = Slot {
            value,
            batch: writer.batch,
            stamp: writer.mark,
            record: writer.record,
            version: writer.version,
        };
        let map = self.maps.entry(index_of(key)).or_default();
        match map.rows.entry(RowKey::new(key)) {
            Entry::Occupied(mut entry) => {
                let slot = entry.get_mut();
                if slot.value.is_none() && new.value.is_none() {
                    return Written::Nothing;
                } else if slot.value.is_some() && presence == Presence::AbsentUnlessResident {
                    return Written::Taken;
                }
                map.bytes -= slot_bytes(key.len(), slot);
                let again = slot.batch == writer.batch;
                if again {
                    new.record = slot.record;
                }
                let (logged, record) = (slot.stamp >= writer.mark, new.record);
                let old = if new.value.is_none() && whole {
                    entry.remove()
                } else {
                    map.bytes += slot_bytes(key.len(), &new);
                    std::mem::replace(slot, new)
                };
                if logged {
                    return Written::InPlace(old.value.map_or(0, |value| value.length()), record);
                }
                let base = (!again).then(|| Base::of(&old));
                Written::Logged {
                    before: Some(old),
                    record,
                    base,
                }
            }
            Entry::Vacant(entry) => {
                let dropped = |range: &Dropped| range.from <= key && range.to > key;
                let stored = |keys: &Filter| keys.may_have(key);
                let absent = presence != Presence::Unknown
                    || whole
                    || self.evicted.as_ref().is_some_and(|keys| !stored(keys))
                    || self.dropped.iter().any(dropped)
                    || self.complete.contains(key);
                if absent && new.value.is_none() {
                    return Written::Nothing;
                }
                map.bytes += slot_bytes(key.len(), &new);
                entry.insert(new);
                Written::Logged {
                    before: None,
                    record: writer.record,
                    base: Some(Base::of_vacant(absent)),
                }
            }
        }
    }

    /// The row of `key` does not get the timestamp of the batch that wrote it, but `ts`.
    pub(crate) fn set_version(&mut self, key: &[u8], ts: u64) {
        let map = self.maps.get_mut(&index_of(key));
        if let Some(slot) = map.and_then(|map| map.rows.get_mut(&RowKey::new(key))) {
            slot.version = Version::At(ts);
        }
    }

    /// Puts a slot in place or removes it: undo, caching, eviction.
    pub(crate) fn set(&mut self, key: &[u8], slot: Option<Slot>) {
        let map = self.maps.entry(index_of(key)).or_default();
        let old = match slot {
            Some(slot) => {
                map.bytes += slot_bytes(key.len(), &slot);
                map.rows.insert(RowKey::new(key), slot)
            }
            None => map.rows.remove(&RowKey::new(key)),
        };
        if let Some(old) = old {
            map.bytes -= slot_bytes(key.len(), &old);
        }
    }

    /// Takes the rows of `from..to` out. A map that lies in the range whole is moved, whatever its size.
    pub(crate) fn cut(&mut self, from: &[u8], to: &[u8]) -> Cut {
        let (first, last) = (index_of(from), last_index(from, to));
        let touched: Vec<u16> = self.maps.range(first..=last).map(|(i, _)| *i).collect();
        let mut cut = Cut::new();
        for index in touched {
            let Some(mut map) = self.maps.remove(&index) else {
                continue;
            };
            let (low, high) = map_bounds(index, from, to);
            let is_below = |bound: &Bound<RowKey>| match (bound, map.rows.first_key_value()) {
                (Bound::Included(low), Some((first, _))) => low <= first,
                _ => true,
            };
            let is_above = |bound: &Bound<RowKey>| match (bound, map.rows.last_key_value()) {
                (Bound::Excluded(high), Some((last, _))) => high > last,
                _ => true,
            };
            if is_below(&low) && is_above(&high) {
                cut.push((index, map));
                continue;
            }
            let mut rows = match &low {
                Bound::Included(low) => map.rows.split_off(low),
                _ => std::mem::take(&mut map.rows),
            };
            if let Bound::Excluded(high) = &high {
                let mut after = rows.split_off(high);
                map.rows.append(&mut after);
            }
            let bytes = rows_bytes(&rows);
            map.bytes -= bytes;
            self.maps.insert(index, map);
            cut.push((index, Map { rows, bytes }));
        }
        cut
    }

    /// Puts back what `cut` took.
    pub(crate) fn paste(&mut self, cut: Cut) {
        for (index, mut piece) in cut {
            let map = self.maps.entry(index).or_default();
            map.bytes += piece.bytes;
            if map.rows.is_empty() {
                map.rows = piece.rows;
            } else {
                map.rows.append(&mut piece.rows);
            }
        }
    }

    /// Batch `batch`, which deleted `key`, is applied to the state store: its tombstone goes.
    pub(crate) fn bury(&mut self, key: &Bytes, batch: u64) {
        if self.residency == Residency::Whole {
            return;
        }
        let slot = self.slot(key);
        if slot.is_some_and(|slot| slot.batch == batch && slot.value.is_none()) {
            self.set(key, None);
        }
    }

    /// A tombstone for a key of a formerly `Whole` table whose deletion the state store may not have applied.
    pub(crate) fn entomb(&mut self, key: &Bytes, batch: u64, record: usize) {
        let slot = self.slot(key);
        if slot.is_none_or(|slot| slot.value.is_none()) {
            let slot = Slot {
                value: None,
                batch,
                stamp: 0,
                record,
                version: Version::At(0),
            };
            self.set(key, Some(slot));
        }
    }

    /// Takes in what the state store holds; slots and dropped ranges win over it. The map is the table from then on.
    pub(crate) fn load(&mut self, stored: Vec<(Bytes, Versioned)>) {
        for (key, row) in stored {
            if !self.is_dropped(&key) && self.slot(&key).is_none() {
                self.set(&key, Some(Slot::stored(&row)));
            }
        }
        for map in self.maps.values_mut() {
            map.rows.retain(|_, slot| slot.value.is_some());
            map.bytes = rows_bytes(&map.rows);
        }
        self.residency = Residency::Whole;
        self.evicted = None;
        self.complete.clear();
    }

    /// Looks at up to `count` slots from `cursor` on, and drops up to `dropped_max` of them: those
    /// of batches up to `upto`, which are applied. Returns where to go on, `None` at the end.
    pub(crate) fn evict(
        &mut self,
        cursor: Option<RowKey>,
        (count, dropped_max): (usize, usize),
        upto: u64,
    ) -> Option<RowKey> {
        let index = cursor.as_ref().map_or(0, RowKey::index);
        let (&index, map) = self.maps.range_mut(index..).next()?;
        // A cursor of a map that is gone says nothing about the next one.
        let cursor = cursor.filter(|row| row.index() == index);
        let start = cursor.map_or(Bound::Unbounded, Bound::Included);
        let mut behind = map.rows.range((start.clone(), Bound::Unbounded));
        let mut old = behind
            .by_ref()
            .take(count)
            .filter(|(_, slot)| slot.batch <= upto);
        old.nth(dropped_max - 1);
        let next = behind.next().map(|(row, _)| row.clone());
        let end = next.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let clean = map
            .rows
            .extract_if((start, end), |_, slot| slot.batch <= upto);
        let (mut keys, mut places, mut values) = (Vec::new(), Vec::new(), Vec::new());
        for (row, slot) in clean {
            map.bytes -= slot_bytes(row.len(), &slot);
            // A tombstone that is applied: the state store has no such row either.
            if let Some(value) = slot.value {
                let begin = keys.len();
                row.write_to(&mut keys);
                places.push(begin..keys.len());
                // Freed together: they are in no cache, and are fetched side by side.
                values.push(value);
            }
        }
        if let (Some(first), Some(last)) = (places.first(), places.last()) {
            self.complete
                .remove(&keys[first.clone()], &keys[last.clone()]);
        }
        if let Some(evicted) = &mut self.evicted {
            evicted.add_all(places.into_iter().map(|place| &keys[place]));
        }
        next.or_else(|| {
            let mut maps = self.maps.range(index.checked_add(1)?..);
            let first = maps.find_map(|(_, map)| map.rows.first_key_value());
            first.map(|(row, _)| row.clone())
        })
    }

    /// Drops the slot of a row that the state store has.
    pub(crate) fn evict_key(&mut self, key: &[u8]) {
        self.set(key, None);
        self.complete.remove(key, key);
        if let Some(evicted) = &mut self.evicted {
            evicted.add_all(std::iter::once(key));
        }
    }

    /// The map that has all keys of `from..to`, if there is one.
    #[inline]
    pub(crate) fn only_map(&self, from: &[u8], to: &[u8]) -> Option<&Rows> {
        let is_one = from.first_chunk::<6>()? == to.first_chunk()?;
        let map = self.maps.get(&index_of(from)).filter(|_| is_one)?;
        Some(&map.rows)
    }

    /// Slots of `from..to`.
    pub(crate) fn range<'t>(
        &'t self,
        from: &[u8],
        to: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'t RowKey, &'t Slot)> + use<'t> {
        let (first, last) = (index_of(from), last_index(from, to));
        // Each bound is of one map only, which is visited once.
        let mut low = Some(RowKey::new(from));
        let mut high = same_table(from, to).then(|| RowKey::new(to));
        self.maps.range(first..=last).flat_map(move |(index, map)| {
            let low = low.take_if(|_| *index == first);
            let high = high.take_if(|_| *index == last);
            let low = low.map_or(Bound::Unbounded, Bound::Included);
            map.rows
                .range((low, high.map_or(Bound::Unbounded, Bound::Excluded)))
        })
    }
}

/// The last index that may have keys below `to`.
fn last_index(from: &[u8], to: &[u8]) -> u16 {
    if same_table(from, to) {
        index_of(to)
    } else {
        // The end of the table.
        u16::MAX
    }
}

/// False if `to` is the end of the table.
fn same_table(from: &[u8], to: &[u8]) -> bool {
    from.get(..4) == to.get(..4)
}

/// The part of `from..to` that lies in the map of `index`.
fn map_bounds(index: u16, from: &[u8], to: &[u8]) -> (Bound<RowKey>, Bound<RowKey>) {
    let low = if index == index_of(from) {
        Bound::Included(RowKey::new(from))
    } else {
        Bound::Unbounded
    };
    let high = if same_table(from, to) && index == index_of(to) {
        Bound::Excluded(RowKey::new(to))
    } else {
        Bound::Unbounded
    };
    (low, high)
}

fn slot_bytes(key_len: usize, slot: &Slot) -> usize {
    SLOT_OVERHEAD + key_len + slot.value.as_ref().map_or(0, Row::length)
}

fn rows_bytes(rows: &Rows) -> usize {
    rows.iter()
        .map(|(row, slot)| slot_bytes(row.len(), slot))
        .sum()
}
