//! Reads some columns of a table in one replica, through the [column cache](kernel_base::column_cache).
//!
//! Each read returns one row group. The reader takes it from the cache if that has all its columns, and
//! first replaces the rows that have changed. Otherwise it decodes stored rows and offers them to the cache.

use std::sync::Arc;

use arrow_array::{Array, BinaryViewArray};
use bytes::Bytes;

use crate::packed::PackedColumn;
use crate::{Builder, Kind, PackedBatch, Vector};
use kernel_base::column_cache::{Found, RowGroup, TableCache};
use kernel_base::error::{Error, Result};
use kernel_base::head;
use kernel_base::pushdown::{Replica, RowBatch};
use kernel_sql_types::codec::row;
use kernel_sql_types::{DataType, Value};

/// The place of the rows' keys in a batch.
pub const KEY: usize = usize::MAX;
/// The most rows of a new row group. The store also ends one after about 1 MiB of stored rows.
pub const ROW_GROUP_ROWS: usize = 16 << 10;
/// Fewer rows are read about as fast from the store, and would cut the cache into small pieces.
const CACHED_ROWS_MIN: usize = 64;
/// Wider rows, such as the blocks of files, would displace many others.
const CACHED_ROW_BYTES_MAX: usize = 2 << 10;
/// A lookup by key costs about as much as scanning this many rows.
const LOOKUP_ROWS: usize = 16;

/// A column of the scanned table that the query reads.
#[derive(Clone, Debug)]
pub struct Column {
    /// Its position in a stored row.
    pub field: usize,
    pub place: usize,
    pub data_type: DataType,
    /// Its value in the rows that were stored before it was added.
    pub missing: Value,
}

impl Column {
    /// True if both make the same values of the same stored rows.
    pub fn is_same(&self, other: &Self) -> bool {
        let stored = |value: &Value| kernel_sql_types::codec::value::encode(value);
        (self.field, self.data_type) == (other.field, other.data_type)
            && (self.missing.is_null() && other.missing.is_null()
                || stored(&self.missing) == stored(&other.missing))
    }
}

/// Receives a key and its stored row. False stops the reader.
type TakeRow<'t> = dyn FnMut(&[u8], &[u8]) -> Result<bool> + 't;

/// What a [`RowGroup`] holds.
struct Decoded {
    keys: BinaryViewArray,
    /// In the order of their fields.
    columns: Vec<(Column, Arc<PackedColumn>)>,
}

pub struct TableReader<'r> {
    replica: &'r dyn Replica,
    cache: Option<Box<dyn TableCache>>,
    /// In the order of their fields.
    columns: &'r [Column],
    /// The leading fields of a stored row that anything needs.
    fields: usize,
    /// The stored rows that were read last.
    stored: RowBatch,
    /// `stored` has the rows of the last batch.
    has_stored: bool,
}

impl<'r> TableReader<'r> {
    /// The rows of [`TableReader::stored_rows`] have at least `fields` fields.
    pub fn new(replica: &'r dyn Replica, columns: &'r [Column], fields: usize) -> Self {
        let fields = fields.max(columns.last().map_or(0, |column| column.field + 1));
        let mut stored = RowBatch::default();
        stored.shorten = Some(Box::new(move |bytes| row::length_of_fields(bytes, fields)));
        Self {
            replica,
            cache: None,
            columns,
            fields,
            stored,
            has_stored: false,
        }
    }

    /// Reads through the cache of the table that `key` belongs to.
    pub fn cached(mut self, key: &[u8]) -> Result<Self> {
        if let Some(table) = key.first_chunk() {
            self.cache = self.replica.cache(u32::from_be_bytes(*table))?;
        }
        Ok(self)
    }

    /// The first rows of a range with their keys, and the key at which the next ones start. A `limit` of
    /// [`ROW_GROUP_ROWS`] bounds only the rows that are not cached. A lower one bounds all, and leaves
    /// the cache as it is.
    pub fn read(
        &mut self,
        from: &[u8],
        to: &[u8],
        limit: usize,
    ) -> Result<(PackedBatch, Option<Bytes>)> {
        self.has_stored = false;
        let found = self.cache.as_ref().map(|cache| cache.find(from));
        let is_short = limit < ROW_GROUP_ROWS;
        let (mut end, decoded) = match found.unwrap_or(Found::Gap { to: None }) {
            Found::Group { group, changed } => {
                let cached = Arc::clone(&group.columns).downcast::<Decoded>();
                let cached =
                    cached.map_err(|_| Error::internal("a row group has another format"))?;
                if changed.is_empty() && cached.has_all(self.columns) {
                    (group.to.clone(), cached)
                } else if is_short {
                    self.load((from, to), limit, None)?
                } else {
                    self.refresh(&group, &cached, &changed)?
                }
            }
            Found::Gap { to: next } => {
                let end = next.as_deref().map_or(to, |next| next.min(to));
                self.load((from, end), limit, None)?
            }
        };
        let [start, mut stop] = [from, to].map(|key| position(&decoded.keys, key));
        if is_short && !self.has_stored && stop - start > limit {
            stop = start + limit;
            end = Bytes::copy_from_slice(decoded.keys.value(stop));
        }
        let mut columns = Vec::with_capacity(self.columns.len());
        for column in self.columns {
            let missing = || Error::internal("a row group lacks a column");
            let packed = decoded.get(column).ok_or_else(missing)?;
            columns.push((column.place, Arc::clone(packed)));
        }
        let batch = PackedBatch {
            keys: decoded.keys.slice(start, stop - start),
            columns,
            start,
        };
        let resume = (end[..] < *to).then(|| Bytes::copy_from_slice(from.max(&end)));
        Ok((batch, resume))
    }

