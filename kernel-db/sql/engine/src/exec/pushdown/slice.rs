//! Running a fragment over a slice of one partition's rows.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;

use super::fragment::{Column, Fragment, Output};
use super::partial::PartialGroups;
use super::top::TopRows;
use crate::catalog::Catalog;
use crate::codec::{row, value};
use crate::exec::truth::truth;
use crate::exec::{ExecCtx, Frame, NoStore, detached_env};
use crate::plan::Expr;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::{RowBatch, Slice};
use kernel_base::transaction::Budget;

const BATCH_ROWS: usize = 16 << 10;
/// Rows between two checks of the time and of the cancel flag.
const CHECKED_ROWS: usize = 256;
/// The time is also checked after this many steps, which joins and costly expressions take.
const CHECKED_STEPS: u64 = 4096;
/// Bytes of stored rows in one slice. This also bounds the values that `min` and `max` keep.
const INPUT_BYTES_MAX: usize = 32 << 20;

/// The rows of one partition at the timestamp of a read.
pub trait Input {
    /// Replaces `batch` by about `limit` rows from the key `from` on. Returns the key to resume at,
    /// or None at the end of the range.
    fn read(&mut self, from: &[u8], limit: usize, batch: &mut RowBatch) -> Result<Option<Vec<u8>>>;
    /// True if the slice has had its share of time.
    fn is_due(&self) -> bool;
}

/// A slice ends when it reaches one of these.
#[derive(Clone, Copy)]
pub struct Limits {
    pub rows: usize,
    pub output_bytes: usize,
}

/// What a slice does with its rows.
pub(super) trait Operator {
    /// Calls `f` with the expressions that need the values of `row`.
    fn expressions(&self, f: &mut dyn FnMut(&Expr));
    /// Takes a row that has passed the filter.
    fn add(&mut self, stored: &Stored<'_>, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()>;
    /// Takes a row on which the filter or `add` has failed.
    fn failed(&mut self, stored: &Stored<'_>, error: Error) -> Result<()>;
    /// About the size of the output so far.
    fn bytes(&self) -> usize;
    fn finish(self) -> Vec<u8>;
}

/// The wanted fields of a stored row.
pub(super) struct Stored<'a> {
    pub key: &'a [u8],
    columns: &'a [Column],
    /// Empty where the row ends before the column.
    fields: Vec<&'a [u8]>,
}

impl<'a> Stored<'a> {
    #[inline]
    fn split(&mut self, key: &'a [u8], mut rest: &'a [u8]) -> Result<()> {
        self.key = key;
        let mut next = 0;
        for (column, field) in self.columns.iter().zip(&mut self.fields) {
            while next < column.field && !rest.is_empty() {
                row::skip_field(&mut rest)?;
                next += 1;
            }
            let start = rest;
            if !rest.is_empty() {
                row::skip_field(&mut rest)?;
                next += 1;
            }
            *field = &start[..start.len() - rest.len()];
        }
        Ok(())
    }

    /// Puts the columns with these indexes into their places.
    #[inline]
    fn decode(&self, indexes: &[usize], row: &mut [Value]) -> Result<()> {
        static NO_BYTES: Bytes = Bytes::new();
        for index in indexes {
            let (column, mut field) = (&self.columns[*index], self.fields[*index]);
            // The place holds this column's value of an earlier row, or NULL.
            if row::overwrite_int(&mut row[column.place], field) {
                continue;
            }
            row[column.place] = match column.data_type {
                _ if field.is_empty() => column.missing.clone(),
                // Byte strings share the memory that they are decoded from.
                DataType::Bytea | DataType::Array(_) | DataType::Record => {
                    let copy = Bytes::copy_from_slice(field);
                    row::decode_column(&copy, &mut &copy[..], column.data_type)?
                }
                data_type => row::decode_column(&NO_BYTES, &mut field, data_type)?,
            };
        }
        Ok(())
    }

    /// Appends the row in the format of `Output::Rows`.
    #[inline]
    pub fn write(&self, out: &mut Vec<u8>) {
        value::put_bytes(out, self.key);
        // Fields are missing only at the end of a row, and the gateway knows their values.
        value::put_len(
            out,
            self.fields.iter().map(|field| field.len() as u64).sum(),
        );
        self.fields
            .iter()
            .for_each(|field| out.extend_from_slice(field));
    }
}

/// The operator of `Output::Rows`.
struct AllRows(Vec<u8>);

impl Operator for AllRows {
    fn expressions(&self, _: &mut dyn FnMut(&Expr)) {}

    #[inline]
    fn add(&mut self, stored: &Stored<'_>, _: &mut [Value], _: &mut ExecCtx<'_>) -> Result<()> {
        stored.write(&mut self.0);
        Ok(())
    }

