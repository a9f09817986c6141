//! Reading a table along its access path.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::arena::Pooled;
use super::eval::{eval, peek, value};
use super::heads::{self, Fields};
use super::search::Shortcut;
use super::{ExecCtx, Frame, cost, keys};
use crate::catalog::Table;
use crate::codec::{self, key};
use crate::plan::{Access, KeyPart, RangeAccess};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_base::shared;
use kernel_base::transaction::{Property, Purpose, Scan, Slot};

/// Rows fetched at once: few at first, fewer still if the reader may stop early. Often the first row is the one.
const CHUNKS: [usize; 5] = [1, 4, 16, 64, 256];
/// The first one of a reader that will not stop.
const FIRST_CHUNK: usize = 2;
/// Of large rows not more than this at once.
const CHUNK_BYTES: usize = 4 << 20;
/// Index entries that are ordered by their stamps together, roughly.
const STAMPED_MAX: usize = 10_000;

/// Calls `f` with each stored row that the access path leads to, until it breaks. A row may end
/// after `fields`.
pub fn rows(
    (table, fields): (&Table, Fields),
    access: &Access,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<ControlFlow<()>>,
) -> Result<ControlFlow<()>> {
    match access {
        Access::Nothing => Ok(ControlFlow::Continue(())),
        Access::Point { key } => match point((table, fields), key, frame, ctx)? {
            Some(PointRow { row, .. }) => f(ctx, &*table.arranged(&row)?),
            None => Ok(ControlFlow::Continue(())),
        },
        Access::Range(range) => range_rows((table, fields), range, frame, ctx, f),
    }
}

