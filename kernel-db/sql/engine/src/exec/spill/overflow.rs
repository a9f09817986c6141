//! The bound of a hash table in memory, and the sort that takes the rows beyond it.

use super::{RowSorter, SortedRows, no_file};
use crate::Value;
use crate::exec::ExecCtx;
use crate::exec::kept::Kept;
use kernel_base::error::Result;

pub struct Overflow {
    what: &'static str,
    pub kept: Kept,
    sorter: Option<Box<RowSorter>>,
}

impl Overflow {
    /// `what` names the operator in errors.
    pub fn new(what: &'static str) -> Self {
        Self {
            what,
            kept: Kept::new(what),
            sorter: None,
        }
    }

    /// True if the caller may keep `row` in memory. Otherwise it must [`push`](Self::push) the row.
    /// After one refusal, no further row is admitted.
    #[inline]
    pub fn admit(&mut self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
        if self.sorter.is_none() && !self.kept.fits(ctx, row) {
            self.sorter = RowSorter::new(self.what, ctx)?.map(Box::new);
        }
        match self.sorter {
            Some(_) => Ok(false),
            None => self.kept.add(ctx, row).map(|()| true),
        }
    }

    pub fn has_refused(&self) -> bool {
        self.sorter.is_some()
    }

    pub fn push(&mut self, key: &[u8], row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let sorter = self.sorter.as_mut().ok_or_else(no_file)?;
        sorter.push(key, row, ctx)
    }

    /// The rows that were pushed, by their keys and then in the order of their arrival.
    pub fn finish(self) -> Result<Option<SortedRows>> {
        self.sorter.map(|sorter| sorter.finish()).transpose()
    }
}
