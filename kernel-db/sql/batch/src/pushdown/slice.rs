//! Running a fragment over a slice of one partition's rows, in batches from the column cache.
//!
//! Only the columns that an expression reads are decoded. The rows that are sent are stored fields, which the
//! slice copies from the store.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_base::pushdown::{Replica, Slice};
use kernel_base::transaction::Budget;
use kernel_sql_columns::{
    Batch, BooleanBuffer, Column, KEY, PackedBatch, ROW_GROUP_ROWS, TableReader, selected,
};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::codec::{row, value};

use super::fragment::{Fragment, Output};
use super::malformed;
use super::partial::PartialGroups;
use super::top::TopRows;
use crate::bounds::Known;
use crate::evaluate::{passing, places_of};
use crate::threads::Surroundings;

/// The rows between the first two checks of the time. They grow while that takes few steps, which
/// costly expressions do not.
const PIECE_ROWS_FIRST: usize = 32;
const PIECE_GROWTH: usize = 8;
const PIECE_STEPS_MAX: u64 = 1 << 15;

/// What a slice reads.
#[derive(Clone, Copy)]
pub struct Input<'a> {
    pub replica: &'a dyn Replica,
    pub range: (&'a [u8], &'a [u8]),
    /// True if the slice has had its share of time.
    pub is_due: &'a dyn Fn() -> bool,
}

/// A slice ends when it reaches one of these.
#[derive(Clone, Copy)]
pub struct Limits {
    pub rows: usize,
    pub output_bytes: usize,
}