    /// The rows of a cached group that lacks columns or changes, and the end of their range.
    fn refresh(
        &mut self,
        group: &RowGroup,
        cached: &Decoded,
        changed: &[Bytes],
    ) -> Result<(Bytes, Arc<Decoded>)> {
        // Rows at the end of a table collect in its last group.
        if cached.has_all(self.columns) && group.rows <= 2 * ROW_GROUP_ROWS {
            let patched = Arc::new(self.patch(cached, changed)?);
            self.keep((&group.from, &group.to), &patched);
            return Ok((group.to.clone(), patched));
        }
        let same_rows = changed.is_empty().then_some(cached);
        self.load((&group.from, &group.to), ROW_GROUP_ROWS, same_rows)
    }

    /// Decodes the first rows of a range. `cached` has other columns of all its rows.
    fn load(
        &mut self,
        (from, to): (&[u8], &[u8]),
        limit: usize,
        cached: Option<&Decoded>,
    ) -> Result<(Bytes, Arc<Decoded>)> {
        let resume = self.replica.read(from, to, limit, &mut self.stored)?;
        self.has_stored = true;
        let end = resume.map_or_else(|| Bytes::copy_from_slice(to), Bytes::from);
        let cached = cached.filter(|cached| cached.keys.len() == self.stored.rows().len());
        let is_new = |own: &&Column| cached.is_none_or(|cached| cached.get(own).is_none());
        let new: Vec<&Column> = self.columns.iter().filter(is_new).collect();
        let cache = self.cache.as_ref().filter(|_| limit >= ROW_GROUP_ROWS);
        let is_kept = cache.is_some_and(|cache| cache.admits(from, &end));
        let (keys, vectors) = decode(&self.stored, &new)?;
        let pack = if is_kept {
            PackedColumn::new
        } else {
            PackedColumn::unpacked
        };
        let packed = vectors.iter().map(pack);
        let columns = new.iter().copied().cloned().zip(packed.map(Arc::new));
        let mut decoded = Decoded {
            keys: strings_of(&keys.compact()),
            columns: columns.collect(),
        };
        if let Some(cached) = cached {
            // A column with another type or default has replaced the cached one.
            let is_current = |(old, _): &&(Column, _)| new.iter().all(|c| c.field != old.field);
            let others = cached.columns.iter().filter(is_current);
            decoded.columns.extend(others.cloned());
            decoded.columns.sort_by_key(|(column, _)| column.field);
        }
        let decoded = Arc::new(decoded);
        if is_kept {
            self.keep((from, &end), &decoded);
        }
        Ok((end, decoded))
    }

    fn keep(&self, (from, to): (&[u8], &[u8]), decoded: &Arc<Decoded>) {
        let Some(cache) = &self.cache else { return };
        let rows = decoded.keys.len();
        let columns = decoded.columns.iter().map(|(_, vector)| vector.bytes());
        let bytes = columns.sum::<usize>() + decoded.keys.get_buffer_memory_size();
        if rows >= CACHED_ROWS_MIN && bytes <= rows * CACHED_ROW_BYTES_MAX {
            kernel_base::meter::hand_over(bytes);
            cache.keep(RowGroup {
                from: Bytes::copy_from_slice(from),
                to: Bytes::copy_from_slice(to),
                rows,
                bytes,
                columns: Arc::<Decoded>::clone(decoded),
            });
        }
    }