    fn failed(&mut self, stored: &Stored<'_>, _: Error) -> Result<()> {
        stored.write(&mut self.0);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.0.len()
    }

    fn finish(self) -> Vec<u8> {
        self.0
    }
}

/// Runs an encoded fragment over the rows of `input` from the key `from` on. Setting `cancel` ends
/// it with 57014.
pub fn run_slice(
    fragment: &Bytes,
    from: &[u8],
    limits: Limits,
    input: &mut dyn Input,
    cancel: Arc<AtomicBool>,
) -> Result<Slice> {
    let fragment = Fragment::decode(fragment)?;
    let mut env = detached_env();
    env.wall_us = fragment.wall_us;
    env.context.clone_from(&fragment.context);
    env.budget = Budget::until(cancel);
    let (mut store, catalog) = (NoStore, Arc::new(Catalog::default()));
    let ctx = &mut ExecCtx::new(&mut store, &mut env, &catalog, None);
    let scan = Scan {
        fragment: &fragment,
        from,
        limits,
        input,
    };
    match &fragment.output {
        Output::Rows => scan.run(AllRows(Vec::new()), ctx),
        Output::Top(top) => scan.run(TopRows::new(top), ctx),
        Output::Groups(groups) => scan.run(PartialGroups::new(groups)?, ctx),
    }
}

struct Scan<'a> {
    fragment: &'a Fragment,
    from: &'a [u8],
    limits: Limits,
    input: &'a mut dyn Input,
}

impl Scan<'_> {
    /// The indexes of the columns that the filter reads, and of the others that `operator` reads.
    fn decoded(&self, operator: &impl Operator) -> (Vec<usize>, Vec<usize>) {
        let (mut early, mut late) = (Vec::new(), Vec::new());
        for (index, column) in self.fragment.columns.iter().enumerate() {
            let mut is_read = false;
            operator.expressions(&mut |e| is_read |= e.reads(column.place));
            if self
                .fragment
                .filter
                .iter()
                .any(|filter| filter.reads(column.place))
            {
                early.push(index);
            } else if is_read {
                late.push(index);
            }
        }
        (early, late)
    }

    fn run(self, mut operator: impl Operator, ctx: &mut ExecCtx<'_>) -> Result<Slice> {
        let (columns, filter) = (&self.fragment.columns, &self.fragment.filter);
        let limits = self.limits;
        let (early, late) = self.decoded(&operator);
        let mut row = vec![Value::Null; self.fragment.width];
        let (mut batch, mut resume) = (RowBatch::default(), Some(self.from.to_vec()));
        let needed = columns.last().map_or(0, |column| column.field + 1);
        batch.shorten = Some(Box::new(move |bytes| row::length_of_fields(bytes, needed)));
        let (mut scanned, mut input_bytes, mut checked_at) = (0, 0, 0);
        'slice: while let Some(from) = &resume {
            ctx.step()?;
            resume = self
                .input
                .read(from, BATCH_ROWS.min(limits.rows - scanned), &mut batch)?;
            input_bytes += batch.bytes();
            let fields = vec![&[][..]; columns.len()];
            let mut stored = Stored {
                key: &[],
                columns,
                fields,
            };
            for (key, value) in batch.rows() {
                let mut is_checked = scanned % CHECKED_ROWS == CHECKED_ROWS - 1;
                if is_checked {
                    ctx.steps(CHECKED_ROWS as u64)?;
                }
                if scanned > 0 && ctx.env.budget.used() - checked_at >= CHECKED_STEPS {
                    (is_checked, checked_at) = (true, ctx.env.budget.used());
                }
                if operator.bytes() > limits.output_bytes || is_checked && self.input.is_due() {
                    resume = Some(key.to_vec());
                    break 'slice;
                }
                scanned += 1;
                stored.split(key, value)?;
                stored.decode(&early, &mut row)?;
                let passes = match filter {
                    Some(filter) => truth(filter, &Frame::new(&[]).with_row(&row), ctx),
                    None => Ok(Some(true)),
                };
                let added = match passes {
                    Ok(Some(true)) => {
                        stored.decode(&late, &mut row)?;
                        operator.add(&stored, &mut row, ctx)
                    }
                    other => other.map(drop),
                };
                match added {
                    Ok(()) => {}
                    Err(error) if error.sqlstate() == sqlstate::QUERY_CANCELED => {
                        return Err(error);
                    }
                    Err(error) => operator.failed(&stored, error)?,
                }
            }
            if scanned >= limits.rows || input_bytes >= INPUT_BYTES_MAX || self.input.is_due() {
                break;
            }
        }
        Ok(Slice {
            output: operator.finish().into(),
            scanned: scanned as u64,
            resume: resume.map(Bytes::from),
        })
    }
}