/// The key that `parts` name, and its stored row.
#[inline(always)]
pub(super) fn point(
    (table, fields): (&Table, Fields),
    parts: &[KeyPart],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<PointRow>> {
    let Some((key, slot)) = point_key(table, parts, frame, ctx)? else {
        return Ok(None);
    };
    ctx.step()?;
    let Some(row) = heads::row(fields, ctx, |ctx| ctx.read(&key, slot))? else {
        return Ok(None);
    };
    ctx.steps(cost::of_row(row.len()))?;
    Ok(Some(PointRow { key, slot, row }))
}

pub(super) struct PointRow {
    pub key: Pooled<u8>,
    pub slot: Option<Slot>,
    pub row: Bytes,
}

/// The row's key and slot; none if no row can have these values.
#[inline(always)]
fn point_key(
    table: &Table,
    parts: &[KeyPart],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<(Pooled<u8>, Option<Slot>)>> {
    let mut key = keys::pooled(table.id, 0);
    let mut slot = table.home;
    for part in parts {
        let slot = slot.is_none().then_some(&mut slot);
        if append(&mut key, part, slot, frame, ctx)? != Fit::Value {
            return Ok(None);
        }
    }
    Ok(Some((key, slot)))
}

/// The first reads of several walks along an access path, to be requested together.
#[derive(Default)]
pub struct Prefetch {
    keys: Vec<(Bytes, Option<Slot>)>,
    ranges: Vec<(KeyRange, bool)>,
}

impl Prefetch {
    pub fn add(
        &mut self,
        table: &Table,
        access: &Access,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        match access {
            Access::Point { key } => {
                let found = point_key(table, key, frame, ctx)?;
                self.keys
                    .extend(found.map(|(key, slot)| (shared::copy(&key), slot)));
            }
            Access::Range(range) => {
                let found = bounds(table, range, frame, ctx)?;
                self.ranges.extend(found.map(|keys| (keys, range.reverse)));
            }
            Access::Nothing => {}
        }
        Ok(())
    }

    pub fn request(self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let ranges = self.ranges.iter().map(|((from, to, slot), reverse)| Scan {
            from,
            to,
            reverse: *reverse,
            limit: CHUNKS[FIRST_CHUNK],
            slot: *slot,
        });
        ctx.store
            .announce(Purpose::Look, &self.keys, &ranges.collect::<Vec<_>>())
    }
}

/// Requests the rows of index entries together.
fn prefetch_rows(table: &Table, entries: &[(Bytes, Bytes)], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut rows = Vec::with_capacity(entries.len());
    for (key, value) in entries {
        let row_key = keys::row_key_of_entry(table.id, key, value)?;
        let slot = keys::slot_of_key(table, &row_key);
        rows.push((shared::copy(&row_key), slot));
    }
    ctx.store.announce(Purpose::Look, &rows, &[])
}

/// Where a key part's value lies for its column's type.
#[derive(PartialEq)]
enum Fit {
    Value,
    /// Beyond the column type's greatest or below its least value.
    Above,
    Below,
    Null,
}

/// Appends the part's value to `key` if it fits, and stores its slot in `slot`.
#[inline(always)]
fn append(
    key: &mut Vec<u8>,
    part: &KeyPart,
    slot: Option<&mut Option<Slot>>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Fit> {
    match (peek(&part.expr, frame), part.to) {
        (Some(value @ Value::Int4(_)), DataType::Int4)
        | (Some(value @ Value::Int8(_)), DataType::Int8) => Ok(put(key, value, part, slot)),
        _ => append_any(key, part, slot, frame, ctx),
    }
}

#[inline(always)]
fn put(key: &mut Vec<u8>, value: &Value, part: &KeyPart, slot: Option<&mut Option<Slot>>) -> Fit {
    if let Some(slot) = slot {
        *slot = Some(codec::slot(value));
    }
    key::encode_value(key, value, part.desc);
    Fit::Value
}

fn append_any(
    key: &mut Vec<u8>,
    part: &KeyPart,
    slot: Option<&mut Option<Slot>>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Fit> {
    value!(value, &part.expr, frame, ctx);
    let converted;
    let value = match (value, part.to) {
        (Value::Null, _) => return Ok(Fit::Null),
        (Value::Int2(_), DataType::Int2)
        | (Value::Int4(_), DataType::Int4)
        | (Value::Int8(_), DataType::Int8) => value,
        (_, to) if !to.is_int() => value,
        (_, to) => {
            converted = match fitted(value, to)? {
                Ok(converted) => converted,
                Err(beyond) => return Ok(beyond),
            };
            &converted
        }
    };
    Ok(put(key, value, part, slot))
}

/// An integer in the type `to`, or the side on which it leaves that type.
fn fitted(value: &Value, to: DataType) -> Result<Result<Value, Fit>> {
    let Some(int) = value.as_int() else {
        return Err(Error::internal(format!(
            "a key of type {} was compared with {}",
            to,
            value.data_type()
        )));
    };
    let made = match to {
        DataType::Int2 => i16::try_from(int).ok().map(Value::Int2),
        DataType::Int4 => i32::try_from(int).ok().map(Value::Int4),
        _ => Some(Value::Int8(int)),
    };
    Ok(made.ok_or(if int > 0 { Fit::Above } else { Fit::Below }))
}

/// First key, key after the last, and slot if known.
pub(super) type KeyRange = (Pooled<u8>, Pooled<u8>, Option<Slot>);

/// Byte range of a range access, and the slot if the partition key is known; none if nothing can match.
pub fn bounds(
    table: &Table,
    range: &RangeAccess,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<KeyRange>> {
    let index = range.index.map_or(0, |i| table.indexes[i].id);
    let mut prefix = keys::pooled(table.id, index);
    let mut slot = table.home;
    for (i, part) in range.equal.iter().enumerate() {
        let slot = (range.slot_from == Some(i)).then_some(&mut slot);
        if append(&mut prefix, part, slot, frame, ctx)? != Fit::Value {
            return Ok(None);
        }
    }
    if let Some(i) = range.index.filter(|i| table.is_global(&table.indexes[*i])) {
        let columns = table.indexes[i].columns.len();
        slot = (range.equal.len() == columns).then(|| codec::slot_of_entry(&prefix));
    }
    let mut to = Pooled::copy_of(&prefix);
    let bound = range.lower.as_ref().or(range.upper.as_ref());
    let Some(desc) = bound.map(|bound| bound.part.desc).or(range.not_null) else {
        keys::move_to_end(&mut to);
        return Ok(Some((prefix, to, slot)));
    };
    // Only values that are not null can be within bounds; nulls are last, and first in a descending column.
    let mut from = Pooled::copy_of(&prefix);
    key::encode_value(if desc { &mut from } else { &mut to }, &Value::Null, desc);
    if desc {
        keys::move_to_end(&mut from);
        keys::move_to_end(&mut to);
    }
    for (bound, is_lower) in [(&range.lower, true), (&range.upper, false)] {
        let Some(bound) = bound else { continue };
        let mut at = Pooled::copy_of(&prefix);
        match (append(&mut at, &bound.part, None, frame, ctx)?, is_lower) {
            (Fit::Null, _) | (Fit::Above, true) | (Fit::Below, false) => return Ok(None),
            (Fit::Above, false) | (Fit::Below, true) => continue,
            (Fit::Value, _) => {}
        }
        // The lower bound of a descending column limits where the bytes end.
        let is_first = is_lower != desc;
        if is_first != bound.inclusive {
            keys::move_to_end(&mut at);
        }
        *(if is_first { &mut from } else { &mut to }) = at;
    }
    Ok((*from < *to).then_some((from, to, slot)))
}

fn range_rows(
    (table, fields): (&Table, Fields),
    range: &RangeAccess,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<ControlFlow<()>>,
) -> Result<ControlFlow<()>> {
    let Some((from, to, slot)) = bounds(table, range, frame, ctx)? else {
        return Ok(ControlFlow::Continue(()));
    };
    // Rows are elsewhere than their entries.
    let scattered = range
        .index
        .is_some_and(|i| table.is_global(&table.indexes[i]));
    let stops_early = range.stops_early || ctx.batch.is_sparing;
    let mut chunks = Chunks {
        keys: (from, to, slot),
        reverse: range.reverse,
        chunk: if stops_early { 0 } else { FIRST_CHUNK },
        fit: usize::MAX,
        has_more: true,
        fields: fields.filter(|_| range.index.is_none()),
    };
    let mut found = Pooled::new();
    let mut shortcut = range.search.as_ref().map(|_| Box::<Shortcut>::default());
    while chunks.has_more {
        if let Some(own) = &mut shortcut
            && let Some(flow) = own.turn((table, fields, range), &chunks.keys, frame, ctx, f)?
        {
            return Ok(flow);
        }
        chunks.read(&mut found, ctx)?;
        if range.by_stamp {
            chunks.order_by_stamp(&mut found, ctx)?;
        }
        if range.index.is_some()
            && !stops_early
            && found.len() > 1
            && ctx.store.has(Property::Prefetches)
        {
            heads::accepting(fields, ctx, |ctx| prefetch_rows(table, &found, ctx))?;
        }
        for (key, value) in found.iter() {
            ctx.steps(1 + cost::of_row(value.len()))?;
            let flow = if range.index.is_none() {
                f(ctx, &*table.arranged(value)?)?
            } else {
                let row_key = keys::row_key_of_entry(table.id, key, value)?;
                let slot = match slot {
                    Some(slot) if !scattered => Some(slot),
                    _ => keys::slot_of_key(table, &row_key),
                };
                match heads::row(fields, ctx, |ctx| ctx.read(&row_key, slot))? {
                    Some(row) if leads_to(table, range.index, key, &row, ctx)? => {
                        ctx.steps(cost::of_row(row.len()))?;
                        f(ctx, &*table.arranged(&row)?)?
                    }
                    // Changed meanwhile, or deleted by a function called for an earlier row of this chunk.
                    _ => continue,
                }
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// The rows of the chunks that a reader gets which stops after `wanted` rows, up to the largest one.
pub(super) fn rows_read_for(wanted: usize) -> usize {
    let add = |rows: usize, chunk: &usize| if rows < wanted { rows + chunk } else { rows };
    CHUNKS.iter().fold(0, add)
}

/// Reads a range in growing chunks.
struct Chunks {
    /// What is left of the range.
    keys: KeyRange,
    reverse: bool,
    /// The position in `CHUNKS`.
    chunk: usize,
    /// How many rows like the last ones make `CHUNK_BYTES`.
    fit: usize,
    has_more: bool,
    fields: Fields,
}

impl Chunks {
    /// Replaces `found` by the next chunk.
    #[inline]
    fn read(&mut self, found: &mut Vec<(Bytes, Bytes)>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let ((from, to, slot), reverse) = (&mut self.keys, self.reverse);
        let limit = CHUNKS[self.chunk].min(self.fit);
        let scan = Scan {
            from,
            to,
            reverse,
            limit,
            slot: *slot,
        };
        found.clear();
        heads::accepting(self.fields, ctx, |ctx| ctx.read_range(scan, found))?;
        if let Some(fields) = self.fields
            && !found.iter_mut().all(|(_, row)| heads::cut(row, fields))
        {
            // The size of the whole rows is unknown, so the chunks start small again.
            (self.fields, self.chunk) = (None, self.chunk.min(FIRST_CHUNK));
            return self.read(found, ctx);
        }
        let Some((last, _)) = found.last().filter(|_| found.len() >= limit) else {
            self.has_more = false;
            return Ok(());
        };
        let moved = if reverse { &mut *to } else { &mut *from };
        moved.clear();
        moved.extend_from_slice(last);
        moved.extend((!reverse).then_some(0));
        self.has_more = **from < **to;
        self.fit = rows_within(CHUNK_BYTES, found);
        self.chunk = (self.chunk + 1).min(CHUNKS.len() - 1);
        Ok(())
    }

    /// Adds further chunks to the index entries in `found`, and sorts them all.
    fn order_by_stamp(
        &mut self,
        found: &mut Vec<(Bytes, Bytes)>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let mut next = Vec::new();
        while self.has_more && found.len() < STAMPED_MAX.min(self.fit) {
            self.read(&mut next, ctx)?;
            ctx.steps(next.len() as u64)?;
            found.append(&mut next);
        }
        found.sort_by(|a, b| keys::stamp_of(&a.1).cmp(keys::stamp_of(&b.1)));
        Ok(())
    }
}

/// False if the entry of an index is older than the row, which has another one by now.
fn leads_to(
    table: &Table,
    index: Option<usize>,
    entry: &[u8],
    row: &Bytes,
    ctx: &ExecCtx<'_>,
) -> Result<bool> {
    let Some(index) = index.filter(|_| ctx.store.has(Property::ReadsApart)) else {
        return Ok(true);
    };
    let index = &table.indexes[index];
    if index.columns.iter().any(|key| key.expression.is_some()) {
        // The step's conditions test the expressions again.
        return Ok(true);
    }
    let row = codec::row::decode(&*table.arranged(row)?, &table.types())?;
    Ok(keys::entry_key(table, index, &row) == entry)
}

/// How many rows such as these, at least one, make up to `bytes`.
pub fn rows_within(bytes: usize, rows: &[(Bytes, Bytes)]) -> usize {
    let these: usize = rows
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    match these {
        0 => usize::MAX,
        these => (bytes.saturating_mul(rows.len()) / these).max(1),
    }
}