/// What a slice does with its rows.
pub(super) trait Operator {
    /// Sees each row group that has rows before it is unpacked. Returns true if `add` need not get them.
    fn postpone(&mut self, _group: &PackedBatch, _ctx: &mut ExecCtx<'_>) -> Result<bool> {
        Ok(false)
    }
    /// Takes the next rows of the scan, which have not been filtered.
    fn add(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()>;
    /// Called after the rows of each read, of which there were `scanned`. Returns the key to resume at, if
    /// the output has no room for all of them.
    fn flush(&mut self, _reader: &mut TableReader<'_>, _scanned: usize) -> Result<Option<Bytes>> {
        Ok(None)
    }
    /// As `flush`, after the last read. `scanned` counts all rows of the slice.
    fn complete(
        &mut self,
        _reader: &mut TableReader<'_>,
        _scanned: usize,
        _ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Bytes>> {
        Ok(None)
    }
    /// About the size of the output so far.
    fn bytes(&self) -> usize;
    fn finish(&mut self) -> Result<Vec<u8>>;
}

pub(super) fn key_of(batch: &Batch, row: usize) -> Result<&[u8]> {
    let (_, keys) = batch.column(KEY)?.byte_strings().ok_or_else(malformed)?;
    Ok(keys.value(row))
}

/// The rows that meet the filter.
fn filtered(filter: &[Expr], batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vec<u32>> {
    passing(filter, batch, BooleanBuffer::new_set(batch.rows), ctx).map(|mask| selected(&mask))
}

/// Calls `f` with the batch, or with ever smaller parts of it while it fails. It gets a single row on which
/// it has failed once more, with true.
pub(super) fn isolating_errors(
    batch: &Batch,
    f: &mut dyn FnMut(&Batch, bool) -> Result<()>,
) -> Result<()> {
    match f(batch, false) {
        Err(error) if error.sqlstate() == sqlstate::QUERY_CANCELED => Err(error),
        Err(_) if batch.rows == 1 => f(batch, true),
        Err(_) => batch
            .halves()
            .iter()
            .try_for_each(|half| isolating_errors(half, f)),
        Ok(()) => Ok(()),
    }
}

/// Appends a row in the format of `Output::Rows`.
pub(super) fn put_row(
    out: &mut Vec<u8>,
    columns: &[Column],
    key: &[u8],
    stored: &[u8],
) -> Result<()> {
    value::put_bytes(out, key);
    // Nearly all rows need one byte for their length.
    let length_at = out.len();
    out.push(0);
    let (mut rest, mut next) = (stored, 0);
    // Fields are missing only at the end of a row, and the gateway knows their values.
    for column in columns {
        while next <= column.field && !rest.is_empty() {
            let start = rest;
            row::skip_field(&mut rest)?;
            if next == column.field {
                out.extend_from_slice(&start[..start.len() - rest.len()]);
            }
            next += 1;
        }
    }
    match out.len() - length_at - 1 {
        length @ ..0x80 => out[length_at] = length as u8,
        length => {
            let mut encoded = Vec::new();
            value::put_len(&mut encoded, length as u64);
            out.splice(length_at..=length_at, encoded);
        }
    }
    Ok(())
}

/// The operator of `Output::Rows`.
struct AllRows<'f> {
    fragment: &'f Fragment,
    bytes_max: usize,
    /// The rows to send of the present read.
    chosen: Vec<(Batch, Vec<u32>)>,
    out: Vec<u8>,
}

impl Operator for AllRows<'_> {
    /// A row on which the filter fails is sent too, so that the gateway meets the error if it gets there.
    fn add(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        isolating_errors(batch, &mut |batch, has_failed| {
            let filter = self.fragment.filter.as_slice();
            let rows = if has_failed {
                vec![0]
            } else {
                filtered(filter, batch, ctx)?
            };
            self.chosen.push((batch.clone(), rows));
            Ok(())
        })
    }

    fn flush(&mut self, reader: &mut TableReader<'_>, scanned: usize) -> Result<Option<Bytes>> {
        let (chosen, mut keys, mut resume) = (std::mem::take(&mut self.chosen), Vec::new(), None);
        for (batch, rows) in &chosen {
            let (_, all) = batch.column(KEY)?.byte_strings().ok_or_else(malformed)?;
            keys.extend(rows.iter().map(|row| all.value(*row as usize)));
        }
        reader.stored_rows((&keys, scanned), &mut |key, stored| {
            if self.out.len() > self.bytes_max {
                resume = Some(Bytes::copy_from_slice(key));
                return Ok(false);
            }
            put_row(&mut self.out, &self.fragment.columns, key, stored).map(|()| true)
        })?;
        Ok(resume)
    }

    fn bytes(&self) -> usize {
        self.out.len()
    }

    fn finish(&mut self) -> Result<Vec<u8>> {
        Ok(std::mem::take(&mut self.out))
    }
}

/// Runs an encoded fragment. Setting `cancel` ends it with 57014.
pub fn run_slice(
    fragment: &Bytes,
    input: Input<'_>,
    limits: Limits,
    cancel: Arc<AtomicBool>,
) -> Result<Slice> {
    let fragment = &Fragment::decode(fragment)?;
    let surroundings = Surroundings {
        context: fragment.context.clone(),
        wall_us: fragment.wall_us,
        budget: Budget::until(cancel),
    };
    surroundings.enter(|ctx| run(fragment, input, limits, ctx))
}

pub(super) fn run(
    fragment: &Fragment,
    input: Input<'_>,
    limits: Limits,
    ctx: &mut ExecCtx<'_>,
) -> Result<Slice> {
    let mut read = places_of(&fragment.filter);
    let mut operator: Box<dyn Operator> = match &fragment.output {
        Output::Rows => Box::new(AllRows {
            fragment,
            bytes_max: limits.output_bytes,
            chosen: Vec::new(),
            out: Vec::new(),
        }),
        Output::Top(top) => {
            let keys = top.keys.iter().map(|(key, ..)| key);
            read.append(&mut places_of(keys.chain(&top.checks)));
            Box::new(TopRows::new(fragment, top))
        }
        Output::Groups(groups) => {
            read.extend(fragment.columns.iter().map(|column| column.place));
            Box::new(PartialGroups::new(fragment, groups))
        }
    };
    let mut columns = fragment.columns.clone();
    columns.retain(|column| read.contains(&column.place));
    let fields = fragment.columns.last().map_or(0, |last| last.field + 1);
    let mut reader = TableReader::new(input.replica, &columns, fields);
    let sends_all = matches!(fragment.output, Output::Rows) && fragment.filter.is_none();
    // A short slice decodes no row groups, and so must not make the store watch another table.
    let table = input.range.0.first_chunk().copied().map(u32::from_be_bytes);
    let is_cached = || table.is_some_and(|table| input.replica.cached_rows(table) > 0);
    if !sends_all && (limits.rows >= ROW_GROUP_ROWS || is_cached()) {
        reader = reader.cached(input.range.0)?;
    }
    let filter = fragment.filter.as_ref();
    scan(&mut reader, filter, &mut *operator, (input, limits), ctx)
}

fn scan(
    reader: &mut TableReader<'_>,
    filter: Option<&Expr>,
    operator: &mut dyn Operator,
    (input, limits): (Input<'_>, Limits),
    ctx: &mut ExecCtx<'_>,
) -> Result<Slice> {
    let mut resume = Some(Bytes::copy_from_slice(input.range.0));
    let (mut scanned, mut piece, mut is_over) = (0, PIECE_ROWS_FIRST, false);
    while let Some(from) = resume.take_if(|_| !is_over) {
        let limit = if limits.rows < ROW_GROUP_ROWS {
            limits.rows - scanned
        } else {
            ROW_GROUP_ROWS
        };
        let group;
        (group, resume) = reader.read(&from, input.range.1, limit)?;
        let may_pass = filter.is_none_or(|filter| Known::of(&group).may_hold(filter));
        let is_done = group.rows() == 0 || !may_pass || operator.postpone(&group, ctx)?;
        is_over = (input.is_due)();
        if is_done {
            ctx.step()?;
            scanned += group.rows();
            is_over |= scanned >= limits.rows;
            continue;
        }
        let batch = group.unpack(&group.places())?;
        let mut done = 0;
        while done < batch.rows {
            let (rows, before) = (piece.min(batch.rows - done), ctx.env.budget.used());
            operator.add(&batch.slice(done, rows), ctx)?;
            if ctx.env.budget.used() - before < PIECE_STEPS_MAX / PIECE_GROWTH as u64 {
                piece = (piece * PIECE_GROWTH).min(2 * ROW_GROUP_ROWS);
            }
            ctx.steps(rows as u64)?;
            done += rows;
            is_over = (input.is_due)() || operator.bytes() > limits.output_bytes;
            if is_over && done < batch.rows {
                resume = Some(Bytes::copy_from_slice(key_of(&batch, done)?));
                break;
            }
        }
        if let Some(key) = operator.flush(reader, done)? {
            done = (0..done)
                .take_while(|at| key_of(&batch, *at).is_ok_and(|k| *k < *key))
                .count();
            resume = Some(key);
        }
        ctx.step()?;
        scanned += done;
        is_over |= scanned >= limits.rows || operator.bytes() > limits.output_bytes;
    }
    let resume = operator.complete(reader, scanned, ctx)?.or(resume);
    Ok(Slice {
        output: operator.finish()?.into(),
        scanned: scanned as u64,
        resume,
    })
}