    /// A copy of a row group with the present rows of the changed keys.
    fn patch(&self, old: &Decoded, changed: &[Bytes]) -> Result<Decoded> {
        let fields = old.columns.last().map_or(0, |(last, _)| last.field + 1);
        let (mut rows, mut order) = (RowBatch::default(), Vec::new());
        let (count, mut next) = (old.keys.len(), 0);
        for key in changed {
            let at = position(&old.keys, key);
            order.extend(next as u32..at as u32);
            next = at + usize::from(at < count && old.keys.value(at) == &key[..]);
            if let Some(row) = self.lookup(key, fields)? {
                order.push((count + rows.rows().len()) as u32);
                rows.push(key, &row);
            }
        }
        order.extend(next as u32..count as u32);
        let (keys, new) = decode(&rows, &Vec::from_iter(old.columns.iter().map(|(c, _)| c)))?;
        let merged = |old: Vector, new: Vector| -> Result<Vector> {
            let both = Vector::concat(&[(old, count), (new, rows.rows().len())])?;
            both.take(&order)
        };
        let mut columns = Vec::with_capacity(old.columns.len());
        for ((column, old), new) in old.columns.iter().zip(new) {
            let packed = PackedColumn::new(&merged(old.unpack(0, count)?, new)?);
            columns.push((column.clone(), Arc::new(packed)));
        }
        let old_keys = Vector::Array(Kind::Bytea, Arc::new(old.keys.clone()));
        let keys = strings_of(&merged(old_keys, keys)?.compact());
        Ok(Decoded { keys, columns })
    }

    /// A stored row with at least `fields` fields.
    fn lookup(&self, key: &[u8], fields: usize) -> Result<Option<Bytes>> {
        let Some(found) = self.replica.get(key, true)? else {
            return Ok(None);
        };
        let Some((_, first_bytes)) = head::decode(&found) else {
            return Ok(Some(found));
        };
        match row::length_of_fields(first_bytes, fields) {
            Some(length) => Ok(Some(found.slice_ref(&first_bytes[..length]))),
            None => self.replica.get(key, false),
        }
    }

    /// Calls `f` with the key and the stored row of each of `keys`, until it returns false. They ascend, and
    /// are among the last `scanned` rows that this reader has returned.
    pub fn stored_rows(
        &mut self,
        (keys, scanned): (&[&[u8]], usize),
        f: &mut TakeRow<'_>,
    ) -> Result<()> {
        let Some((first, last)) = keys.first().zip(keys.last()) else {
            return Ok(());
        };
        let first_stored = self.stored.rows().next().map(|(key, _)| key);
        let mut is_read = self.has_stored && first_stored.is_some_and(|key| key <= *first);
        if !is_read && keys.len() * LOOKUP_ROWS <= scanned {
            for key in keys {
                if !f(key, &self.lookup(key, self.fields)?.ok_or_else(vanished)?)? {
                    break;
                }
            }
            return Ok(());
        }
        let (mut keys, end) = (keys.iter().peekable(), [last, &[0][..]].concat());
        let mut resume = Some(first.to_vec());
        while let Some(from) = resume.take() {
            if !std::mem::take(&mut is_read) {
                resume = self
                    .replica
                    .read(&from, &end, ROW_GROUP_ROWS, &mut self.stored)?;
            }
            for (key, row) in self.stored.rows() {
                if keys.next_if(|wanted| **wanted == key).is_some() && !f(key, row)? {
                    return Ok(());
                }
            }
        }
        keys.next().map_or(Ok(()), |_| Err(vanished()))
    }
}

impl Decoded {
    fn has_all(&self, columns: &[Column]) -> bool {
        columns.iter().all(|column| self.get(column).is_some())
    }

    fn get(&self, column: &Column) -> Option<&Arc<PackedColumn>> {
        let found = self.columns.iter().find(|(own, _)| own.is_same(column));
        found.map(|(_, packed)| packed)
    }
}

fn vanished() -> Error {
    Error::internal("a cached row is not in the store")
}

/// The number of keys before `key`.
fn position(keys: &BinaryViewArray, key: &[u8]) -> usize {
    // Most row groups lie wholly inside the range of their scan.
    if keys.is_empty() || key <= keys.value(0) {
        return 0;
    }
    if keys.value(keys.len() - 1) < key {
        return keys.len();
    }
    let (mut low, mut high) = (0, keys.len());
    while low < high {
        let middle = low + (high - low) / 2;
        if keys.value(middle) < key {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

fn strings_of(keys: &Vector) -> BinaryViewArray {
    let strings = keys.byte_strings().map(|(_, strings)| strings.clone());
    strings.unwrap_or_else(|| BinaryViewArray::new_null(0))
}

/// The keys, and a vector for each column.
fn decode(rows: &RowBatch, columns: &[&Column]) -> Result<(Vector, Vec<Vector>)> {
    let mut keys = Builder::default();
    let mut builders: Vec<Builder> = columns.iter().map(|_| Builder::default()).collect();
    for (key, mut rest) in rows.rows() {
        keys.push_string(Kind::Bytea, key);
        let mut next = 0;
        for (column, builder) in columns.iter().zip(&mut builders) {
            while next < column.field && !rest.is_empty() {
                row::skip_field(&mut rest)?;
                next += 1;
            }
            if rest.is_empty() {
                builder.push(column.missing.clone());
            } else {
                builder.push_field(&mut rest, column.data_type)?;
                next += 1;
            }
        }
    }
    let vectors = builders.into_iter().map(Builder::finish);
    Ok((keys.finish(), vectors.collect()))
}
