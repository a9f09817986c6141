//! ORDER BY: in memory for few rows, with a bounded buffer under a small LIMIT, else by merge sort.

use super::{ENCODED_ROWS_MIN, RowSorter, put_sort_key};
use crate::Value;
use crate::exec::ExecCtx;
use crate::exec::kept::Kept;
use crate::exec::query::{Sink, sort_rows};
use crate::plan::SortKey;
use kernel_base::error::Result;

const WHAT: &str = "ORDER BY";
/// Rows beyond a limit that collect before they are dropped.
const SURPLUS_ROWS_MIN: usize = 1024;

pub struct OrderBy<'q> {
    keys: &'q [SortKey],
    /// Only this many of the first rows are read.
    wanted: usize,
    rows: Vec<Vec<Value>>,
    kept: Kept,
    may_spill: bool,
    sorter: Option<Box<RowSorter>>,
    key: Vec<u8>,
}

impl<'q> OrderBy<'q> {
    pub fn new(keys: &'q [SortKey], wanted: Option<usize>) -> Self {
        Self {
            keys,
            wanted: wanted.unwrap_or(usize::MAX),
            rows: Vec::new(),
            kept: Kept::new(WHAT),
            may_spill: true,
            sorter: None,
            key: Vec::new(),
        }
    }

    pub fn push(&mut self, row: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.rows.len().saturating_sub(self.wanted) >= self.wanted.max(SURPLUS_ROWS_MIN) {
            sort_rows(&mut self.rows, self.keys, |row| row);
            self.rows.truncate(self.wanted);
            self.kept = Kept::new(WHAT);
            self.rows
                .iter()
                .try_for_each(|row| self.kept.add(ctx, row))?;
        }
        if self.may_spill && (self.rows.len() >= ENCODED_ROWS_MIN || !self.kept.fits(ctx, &row)) {
            self.may_spill = false;
            self.sorter = RowSorter::new(WHAT, ctx)?.map(Box::new);
            if self.sorter.is_some() {
                for earlier in std::mem::take(&mut self.rows) {
                    self.push(earlier, ctx)?;
                }
            }
        }
        let Some(sorter) = &mut self.sorter else {
            self.kept.add(ctx, &row)?;
            self.rows.push(row);
            return Ok(());
        };
        self.key.clear();
        for key in self.keys {
            put_sort_key(&mut self.key, &row[key.column], key.desc, key.nulls_first);
        }
        sorter.push(&self.key, &row, ctx)
    }

    /// Passes the rows on in order, until `sink` stops.
    pub fn finish(mut self, ctx: &mut ExecCtx<'_>, sink: &mut Sink<'_>) -> Result<()> {
        let Some(sorter) = self.sorter else {
            sort_rows(&mut self.rows, self.keys, |row| row);
            for row in self.rows {
                if !sink(ctx, row)? {
                    break;
                }
            }
            return Ok(());
        };
        sorter.finish()?.pass(ctx, sink)
    }
}
