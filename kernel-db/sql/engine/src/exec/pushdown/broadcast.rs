//! Broadcast joins: the gateway reads a small table, and each slice of the large one hashes it.
//!
//! The planner has no statistics. The gateway therefore first reads a little of the scanned table
//! to see that it is large, and gives up on the other table if that is large too.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::fragment::{Fragment, Join, Output, Reader};
use super::key_index::KeyIndex;
use super::partial::holds;
use super::{expr, malformed, plan};
use crate::Value;
use crate::codec::value;
use crate::exec::eval::eval_all;
use crate::exec::spill::put_key;
use crate::exec::{ExecCtx, Frame, source};
use crate::plan::{Expr, RangeAccess, Source, Step};
use kernel_base::error::Result;
use kernel_base::pushdown::Pace;

/// A scan of fewer rows does not pay for reading another table in full.
const LARGE_ROWS_MIN: u64 = 4096;
/// The bounds of one broadcast table.
const ROWS_MAX: usize = 65_536;
const BYTES_MAX: usize = 8 << 20;
/// The joined rows that one scanned row may make. A slice cannot end among them.
const FAN_OUT_MAX: usize = 1 << 20;

/// True if the range has many rows, whatever the conditions on them are.
pub fn is_large(
    scan: (&Step, &RangeAccess),
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    let no_row = Some(Expr::Const(Value::Bool(false)));
    let probe = Fragment::new(scan.0, no_row, Output::Rows, ctx)?;
    let mut scanned = 0;
    for mut partition in probe.start(scan, Pace::Probe, frame, ctx)? {
        while let Some(slice) = partition.next()? {
            scanned += slice.scanned;
            if scanned >= LARGE_ROWS_MIN {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The join of the step `joined`. With `first`, the sides are swapped and that step is the small
/// table. None if the table is too large.
pub fn join(
    joined: &Step,
    first: Option<&Step>,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Join>> {
    let hash = joined.hash.as_ref().ok_or_else(malformed)?;
    let (small, filter, own, probe) = match first {
        Some(first) => (first, &first.on, &hash.probe, &hash.own),
        None => (joined, &hash.filter, &hash.own, &hash.probe),
    };
    let mut bind = |exprs: &[Expr]| -> Option<Vec<Expr>> {
        exprs.iter().map(|e| expr::bind(e, frame, ctx)).collect()
    };
    let (Some(probe), Some(mut on), Some(mut after)) = (
        bind(probe),
        bind(joined.on.as_slice()),
        bind(joined.after.as_slice()),
    ) else {
        return Ok(None);
    };
    let Source::Table { wanted, .. } = &small.source else {
        return Err(malformed());
    };
    let positions = (0..wanted.len()).filter(|position| wanted[*position].is_some());
    let places: Vec<usize> = positions.map(|position| small.offset + position).collect();
    Ok(
        load(small, filter.as_ref(), own, &places, frame, ctx)?.map(|rows| Join {
            probe,
            on: on.pop(),
            after: after.pop(),
            keeps_left: joined.kind.keeps_left(),
            places,
            rows: rows.into(),
        }),
    )
}

/// True if no scanned row can make so many joined rows that it holds a scan thread for long.
pub fn is_bounded(joins: &[Join]) -> Result<bool> {
    let mut fan_out = 1_usize;
    // `ROWS_MAX` bounds a single join.
    for join in joins.iter().filter(|_| joins.len() > 1) {
        fan_out = fan_out.saturating_mul(JoinTable::new(join)?.matches_max().max(1));
    }
    Ok(fan_out <= FAN_OUT_MAX)
}

/// The encoded rows of a table. None if they are too many.
fn load(
    step: &Step,
    filter: Option<&Expr>,
    keys: &[Expr],
    places: &[usize],
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Vec<u8>>> {
    let access = plan::whole_access(step).ok_or_else(malformed)?;
    let (mut out, mut key, mut count) = (Vec::new(), Vec::new(), 0);
    let (mut row, mut values) = (Vec::new(), Vec::new());
    let flow = source::unfiltered_rows(step, access, frame, ctx, &mut |ctx, fill| {
        count += 1;
        row.resize(step.offset, Value::Null);
        fill(&mut row)?;
        let frame = frame.with_row(&row);
        if holds(filter, &frame, ctx)? {
            let own = eval_all(keys, &frame, ctx)?;
            if !own.iter().any(Value::is_null) {
                key.clear();
                own.iter().for_each(|value| put_key(&mut key, value));
                value::put_bytes(&mut out, &key);
                values.clear();
                values.extend(places.iter().map(|place| row[*place].clone()));
                value::put_all(&mut out, &values);
            }
        }
        Ok(match count > ROWS_MAX || out.len() > BYTES_MAX {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        })
    })?;
    Ok(flow.is_continue().then_some(out))
}

/// The rows of a [`Join`] by key.
pub struct JoinTable<'f> {
    pub join: &'f Join,
    index: KeyIndex,
    /// For each key its first row.
    firsts: Vec<usize>,
    /// For each row the next one with the same key.
    nexts: Vec<Option<u32>>,
    /// One for each row and place.
    values: Vec<Value>,
}

impl<'f> JoinTable<'f> {
    pub fn new(join: &'f Join) -> Result<Self> {
        let (mut index, mut reader) = (KeyIndex::default(), Reader::new(&join.rows));
        let (mut firsts, mut lasts) = (Vec::new(), Vec::<usize>::new());
        let (mut nexts, mut values) = (Vec::new(), Vec::new());
        while !reader.rest.is_empty() {
            let (key, row) = (reader.bytes().ok_or_else(malformed)?, nexts.len());
            reader.values_into(&mut values).ok_or_else(malformed)?;
            if values.len() != (row + 1) * join.places.len() {
                return Err(malformed());
            }
            nexts.push(None);
            if let Some(number) = index.get(key) {
                nexts[std::mem::replace(&mut lasts[number], row)] = Some(row as u32);
            } else {
                index.insert(key);
                firsts.push(row);
                lasts.push(row);
            }
        }
        share_texts(&mut values);
        Ok(Self {
            join,
            index,
            firsts,
            nexts,
            values,
        })
    }

    /// The most rows with one key.
    fn matches_max(&self) -> usize {
        let next = |row: &usize| self.nexts[*row].map(|next| next as usize);
        let matches = |first: &usize| std::iter::successors(Some(*first), next).count();
        self.firsts.iter().map(matches).max().unwrap_or(0)
    }

    #[inline]
    pub fn first(&self, key: &[u8]) -> Option<usize> {
        self.index.get(key).map(|number| self.firsts[number])
    }

    /// Puts a row of the table into its places, and returns the next one with the same key.
    #[inline]
    pub fn fill(&self, number: usize, row: &mut [Value]) -> Option<usize> {
        let places = &self.join.places;
        for (place, value) in places.iter().zip(&self.values[number * places.len()..]) {
            match (&mut row[*place], value) {
                (Value::Int4(old), Value::Int4(new)) => *old = *new,
                (Value::Int8(old), Value::Int8(new)) => *old = *new,
                (old, new) => *old = new.clone(),
            }
        }
        self.nexts[number].map(|next| next as usize)
    }
}

/// Makes equal texts share their memory, so that probes miss the processor's cache less often.
fn share_texts(values: &mut [Value]) {
    let mut known: HashSet<Arc<str>> = HashSet::new();
    for value in values {
        if let Value::Text(text) = value {
            match known.get(text) {
                Some(first) => *text = Arc::clone(first),
                None => drop(known.insert(Arc::clone(text))),
            }
        }
    }
}
