//! Sorting rows of values by encoded keys.

use bytes::Bytes;

use super::{Sorted, Sorter, damaged};
use crate::Value;
use crate::codec::value;
use crate::exec::ExecCtx;
use crate::exec::kept::Kept;
use crate::exec::query::Sink;
use kernel_base::error::Result;

/// The first byte of a payload: values follow, or the index of a row in `Held`.
const ENCODED: u8 = 0;
const HELD: u8 = 1;

/// True if encoding the value would lose the field names of a record.
#[inline]
pub fn has_record(value: &Value) -> bool {
    match value {
        Value::Record(record) => record.composite().is_none(),
        Value::Array { items, .. } => items.iter().any(has_record),
        _ => false,
    }
}

/// The rows that contain records. They stay in memory.
pub(super) struct Held {
    rows: Vec<Vec<Value>>,
    kept: Kept,
}

impl Held {
    /// `what` names the operator in errors.
    pub fn new(what: &'static str) -> Self {
        Self {
            rows: Vec::new(),
            kept: Kept::new(what),
        }
    }

    /// Replaces `payload` by that of `row`.
    #[inline]
    pub fn encode(
        &mut self,
        payload: &mut Vec<u8>,
        row: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        payload.clear();
        if row.iter().any(has_record) {
            self.kept.add(ctx, row)?;
            payload.push(HELD);
            value::put_len(payload, self.rows.len() as u64);
            self.rows.push(row.to_vec());
        } else {
            payload.push(ENCODED);
            value::put_all(payload, row);
        }
        Ok(())
    }

    /// Replaces `row` by the row of a payload.
    #[inline]
    pub fn decode(&self, buffer: &Bytes, payload: &[u8], row: &mut Vec<Value>) -> Result<()> {
        row.clear();
        let (kind, mut rest) = payload.split_first().ok_or_else(damaged)?;
        let number = value::take_len(&mut rest).ok_or_else(damaged)?;
        if *kind == HELD {
            row.extend_from_slice(self.rows.get(number as usize).ok_or_else(damaged)?);
            return Ok(());
        }
        for _ in 0..number {
            value::take_into(buffer, &mut rest, row).ok_or_else(damaged)?;
        }
        Ok(())
    }
}

pub struct RowSorter {
    sorter: Sorter,
    held: Held,
    payload: Vec<u8>,
}

impl RowSorter {
    /// None if the store has no temporary files. `what` names the operator in errors.
    pub fn new(what: &'static str, ctx: &mut ExecCtx<'_>) -> Result<Option<Self>> {
        Ok(Sorter::new(ctx)?.map(|sorter| Self {
            sorter,
            held: Held::new(what),
            payload: Vec::new(),
        }))
    }

    #[inline]
    pub fn push(&mut self, key: &[u8], row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.held.encode(&mut self.payload, row, ctx)?;
        self.sorter.push(key, &self.payload, ctx)
    }

    pub fn finish(self) -> Result<SortedRows> {
        Ok(SortedRows {
            sorted: self.sorter.finish()?,
            held: self.held,
        })
    }
}

pub struct SortedRows {
    pub(super) sorted: Sorted,
    pub(super) held: Held,
}

impl SortedRows {
    /// Replaces `row` by the next row, and returns its key.
    #[inline]
    pub fn next(&mut self, row: &mut Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<Option<&[u8]>> {
        let Some(record) = self.sorted.next(ctx)? else {
            return Ok(None);
        };
        self.held.decode(record.buffer, record.payload, row)?;
        Ok(Some(record.key))
    }

    /// Passes the rows on, until `sink` stops.
    pub fn pass(mut self, ctx: &mut ExecCtx<'_>, sink: &mut Sink<'_>) -> Result<()> {
        let mut row = Vec::new();
        while self.next(&mut row, ctx)?.is_some() {
            let next = Vec::with_capacity(row.len());
            if !sink(ctx, std::mem::replace(&mut row, next))? {
                break;
            }
        }
        Ok(())
    }
}
